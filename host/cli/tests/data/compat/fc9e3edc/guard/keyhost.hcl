# State encryption in and below this directory. The passphrase is read when a key is needed.
variable "passphrase" {
  file = "keyhost.passphrase"
}

encryption {
  key_provider "pbkdf2" "main" {
hash_function = "sha256"
iterations = 200000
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
