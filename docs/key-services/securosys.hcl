# Securosys. Keys that need a password or an approval are not supported.
key_provider "http_kms" "securosys" {
  wrap_url            = "https://securosys.example/v1/encrypt"
  unwrap_url          = "https://securosys.example/v1/synchronousDecrypt"
  wrap_object         = "encryptRequest"
  unwrap_object       = "decryptRequest"
  key_field           = "payload"
  fields              = { cipherAlgorithm = "AES_GCM", tagLength = 128 }
  integer_fields      = ["tagLength"]
  wrap_fields         = { encryptKeyName = "11111111-2222-3333-4444-555555555555" }
  fixed_unwrap_fields = { decryptKeyName = "11111111-2222-3333-4444-555555555555" }
  stored_fields       = { encryptedPayload = "encryptedPayload", initializationVector = "initializationVector" }
  authentication      = "x-api-key"
  token               = var.secret
}
