# Nitrokey NetHSM. It has only AES-CBC, so key_length must be a multiple of 16. For modified metadata,
# it returns a wrong key without an error, and the state then fails to decrypt.
# Replace the device's factory TLS certificate first.
key_provider "http_kms" "nethsm" {
  wrap_url           = "https://nethsm.example/api/v1/keys/tofuState/encrypt"
  unwrap_url         = "https://nethsm.example/api/v1/keys/tofuState/decrypt"
  key_field          = "message"
  response_key_field = "decrypted"
  fields             = { mode = "AES_CBC" }
  stored_fields      = { encrypted = "encrypted", iv = "iv" }
  tls_ca_file        = "ca.pem"
  authentication     = "basic"
  username           = "deployer"
  password           = var.secret
}
