#!/bin/sh
# Runs a program with ROOT as the root directory, and /dev, /proc and the temporary directory mounted.
#
# Usage: chroot.sh ROOT PROGRAM ARGUMENT...
set -eu

if [ "$1" != --in-namespace ]; then
    exec unshare --map-root-user --mount sh "$0" --in-namespace "$@"
fi
root=$2
shift 2
for directory in /dev /proc "${TMPDIR:-/tmp}" "${PRYSK_TEMP:-/tmp}"; do
    mkdir -p "$root$directory"
    mount --rbind "$directory" "$root$directory"
done
exec "$(command -v unshare)" --root "$root" --wd "$PWD" "$@"
