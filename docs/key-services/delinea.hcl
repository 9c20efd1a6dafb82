# Delinea DevOps Secrets Vault. Keep `path` in `fields`: it selects the key, and keyhost cannot tell.
key_provider "http_kms" "delinea" {
  wrap_url           = "https://delinea.example/v1/crypto/encrypt"
  unwrap_url         = "https://delinea.example/v1/crypto/decrypt"
  fields             = { path = "11111111-2222-3333-4444-555555555555" }
  stored_fields      = { ciphertext = "ciphertext", version = "version" }
  response_key_field = "data"
  token              = var.secret
}
