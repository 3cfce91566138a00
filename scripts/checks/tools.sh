# shellcheck shell=bash
# Installs the programs that some tests need, for .ci/run and the long stages. It runs in the root of the repository.
#
# Debian's packages need root, and all others need micromamba. What cannot be had is no error here, because the
# summary of the tests says what was skipped without it.

tools_directory=$(realpath -m "${CARGO_TARGET_DIR:-target}")

is_missing() { # PROGRAM
  ! command -v "$1" >/dev/null
}

from_debian() { # PACKAGE…
  (($# > 0)) && [[ $(id -u) == 0 ]] && ! is_missing apt-get || return 0
  {
    timeout 60 apt-get update -q && DEBIAN_FRONTEND=noninteractive timeout 400 apt-get install -q -y --no-install-recommends "$@"
  } >/dev/null 2>&1 || echo "not to be had here: $*"
}

# Only unpacks a package, whose installation would start a server or replace a program.
unpack_from_debian() { # DIRECTORY PACKAGE
  local place=$tools_directory/$1 name=${2%/*}
  [[ ! -e $place/$name.unpacked ]] || return 0
  (mkdir -p "$place" && cd "$place" && timeout 60 apt-get download "$2" && dpkg -x "$name"_*.deb . && touch "$name.unpacked") >/dev/null 2>&1
}

from_conda() { # DIRECTORY ARGUMENTS…
  local place=$tools_directory/$1
  [[ $(cat "$place/asked-for" 2>/dev/null) != "${*:2}" ]] || return 0
  ! is_missing micromamba && rm -rf "$place" && timeout 240 micromamba create -q -y -p "$place" -c conda-forge "${@:2}" &&
    echo "${*:2}" >"$place/asked-for"
}

# Adds a program to the path, unless the machine has it.
program_from_conda() { # PROGRAM ARGUMENTS…
  if is_missing "$1" && from_conda "$@"; then PATH=$PATH:$tools_directory/$1/bin; fi
}

install_debian_tools() {
  local packages=() pair
  for pair in ip:iproute2 tc:iproute2 iptables:iptables strace:strace shellcheck:shellcheck etcdctl:etcd-client \
    chromium:chromium go:golang-go mmdebstrap:mmdebstrap; do
    if is_missing "${pair%:*}"; then packages+=("${pair#*:}"); fi
  done
  compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || packages+=(postgresql)
  compgen -G '/usr/lib/*/faketime/libfaketimeMT.so.1' >/dev/null || packages+=(libfaketime)
  from_debian "${packages[@]}"

  if is_missing prometheus && unpack_from_debian prometheus prometheus; then
    PATH=$PATH:$tools_directory/prometheus/usr/bin
    # From Debian 13 on, it is a package of its own.
    if is_missing promtool; then unpack_from_debian prometheus promtool || true; fi
  fi
}

install_typescript() {
  local place=$tools_directory/typescript
  # The tsc in bin needs an active environment, so the real one comes first.
  if from_conda typescript --no-deps typescript=5.9.3 biome=2.4.10 esbuild=0.28.0; then
    PATH=$PATH:$place/lib/node_modules/typescript/bin:$place/bin
  fi
  if from_conda node nodejs=24; then export NEW_NODE=$tools_directory/node/bin; fi
  # Debian's own nodejs has the types of Node.js.
  if unpack_from_debian node-types nodejs/bookworm; then export NODE_TYPES=$tools_directory/node-types/usr/share/nodejs/@types; fi
}

# The tools of the gate. A long stage asks for those that only it needs.
install_tools() {
  export GOCACHE=${GOCACHE:-$tools_directory/go} # The default needs HOME.
  install_debian_tools
  install_typescript

  if from_conda newest-python python=3.15; then export NEWEST_PYTHON=$tools_directory/newest-python/bin/python3; fi
  if from_conda oldest-python python=3.10; then export OLDEST_PYTHON=$tools_directory/oldest-python/bin/python3; fi

  program_from_conda weed seaweedfs=4.18
  program_from_conda cargo-deny cargo-deny
  program_from_conda helm kubernetes-helm=4.2.0
  program_from_conda actionlint --no-deps actionlint
  program_from_conda mdbook mdbook=0.5.2
}

install_nginx() {
  if is_missing nginx && unpack_from_debian nginx nginx; then PATH=$PATH:$tools_directory/nginx/usr/sbin; fi
}

install_caddy() {
  program_from_conda caddy caddy=2.11.2
}

install_kubernetes() {
  program_from_conda kube-apiserver kubernetes-server=1.34.3 kubernetes-client=1.34.3 coredns
  if unpack_from_debian cni containernetworking-plugins; then export CNI_PATH=$tools_directory/cni/usr/lib/cni; fi
}

# Debian 13 has etcd 3.5, which also runs on Debian 12.
install_etcd() {
  local place=$tools_directory/etcd
  if [[ ! -x $place/usr/bin/etcd ]] && ! is_missing mmdebstrap; then
    rm -rf "$place"
    mmdebstrap --quiet --variant=extract --include=etcd-server trixie "$place" || return 0
  fi
  export ETCD=${ETCD:-$place/usr/bin/etcd}
}
