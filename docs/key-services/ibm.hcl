# IBM Key Protect, with an API key.
key_provider "http_kms" "ibm" {
  wrap_url          = "https://eu-de.kms.cloud.ibm.com/api/v2/keys/11111111-2222-3333-4444-555555555555/actions/wrap"
  unwrap_url        = "https://eu-de.kms.cloud.ibm.com/api/v2/keys/11111111-2222-3333-4444-555555555555/actions/unwrap"
  wrap_media_type   = "application/vnd.ibm.kms.key_action_wrap+json"
  unwrap_media_type = "application/vnd.ibm.kms.key_action_unwrap+json"
  version_field     = "keyVersion.id"
  headers = {
    Bluemix-Instance = "aaaaaaaa-bbbb-4ccc-8ddd-eeeeeeeeeeee"
    X-Kms-Key-Ring   = "66666666-7777-8888-9999-000000000000"
  }
  login = {
    url              = "https://iam.cloud.ibm.com/identity/token"
    form             = { grant_type = "urn:ibm:params:oauth:grant-type:apikey", apikey = var.secret, response_type = "cloud_iam" }
    token_field      = "access_token"
    expires_in_field = "expires_in"
  }
}
