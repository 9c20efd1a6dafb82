#!/bin/sh
# Makes a wheel of an unpacked release archive. Needs `wheel` from PyPI.
#
# Usage: wheel.sh TREE VERSION OUTPUT_DIRECTORY
set -eu

tree=$1
version=$2
output=$3
here=$(dirname "$0")
umask 022

machine=$(uname -m)
case $(uname -s)-$machine in
Linux-*) platform=manylinux_$(echo "${GLIBC:?}" | tr . _)_$machine ;;
# Rust's default deployment targets.
Darwin-arm64) platform=macosx_11_0_arm64 ;;
Darwin-x86_64) platform=macosx_10_12_x86_64 ;;
*) echo "error: wheels can be built only on Linux and macOS" >&2 && exit 1 ;;
esac

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
data=$work/keyhost-$version.data
info=$work/keyhost-$version.dist-info
mkdir -p "$data/data/share" "$info/licenses"
# A wheel cannot hold a link, so the plugin is a copy of keyhost.
cp -RL "$tree/bin" "$data/scripts"
cp -R "$tree/share/man" "$tree/share/doc" "$data/data/share"
cp "$tree"/LICENSE-* "$tree/NOTICES" "$info/licenses"

cat - "$tree/README.md" >"$info/METADATA" <<END
Metadata-Version: 2.4
Name: keyhost
Version: $version
Summary: $(sed -n 's/^Description: //p' "$here/control")
License-Expression: Apache-2.0 OR MIT
$(for file in "$info"/licenses/*; do echo "License-File: ${file##*/}"; done)
Description-Content-Type: text/markdown

END
printf 'Wheel-Version: 1.0\nGenerator: keyhost\nRoot-Is-Purelib: false\nTag: py3-none-%s\n' "$platform" >"$info/WHEEL"
wheel pack --dest-dir "$output" "$work"
