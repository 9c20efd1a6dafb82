encryption {
  key_provider "team" "main" { file = "keyhost.team" }
  key_provider "pbkdf2" "ci" {
    passphrase = var.ci
    iterations = 200000
  }
  method "aes_gcm" "main" { keys = key_provider.team.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
variable "ci" { sensitive = true }
states {
  module "." {}
}
