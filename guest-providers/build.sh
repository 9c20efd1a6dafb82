#!/bin/sh
# Builds the Rust guests as core modules for wasm32-unknown-unknown and turns
# them into components with `keyhost componentize`.
#
# Usage: build.sh KEYHOST OUTPUT_DIRECTORY [--all]
# Without --all: OpenTofu's three key providers. With it: every guest, also the faulty.
set -eu

keyhost=$1
output=$2
target=wasm32-unknown-unknown
cd "$(dirname "$0")"

have_standard_library() {
    directory=$(rustc --print target-libdir --target $target 2>/dev/null) && [ -d "$directory" ]
}

debian_packages_needed() {
    for package in rustc-web cargo-web rust-web-src; do
        dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q 'ok installed' || echo "$package"
    done
}

# Debian's compiler brings the standard library's source, which must match it
# exactly, and its own set of vendored dependencies.
use_debian() {
    command -v apt-get >/dev/null || return 1
    packages=$(debian_packages_needed)
    if [ -n "$packages" ]; then
        [ "$(id -u)" = 0 ] || return 1
        echo "installing the wasm standard library from Debian's packages" >&2
        apt-get update -qq >&2
        # shellcheck disable=SC2086
        DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $packages >&2
    fi
    llvm=$(/usr/bin/rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
    if ! command -v "wasm-ld-$llvm" >/dev/null; then
        [ "$(id -u)" = 0 ] || return 1
        DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "lld-$llvm" >&2
    fi
    CARGO=/usr/bin/cargo
    export RUSTC=/usr/bin/rustc RUSTC_BOOTSTRAP=1
    # It would bring another compiler's libraries.
    unset RUSTC_WORKSPACE_WRAPPER
    export CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_LINKER="wasm-ld-$llvm"
    # A module has nothing that could trace a panic.
    build_std="-Z build-std=std,panic_abort -Z build-std-features="
}

CARGO=cargo
build_std=
if have_standard_library; then
    :
elif [ "${RUSTUP_AUTO_INSTALL:-1}" != 0 ] && command -v rustup >/dev/null; then
    rustup target add $target
elif use_debian; then
    :
else
    echo "error: no standard library for $target: run 'rustup target add $target', or on Debian 'apt-get install rustc-web cargo-web rust-web-src lld'" >&2
    exit 1
fi

# A small stack keeps a guest's least memory small. Paths of the building
# machine stay out of the components.
export CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_RUSTFLAGS="-C link-arg=-zstack-size=65536 --remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}=cargo"
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-target}"
packages="-p keyhost-guest-static -p keyhost-guest-pbkdf2 -p keyhost-guest-xor"
[ "${3:-}" = --all ] && packages="--workspace --exclude keyhost-faulty-guests"
# shellcheck disable=SC2086
$CARGO build --quiet --locked --profile bundled --target $target $build_std $packages
modules="$CARGO_TARGET_DIR/$target/bundled"
mkdir -p "$output"
${RUSTC:-rustc} --version >"$output/COMPILER"
for module in "$modules"/*_provider.wasm "$modules"/*_helper.wasm "$modules"/*_resource.wasm; do
    [ -e "$module" ] || continue
    guest=$(basename "${module%_*}")
    [ -d "$guest" ] || guest=$(echo "$guest" | tr _ -)
    "$keyhost" componentize --output "$output/$guest.wasm" "$module"
    cp "$guest/$guest.compliance.toml" "$output/"
done

[ "${3:-}" = --all ] || exit 0
# shellcheck disable=SC2086
$CARGO build --quiet --locked --release --target $target $build_std \
    -p keyhost-faulty-guests --examples
mkdir -p "$output/faulty"
for source in faulty/guests/*.rs; do
    name=$(basename "$source" .rs)
    "$keyhost" componentize --output "$output/faulty/$name.wasm" "$CARGO_TARGET_DIR/$target/release/examples/$name.wasm"
done
