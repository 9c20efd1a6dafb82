# Sakura Cloud KMS.
key_provider "http_kms" "sakura" {
  wrap_url        = "https://sakura.example/cloud/zone/tk1a/api/cloud/1.1/kms/keys/110000000000/encrypt"
  unwrap_url      = "https://sakura.example/cloud/zone/tk1a/api/cloud/1.1/kms/keys/110000000000/decrypt"
  wrap_object     = "Key"
  unwrap_object   = "Key"
  response_object = "Key"
  key_field       = "Plain"
  wrap_fields     = { Algo = "aes-256-gcm" }
  stored_fields   = { Cipher = "Key.Cipher" }
  authentication  = "basic"
  username        = "deployer"
  password        = var.secret
}
