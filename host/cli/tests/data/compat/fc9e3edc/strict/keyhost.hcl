strict = true
encryption {
key_provider "age" "main" {
recipients_file = "recipients.txt"
refuse_reader_changes = true
}
method "aes_gcm" "main" { keys = key_provider.age.main }
state { method = method.aes_gcm.main }
plan { method = method.aes_gcm.main }
}
