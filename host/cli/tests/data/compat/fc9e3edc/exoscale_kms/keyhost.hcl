encryption {
key_provider "exoscale_kms" "main" {
zone = "ch-gva-2"
key_id = "11111111-2222-3333-4444-555555555555"
encryption_context = "YWFk"
endpoint_override = "http://127.0.0.1:38665"
}
method "aes_gcm" "main" { keys = key_provider.exoscale_kms.main }
state { method = method.aes_gcm.main }
plan { method = method.aes_gcm.main }
}
