#!/bin/bash
# Writes the fixtures for what release 1169b519 added, using that release's keyhost on PATH.
# shellcheck source-path=SCRIPTDIR
set -euo pipefail
cd "$(dirname "$0")"
. ../../transcripts/support.sh
. ./servers.sh
fixtures=$PWD/1169b519
mkdir "$fixtures" "$fixtures"/{http_kms,team}
export HOME=$SERVERS/home
unset XDG_DATA_HOME
keyhost new acme --language go --directory "$fixtures/project"
start_fixed_emulator

# configure KEY_PROVIDER [BLOCK]
configure() {
    cat >keyhost.hcl <<END
encryption {
  key_provider "http_kms" "ci" {
    wrap_url   = "https://kv1.vault.test/crypto/versions/1/encrypt"
    unwrap_url = "https://kv1.vault.test/crypto/versions/1/decrypt"
    fields     = { id = "state" }
    token      = "$TOKEN"
  }
  method "aes_gcm" "main" { keys = key_provider.$1 }
  state { method = method.aes_gcm.main }
  plan { method = method.aes_gcm.main }${2:+
  $2}
}
END
}

new_module "$SERVERS/http_kms"
cd "$SERVERS/http_kms"
configure http_kms.ci
brief keyhost exec -- tofu apply
brief keyhost exec -- tofu plan -var secret=planned -out=saved.tfplan
cp keyhost.hcl terraform.tfstate saved.tfplan "$fixtures/http_kms"

# Only keyhost's copy of the key file has the generation of discarded.tfstate.
new_module "$SERVERS/team"
cd "$SERVERS/team"
configure team.main 'key_provider "team" "main" { file = "keyhost.team" }'
keyhost team init key_provider.http_kms.ci
brief keyhost exec -- tofu apply
cp keyhost.hcl keyhost.team terraform.tfstate "$fixtures/team"
keyhost team rotate
brief keyhost exec -- tofu apply -var secret=discarded
cp terraform.tfstate "$fixtures/team/discarded.tfstate"
cp -R "$HOME/.local/share/keyhost/team-keys$(pwd -P)/keyhost.team" "$fixtures/copies"
