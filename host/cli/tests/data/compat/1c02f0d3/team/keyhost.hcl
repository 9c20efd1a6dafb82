strict = true
variable "phrase" { sensitive = true }
variable "token" { sensitive = true }
component "derivation" {
path = "derivation.wasm"
sha256 = "85963fbad4bac4a5c837fce9c01760c6588ea2bfca827e273f3389aaf291d090"
}
component "network" {
path = "network.wasm"
sha256 = "e6bfd64f074fa126c6ba0cd13183ffb21bcc4ab05dd3d3908ed1fb87d2334ad7"
grants {
secrets = true
choose_keys = true
network = ["127.0.0.1:43245"]
}
}
encryption {
key_provider "derivation" "main" {
phrase = "the passphrase of ${var.phrase}"
rounds = 200000
}
key_provider "network" "main" {
endpoint = "http://127.0.0.1:43245"
tenant = "ci"
token = var.token
}
key_provider "team" "main" { file = "keyhost.team" }
method "aes_gcm" "main" { keys = key_provider.team.main }
state { method = method.aes_gcm.main }
plan { method = method.aes_gcm.main }
}
