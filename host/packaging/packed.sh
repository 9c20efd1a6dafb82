#!/bin/sh
# Checks that the packaged crates compile from their own files. Run it with `make packed`.
#
# `cargo package` would verify each crate with its own features, compiling wasmtime four times.
# One workspace of all the packages compiles it once.
set -eu
cd "$(dirname "$0")/../.."

packed=target/packed
rm -rf target/package $packed
mkdir -p $packed/crates
cargo package --quiet --workspace --exclude keyhost-test-support --locked --no-verify --allow-dirty --exclude-lockfile
cp Cargo.lock $packed
{
    printf '[workspace]\nresolver = "3"\nmembers = ["crates/*"]\n\n[patch.crates-io]\n'
    for crate in target/package/*.crate; do
        tar -C $packed/crates -xmzf "$crate"
        name=$(basename "$crate" .crate)
        echo "${name%%-[0-9]*} = { path = \"crates/$name\" }"
    done
} >$packed/Cargo.toml
# The manifest's profile tables are also valid Cargo configuration.
cargo check --offline --manifest-path $packed/Cargo.toml --config Cargo.toml --workspace
