encryption {
  key_provider "azure_vault" "main" {
    vault_uri = "https://kv1.vault.test"
    vault_key_name = "state"
    endpoint_override = "https://kv1.vault.test"
  }
  method "aes_gcm" "main" { keys = key_provider.azure_vault.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
