#!/bin/sh
# Runs Cargo for another target, with Zig as the C compiler and linker. `make` installs Zig.
#
# Usage: cross.sh TOOLS TARGET build|clippy ARGUMENT...
set -eu

tools=$1
target=$2
command=$3
shift 3
PATH=$tools/packaging/bin:$PATH
[ "$command" != build ] || command=zigbuild
# Zig ignores rustc's -static-pie, which would leave the program without address randomization.
case $target in *-musl) export RUSTFLAGS="${RUSTFLAGS:-} -C link-arg=-pie" ;; esac

no_standard_library() {
    echo "error: no standard library for $target" >&2
    echo "help: run \`rustup target add $target\`" >&2
    exit 1
}

# For machines where rustup cannot download. conda-forge has no standard library for musl, but it
# has the source, and a compiler that finds it.
use_standard_library_source() {
    version=$(rustc --version | cut -d ' ' -f 2)
    rust=$tools/rust-$version
    if [ ! -f "$rust/installed" ]; then
        rm -rf "$rust"
        # conda-forge may not have this release yet.
        micromamba create --quiet --yes --prefix "$rust" --override-channels --channel conda-forge --no-deps \
            "rust=$version" "rust-src=$version" "rust-std-$(rustc --print host-tuple)=$version" >/dev/null ||
            no_standard_library
        touch "$rust/installed"
    fi
    export PATH="$rust/bin:$PATH" CARGO="$rust/bin/cargo" RUSTC_BOOTSTRAP=1 CARGO_UNSTABLE_BUILD_STD=std
    # Build scripts watch RUSTC_BOOTSTRAP, so a shared directory would be rebuilt after each switch.
    export CARGO_BUILD_BUILD_DIR="${CARGO_BUILD_BUILD_DIR:-$PWD/target}/std-from-source"
    # Zig supplies musl's startup files, which rustup's target would bring.
    case $target in *-musl) RUSTFLAGS="$RUSTFLAGS -C link-self-contained=no" ;; esac
}

if [ -d "$(rustc --print target-libdir --target "$target")" ]; then
    :
elif [ "${RUSTUP_AUTO_INSTALL:-1}" != 0 ] && command -v rustup >/dev/null; then
    rustup target add "$target"
elif command -v micromamba >/dev/null; then
    use_standard_library_source
else
    no_standard_library
fi
case $target in *-linux-gnu) target=$target.${GLIBC:?} ;; esac
exec cargo-zigbuild "$command" --target "$target" "$@"
