encryption {
  key_provider "gcp_kms" "main" {
    kms_encryption_key            = "projects/p/locations/global/keyRings/r/cryptoKeys/state"
    additional_authenticated_data = "YWFk"
    access_token                  = "fixture-token-for-the-kms-emulator"
    endpoint_override             = "https://kv1.vault.test"
  }
  method "aes_gcm" "main" { keys = key_provider.gcp_kms.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
