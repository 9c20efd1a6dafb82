#!/bin/sh
# Builds each earlier release from its Git tag, and checks that the component reads its data.
# The latest tag is not enough: it may have been refused for the same mistake.
#
# Usage: test-releases.sh COMPONENT [SKIPPED_TAG...]
set -eu

component=$1
shift
skipped=" $* "

# major VERSION: prints its first number. 0 counts as 1, because users expect 1.0 to read their data.
major() {
    number=${1%%[!0-9]*}
    echo "$((${number:-0} > 1 ? number : 1))"
}

# is_earlier TAG: whether it is in this commit's history, or is a lower version on another branch.
is_earlier() {
    if git merge-base --is-ancestor "refs/tags/$1" HEAD; then
        return 0
    fi
    printf '%s\n' "${1%%-*}" "v$version" | sort -C -V
}

# build TAG: writes the tag's component and case file to build/releases. The tags share a clone, so
# that the toolchain is installed only once.
build() (
    output=$PWD/build/releases/$1
    cases=${component%.wasm}.compliance.toml
    directory=$clone/$(git rev-parse --show-prefix)

    git -C "$clone" checkout --quiet --force --detach "refs/tags/$1" || exit
    cd "$directory" || exit
    rm -f "$component"
    # The rules of keyhost 0.6.0 and earlier do not install a project's npm packages.
    if [ -f package-lock.json ]; then
        npm ci --no-audit --no-fund || exit
    fi
    $MAKE || exit

    cp "$component" "$output.wasm" || exit
    if [ -f "$cases" ]; then
        cp "$cases" "$output.compliance.toml"
    fi
)

is_shallow=$(git rev-parse --is-shallow-repository)
if [ "$is_shallow" = true ]; then
    echo "error: a shallow clone may lack the tags of earlier releases" >&2
    echo "help: run 'git fetch --unshallow --tags', or set 'fetch-depth: 0' in the workflow" >&2
    exit 1
fi

description=$($KEYHOST inspect "$component")
case $description in "credentials helper "*)
    echo "A credentials helper has no data to compare"
    exit
    ;;
esac

version=$(printf '%s\n' "$description" | sed -n '1s/.*, version v\{0,1\}//p')
tags=$(git tag --list --no-column --sort=version:refname)
tags=$(printf '%s\n' "$tags" | sed -n '/^v[0-9][0-9A-Za-z._+-]*$/p')

clone=$(mktemp -d)
trap 'rm -rf "$clone"' EXIT
trap 'exit 130' INT TERM
git clone --quiet --shared --no-checkout "$(git rev-parse --show-toplevel)" "$clone"
rm -rf build/releases
mkdir -p build/releases

compared=
failed=
for tag in $tags; do
    # A tag with the same files is the release under test.
    if ! is_earlier "$tag" || git diff --quiet "refs/tags/$tag" --; then
        continue
    fi
    if [ "$(major "${tag#v}")" -lt "$(major "$version")" ]; then
        echo "Skipping $tag, which has an earlier major version"
        continue
    fi
    case $skipped in *" $tag "*)
        echo "Skipping $tag, which is in SKIP_TAGS"
        continue
        ;;
    esac

    echo "Comparing with $tag"
    compared=yes
    if ! build "$tag"; then
        echo "error: $tag does not build $component" >&2
        echo "help: if it was published, skip it, and set AGAINST to a committed copy of its component" >&2
        failed="$failed $tag"
    elif ! $MAKE test CHECK=upgrade AGAINST="build/releases/$tag.wasm"; then
        failed="$failed $tag"
    fi
done

if [ -n "$failed" ]; then
    echo "error: $component failed the comparison with$failed" >&2
    echo "help: if a tag was never published, or you mean to break its data, add it to SKIP_TAGS in the Makefile" >&2
    exit 1
fi
if [ -z "$compared" ]; then
    echo "There is no earlier release to compare with"
fi
