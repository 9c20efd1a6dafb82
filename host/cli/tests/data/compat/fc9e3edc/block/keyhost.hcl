# State encryption in and below this directory. Everyone in the recipients file can decrypt.
encryption {
  key_provider "age" "team" {
    recipients_file = "recipients.txt"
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
