# Infisical KMS, with Universal Auth.
key_provider "http_kms" "infisical" {
  wrap_url   = "https://app.infisical.com/api/v1/kms/keys/11111111-2222-3333-4444-555555555555/encrypt"
  unwrap_url = "https://app.infisical.com/api/v1/kms/keys/11111111-2222-3333-4444-555555555555/decrypt"
  login = {
    url              = "https://app.infisical.com/api/v1/auth/universal-auth/login"
    json             = { clientId = "deployer", clientSecret = var.secret }
    token_field      = "accessToken"
    expires_in_field = "expiresIn"
  }
}
