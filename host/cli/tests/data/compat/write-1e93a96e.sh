#!/bin/bash
# Writes the fixtures of release 1e93a96e, using that release's keyhost on PATH. It follows that
# release's guide to a provider for a secret store, so it needs the Git history, Rust's WebAssembly
# target and the port 8300.
# shellcheck source-path=SCRIPTDIR
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
fixtures=$here/1e93a96e
mkdir "$fixtures"
cd "$(mktemp -d)"
. "$here/../../transcripts/manual-support.sh"

git -C "$REPOSITORY" show 1e93a96e:guest-providers/Cargo.lock >Cargo.lock
git -C "$REPOSITORY" show 1e93a96e:docs/guide/secret-store-provider.md >guide.md
REPOSITORY=$TOP
export CARGO_PROFILE_RELEASE_STRIP=symbols

examples guide.md 'Create the project'
cp ../Cargo.lock .
python3 -m http.server 8300 --bind 127.0.0.1 --directory mock 2>/dev/null &
server_pids+=($!)
eventually curl --fail http://127.0.0.1:8300/state/1

examples guide.md 'Write the provider'
examples guide.md 'Test a rotation'
keyhost compliance my-store.wasm --strict --grant={secrets,choose_keys} --mock http://127.0.0.1:8300 \
    --format json --output "$fixtures/report.json"
cp -R mock "$fixtures"

# Stop before the guide rotates the secret, so that the state and the plan have version 2.
# shellcheck disable=SC2016 # The dollar signs belong to sed.
EDIT='/^\$ openssl rand/,/^"swordfish"/d; /^The state needs version 2/,$d'
examples guide.md 'Read a state after a rotation'
new_module
brief keyhost exec -- tofu apply
brief keyhost exec -- tofu plan -var secret=planned-secret -out=saved.tfplan
cp my-store.{wasm,compliance.toml} keyhost.hcl terraform.tfstate saved.tfplan "$fixtures"
