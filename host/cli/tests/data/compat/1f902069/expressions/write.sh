#!/bin/sh
# Writes keyhost.hcl and terraform.tfstate. Run it in this directory, with keyhost 1f902069 on PATH.
set -eu
cat >keyhost.hcl <<END
locals {
  forms = [
$(awk -F '`' 'NR > 2 { print "    " $(NF - 3) "," }' forms.md)
  ]
}
encryption {
  key_provider "pbkdf2" "main" { passphrase = sha256(jsonencode(local.forms)) }
  method "aes_gcm" "main" { keys = key_provider.pbkdf2.main }
  state { method = method.aes_gcm.main }
}
END
echo 'output "o" { value = "written by 1f902069" }' >main.tf
keyhost exec -- tofu apply -auto-approve
rm main.tf
