#!/bin/sh
# Runs tests with another tofu than the pinned one. It leaves the installed tools unchanged, so
# other tests can use them meanwhile.
#
# Usage: with-tofu.sh TOFU COMMAND...
set -eu

if [ ! -f "$1" ] || [ ! -x "$1" ]; then
    echo "error: $1 is not the path of a program" >&2
    exit 1
fi

# Transcripts search PATH. Rust tests search $TOOLS/bin first, and find the other tools in PATH.
tools=$(mktemp -d)
trap 'rm -rf "$tools"' EXIT
trap 'exit 130' INT
mkdir "$tools/bin"
ln -s "$(realpath "$1")" "$tools/bin/tofu"
for entry in "${TOOLS:?}"/*; do
    [ "$entry" = "$TOOLS/bin" ] || ln -s "$entry" "$tools"
done
export PATH="$tools/bin:$PATH" TOOLS="$tools"

shift
CHECKPOINT_DISABLE=1 tofu version
"$@"
