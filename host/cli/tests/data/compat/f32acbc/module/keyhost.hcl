# State encryption for this module. The passphrase is read when a key is needed.
variable "passphrase" {
  file = "keyhost.passphrase"
}

encryption {
  key_provider "pbkdf2" "main" {
    passphrase = var.passphrase
  }
  method "aes_gcm" "main" {
    keys = key_provider.pbkdf2.main
  }
  state {
    method = method.aes_gcm.main
  }
  plan {
    method = method.aes_gcm.main
  }
}
