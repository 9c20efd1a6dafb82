encryption {
  key_provider "static" "main" {
    key = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
  }
  key_provider "pbkdf2" "main" {
    chain                    = key_provider.static.main
    hash_function            = "sha256"
    iterations               = 200000
    encrypted_metadata_alias = "chained"
  }
  method "aes_gcm" "main" { keys = key_provider.pbkdf2.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
