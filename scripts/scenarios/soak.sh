#!/usr/bin/env bash
# Injects faults into a cluster of containers for a given time, and checks what the clients saw.
#
#   soak.sh [MINUTES [SEED]]      run for MINUTES [10] with SEED [random]
#
# Needs root, a Docker engine and compose. Starts an engine if none is running, and stops it at the
# end. Uses its own project and image, so other clusters are not affected. The report lists faults
# that this machine does not support. They need strace (failing syncs), iptables and tc (network) or
# libfaketime (clocks). Exit code 77: skipped. Environment:
#
#   COMPOSE    compose command                      [docker-compose if installed, or docker compose]
#   BIN        directory of built programs for the image; only a missing nemesis is built
#   WORKERS    number of nodes besides the introducer    [4]
#   CLIENTS    number of clients                         [10]
#   FAULTS     only these faults, separated by commas    [all; see scripts/scenarios/nemesis.sh --list]
set -uo pipefail
cd "$(dirname "$(realpath "$0")")/../.." || exit 1

[[ ${1:-10} =~ ^[0-9]+$ ]] || { sed -n '4s/^#   //p' "$0" >&2 && exit 2; }
readonly minutes=${1:-10} seed=${2:-$RANDOM} workers=${WORKERS:-4}
readonly project=outrigger-soak-$$ small_disk_mib=200
readonly target=${CARGO_TARGET_DIR:-target}/release

export OUTRIGGER_IMAGE=$project OUTRIGGER_LOG=info
export OUTRIGGER_PUBLISH_RAFT=127.0.0.1:0 OUTRIGGER_PUBLISH_HTTP=127.0.0.1:0
export COMPOSE_PROJECT_NAME=$project

work=$(mktemp -d)
nemesis='' clock='' program=$target/nemesis
source docker/engine.sh

fail() {
  echo "soak.sh: FAILED: $*" >&2
  exit 1
}

skip() {
  echo "skipped: $*"
  exit 77
}

clean_up() {
  local code=$?
  trap '' INT TERM HUP
  [[ -z $nemesis ]] || { kill "$nemesis" && wait "$nemesis"; } 2>/dev/null
  if [[ -n ${COMPOSE_FILE:-} ]]; then
    ((code == 0 || code == 130)) || compose logs --no-color >"/tmp/$project.log" 2>&1
    # A frozen container cannot be stopped.
    docker ps --quiet --filter "label=com.docker.compose.project=$project" --filter status=paused | xargs -r docker unpause >/dev/null
    compose down --volumes --timeout 1 >"$work/down.log" 2>&1 || {
      tail -n 20 "$work/down.log" >&2
      echo "soak.sh: cannot remove all containers, volumes and networks of $project" >&2
    }
  fi
  # Layers that another image uses are kept.
  docker rmi "$OUTRIGGER_IMAGE" >/dev/null 2>&1
  ! mountpoint -q "$work/small" || umount "$work/small" || umount -l "$work/small"
  stop_engine
  ((code == 0 || code == 77)) || [[ ! -e $work/history ]] || mv "$work/history" "/tmp/$project.history"
  rm -rf "$work"
  exit "$code"
}

# Adds libfaketime to the image for clock jumps, if it is installed. The supervisor must not use it:
# it would share a lock with its children, and a child that is killed with the lock would block it.
give_clocks() { # DIRECTORY
  local library name
  library=$(find /usr/lib /usr/lib64 /usr/local/lib -name libfaketimeMT.so.1 2>/dev/null | head -n 1)
  [[ -n $library ]] || return 0
  clock=/usr/local/bin/clocked
  mkdir "$1/clocked"
  cp -L "$library" "$1/clocked/"
  for name in member raft state-machine; do
    cat >"$1/clocked/$name" <<END
#!/bin/sh
exec env LD_PRELOAD=$clock/${library##*/} FAKETIME_TIMESTAMP_FILE=/tmp/clock FAKETIME_NO_CACHE=1 FAKETIME_DONT_FAKE_MONOTONIC=1 \\
  NO_FAKE_STAT=1 /usr/local/bin/$name "\$@"
END
    chmod +x "$1/clocked/$name"
  done
}

build() {
  local packages=(-p proof --bin nemesis) context=$work/image
  [[ -n ${BIN:-} ]] || packages+=(-p outrigger --bin outrigger)
  if [[ -n ${BIN:-} && -x $BIN/nemesis ]]; then
    program=$BIN/nemesis
  else
    cargo build --release --locked "${packages[@]}" || fail "cargo build"
  fi
  make_context "$context" "${BIN:-$target}"
  give_clocks "$context/bin"
  docker build --tag "$OUTRIGGER_IMAGE" "$context" >"$work/build.log" 2>&1 || { tail -n 20 "$work/build.log" >&2 && fail "docker build"; }
  [[ -z $clock ]] || docker run --rm --entrypoint "$clock/raft" "$OUTRIGGER_IMAGE" --version >/dev/null 2>&1 || clock=
}

# The introducer gets a small disk that can become full. Snapshots are frequent, and failed nodes
# are removed early.
write_override() {
  local owner
  owner=$(sed -n 's/.*useradd --uid \([0-9]*\).*/\1/p' Dockerfile)
  mkdir "$work/small" && mount -t tmpfs -o "size=${small_disk_mib}m,uid=$owner" tmpfs "$work/small" || fail "cannot mount the small disk"
  cat >"$work/soak.yml" <<END
x-settings: &settings
  OUTRIGGER_SNAPSHOT_FLOOR_MIB: "1"
  OUTRIGGER_SNAPSHOT_RATIO_PERCENT: "0"
  OUTRIGGER_KEEP_TRAILING_MIB: "0"
  OUTRIGGER_SEGMENT_MIB: "16"
  OUTRIGGER_DEAD_AFTER_MS: "5000"
  OUTRIGGER_PROMOTE_AFTER_MS: "300"
  OUTRIGGER_REJOIN_INTERVAL_MS: "1000"
${clock:+  BIN: $clock}
services:
  introducer: {environment: *settings}
  worker: {environment: *settings}
volumes:
  introducer-data:
    driver_opts: {type: none, o: bind, device: "$work/small"}
END
  grep -q '^version' docker-compose.yml && sed -i "1i $(grep '^version' docker-compose.yml)" "$work/soak.yml"
  export COMPOSE_FILE=$PWD/docker-compose.yml:$work/soak.yml
}

trap clean_up EXIT
trap 'exit 130' INT TERM HUP
[[ $(id -u) == 0 ]] || skip "this needs root"
RUNTIME_ONLY=1 prepare_engine
build
write_override
compose up --detach --scale "worker=$workers" >"$work/up.log" 2>&1 || { tail -n 20 "$work/up.log" >&2 && fail "up"; }
"$program" --seconds $((minutes * 60)) --seed "$seed" --clients "${CLIENTS:-10}" ${FAULTS:+--faults "$FAULTS"} --history "$work/history" \
  containers --project "$project" --compose "$COMPOSE" --small-disk "$work/small" &
nemesis=$!
wait "$nemesis"
code=$?
nemesis=''
((code == 0 || code == 130)) || echo "soak.sh: FAILED. History and logs: /tmp/$project.*" >&2
exit "$code"
