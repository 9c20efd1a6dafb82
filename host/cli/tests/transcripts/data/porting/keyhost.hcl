component "acme" {
  path   = "acme.wasm"
  sha256 = ""
  grants {
    secrets     = true
    choose_keys = true
    network     = ["127.0.0.1:8080"]
  }
}

variable "client_secret" {
  sensitive = true
}

encryption {
  key_provider "acme" "main" {
    address       = "http://127.0.0.1:8080"
    client_secret = var.client_secret
  }
  method "aes_gcm" "main" { keys = key_provider.acme.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
