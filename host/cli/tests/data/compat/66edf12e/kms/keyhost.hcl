encryption {
  key_provider "sample" "ci" {
    address     = "https://kv1.vault.test"
    key_name    = "prod"
    key_version = "2"
    token       = "fixture-token-for-the-kms-emulator"
  }
  method "aes_gcm" "main" { keys = key_provider.sample.ci }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
component "sample" {
  path = "../components/sample.wasm"
  sha256 = "ab0d97ac5d71a093cded8d4362de5d13fcdc1c870f5a797b3bf1434ecfb73df9"
  grants {
    kms = [
      {
        block               = "ci"
        attributes          = {
          address     = "https://kv1.vault.test"
          key_name    = "prod"
          key_version = "2"
        }
        wrap_url            = "https://kv1.vault.test/crypto/versions/2/encrypt"
        unwrap_url          = "https://kv1.vault.test/crypto/versions/{version}/decrypt"
        authentication      = "bearer"
        wrap_fields         = {
          bits = 128
          id   = "prod"
        }
        fixed_unwrap_fields = {
          id = "prod"
        }
        unwrap_fields       = ["ciphertext"]
        key_field           = "plaintext"
        encoding            = "base64"
        nested              = false
        key_id_field        = "id"
        key_id              = "prod"
        symmetric           = false
      },
    ]
  }
}
