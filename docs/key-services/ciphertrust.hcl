# Thales CipherTrust Manager.
key_provider "http_kms" "ciphertrust" {
  wrap_url      = "https://ciphertrust.example/api/v1/crypto/encrypt"
  unwrap_url    = "https://ciphertrust.example/api/v1/crypto/decrypt"
  fields        = { id = "11111111-2222-3333-4444-555555555555", mode = "gcm" }
  stored_fields = { ciphertext = "ciphertext", iv = "iv", tag = "tag", version = "version" }
  tls_ca_file   = "ca.pem"
  login = {
    url              = "https://ciphertrust.example/api/v1/auth/tokens"
    json             = { grant_type = "password", username = "deployer", password = var.secret }
    token_field      = "jwt"
    expires_in_field = "duration"
  }
}
