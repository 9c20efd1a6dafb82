encryption {
  key_provider "openbao" "main" {
    key_name        = "fixture"
    associated_data = "YWFk"
  }
  method "aes_gcm" "main" { keys = key_provider.openbao.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
