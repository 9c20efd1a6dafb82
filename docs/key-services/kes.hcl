# MinIO KES, with a client certificate. The open-source KES is deprecated.
key_provider "http_kms" "kes" {
  wrap_url             = "https://kes.example:7373/v1/key/encrypt/11111111-2222-3333-4444-555555555555"
  unwrap_url           = "https://kes.example:7373/v1/key/decrypt/11111111-2222-3333-4444-555555555555"
  authentication       = "none"
  tls_ca_file          = "ca.pem"
  tls_certificate_file = "client.pem"
  tls_key_file         = "client.key"
}
