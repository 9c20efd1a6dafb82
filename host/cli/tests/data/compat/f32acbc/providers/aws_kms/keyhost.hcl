encryption {
  key_provider "aws_kms" "main" {
    kms_key_id         = "11111111-2222-3333-4444-555555555555"
    key_spec           = "AES_256"
    encryption_context = { app = "tofu" }
  }
  method "aes_gcm" "main" { keys = key_provider.aws_kms.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
