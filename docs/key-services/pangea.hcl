# Pangea Vault.
key_provider "http_kms" "pangea" {
  wrap_url        = "https://pangea.example/v2/encrypt"
  unwrap_url      = "https://pangea.example/v2/decrypt"
  key_field       = "plain_text"
  fields          = { id = "11111111-2222-3333-4444-555555555555" }
  stored_fields   = { cipher_text = "result.cipher_text", version = "result.version" }
  response_object = "result"
  key_id_field    = "id"
  key_id          = "11111111-2222-3333-4444-555555555555"
  token           = var.secret
}
