#!/bin/bash
# Writes the fixtures for what release 1c02f0d3 added, using that release's keyhost on PATH. GUESTS is
# the directory that `make rust-guests` fills.
# shellcheck source-path=SCRIPTDIR
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
fixtures=$here/1c02f0d3
mkdir "$fixtures" "$fixtures"/{components,strict,team,exposed}
unset XDG_DATA_HOME
cd "$(mktemp -d)"
. "$here/../../transcripts/acme-support.sh"

start derivation var.env
TF_VAR_env=prod brief keyhost exec -- tofu apply
TF_VAR_env=prod brief keyhost exec -- tofu plan -var secret=planned-secret -out=saved.tfplan
cp keyhost.hcl variables.tf terraform.tfstate saved.tfplan "$fixtures/strict"

# Each member needs its own variable, so a test can unlock the key file with either.
start derivation
{
    echo 'strict = true'
    echo 'variable "phrase" { sensitive = true }'
    echo 'variable "token" { sensitive = true }'
    component derivation
    component network
    {
        provider derivation var.phrase
        provider network '"ci"' var.token
        echo 'key_provider "team" "main" { file = "keyhost.team" }'
    } | encryption team
} >keyhost.hcl
export KEYHOST_VAR_phrase=the-team KEYHOST_VAR_token=made-up-token
keyhost pin
keyhost team init key_provider.derivation.main key_provider.network.main
brief keyhost exec -- tofu apply
cp keyhost.hcl keyhost.team terraform.tfstate "$fixtures/team"
cp derivation.wasm network.wasm "$fixtures/components"

# This release encrypted with a key that its own metadata contains.
start network
edit '^tenant' 'stores_key = true\ntenant'
brief keyhost exec -- tofu apply
cp keyhost.hcl terraform.tfstate "$fixtures/exposed"
