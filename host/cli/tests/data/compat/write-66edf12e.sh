#!/bin/bash
# Writes the fixtures for what release 66edf12e added, using that release's keyhost on PATH.
#
# Usage: write-66edf12e.sh GUESTS
#
# GUESTS is the absolute path of the release's target/guests.
# shellcheck source-path=SCRIPTDIR
set -euo pipefail
commit=66edf12e guests=$1
cd "$(dirname "$0")"
. ../../transcripts/support.sh
. ./servers.sh
mkdir $commit
cd $commit
export HOME=$SERVERS/home
mkdir "$HOME" components reports
start_fixed_emulator

for name in derived-key env xor; do
    git show "$commit:host/components/$name.wasm" >"components/$name.wasm"
    git show "$commit:guest-providers/$name/$name.compliance.toml" >"components/$name.compliance.toml"
done
cp "$guests/faulty/kms2_no_fault.wasm" components/sample.wasm
git show $commit:host/cli/tests/data/sample_kms2.compliance.toml >components/sample.compliance.toml

for component in components/*.wasm ../f32acbc/components/{pbkdf2,session,storage}.wasm; do
    name=$(basename "$component" .wasm)
    for format in json:json junit:xml in-toto:in-toto.json; do
        (cd "$(dirname "$component")" && keyhost compliance --strict --format "${format%:*}" "$name.wasm") \
            >"reports/$name.${format#*:}"
    done
done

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

component='component "sample" {
  path = "../components/sample.wasm"
}'
sample="key_provider \"sample\" \"ci\" {
  address     = \"https://kv1.vault.test\"
  key_name    = \"prod\"
  key_version = \"2\"
  token       = \"$TOKEN\"
}"

(
    new_module kms
    cd kms
    { configuration sample.ci <<<"$sample" && echo "$component"; } >keyhost.hcl
    keyhost pin >/dev/null
    apply exec.tfstate
    keyhost state encrypt ../../f32acbc/plain.tfstate -o encrypt.tfstate
    rm main.tf
)

# `retire` examines the whole repository, so the team is set up outside this one.
(
    cp -R components "$SERVERS"
    new_module "$SERVERS/team"
    cd "$SERVERS/team"
    git init -q
    for name in alice bob; do ssh-keygen -q -t ed25519 -N '' -C $name -f $name; done
    age-keygen -o safe
    export KEYHOST_AGE_IDENTITY_FILE=$PWD/alice
    configuration team.main >keyhost.hcl <<END
key_provider "team" "main" { file = "keyhost.team" }
$sample
END
    echo "$component" >>keyhost.hcl
    keyhost pin >/dev/null
    keyhost team init alice.pub bob.pub key_provider.sample.ci --recovery "$(age-keygen -y safe) safe"
    apply retired.tfstate
    keyhost team remove bob --revoked
    keyhost team retire
    apply accepted.tfstate
    keyhost team rotate
    apply current.tfstate
    keyhost team list --format json >list.json
)
mkdir team
cp "$SERVERS"/team/{alice,bob,safe,keyhost.hcl,keyhost.team,list.json,*.tfstate} team

(
    mkdir "$SERVERS/states"
    cd "$SERVERS/states"
    git init -q
    new_module app
    new_module examples/partial
    printf 'terraform {\n  backend "local" {}\n}\n' | tee examples/partial/backend.tf >app/backend.tf
    echo 'variable "env" { default = "none" }' >keyhost.hcl
    configuration hkdf.main >>keyhost.hcl <<END
key_provider "hkdf" "main" {
  key  = "00112233445566778899aabbccddeeff"
  info = var.env
}
END
    cat >>keyhost.hcl <<END
states {
  exclude = ["examples/**"]
  module "app" {
    backend_config = ["dev.tfbackend"]
    var_files      = ["dev.tfvars"]
  }
  module "app" {
    backend_config = ["path=prod.tfstate"]
    var_files      = ["prod.tfvars"]
    workspaces     = ["unlisted"]
  }
}
END
    echo 'path = "dev.tfstate"' >app/dev.tfbackend
    for name in dev prod; do echo "env = \"$name\"" >app/$name.tfvars; done
    for name in dev prod; do
        brief keyhost exec -- tofu -chdir=app init -backend-config=path=$name.tfstate
        brief keyhost exec -- tofu -chdir=app apply -var secret=$name
        rm -r app/.terraform
    done
    keyhost status --check --format json >status.json
    rm -rf .git app/terraform.tfstate.d
)
cp -R "$SERVERS/states" .
