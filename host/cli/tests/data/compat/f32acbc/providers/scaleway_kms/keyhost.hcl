encryption {
  key_provider "scaleway_kms" "main" {
    api_url         = "https://kv1.vault.test"
    region          = "fr-par"
    key_id          = "11111111-2222-3333-4444-555555555555"
    associated_data = "YWFk"
    token           = "fixture-token-for-the-kms-emulator"
  }
  method "aes_gcm" "main" { keys = key_provider.scaleway_kms.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
