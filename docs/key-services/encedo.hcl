# Encedo HEM. Confirm its key field with `keyhost pin http_kms --allow-key-field msg`.
key_provider "http_kms" "encedo" {
  wrap_url           = "https://encedo.example/api/crypto/cipher/encrypt"
  unwrap_url         = "https://encedo.example/api/crypto/cipher/decrypt"
  key_field          = "msg"
  response_key_field = "plaintext"
  fields             = { kid = "11111111-2222-3333-4444-555555555555", alg = "AES256-GCM" }
  stored_fields      = { msg = "ciphertext", iv = "iv", tag = "tag" }
  token              = var.secret
}
