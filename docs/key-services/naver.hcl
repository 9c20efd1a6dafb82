# Naver Cloud KMS. The secret is the refresh token, which keyhost does not renew.
# Request signatures are not supported.
key_provider "http_kms" "naver" {
  wrap_url        = "https://naver.example/kms/v1/keys/11111111-2222-3333-4444-555555555555/encrypt"
  unwrap_url      = "https://naver.example/kms/v1/keys/11111111-2222-3333-4444-555555555555/decrypt"
  stored_fields   = { ciphertext = "data.ciphertext" }
  response_object = "data"
  authentication  = "x-ncp-ocapi-token"
  login = {
    url         = "https://naver.example/kms/v1/keys/11111111-2222-3333-4444-555555555555/access-token"
    headers     = { x-ncp-ocapi-token = var.secret }
    json        = { accessTokenHours = 1 }
    token_field = "data.accessToken"
  }
}
