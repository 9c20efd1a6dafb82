encryption {
  key_provider "pbkdf2" "main" {
    passphrase    = "correct horse battery staple"
    hash_function = "sha256"
    iterations    = 200000
  }
  method "aes_gcm" "main" { keys = key_provider.pbkdf2.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
recovery { recipients = ["age1mks4cnj9xmww5hh4d6szd4t9utkzxwcpr9qwyj4vr7awzjpjuq9qaylkdh safe"] }
