# Yandex Cloud KMS. The comments name fields of the service account's key file.
key_provider "http_kms" "yandex" {
  wrap_url      = "https://kms.yandex/kms/v1/keys/11111111-2222-3333-4444-555555555555:encrypt"
  unwrap_url    = "https://kms.yandex/kms/v1/keys/11111111-2222-3333-4444-555555555555:decrypt"
  version_field = "versionId"
  login = {
    url  = "https://iam.api.cloud.yandex.net/iam/v1/tokens"
    json = {}
    jwt = {
      field       = "jwt"
      algorithm   = "PS256"
      key_id      = "signing-key"   # id
      private_key = var.private_key # private_key
      claims = {
        iss = "deployer" # service_account_id
        aud = "https://iam.api.cloud.yandex.net/iam/v1/tokens"
      }
    }
    token_field = "iamToken"
  }
}
