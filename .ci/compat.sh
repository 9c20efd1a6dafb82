#!/bin/bash
# Checks the public API of every library crate against the last release. Run it with `make compat`.
#
# Left to itself, cargo-semver-checks compiles the dependencies again for each crate and version.
# Giving it rustdoc's JSON reuses what `cargo clippy` has already compiled.
set -euo pipefail
cd "$(dirname "$0")/.."

release=d1c826cb
baseline=$CARGO_BUILD_BUILD_DIR/api-$release-$(rustc --version | cut -d ' ' -f 2)
work=$PWD/target/compat
rm -rf "$work"
mkdir -p "$work"

version() { grep '^version = '; }
git cat-file -e $release || { echo "help: run \`git fetch --unshallow\`" >&2; exit 1; }
if [ "$(git show $release:Cargo.toml | version)" = "$(version <Cargo.toml)" ]; then
    echo "error: Cargo.toml still has the version of the release $release" >&2
    exit 1
fi

# JSON output is unstable. Setting RUSTC_BOOTSTRAP for Cargo itself would rebuild everything.
export RUSTDOC=$work/rustdoc
cat >"$RUSTDOC" <<'END'
#!/bin/sh
RUSTC_BOOTSTRAP=1 exec rustdoc -Z unstable-options --output-format json \
    --document-private-items --document-hidden-items --cap-lints allow "$@"
END
chmod +x "$RUSTDOC"

# document SOURCE TARGET_DIRECTORY
document() {
    local options=(--quiet --locked --lib --no-deps --target-dir "$2")
    cargo doc "${options[@]}" --manifest-path "$1/Cargo.toml" --workspace
    cargo doc "${options[@]}" --manifest-path "$1/guest-providers/Cargo.toml" --package keyhost-guest
}

if [ ! -d "$baseline" ]; then
    mkdir "$work/source"
    git archive $release | tar -C "$work/source" -xmf -
    # With today's lock file and profiles, the release shares the compiled dependencies.
    { git show $release:Cargo.toml | sed '/^\[profile/,$d'; sed -n '/^\[profile/,$p' Cargo.toml; } >"$work/source/Cargo.toml"
    cp Cargo.lock "$work/source"
    cargo update --quiet --workspace --manifest-path "$work/source/Cargo.toml"
    # The wrapper keeps the release's artifacts apart from the working tree's.
    RUSTC_WORKSPACE_WRAPPER=$(command -v env) document "$work/source" "$work/release"
    mv "$work/release/doc" "$baseline"
fi
document . "$work/current"

# unhide FILE: cargo-semver-checks skips hidden items, but our promise covers them.
unhide() { sed 's/#\[doc(hidden)\]/#[doc(inline)]/g' "$1"; }

# By default, a new 0.x version would be allowed to break anything.
status=0
for api in "$baseline"/*.json; do
    unhide "$api" >"$work/old.json"
    unhide "$work/current/doc/${api##*/}" >"$work/new.json"
    cargo semver-checks --release-type minor --baseline-rustdoc "$work/old.json" \
        --current-rustdoc "$work/new.json" || status=1
done
exit $status
