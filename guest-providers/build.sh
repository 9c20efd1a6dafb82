#!/bin/sh
# Builds Rust guests as core modules for wasm32-unknown-unknown and turns
# them into components with `keyhost componentize`.
#
# Usage: build.sh KEYHOST OUTPUT_DIRECTORY bundled|faulty [NAME...]
#
# The names select faulty guests; the default is all of them.
# With KEEP_COMPONENTS=yes, a newer keyhost alone does not rebuild the faulty components.
set -eu

keyhost=$1
output=$2
guests=$3
shift 3
cd "$(dirname "$0")"

# Debian's compiler reproduces the committed files.
[ "$guests" != bundled ] || prefer_debian=yes
# shellcheck source=guest-providers/toolchain.sh
. ./toolchain.sh

# A small stack keeps a guest's least memory small. Paths of the building
# machine stay out of the components. Cargo would split RUSTFLAGS at a space
# in the path, so the flags are separated by the ASCII unit separator.
CARGO_ENCODED_RUSTFLAGS=$(printf '%s\037%s\037%s' -C link-arg=-zstack-size=65536 "--remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}=cargo")
export CARGO_ENCODED_RUSTFLAGS
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-target}"
mkdir -p "$output"

if [ "$guests" = bundled ]; then
    # shellcheck disable=SC2086
    $CARGO build --quiet --locked --profile bundled --target $target $build_std --workspace --exclude keyhost-faulty-guests
    modules="$CARGO_TARGET_DIR/$target/bundled"
    ${RUSTC:-rustc} --version >"$output/COMPILER"
    for module in "$modules"/*_provider.wasm "$modules"/*_helper.wasm "$modules"/*_resource.wasm; do
        guest=$(basename "${module%_*}")
        [ -d "$guest" ] || guest=$(echo "$guest" | tr _ -)
        "$keyhost" componentize --output "$output/$guest.wasm" "$module"
    done
else
    # shellcheck disable=SC2046
    [ $# -gt 0 ] || set -- $(basename -s .rs faulty/guests/*.rs)
    # shellcheck disable=SC2046
    $CARGO build --quiet --locked --release --target $target -p keyhost-faulty-guests $(printf ' --example %s' "$@")

    modules=$CARGO_TARGET_DIR/$target/release/examples
    for name in "$@"; do
        if [ "$output/$name.wasm" -nt "$modules/$name.wasm" ]; then
            if [ "${KEEP_COMPONENTS:-}" = yes ] || [ "$output/$name.wasm" -nt "$keyhost" ]; then continue; fi
        fi
        echo "$name"
    done | xargs -P 4 -I {} "$keyhost" componentize --output "$output/{}.wasm" "$modules/{}.wasm"
fi
