encryption {
  key_provider "static" "main" {
    key = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
  }
  key_provider "pbkdf2" "main" {
    passphrase    = "correct horse battery staple"
    hash_function = "sha256"
    iterations    = 200000
  }
  key_provider "xor" "main" {
    a = key_provider.static.main
    b = key_provider.pbkdf2.main
  }
  method "aes_gcm" "main" { keys = key_provider.xor.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
