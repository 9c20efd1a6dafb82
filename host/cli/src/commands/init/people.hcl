# State encryption for this module. Everyone in the recipients file can decrypt.
encryption {
  key_provider "age" "team" {
    recipients_file = SOURCE
  }
  method "aes_gcm" "main" {
    keys = key_provider.age.team
  }
  state {
    method = method.aes_gcm.main
  }
  plan {
    method = method.aes_gcm.main
  }
}
