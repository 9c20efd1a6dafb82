encryption {
  key_provider "pbkdf2" "shared" {
    passphrase    = "the passphrase of the fixture"
    hash_function = "sha256"
    iterations    = 200000
  }
  key_provider "team" "main" {
    file = "keyhost.team"
  }
  method "aes_gcm" "main" {
    keys = key_provider.team.main
  }
  state {
    method = method.aes_gcm.main
  }
  plan {
    method = method.aes_gcm.main
  }
}
