#!/bin/bash
# Installs the release that this action belongs to, and puts it on the path of later steps.
# RELEASES: a trusted mirror to use instead of REPOSITORY on GitHub. Only checksums are verified.
# CHECKSUM: the archive's SHA-256 digest. It replaces the published checksum and the attestation,
# which a private repository may lack.
set -euo pipefail

version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$(dirname "$0")/../Cargo.toml")
name=keyhost-$version-$(uname -s)-$(uname -m)
cd "${RUNNER_TEMP:?}"
files=("$name.tar.gz")
if [ -z "${CHECKSUM:-}" ]; then
    files+=(SHA256SUMS)
elif [[ $CHECKSUM =~ ^[[:space:]]*(sha256:)?([[:xdigit:]]{64})[[:space:]]*$ ]]; then
    pinned=${BASH_REMATCH[2]}
else
    echo "error: the input sha256 must be the digest of $name.tar.gz, as 64 hexadecimal digits" >&2
    exit 1
fi

# fail HELP: ends the installation after a command has printed its own error.
fail() {
    echo "help: $1" >&2
    exit 1
}

if [ -n "${RELEASES:-}" ]; then
    for file in "${files[@]}"; do
        curl --fail --silent --show-error --location --retry 3 --output "$file" "$RELEASES/v$version/$file"
    done
else
    command -v gh >/dev/null || { echo "error: the action needs the GitHub CLI (gh) to download the release" >&2; exit 1; }
    gh release download "v$version" --repo "$REPOSITORY" --clobber "${files[@]/#/--pattern=}" ||
        fail "if $REPOSITORY is private, set the input token to a token that can read it"
    [ -n "${CHECKSUM:-}" ] ||
        gh attestation verify "$name.tar.gz" --repo "$REPOSITORY" --signer-workflow "$REPOSITORY/.github/workflows/release.yml" ||
        fail "if $REPOSITORY publishes no attestations, set the input sha256 to the digest of an archive that you trust"
fi
[ -z "${CHECKSUM:-}" ] || echo "$pinned  $name.tar.gz" >SHA256SUMS
grep -F " $name.tar.gz" SHA256SUMS | shasum --algorithm 256 --check
tar -xzf "$name.tar.gz"
echo "$PWD/$name/bin" >>"$GITHUB_PATH"
