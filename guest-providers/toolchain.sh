# shellcheck shell=sh disable=SC2034
# Finds or installs a Rust toolchain for WebAssembly. Source this file, then run
# `$CARGO build --target $target $build_std`. TOOLS names the directory for downloaded tools.
# With prefer_debian=yes, it first tries Debian's compiler, which root can install.

target=wasm32-unknown-unknown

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
    [ "${prefer_debian:-}" = yes ] && command -v apt-get >/dev/null || return 1
    packages=$(debian_packages_needed)
    if [ -n "$packages" ]; then
        [ "$(id -u)" = 0 ] || return 1
        echo "installing the wasm standard library from Debian's packages" >&2
        apt-get update -qq >&2
        # shellcheck disable=SC2086
        DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $packages >&2 || return 1
    fi
    llvm=$(/usr/bin/rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
    if ! command -v "wasm-ld-$llvm" >/dev/null; then
        [ "$(id -u)" = 0 ] || return 1
        DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "lld-$llvm" >&2 || return 1
    fi
    CARGO=/usr/bin/cargo
    export RUSTC=/usr/bin/rustc RUSTC_BOOTSTRAP=1
    # It would bring another compiler's libraries.
    unset RUSTC_WORKSPACE_WRAPPER
    export CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_LINKER="wasm-ld-$llvm"
    # A module has nothing that could trace a panic.
    build_std="-Z build-std=std,panic_abort -Z build-std-features="
}

# The newest release for which conda-forge has a WebAssembly standard library.
use_conda() {
    rust=${TOOLS:?}/guest-rust
    version=1.96.0
    if [ ! -f "$rust/installed-$version" ]; then
        command -v micromamba >/dev/null || return 1
        echo "installing Rust $version for WebAssembly from conda-forge into $rust" >&2
        rm -rf "$rust"
        # The dependencies are another C compiler.
        micromamba create --quiet --yes --prefix "$rust" --override-channels --channel conda-forge --no-deps \
            "rust=$version" "rust-std-$(rustc --print host-tuple)=$version" "rust-std-$target=$version" >&2 || return 1
        touch "$rust/installed-$version"
    fi
    PATH=$rust/bin:$PATH
    unset RUSTC RUSTC_WORKSPACE_WRAPPER
}

use_rustup() {
    [ "${RUSTUP_AUTO_INSTALL:-1}" != 0 ] && command -v rustup >/dev/null && rustup target add $target && have_standard_library
}

CARGO=cargo
build_std=
if ! { use_debian || have_standard_library || use_rustup || use_conda; }; then
    echo "error: no standard library for $target" >&2
    echo "help: run 'rustup target add $target', or put micromamba on PATH and let it reach conda-forge" >&2
    exit 1
fi
