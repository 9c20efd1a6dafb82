variable "ci" { sensitive = true }
encryption {
  key_provider "team" "main" { file = "keyhost.team" }
  key_provider "pbkdf2" "admin" { passphrase = "the passphrase of the fixture" }
  key_provider "pbkdf2" "ci" { passphrase = var.ci }
  method "aes_gcm" "main" { keys = key_provider.team.main }
  state { method = method.aes_gcm.main }
}
