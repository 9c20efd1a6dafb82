# Akeyless, with an access key.
key_provider "http_kms" "akeyless" {
  wrap_url            = "https://akeyless.example/encrypt"
  unwrap_url          = "https://akeyless.example/decrypt"
  fields              = { key-name = "/tofu/state" }
  wrap_fields         = { input-format = "base64" }
  fixed_unwrap_fields = { output-format = "base64" }
  stored_fields       = { ciphertext = "result" }
  response_key_field  = "result"
  authentication      = "body-token"
  login = {
    url         = "https://akeyless.example/auth"
    json        = { access-type = "access_key", access-id = "deployer", access-key = var.secret }
    token_field = "token"
  }
}
