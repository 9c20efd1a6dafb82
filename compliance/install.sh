#!/bin/bash
# Installs the release that this action belongs to, and puts it on the path of later steps.
# RELEASES: a trusted mirror to use instead of REPOSITORY on GitHub. Only checksums are verified.
set -euo pipefail

version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$(dirname "$0")/../Cargo.toml")
name=keyhost-$version-$(uname -s)-$(uname -m)
cd "${RUNNER_TEMP:?}"
if [ -n "${RELEASES:-}" ]; then
    for file in "$name.tar.gz" SHA256SUMS; do
        curl --fail --silent --show-error --location --retry 3 --output "$file" "$RELEASES/v$version/$file"
    done
else
    command -v gh >/dev/null || { echo "error: the action needs the GitHub CLI (gh) to verify the release" >&2; exit 1; }
    gh release download "v$version" --repo "$REPOSITORY" --clobber --pattern "$name.tar.gz" --pattern SHA256SUMS
    gh attestation verify "$name.tar.gz" --repo "$REPOSITORY" --signer-workflow "$REPOSITORY/.github/workflows/release.yml"
fi
grep -F " $name.tar.gz" SHA256SUMS | shasum --algorithm 256 --check
tar -xzf "$name.tar.gz"
echo "$PWD/$name/bin" >>"$GITHUB_PATH"
