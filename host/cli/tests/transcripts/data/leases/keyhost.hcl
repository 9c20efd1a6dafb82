component "database" {
  path   = "database.wasm"
  sha256 = "" # written by: keyhost pin
  grants {
    secrets = true
    storage = true
    network = ["127.0.0.1:8200"]
  }
}

variable "token" { sensitive = true }
variable "passphrase" { sensitive = true }

ephemeral_resource "database" "app" {
  address = "http://127.0.0.1:8200"
  token   = var.token
  path    = "database/creds/app"
}

storage "file" {
  path   = "leases.redb"
  method = method.aes_gcm.main
}

encryption {
  key_provider "pbkdf2" "main" { passphrase = var.passphrase }
  method "aes_gcm" "main" { keys = key_provider.pbkdf2.main }
}
