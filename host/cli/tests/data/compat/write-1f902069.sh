#!/bin/bash
# Writes the fixtures for what release 1f902069 added, using that release's keyhost on PATH.
#
# Usage: write-1f902069.sh GUESTS
#
# GUESTS is the absolute path of the release's target/guests.
# shellcheck source-path=SCRIPTDIR
set -euo pipefail
commit=1f902069 guests=$1
cd "$(dirname "$0")"
. ../../transcripts/support.sh
. ./servers.sh
mkdir $commit
cd $commit
export HOME=$SERVERS/home
mkdir "$HOME" components lease team

git show $commit:host/components/gcp_kms.wasm >components/gcp_kms.wasm
for name in gcp_kms hkdf; do
    git show "$commit:guest-providers/$name/$name.compliance.toml" >"components/$name.compliance.toml"
done
keyhost compliance --strict components/gcp_kms.wasm
keyhost compliance --strict --cases components/hkdf.compliance.toml ../f32acbc/components/hkdf.wasm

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

# apply FILE: has tofu write a new state whose secret is the file's name.
apply() {
    brief keyhost exec -- tofu apply -var "secret=${1%.tfstate}"
    mv terraform.tfstate "$1"
}

# `retire` examines the whole repository, so the team is set up outside this one. Bob joins and
# leaves on one branch, while the other replaces a passphrase. Their merge has every kind of note.
(
    new_module "$SERVERS/team"
    cd "$SERVERS/team"
    git init -q
    for name in alice bob; do ssh-keygen -q -t ed25519 -N '' -C $name -f $name; done
    export KEYHOST_AGE_IDENTITY_FILE=$PWD/alice KEYHOST_VAR_ci=the-old-passphrase-of-ci
    configuration team.main >keyhost.hcl <<END
key_provider "team" "main" { file = "keyhost.team" }
key_provider "pbkdf2" "ci" {
  passphrase = var.ci
  iterations = 200000
}
END
    printf 'variable "ci" { sensitive = true }\nstates {\n  module "." {}\n}\n' >>keyhost.hcl
    keyhost team init alice.pub key_provider.pbkdf2.ci
    apply retired.tfstate
    cp keyhost.team ../start
    keyhost team add bob.pub
    keyhost team remove bob --revoked
    mv keyhost.team ../branch
    cp ../start keyhost.team
    KEYHOST_VAR_ci=the-new-passphrase-of-ci
    keyhost team add key_provider.pbkdf2.ci
    keyhost team retire
    apply accepted.tfstate
    keyhost team merge ../branch --revoked
    keyhost team rotate
    apply current.tfstate
)
cp "$SERVERS"/team/{alice,bob,keyhost.hcl,keyhost.team,*.tfstate} team

(
    mkdir -p "$SERVERS/states/services/app/env"
    cd "$SERVERS/states"
    git init -q
    for module in services/app generated; do
        new_module $module
        printf 'terraform {\n  backend "local" {}\n}\n' >$module/backend.tf
    done
    echo 'variable "env" { default = "none" }' >keyhost.hcl
    configuration hkdf.main >>keyhost.hcl <<END
key_provider "hkdf" "main" {
  key  = "00112233445566778899aabbccddeeff"
  info = var.env
}
END
    cat >>keyhost.hcl <<END
states {
  module "services/*" {
    backend_config = ["env/*.tfbackend"]
    var_files      = ["env/*.tfvars"]
  }
}
states {
  module "generated" {
    backend        = "local"
    backend_config = ["path=generated.tfstate"]
  }
}
END
    for name in dev prod; do
        echo "path = \"$name.tfstate\"" >services/app/env/$name.tfbackend
        echo "env = \"$name\"" >services/app/env/$name.tfvars
        brief keyhost exec -- tofu -chdir=services/app init -backend-config=env/$name.tfbackend
        brief keyhost exec -- tofu -chdir=services/app apply -var secret=$name
        rm -r services/app/.terraform
    done
    brief keyhost exec -- tofu -chdir=generated init -backend-config=path=generated.tfstate
    brief keyhost exec -- tofu -chdir=generated apply
    rm -r generated/{.terraform,backend.tf}
    keyhost status --check
    rm -rf .git
)
cp -R "$SERVERS/states" .

cat >lease/keyhost.hcl <<'END'
component "openbao-lease" {
  grants {
    secrets = true
    network = ["bao.test:8200"]
  }
}
variable "token" { command = ["printenv", "BAO_TOKEN"] }
ephemeral_resource "openbao-lease" "job" {
  address    = "http://bao.test:8200"
  token      = var.token
  path       = "auth/token/create"
  parameters = { ttl = "1h", display_name = "fixture", policies = jsonencode(["default"]) }
}
END
start_openbao
sed "s/bao.test:8200/${BAO_ADDR#http://}/" lease/keyhost.hcl >"$SERVERS/lease.hcl"
keyhost --config "$SERVERS/lease.hcl" exec ephemeral_resource.openbao-lease.job --env BAO_TOKEN=leased_token -- bao token lookup

start_fixed_emulator
new_module kms
cd kms
cp "$guests/faulty/kms2_free_names.wasm" sample.wasm
configuration sample.main >keyhost.hcl <<END
key_provider "sample" "main" {
  address  = "https://kv1.vault.test"
  key_name = "free-names"
  token    = "$TOKEN"
}
END
printf 'component "sample" {\n  path = "sample.wasm"\n}\n' >>keyhost.hcl
keyhost pin --allow-key-field msg
apply exec.tfstate
rm main.tf
