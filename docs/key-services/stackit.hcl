# STACKIT KMS. After a rotation, put the new version in wrap_url; older states still decrypt.
# The login's values are under `credentials` in the service account's key file.
key_provider "http_kms" "stackit" {
  wrap_url      = "https://kms.api.stackit.cloud/v1/projects/aaaaaaaa-bbbb-4ccc-8ddd-eeeeeeeeeeee/regions/eu01/keyrings/66666666-7777-8888-9999-000000000000/keys/11111111-2222-3333-4444-555555555555/versions/1/encrypt"
  unwrap_url    = "https://kms.api.stackit.cloud/v1/projects/aaaaaaaa-bbbb-4ccc-8ddd-eeeeeeeeeeee/regions/eu01/keyrings/66666666-7777-8888-9999-000000000000/keys/11111111-2222-3333-4444-555555555555/versions/{version}/decrypt"
  key_field     = "data"
  stored_fields = { data = "data" }
  login = {
    url  = "https://service-account.api.stackit.cloud/token" # or tokenEndpoint, if the file has it
    form = { grant_type = "urn:ietf:params:oauth:grant-type:jwt-bearer" }
    jwt = {
      field       = "assertion"
      algorithm   = "RS512"
      key_id      = "signing-key"   # kid
      private_key = var.private_key # privateKey
      claims = {
        iss = "deployer@sa.stackit.cloud"
        sub = "deployer"
        aud = "https://stackit-service-account-prod.apps.01.cf.eu01.stackit.cloud"
      }
      lifetime_seconds = "10m"
    }
    token_field      = "access_token"
    expires_in_field = "expires_in"
  }
}
