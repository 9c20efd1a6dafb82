#!/bin/bash
# Writes the fixtures for a release, using the keyhost on PATH.
#
# Usage: write.sh COMMIT
# shellcheck source-path=SCRIPTDIR
set -euo pipefail
commit=$1
cd "$(dirname "$0")"
. ../../transcripts/oci-support.sh
. ./servers.sh
mkdir "$commit"
cd "$commit"
export HOME=$SERVERS/home
mkdir "$HOME"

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

# encrypt DIRECTORY KEY_PROVIDER [BLOCK]: writes a state and a plan through tofu and through keyhost.
# BLOCK follows the `encryption` block; a `component` block is pinned.
encrypt() (
    new_module "providers/$1"
    cd "providers/$1"
    configuration "$2" >keyhost.hcl
    [ -z "${3:-}" ] || echo "$3" >>keyhost.hcl
    [[ ${3:-} != component* ]] || keyhost pin >/dev/null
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

encrypt argon2id argon2id.main <<<'key_provider "argon2id" "main" { passphrase = "correct horse battery staple" }'
encrypt hkdf hkdf.main <<END
key_provider "hkdf" "main" {
  key  = "00112233445566778899aabbccddeeff"
  info = "prod"
}
END
encrypt kdf-chain hkdf.main <<END
$static
key_provider "argon2id" "main" {
  chain       = key_provider.static.main
  memory_kib  = 12288
  parallelism = 1
}
key_provider "hkdf" "main" {
  chain      = key_provider.argon2id.main
  info       = "prod"
  key_length = 16
}
END

mkdir providers/external
cat >providers/external/provider <<'END'
import base64, hashlib, json, os, sys
print('{"magic":"OpenTofu-External-Key-Provider","version":1}', flush=True)
def key(salt):
    return base64.b64encode(hashlib.sha256(salt.encode()).digest()).decode()
stored, salt = (json.load(sys.stdin) or {}).get("external_data"), os.urandom(8).hex()
keys = {"encryption_key": key(salt), "decryption_key": stored and key(stored["salt"])}
json.dump({"keys": keys, "meta": {"external_data": {"salt": salt}}}, sys.stdout)
END
encrypt external external.main <<<'key_provider "external" "main" { command = ["python3", "provider"] }'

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

mkdir providers/{team,recovery} identities
ssh-keygen -q -t ed25519 -N '' -C alice -f identities/alice
ssh-keygen -q -t rsa -b 2048 -N '' -C bob -f identities/bob
age-keygen -o identities/ci
age-keygen -o identities/safe
{
    echo '# The team'
    cat identities/{alice,bob}.pub
    echo "$(age-keygen -y identities/ci) ci"
} >providers/team/team.txt
rm identities/*.pub
recovery="recovery { recipients = [\"$(age-keygen -y identities/safe) safe\"] }"
encrypt recovery pbkdf2.main "$recovery" <<<"$pbkdf2"
encrypt team age.team "$recovery" <<END
key_provider "age" "team" {
  recipients_file = "team.txt"
  identity_file   = "../../identities/alice"
}
END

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

start_fixed_emulator
encrypt gcp_kms gcp_kms.main <<END
key_provider "gcp_kms" "main" {
  kms_encryption_key            = "projects/p/locations/global/keyRings/r/cryptoKeys/state"
  additional_authenticated_data = "YWFk"
  access_token                  = "$TOKEN"
  endpoint_override             = "https://kv1.vault.test"
}
END
azure='vault_uri = "https://kv1.vault.test"
  vault_key_name = "state"
  endpoint_override = "https://kv1.vault.test"'
encrypt azure_vault azure_vault.main <<END
key_provider "azure_vault" "main" {
  $azure
}
END
encrypt azure_vault-aes azure_vault.main <<END
key_provider "azure_vault" "main" {
  $azure
  symmetric = true
  symmetric_key_size = 256
}
END
encrypt ovh_kms ovh_kms.main <<END
key_provider "ovh_kms" "main" {
  endpoint = "https://kv1.vault.test"
  okms_id  = "11111111-2222-3333-4444-555555555555"
  key_id   = "66666666-7777-8888-9999-000000000000"
  context  = "tofu"
  token    = "$TOKEN"
}
END
scaleway="key_provider \"scaleway_kms\" \"main\" {
  api_url         = \"https://kv1.vault.test\"
  region          = \"fr-par\"
  key_id          = \"11111111-2222-3333-4444-555555555555\"
  associated_data = \"YWFk\"
  token           = \"$TOKEN\"
}"
encrypt scaleway_kms scaleway_kms.main <<<"$scaleway"

mkdir components
for name in argon2id hkdf pbkdf2 scaleway_kms storage session; do
    git show "$commit:host/components/$name.wasm" >"components/$name.wasm"
    git show "$commit:guest-providers/$name/$name.compliance.toml" >"components/$name.compliance.toml"
done

# An empty custom section changes the digest, so keyhost treats this copy as a third party's.
printf '\0\5\4acme' >>components/scaleway_kms.wasm
encrypt third-party acme.main 'component "acme" {
  path = "../../components/scaleway_kms.wasm"
}' <<<"${scaleway/scaleway_kms/acme}"

# The same component as a signed artifact, and the configuration that `add` and `pin` write for it.
mkdir oci
start_registry
login
(
    cd oci
    cosign generate-key-pair
    pushed=$(keyhost push ../components/scaleway_kms.wasm "oci://$REGISTRY/acme:1")
    cosign sign --key cosign.key "${OFFLINE[@]}" "$pushed"
    quietly oras cp --recursive --to-oci-layout "$REGISTRY/acme:1" layout:1
    configuration acme.main <<<"${scaleway/scaleway_kms/acme}" >keyhost.hcl
    quietly keyhost add "oci://$REGISTRY/acme:1" --name acme --key cosign.pub
    keyhost pin >/dev/null
    sed -i "s/$REGISTRY/registry.test/" keyhost.hcl
    rm cosign.key
)

# A module as `keyhost init` leaves it, with the committed block. Plain tofu writes its data.
(
    new_module module
    cd module
    keyhost init >/dev/null
    rm .gitignore
    keyhost init --print hcl >encryption.tf
    brief tofu plan -out=saved.tfplan
    brief tofu apply saved.tfplan
)

# One module for each result of `keyhost status`. They share status/keyhost.hcl.
(
    mkdir status
    cd status
    for name in matching outdated no-state unencrypted; do new_module $name; done
    sed 's|\.\./\.\./|../|' ../providers/team/keyhost.hcl >keyhost.hcl
    cp ../providers/team/team.txt .
    brief keyhost --config keyhost.hcl exec -- tofu -chdir=outdated apply
    sed -i '/ bob$/d' team.txt
    brief keyhost --config keyhost.hcl exec -- tofu -chdir=matching apply
    cp ../plain.tfstate unencrypted/terraform.tfstate
    for name in */; do keyhost --config keyhost.hcl status --format json "${name%/}" >"${name%/}.json"; done
    rm ./*/main.tf
)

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
