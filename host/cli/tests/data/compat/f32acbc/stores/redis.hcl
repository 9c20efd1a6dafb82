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
variable "location" {}
storage "redis" {
  url = var.location
  method = method.aes_gcm.main
}
credentials_helper "storage" {}
ephemeral_resource "session" "ci" {
  key              = key_provider.pbkdf2.main
  subject          = "ci"
  lifetime         = 3600
  maximum_lifetime = 3600
}
ephemeral_resource "derived-key" "backup" {
  key     = key_provider.pbkdf2.main
  context = "backup"
}
