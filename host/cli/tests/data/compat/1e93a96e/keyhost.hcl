component "my-store" {
  path   = "my-store.wasm"
  sha256 = "f5968602f084e521fd01a632497d4332876e37848bb47356352b8d1cc1b13983"
  grants {
    secrets     = true
    network     = ["127.0.0.1:8300"]
    choose_keys = true
  }
}

variable "token" {
  sensitive = true
}

encryption {
  key_provider "my-store" "main" {
    address = "http://127.0.0.1:8300"
    name    = "state"
    token   = var.token
  }
  method "aes_gcm" "main" {
    keys = key_provider.my-store.main
  }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
