encryption {
  key_provider "static" "main" {
    key = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
  }
  method "aes_gcm" "main" { keys = key_provider.static.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
