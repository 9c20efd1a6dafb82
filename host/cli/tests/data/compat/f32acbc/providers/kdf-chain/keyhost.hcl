encryption {
  key_provider "static" "main" {
    key = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
  }
  key_provider "argon2id" "main" {
    chain       = key_provider.static.main
    memory_kib  = 12288
    parallelism = 1
  }
  key_provider "hkdf" "main" {
    chain      = key_provider.argon2id.main
    info       = "prod"
    key_length = 16
  }
  method "aes_gcm" "main" { keys = key_provider.hkdf.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
