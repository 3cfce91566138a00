#!/usr/bin/env bash
# Makes packages for machines without a Rust toolchain: a tar archive, a Debian package, a Python
# wheel and, with npm, the package for TypeScript. Also their checksums.
#
#   package.sh [DIRECTORY]       [target/packages]
#
# BIN is the directory of a built `outrigger`; skips the build. The packages run on systems with the
# same or a newer glibc. Needs dpkg-deb and python3.
set -euo pipefail
cd "${BASH_SOURCE[0]%/*}/.."

(($# <= 1)) && [[ ${1:-} != -* ]] || { sed -n '5s/^#   //p' "$0" >&2 && exit 2; }
target=${CARGO_TARGET_DIR:-target}
out=${1:-$target/packages}
[[ -n ${BIN:-} ]] || cargo build --profile dist --locked -p outrigger
program=${BIN:-$target/dist}/outrigger
IFS=' +' read -r _ version _commit < <("$program" --version)
machine=$(uname -m)
archive=outrigger-$version-$machine-linux
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$out"
rm -f "$out"/outrigger[-_]*

# --- Files that all packages share ----------------------------------------------------------------

usr=$work/usr
install -D "$program" "$usr/bin/outrigger"
strip "$usr/bin/outrigger" 2>/dev/null || true
ln -s outrigger "$usr/bin/raft-client"
# Their names are too general for the path.
mkdir -p "$usr/lib/outrigger"
for name in raft member state-machine; do ln -s ../../bin/outrigger "$usr/lib/outrigger/$name"; done
mkdir -p "$usr"/share/{man/man1,bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
"$program" man-pages "$usr/share/man/man1"
gzip -9n "$usr"/share/man/man1/*
"$program" completions bash >"$usr/share/bash-completion/completions/outrigger"
"$program" completions zsh >"$usr/share/zsh/vendor-completions/_outrigger"
"$program" completions fish >"$usr/share/fish/vendor_completions.d/outrigger.fish"
mkdir -p "$usr/share/outrigger"
cp -rL examples packaging/{alerts.yml,chart} scripts/etcd_copy.py "$usr/share/outrigger/"
rm -rf "$usr"/share/outrigger/examples/{rust,*/__pycache__}
install -Dm644 -t "$usr/share/doc/outrigger" README.md CHANGELOG.md LICENSE-APACHE LICENSE-MIT
install -Dm644 -t "$usr/share/doc/outrigger/docs" docs/*.md

# --- tar archive ----------------------------------------------------------------------------------

tar --create --gzip --file "$out/$archive.tar.gz" --owner=0 --group=0 --transform "s|^usr|$archive|" -C "$work" usr

# --- Debian package -------------------------------------------------------------------------------

deb=$work/deb
mkdir -p "$deb/DEBIAN"
cp -r "$usr" "$deb/usr"
install -Dm644 -t "$deb/lib/systemd/system" packaging/outrigger{,@}.service
install -Dm600 packaging/default "$deb/etc/default/outrigger"
echo /etc/default/outrigger >"$deb/DEBIAN/conffiles"
# The newest version of glibc whose symbols the program uses. The static file uses none.
glibc=$({ echo GLIBC_2.17 && grep -aoE 'GLIBC_2\.[0-9]+' "$program" || true; } | sort -uV | tail -n 1)
cat >"$deb/DEBIAN/control" <<END
Package: outrigger
Version: $version
Architecture: $(dpkg --print-architecture)
Maintainer: The Outrigger authors <outrigger@localhost>
Depends: libc6 (>= ${glibc#GLIBC_}), libgcc-s1
Installed-Size: $(du -sk "$deb" | cut -f1)
Section: database
Priority: optional
Description: replicates your program with Raft
 Runs a copy of your program on every node and sends all copies the same
 commands in the same order. The service continues when a minority of the
 machines fails.
END
dpkg-deb --build --root-owner-group "$deb" "$out/outrigger_${version}_$(dpkg --print-architecture).deb" >/dev/null

# --- Python wheel ---------------------------------------------------------------------------------

python3 packaging/wheel.py "$usr/bin/outrigger" "$version" "$out"

# --- Package for TypeScript -----------------------------------------------------------------------

! command -v npm >/dev/null || npm pack --silent --offline --cache "$work/npm" ./typescript --pack-destination "$out" >/dev/null

(cd "$out" && sha256sum outrigger* >SHA256SUMS)
ls -l "$out"
