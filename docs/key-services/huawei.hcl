# Huawei Cloud KMS. Access key signatures are not supported.
# Keep key_id_field: the service decrypts with whichever symmetric key the ciphertext names.
key_provider "http_kms" "huawei" {
  wrap_url       = "https://kms.huawei.example/v1.0/aaaaaaaa-bbbb-4ccc-8ddd-eeeeeeeeeeee/kms/encrypt-data"
  unwrap_url     = "https://kms.huawei.example/v1.0/aaaaaaaa-bbbb-4ccc-8ddd-eeeeeeeeeeee/kms/decrypt-data"
  key_field      = "plain_text"
  fields         = { key_id = "11111111-2222-3333-4444-555555555555", encryption_algorithm = "SYMMETRIC_DEFAULT" }
  stored_fields  = { cipher_text = "cipher_text" }
  key_id_field   = "key_id"
  key_id         = "11111111-2222-3333-4444-555555555555"
  authentication = "x-auth-token"
  login = {
    url = "https://iam.huawei.example/v3/auth/tokens"
    json = {
      auth = {
        identity = {
          methods  = ["password"]
          password = { user = { domain = { name = "acme" }, name = "deployer", password = var.secret } }
        }
        scope = { project = { id = "aaaaaaaa-bbbb-4ccc-8ddd-eeeeeeeeeeee" } }
      }
    }
    token_header = "X-Subject-Token"
  }
}
