# State encryption in and below this directory. The passphrase is read when a key is needed.
variable "NAME" {
  SOURCE
}

encryption {
  key_provider "KDF" "main" {
    passphrase = var.NAME
  }
  method "aes_gcm" "main" {
    keys = key_provider.KDF.main
  }
  state {
    method = method.aes_gcm.main
  }
  plan {
    method = method.aes_gcm.main
  }
}
