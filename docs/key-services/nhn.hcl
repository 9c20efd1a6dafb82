# NHN Cloud Secure Key Manager. The app key is part of the URL, which messages and team key files show.
# Do not rely on it as a secret: make the key store require a client certificate too.
key_provider "http_kms" "nhn" {
  wrap_url             = "https://nhn.example/keymanager/v1.0/appkey/aaaaaaaa-bbbb-4ccc-8ddd-eeeeeeeeeeee/symmetric-keys/11111111-2222-3333-4444-555555555555/encrypt"
  unwrap_url           = "https://nhn.example/keymanager/v1.0/appkey/aaaaaaaa-bbbb-4ccc-8ddd-eeeeeeeeeeee/symmetric-keys/11111111-2222-3333-4444-555555555555/decrypt"
  stored_fields        = { ciphertext = "body.ciphertext" }
  version_field        = "body.keyVersion"
  response_object      = "body"
  authentication       = "none"
  tls_ca_file          = "ca.pem"
  tls_certificate_file = "client.pem"
  tls_key_file         = "client.key"
}
