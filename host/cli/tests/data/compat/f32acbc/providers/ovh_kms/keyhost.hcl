encryption {
  key_provider "ovh_kms" "main" {
    endpoint = "https://kv1.vault.test"
    okms_id  = "11111111-2222-3333-4444-555555555555"
    key_id   = "66666666-7777-8888-9999-000000000000"
    context  = "tofu"
    token    = "fixture-token-for-the-kms-emulator"
  }
  method "aes_gcm" "main" { keys = key_provider.ovh_kms.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
