#!/bin/bash
# Writes the fixtures for what release 36307804 added, using that release's keyhost on PATH.
# shellcheck source-path=SCRIPTDIR
set -euo pipefail
cd "$(dirname "$0")"
. ../../transcripts/support.sh
commit=36307804
fixtures=$PWD/$commit
mkdir "$fixtures" "$fixtures"/{components,reports,team}

cd "$fixtures/components"
for name in http_kms openbao-kv openbao-lease; do
    git show "$commit:host/components/$name.wasm" >"$name.wasm"
done
# Earlier fixtures have the other components, which this release did not change.
for name in argon2id env gcp_kms hkdf http_kms openbao-kv openbao-lease pbkdf2 session; do
    git show "$commit:guest-providers/$name/$name.compliance.toml" >"$name.compliance.toml"
done

export HOME=$SERVERS/home
unset XDG_DATA_HOME
for format in json:json in-toto:in-toto.json; do
    keyhost compliance --strict --time-limit 30m --grant secrets --grant network --format "${format%:*}" openbao-kv.wasm \
        >"../reports/openbao-kv.${format#*:}"
done

keyhost new acme --language go --directory "$fixtures/project"

# Each state's secret is the status of its generation.
new_module "$SERVERS/team"
cd "$SERVERS/team"
git init -q
for name in alice bob; do ssh-keygen -q -t ed25519 -N '' -C $name -f ../$name; done
export KEYHOST_AGE_IDENTITY_FILE=$SERVERS/alice
keyhost team init ../alice.pub ../bob.pub
brief keyhost exec -- tofu apply -var secret=accepted
cp terraform.tfstate accepted.tfstate
keyhost team remove bob
brief keyhost exec -- tofu apply -var secret=current
brief keyhost exec -- tofu plan -var secret=planned-secret -out=saved.tfplan
cp ../alice ../bob keyhost.hcl keyhost.team keyhost_override.tofu ./*.tfstate saved.tfplan "$fixtures/team"
