#!/bin/bash
# Writes the fixtures for a release, using the keyhost on PATH.
#
# Usage: write.sh COMMIT
# shellcheck source-path=SCRIPTDIR
set -euo pipefail
commit=$1
cd "$(dirname "$0")"
. ../../transcripts/support.sh
. ./servers.sh
mkdir "$commit"
cd "$commit"

# configuration KEY_PROVIDER: wraps the key_provider blocks on standard input.
configuration() {
    cat <<END
encryption {
$(sed 's/^/  /')
  method "aes_gcm" "main" { keys = key_provider.$1 }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }
}
END
}

# encrypt DIRECTORY KEY_PROVIDER: writes a state and a plan through tofu and through keyhost.
encrypt() (
    new_module "providers/$1"
    cd "providers/$1"
    configuration "$2" >keyhost.hcl
    brief keyhost exec -- tofu plan -out=exec.tfplan
    brief keyhost exec -- tofu apply exec.tfplan
    mv terraform.tfstate exec.tfstate
    keyhost state encrypt ../../plain.tfstate -o encrypt.tfstate
    keyhost state encrypt ../../plain.tfplan -o encrypt.tfplan
    rm main.tf
)

new_module
brief tofu plan -out=plain.tfplan
brief tofu apply plain.tfplan
mv terraform.tfstate plain.tfstate
rm main.tf

static='key_provider "static" "main" {
  key = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
}'
pbkdf2='key_provider "pbkdf2" "main" {
  passphrase    = "correct horse battery staple"
  hash_function = "sha256"
  iterations    = 200000
}'
encrypt static static.main <<<"$static"
encrypt pbkdf2 pbkdf2.main <<<'key_provider "pbkdf2" "main" { passphrase = "correct horse battery staple" }'
encrypt xor xor.main <<END
$static
$pbkdf2
key_provider "xor" "main" {
  a = key_provider.static.main
  b = key_provider.pbkdf2.main
}
END
encrypt chain pbkdf2.main <<END
$static
key_provider "pbkdf2" "main" {
  chain                    = key_provider.static.main
  hash_function            = "sha256"
  iterations               = 200000
  encrypted_metadata_alias = "chained"
}
END

mkdir providers/{age,ssh}
age-keygen -o providers/age/identity
age-keygen -y providers/age/identity >providers/age/identity.pub
ssh-keygen -q -t ed25519 -N '' -C fixture -f providers/ssh/identity
for kind in age ssh; do
    encrypt $kind age.main <<END
key_provider "age" "main" {
  recipients_file = "identity.pub"
  identity_file   = "identity"
}
END
done

start_fixed_kms
encrypt aws_kms aws_kms.main <<END
key_provider "aws_kms" "main" {
  kms_key_id         = "11111111-2222-3333-4444-555555555555"
  key_spec           = "AES_256"
  encryption_context = { app = "tofu" }
}
END

start_openbao
bao_request transit/keys/fixture --data '{"exportable":true,"allow_plaintext_backup":true}' >/dev/null
bao_request transit/backup/fixture | grep -o '{"backup":"[^"]*"}' >transit-key.json
encrypt openbao openbao.main <<END
key_provider "openbao" "main" {
  key_name        = "fixture"
  associated_data = "YWFk"
}
END

mkdir components
for name in pbkdf2 storage session; do
    git show "$commit:host/components/$name.wasm" >"components/$name.wasm"
    git show "$commit:guest-providers/$name/$name.compliance.toml" >"components/$name.compliance.toml"
done

# store TYPE LOCATION SNAPSHOT_COMMAND: takes the snapshot while a lease is open.
store() {
    export KEYHOST_CONFIG=$1.hcl
    configuration pbkdf2.main <<<"$pbkdf2" >"$1.hcl"
    cat >>"$1.hcl" <<END
variable "location" {}
storage "$1" {
  $2 = var.location
  method = method.aes_gcm.main
}
credentials_helper "storage" {}
ephemeral_resource "session" "ci" {
  key              = key_provider.pbkdf2.main
  subject          = "ci"
  lifetime         = 3600
  maximum_lifetime = 3600
}
ephemeral_resource "derived-key" "backup" {
  key     = key_provider.pbkdf2.main
  context = "backup"
}
END
    keyhost credentials store example.com <<<'{"token":"kept","organization":"example"}'
    keyhost exec ephemeral_resource.derived-key.backup --env KEY=hex -- printenv KEY >"$1.derived-key"
    keyhost exec ephemeral_resource.session.ci --env ID=id -- bash -c "$3"
}

mkdir stores
cd stores
TF_VAR_location=live.redb store file path 'cp live.redb file.redb'
rm live.redb
start_redis
export -f dump_redis
TF_VAR_location=$REDIS_URL store redis url 'dump_redis >redis.txt'
