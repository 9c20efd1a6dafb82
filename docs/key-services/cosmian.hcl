# The JOSE API of Cosmian (Eviden) KMS; KMIP is not supported.
# The stored `protected` header names a key and an algorithm, which keyhost compares with wrap_fields.
key_provider "http_kms" "cosmian" {
  wrap_url      = "https://cosmian.example/v1/crypto/encrypt"
  unwrap_url    = "https://cosmian.example/v1/crypto/decrypt"
  key_field     = "data"
  encoding      = "base64url"
  wrap_fields   = { kid = "11111111-2222-3333-4444-555555555555", alg = "dir", enc = "A256GCM" }
  stored_fields = { protected = "protected", ciphertext = "ciphertext", iv = "iv", tag = "tag" }
  key_id_field  = "kid"
  key_id        = "11111111-2222-3333-4444-555555555555"
  token         = var.secret
}
