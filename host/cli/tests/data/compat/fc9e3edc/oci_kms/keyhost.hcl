encryption {
key_provider "oci_kms" "main" {
crypto_endpoint = "https://example-crypto.kms.eu-frankfurt-1.oraclecloud.com"
key_id = "ocid1.key.oc1.eu-frankfurt-1.example.aaaaaaaakey"
endpoint_override = "http://127.0.0.1:38665"
}
method "aes_gcm" "main" { keys = key_provider.oci_kms.main }
state { method = method.aes_gcm.main }
plan { method = method.aes_gcm.main }
}
