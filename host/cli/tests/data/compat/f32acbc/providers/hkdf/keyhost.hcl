encryption {
  key_provider "hkdf" "main" {
    key  = "00112233445566778899aabbccddeeff"
    info = "prod"
  }
  method "aes_gcm" "main" { keys = key_provider.hkdf.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
