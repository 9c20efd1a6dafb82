encryption {
  key_provider "http_kms" "ci" {
    wrap_url   = "https://kv1.vault.test/crypto/versions/1/encrypt"
    unwrap_url = "https://kv1.vault.test/crypto/versions/1/decrypt"
    fields     = { id = "state" }
    token      = "fixture-token-for-the-kms-emulator"
  }
  method "aes_gcm" "main" { keys = key_provider.team.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
  key_provider "team" "main" { file = "keyhost.team" }
}
