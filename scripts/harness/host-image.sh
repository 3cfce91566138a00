#!/usr/bin/env bash
# Builds the image outrigger-host:SUITE: a Debian with systemd, sshd, sudo and Python, and nothing of Outrigger.
#
#   host-image.sh bookworm|trixie
#
# Needs root, a Debian mirror and a Docker engine. Exit code 77: it cannot be built here.
set -euo pipefail
suite=${1:?usage: host-image.sh bookworm|trixie}
docker image inspect "outrigger-host:$suite" >/dev/null 2>&1 && exit

packages=systemd,systemd-sysv,openssh-server,python3-venv,sudo,dbus,procps,iptables,ca-certificates
# As in the images of cloud providers. These modules of /etc/nsswitch.conf crash a static C library of an older system.
[[ $suite == bookworm ]] || packages+=,libnss-myhostname,libnss-resolve,libnss-systemd

archive=${XDG_CACHE_HOME:-$HOME/.cache}/outrigger/host-$suite-$(cksum <<<"$packages $(uname -m)" | cut -d ' ' -f 1).tar
if [[ ! -s $archive ]]; then
  [[ $(id -u) == 0 ]] || exit 77
  command -v mmdebstrap >/dev/null || apt-get install -q -y --no-install-recommends mmdebstrap >/dev/null || exit 77
  mkdir -p "${archive%/*}"
  # Docker provides /etc/resolv.conf, but not in place of the link of systemd-resolved.
  # shellcheck disable=SC2016 # mmdebstrap gives the hook its argument
  mmdebstrap --quiet --variant=apt --format=tar --include="$packages" --customize-hook='rm -f "$1/etc/resolv.conf"' \
    "$suite" "$archive.part" http://deb.debian.org/debian
  [[ $suite == bookworm ]] || tar -xOf "$archive.part" ./etc/nsswitch.conf | grep '^hosts:.*myhostname.*resolve' >/dev/null
  mv "$archive.part" "$archive"
fi
docker import "$archive" "outrigger-host:$suite" >/dev/null
