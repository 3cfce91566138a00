#!/usr/bin/env bash
# Injects faults into a cluster of real processes on this machine, and checks what the clients saw.
#
#   nemesis.sh [SECONDS [SEED [FAULT…]]]     one run [60 s, random seed, all possible faults]
#   nemesis.sh --ci [SEED]                   two runs: all faults, and EXEC with chosen faults [random seed]
#   nemesis.sh --long [SEED]                 the same, all faults with EXEC and with EMBEDDED, and ETCD with chosen faults
#   nemesis.sh --list                        list the faults
#
# As root, each node gets its own network and one node a small disk. Both are removed at the end.
# The report lists faults that this machine does not support. They need ip, iptables and tc
# (network), strace (failing syncs) or libfaketime (clock jumps).
#
# A run fails if the history is not linearizable, a process ends unexpectedly, the cluster does not
# recover, or too little happened. With EXEC, each timer must fire once and not early, and each effect
# must arrive. With ETCD, each watcher must see exactly the history, and no lease may end early.
# Slow machines get twice the time. Logs of a failed run are kept.
# Environment:
#
#   BIN        directory of built programs; builds only the nemesis if it is missing there
#   NODES      number of nodes      [5]
#   CLIENTS    number of clients    [10]
#   NO_CLOCK   1: no clock jumps, and no libfaketime in the processes
#   EXEC       1: the state machines are programs with timers and effects, started by `state-machine exec`
#   EMBEDDED   1: each node is one program with an embedded replica
#   ETCD       1: the clients use etcd's API, as Kubernetes does, and with short leases
set -uo pipefail
cd "$(dirname "$(realpath "$0")")/../.." || exit 1

usage() {
  sed -n '4,7s/^#   //p' "$0" >&2
  exit 2
}

target=${CARGO_TARGET_DIR:-target}/release
work='' nemesis=$target/nemesis

build() {
  if [[ -n ${BIN:-} && -x $BIN/nemesis ]]; then
    nemesis=$BIN/nemesis
    return
  fi
  local packages=(-p proof --bin nemesis -p replica --example kv_node)
  [[ -n ${BIN:-} ]] || packages+=(-p outrigger --bin outrigger)
  cargo build --release --locked "${packages[@]}" || exit 1
  [[ $target == /* ]] || nemesis=$PWD/$nemesis
}

clean_up() {
  [[ -z $work ]] || rm -rf "$work"
}

run() { # SECONDS SEED FAULT…
  local seconds=$1 seed=$2 code=0
  shift 2
  local faults=$*
  # A short path, because the path of a socket must be short.
  work=$(mktemp -d /tmp/og.XXXXXX)
  "$nemesis" --seconds "$seconds" --seed "$seed" --clients "${CLIENTS:-10}" ${faults:+--faults "${faults// /,}"} \
    --history "$work/history" processes --binaries "${BIN:-$target}" --work "$work" --nodes "${NODES:-5}" \
    ${NO_CLOCK:+--no-clock} ${EXEC:+--exec} ${EMBEDDED:+--embedded} ${ETCD:+--etcd} &
  # `wait` lets the shell handle signals at once.
  wait $! || code=$?
  # An interrupted run is no failure.
  if ((code == 0 || code == 130)); then
    clean_up
  else
    echo "nemesis.sh: FAILED. Logs and history: $work. Repeat: ${NO_CLOCK:+NO_CLOCK=1 }${EXEC:+EXEC=1 }${EMBEDDED:+EMBEDDED=1 }${ETCD:+ETCD=1 }${NODES:+NODES=$NODES }${CLIENTS:+CLIENTS=$CLIENTS }scripts/scenarios/nemesis.sh $seconds $seed $faults" >&2
  fi
  work=''
  return "$code"
}

interrupted() {
  trap '' INT TERM HUP
  kill "$(jobs -p)" 2>/dev/null
  wait
  clean_up
  exit 130
}

trap interrupted INT TERM HUP
case ${1:-} in
  --ci | --long)
    build
    seed=${2:-$SRANDOM}
    echo "To repeat these runs: scripts/scenarios/nemesis.sh $1 $seed"
    run 60 "$seed" || exit
    if [[ $1 == --long ]]; then
      # Without libfaketime, as users run it.
      NO_CLOCK=1 EXEC=1 run 60 $((seed + 1)) || exit
      EMBEDDED=1 run 60 $((seed + 2)) || exit
    fi
    # A run reaches about half of the faults. Each of these must have an effect, whatever the seed.
    NO_CLOCK=1 EXEC=1 run 30 $((seed + 3)) kill-node kill-member pause-program failing-sync || exit
    [[ $1 == --ci ]] || NO_CLOCK=1 ETCD=1 NODES=3 CLIENTS=20 run 15 $((seed + 4)) kill-node kill-all pause-node isolate
    ;;
  --list)
    build
    "$nemesis" --help
    ;;
  -*) usage ;;
  *)
    seconds=${1:-60} seed=${2:-$RANDOM}
    shift $(($# < 2 ? $# : 2))
    build
    run "$seconds" "$seed" "$@"
    ;;
esac
