#!/bin/sh
# Builds the program plain-pbkdf2 and the component in-guest.wasm.
#
# Usage: build.sh KEYHOST OUTPUT_DIRECTORY
set -eu

keyhost=$1
export CARGO_TARGET_DIR="$2"
cd "$(dirname "$0")"
cargo build --quiet --locked --release --bins
# shellcheck source=guest-providers/toolchain.sh
. ../../../../guest-providers/toolchain.sh
$CARGO build --quiet --locked --release --lib --target $target
"$keyhost" componentize --output "$2/in-guest.wasm" "$2/$target/release/in_guest.wasm"
