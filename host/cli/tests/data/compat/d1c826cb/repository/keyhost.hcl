component "vendor" {
  path   = "pbkdf2.wasm"
  sha256 = "ef8ad8af02156ce0b181fa237ddb8d8550b627ece8de2f4c21cf5461efb03a26"
  limits { memory = "32MiB" }
}
component "openbao-kv" {
  grants {
    secrets = true
    network = ["bao.test:8200"]
  }
}
encryption {
  key_provider "vendor" "main" { passphrase = "correct horse battery staple" }
  method "aes_gcm" "main" { keys = key_provider.vendor.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
