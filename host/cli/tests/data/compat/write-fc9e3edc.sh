#!/bin/bash
# Writes the fixtures of release fc9e3edc, using that release's keyhost on PATH.
# shellcheck source-path=SCRIPTDIR
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
fixtures=$here/fc9e3edc
mkdir "$fixtures" "$fixtures/identities"
unset XDG_DATA_HOME
cd "$(mktemp -d)"
. "$here/../../transcripts/acme-support.sh"
. "$here/servers.sh"

people=$TRANSCRIPT_DATA/people
install -m 600 "$people"/{alice,bob,safe} "$fixtures/identities"
export KEYHOST_AGE_IDENTITY_FILE=$fixtures/identities/alice

# begin NAME: enters a new repository for the fixture NAME.
begin() {
    fixture=$fixtures/$1
    mkdir "$fixture"
    git init -q "$TOP/$1"
    cd "$TOP/$1"
}

# keep FILE...: copies files into the fixture, with their directories.
keep() { cp --parents "$@" "$fixture"; }

state_and_plan() {
    new_module
    apply
    brief keyhost exec -- tofu plan -var secret=planned-secret -out=saved.tfplan
}

begin guard
new_module
quick_init
state_and_plan
keep keyhost.hcl keyhost.passphrase keyhost_override.tofu terraform.tfstate saved.tfplan

# Plain tofu writes these. The block of `reader` also has the settings for a remote state.
begin block
new_module
cat "$people"/{alice,bob}.pub >recipients.txt
keyhost init --recipients recipients.txt
keyhost init --print hcl >encryption.new
mv encryption.new encryption.tf
brief tofu apply
brief tofu plan -var secret=planned-secret -out=saved.tfplan
mkdir reader
cat >reader/main.tf <<'END'
data "terraform_remote_state" "source" {
  backend = "local"
  config  = { path = "../terraform.tfstate" }
}
output "secret" {
  value = data.terraform_remote_state.source.outputs.secret
}
END
inside reader keyhost init --print hcl >encryption.new
mv encryption.new reader/encryption.tf
brief tofu -chdir=reader apply
keep keyhost.hcl recipients.txt keyhost_override.tofu encryption.tf terraform.tfstate saved.tfplan \
    reader/{main.tf,encryption.tf,terraform.tfstate}

begin strict
cat "$people"/{alice,bob}.pub >recipients.txt
{
    echo 'strict = true'
    encryption age <<'END'
key_provider "age" "main" {
recipients_file = "recipients.txt"
refuse_reader_changes = true
}
END
} >keyhost.hcl
state_and_plan
keep keyhost.hcl recipients.txt terraform.tfstate saved.tfplan

# Bob's removal starts the second generation. The first is still accepted.
begin team
new_module
keyhost team init "$people"/{alice,bob}.pub --recovery "$people/safe.pub"
apply -var secret=first-generation
mv terraform.tfstate "$fixture/accepted.tfstate"
keyhost team remove bob
state_and_plan
keep keyhost.hcl keyhost.team keyhost_override.tofu terraform.tfstate saved.tfplan

# Without a `plan` block, this release saved plans unencrypted.
begin plaintext-plan
provider pbkdf2 | encryption pbkdf2 | sed '/^plan /d' >keyhost.hcl
state_and_plan
keep keyhost.hcl terraform.tfstate saved.tfplan

# The child gets its own key after its state and plan were written. Without `enforced`, this release
# went on reading them with the parent's key.
begin parent
provider pbkdf2 '"the parent"' | encryption pbkdf2 >keyhost.hcl
mkdir child
inside child state_and_plan
provider pbkdf2 '"the child"' | encryption pbkdf2 >child/keyhost.hcl
keep keyhost.hcl child/{keyhost.hcl,terraform.tfstate,saved.tfplan}

begin network
cp "$here/1c02f0d3/components/network.wasm" .
cat >keyhost.hcl <<END
component "network" {
path = "network.wasm"
grants {
secrets = true
choose_keys = true
network = ["$ACME_HOST"]
}
}
$(provider network | encryption network)
END
keyhost pin
state_and_plan
keep keyhost.hcl terraform.tfstate saved.tfplan

start_fixed_services

begin exoscale_kms
encryption exoscale_kms >keyhost.hcl <<END
key_provider "exoscale_kms" "main" {
zone = "ch-gva-2"
key_id = "11111111-2222-3333-4444-555555555555"
encryption_context = "YWFk"
endpoint_override = "$SERVICES_URL"
}
END
state_and_plan
keep keyhost.hcl terraform.tfstate saved.tfplan

begin oci_kms
encryption oci_kms >keyhost.hcl <<END
key_provider "oci_kms" "main" {
crypto_endpoint = "https://example-crypto.kms.eu-frankfurt-1.oraclecloud.com"
key_id = "ocid1.key.oc1.eu-frankfurt-1.example.aaaaaaaakey"
endpoint_override = "$SERVICES_URL"
}
END
state_and_plan
keep keyhost.hcl terraform.tfstate saved.tfplan
