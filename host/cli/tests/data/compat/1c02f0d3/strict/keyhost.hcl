variable "env" { default = "dev" }
strict = true
component "derivation" {
path = "derivation.wasm"
sha256 = "85963fbad4bac4a5c837fce9c01760c6588ea2bfca827e273f3389aaf291d090"
}
encryption {
key_provider "derivation" "main" {
phrase = "the passphrase of ${var.env}"
rounds = 200000
}
method "aes_gcm" "main" { keys = key_provider.derivation.main }
state { method = method.aes_gcm.main }
plan { method = method.aes_gcm.main }
}
