# Evervault. The user name is the app's ID, which selects the key.
key_provider "http_kms" "evervault" {
  wrap_url       = "https://evervault.example/encrypt"
  unwrap_url     = "https://evervault.example/decrypt"
  key_field      = "data"
  stored_fields  = { data = "data" }
  authentication = "basic"
  username       = "deployer"
  password       = var.secret
}
