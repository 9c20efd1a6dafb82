encryption {
key_provider "pbkdf2" "main" {
passphrase = "the passphrase of ${"the child"}"
iterations = 200000
hash_function = "sha256"
}
method "aes_gcm" "main" { keys = key_provider.pbkdf2.main }
state { method = method.aes_gcm.main }
plan { method = method.aes_gcm.main }
}
