# The transit engine of OpenBao or Vault, with AppRole in a namespace. The `openbao` provider is simpler.
key_provider "http_kms" "openbao" {
  wrap_url        = "https://bao.example:8200/v1/transit/encrypt/state"
  unwrap_url      = "https://bao.example:8200/v1/transit/decrypt/state"
  stored_fields   = { ciphertext = "data.ciphertext" }
  response_object = "data"
  headers         = { X-Vault-Namespace = "aaaaaaaa-bbbb-4ccc-8ddd-eeeeeeeeeeee" }
  login = {
    url              = "https://bao.example:8200/v1/auth/approle/login"
    headers          = { X-Vault-Namespace = "aaaaaaaa-bbbb-4ccc-8ddd-eeeeeeeeeeee" }
    json             = { role_id = "deployer", secret_id = var.secret }
    token_field      = "auth.client_token"
    expires_in_field = "auth.lease_duration"
  }
}
