component "network" {
path = "network.wasm"
sha256 = "e6bfd64f074fa126c6ba0cd13183ffb21bcc4ab05dd3d3908ed1fb87d2334ad7"
grants {
secrets = true
choose_keys = true
network = ["127.0.0.1:45277"]
}
}
encryption {
key_provider "network" "main" {
endpoint = "http://127.0.0.1:45277"
tenant = "old"
token = "made-up-token"
}
method "aes_gcm" "main" { keys = key_provider.network.main }
state { method = method.aes_gcm.main }
plan { method = method.aes_gcm.main }
}
