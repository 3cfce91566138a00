#!/usr/bin/env bash
# Runs one node with `outrigger node`. For new installations, use that command itself.
#
#   node.sh run DIR [-- PROGRAM ARGUMENTS]
#                                 run the node until SIGTERM. PROGRAM is the state machine
#                                 [a key-value store]
#   node.sh stop DIR              stop a running node: raft first, then state-machine, then member
#   node.sh kill DIR [PROCESS]    kill -9 one process, which then restarts, or the whole node
#   node.sh hold DIR PROCESS      stop one process until it is released
#   node.sh release DIR PROCESS   start a process that was held or is no longer restarted
#   node.sh status DIR            show the processes
#
# A cluster begins with `outrigger new-cluster DIR`, before the first `run`. Environment of `run`:
#
#   NODE           number of the node; its name is node$NODE           [without NODE: the host name]
#   NODE_NAME      another name
#   PORT_BASE      first port of the node                              [6000]
#   BIND           listen address                                      [127.0.0.1]
#   ADVERTISE      host name or address for the other nodes            [$BIND]
#   SEEDS          HOST:PORT of all other nodes, comma or space separated; PORT: their PORT_BASE
#   OUTRIGGER_KEY_FILE  the cluster key, which all nodes share         [DIR/cluster.key]
#   OUTRIGGER_JOIN_TOKEN  how a new node gets the key: a token from `outrigger token join`
#   INTRODUCER     1: accept joins on the introducer port
#   BIN            directory of the programs           [target/release of the repository, or $PATH]
#   STATE_MACHINE  program in place of state-machine: your own state machine in Rust (examples/rust)
#   MEMBER_FLAGS, STATE_MACHINE_FLAGS, RAFT_FLAGS      additional flags, separated by spaces
#   LOG            stderr: write all logs to standard error, not to DIR/log/PROCESS.log
#   GRACE_S        seconds that the node has to stop                   [20]
set -euo pipefail

usage() {
  sed -n '4,12s/^#   //p' "$0" >&2
  exit 2
}

run() { # DIR [-- PROGRAM ARGUMENTS]
  local seeds=${SEEDS:-}
  local -a flags=(--port-base "${PORT_BASE:-6000}")
  [[ ${INTRODUCER:-} != 1 ]] || flags+=(--bootstrap if-none)
  [[ -z ${NODE_NAME:-${NODE:-}} ]] || flags+=(--name "${NODE_NAME:-node$NODE}")
  [[ -z ${BIND:-} ]] || flags+=(--bind "$BIND")
  [[ -z ${ADVERTISE:-} ]] || flags+=(--advertise "$ADVERTISE")
  seeds=$(tr -s ' ,' , <<<"$seeds")
  seeds=${seeds#,}
  [[ -z ${seeds%,} ]] || flags+=(--join "${seeds%,}")
  [[ -z ${BIN:-} ]] || flags+=(--programs "$BIN")
  [[ -z ${STATE_MACHINE:-} ]] || flags+=(--executable "$STATE_MACHINE")
  [[ ${LOG:-} == stderr ]] || flags+=(--log-files)
  exec "$outrigger" node "$1" "${flags[@]}" --stop-grace-s "${GRACE_S:-20}" \
    --member-flags="${MEMBER_FLAGS:-}" --raft-flags="${RAFT_FLAGS:-}" \
    --state-machine-flags="${STATE_MACHINE_FLAGS:-}" "${@:2}"
}

(($# >= 2)) || usage
release=${BASH_SOURCE[0]%/*}/../target/release
outrigger=${BIN:+$BIN/}outrigger
[[ -n ${BIN:-} || ! -x $release/outrigger ]] || outrigger=$release/outrigger
verb=$1 dir=$2
shift 2
case $verb,$# in
  run,*) run "$dir" "$@" ;;
  stop,0) exec "$outrigger" stop --data "$dir" ;;
  status,0) exec "$outrigger" ps --data "$dir" ;;
  kill,0 | kill,1) exec "$outrigger" kill --data "$dir" 1 "$@" ;;
  hold,1) exec "$outrigger" stop --data "$dir" 1 "$1" ;;
  release,1) exec "$outrigger" start --data "$dir" 1 "$1" ;;
  *) usage ;;
esac
