encryption {
  key_provider "sample" "main" {
    address  = "https://kv1.vault.test"
    key_name = "free-names"
    token    = "fixture-token-for-the-kms-emulator"
  }
  method "aes_gcm" "main" { keys = key_provider.sample.main }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
component "sample" {
  path = "sample.wasm"
  sha256 = "a5bcd64408ba96776ce7774e4d8ffd25f07c377eee8deaa65d630ac12295cbdf"
  grants {
    kms = [
      {
        block               = "main"
        attributes          = {
          address  = "https://kv1.vault.test"
          key_name = "free-names"
        }
        wrap_url            = "https://kv1.vault.test/crypto/versions/1/encrypt"
        unwrap_url          = "https://kv1.vault.test/crypto/versions/{version}/decrypt"
        authentication      = "bearer"
        wrap_fields         = {
          bits = 128
          id   = "free-names"
        }
        fixed_unwrap_fields = {
          id = "free-names"
        }
        unwrap_fields       = ["ciphertext", "version"]
        key_field           = "msg"
        response_key_field  = "clear"
        encoding            = "base64"
        nested              = false
        response_object     = "result"
        key_id_field        = "id"
        key_id              = "free-names"
        symmetric           = false
      },
    ]
  }
}
