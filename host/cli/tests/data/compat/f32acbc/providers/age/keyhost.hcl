encryption {
  key_provider "age" "main" {
    recipients_file = "identity.pub"
    identity_file   = "identity"
  }
  method "aes_gcm" "main" { keys = key_provider.age.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
