encryption {
  key_provider "age" "team" {
    recipients_file = "team.txt"
    identity_file   = "../identities/alice"
  }
  method "aes_gcm" "main" { keys = key_provider.age.team }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
recovery { recipients = ["age1mks4cnj9xmww5hh4d6szd4t9utkzxwcpr9qwyj4vr7awzjpjuq9qaylkdh safe"] }
