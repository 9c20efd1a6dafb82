#!/bin/sh
# Makes a Debian package of an installed tree.
#
# Usage: deb.sh TREE VERSION OUTPUT_DIRECTORY NOTICES [GLIBC]
#
# GLIBC is the version that Zig built the programs for. Without it, they are for this system.
set -eu

tree=$1
version=$2
output=$3
notices=$4
glibc=${5:-}
here=$(dirname "$0")
architecture=$(dpkg --print-architecture)
umask 022

documents=$tree/usr/share/doc/keyhost
mkdir -p "$tree/DEBIAN"
cp "$here/copyright" "$documents"
cp "$notices" "$documents/NOTICES"
printf 'keyhost (%s) stable; urgency=medium\n\n  * See CHANGELOG.md.\n\n -- %s  %s\n' \
    "$version" "$(sed -n 's/^Maintainer: //p' "$here/control")" "$(date -R -r CHANGELOG.md)" |
    gzip -9n >"$documents/changelog.gz"
# Stripping again would change the plugin's hash, and lock files would reject one of the release files.
if readelf --section-headers "$tree/usr/bin/keyhost" | grep -qF .symtab; then
    strip "$tree/usr/bin/keyhost" "$tree/usr/bin/keyhost-call"
fi
gzip -9nf "$tree"/usr/share/man/man1/*.1

if [ -n "$glibc" ]; then
    # dpkg-shlibdeps would ask for a later version, because Debian dates some old symbols later.
    depends="libc6 (>= $glibc)"
else
    # A compiler from outside Debian may put its own libgcc_s first in the loader's path, and users
    # lack that one. So every program must load with Debian's libraries, and depend on their packages.
    multiarch=$(dpkg-architecture --query DEB_BUILD_MULTIARCH)
    for program in keyhost keyhost-call; do
        LD_LIBRARY_PATH=/lib/$multiarch LD_BIND_NOW=1 "$tree/usr/bin/$program" --help >/dev/null
    done

    # dpkg-shlibdeps wants to see a source package.
    mkdir "$tree/debian"
    printf 'Source: keyhost\n\nPackage: keyhost\nArchitecture: any\n' >"$tree/debian/control"
    depends=$(cd "$tree" && dpkg-shlibdeps "-l/lib/$multiarch" -O usr/bin/keyhost usr/bin/keyhost-call)
    rm -r "$tree/debian"
fi

{
    cat "$here/control"
    echo "Version: $version"
    echo "Architecture: $architecture"
    echo "Installed-Size: $(du -sk "$tree/usr" | cut -f 1)"
    echo "Depends: ${depends#shlibs:Depends=}"
} >"$tree/DEBIAN/control"
dpkg-deb --root-owner-group --build "$tree" "$output/keyhost_${version}_$architecture.deb"
