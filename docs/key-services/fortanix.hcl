# Fortanix DSM. The user name and password are the two halves of the base64-decoded API key.
# A rotation makes a key with a new UUID. Add a block for it, and keep this one as a fallback.
key_provider "http_kms" "fortanix" {
  wrap_url       = "https://fortanix.example/crypto/v1/keys/11111111-2222-3333-4444-555555555555/encrypt"
  unwrap_url     = "https://fortanix.example/crypto/v1/keys/11111111-2222-3333-4444-555555555555/decrypt"
  key_field      = "plain"
  fields         = { alg = "AES", mode = "GCM" }
  wrap_fields    = { tag_len = 128 }
  integer_fields = ["tag_len"]
  stored_fields  = { cipher = "cipher", iv = "iv", tag = "tag" }
  login = {
    url              = "https://fortanix.example/sys/v1/session/auth"
    username         = "deployer"
    password         = var.secret
    token_field      = "access_token"
    expires_in_field = "expires_in"
  }
}
