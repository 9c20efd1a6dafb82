#!/bin/bash
# Runs the keyhost on PATH on states that OpenTofu encrypted. Run it with `make demo`.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp "$(dirname "$0")"/demo/* "$work"
cd "$work"
unset TF_ENCRYPTION "${!KEYHOST_@}"
export KEYHOST_CACHE_DIR=$work/cache KEYHOST_CONFIG=. TF_VAR_passphrase='correct horse battery staple'

say() { printf '\n# %s\n' "$1"; }
show() {
    echo "\$ $1"
    bash -o pipefail -c "$1" 2>&1
}

say "OpenTofu 1.11.5 encrypted two states with its own pbkdf2 key provider."
show "keyhost state inspect production.tfstate"

say "keyhost reads the module's encryption block. A sandboxed component decides how to derive the key."
show "keyhost state decrypt production.tfstate | grep -o '\"outputs\":[^}]*}}'"

say "Both states get new keys, without tofu."
show "keyhost state rotate production.tfstate staging.tfstate"
show "keyhost state verify production.tfstate staging.tfstate"

say "Stored metadata is untrusted. This file asks for 4,000,000,000 iterations, and is refused."
! show "keyhost provide key_provider.pbkdf2.main --metadata hostile-metadata.json"
