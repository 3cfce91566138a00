#!/usr/bin/env bash
# Starts the node of a container: selects its data directory and runs the supervisor there.
#
#   start.sh introducer     the node that creates the cluster, once, and accepts joins; it uses /data
#   start.sh worker         a node that joins; it uses a free directory of /data/1, /data/2, …
#
# Both accept `-- PROGRAM ARGUMENTS`: the program to run as the state machine.
#
# All workers share one named volume. Other volumes do not survive `docker-compose down`, and all
# containers of a service get the same volumes. So each container locks a directory of its own, a
# *slot*. The kernel releases the lock when the container ends in any way. Id, log and vote of a
# node are in its slot, so a new container can continue the node.
#
# A worker selects a free slot in this order: nodes that did not leave the cluster, because their
# vote may be needed; the slot that this container used before, because its address is known; the
# lowest number. It creates a new slot only if none is free.
set -uo pipefail

readonly volume=${DATA_VOLUME:-/data} most_slots=${MOST_SLOTS:-100}
# Host name of this container in its network.
readonly host=${HOSTNAME:-$(cat /proc/sys/kernel/hostname)}

fail() {
  echo "start.sh: $*" >&2
  exit 2
}

# Locks a slot if it is free. The lock file `slot` also contains the host name of the last owner.
claim() { # DIRECTORY
  local lock
  { exec {lock}<>"$1/slot"; } 2>/dev/null || return 1
  if flock --exclusive --nonblock "$lock"; then
    echo "$host" >"$1/slot"
    return 0
  fi
  exec {lock}>&-
  return 1
}

# Prints the existing slots in order of preference.
by_preference() {
  local directory number left another owner
  for directory in "$volume"/*/; do
    number=${directory%/} number=${number##*/}
    [[ $number =~ ^[1-9][0-9]*$ ]] || continue
    left=0 another=1 owner=
    # Raft creates this file when it leaves the cluster, and deletes it at the next start.
    [[ ! -e $directory/raft/left ]] || left=1
    { read -r owner <"$directory/slot"; } 2>/dev/null
    [[ $owner != "$host" ]] || another=0
    echo "$left $another $number"
  done | sort -n -k1,1 -k2,2 -k3,3 | cut -d' ' -f3
}

# Sets `directory`. If two containers select the same slot, only one gets the lock. The other
# continues.
find_slot() {
  local number
  for number in $(by_preference); do
    directory=$volume/$number
    if claim "$directory"; then return; fi
  done
  for ((number = 1; number <= most_slots; number++)); do
    directory=$volume/$number
    [[ ! -e $directory ]] || continue
    mkdir "$directory" 2>/dev/null || [[ -d $directory ]] ||
      fail "cannot create $directory. Make the volume writable for user $(id -u)"
    # The name of the directory must survive a power failure.
    sync "$volume" || fail "cannot sync $volume"
    if claim "$directory"; then return; fi
  done
  fail "all $most_slots slots in $volume are in use"
}

# Lets the introducer begin a cluster, unless there has been one. The note of that is beside the
# cluster key, whose volume outlasts the loss of the introducer's own.
found_once() {
  local key=${OUTRIGGER_KEY_FILE:-$directory/cluster.key} identity=
  local note=${key%/*}/cluster-exists
  { read -r identity <"$directory/raft/identity"; } 2>/dev/null
  if [[ $identity =~ \"cluster\":\"([0-9a-f]+)\" ]]; then
    # A node with data must start, also if the volume is full.
    { echo "${BASH_REMATCH[1]}" >"$note" && sync "$note" "${note%/*}"; } || echo "start.sh: cannot write $note" >&2
  elif [[ -e $directory/raft/new-cluster || ! -e $note ]]; then
    [[ -e $directory/raft/new-cluster ]] || outrigger new-cluster "$directory" >/dev/null || exit
    { : >>"$note" && sync "$note" "${note%/*}"; } || fail "cannot write $note. Make its volume writable for user $(id -u)"
  else
    echo "start.sh: this node is empty, but $note says that there is a cluster. It waits for the workers." \
      "To begin a new cluster, delete all volumes: docker-compose down -v"
  fi
}

role=${1:-}
case $role in
  introducer)
    directory=$volume
    claim "$directory" || fail "$directory is in use by another container, or not writable for user $(id -u)"
    found_once
    name=introducer bootstrap=if-none
    ;;
  worker)
    find_slot
    name=worker-${directory##*/} bootstrap=never
    ;;
  *) fail "unknown role '$role': use introducer or worker" ;;
esac

echo "start.sh: $role $host in $directory"
seeds=$(tr -s ' ' , <<<"${SEEDS:-}")
flags=(--name "$name" --bootstrap "$bootstrap" --bind "${BIND:-0.0.0.0}" --advertise "${ADVERTISE:-$host}")
seeds=${seeds#,}
[[ -z ${seeds//,/} ]] || flags+=(--join "${seeds%,}")
[[ -z ${PORT_BASE:-} ]] || flags+=(--port-base "$PORT_BASE")
[[ -z ${BIN:-} ]] || flags+=(--programs "$BIN")
[[ -z ${STATE_MACHINE:-} ]] || flags+=(--executable "$STATE_MACHINE")
exec outrigger node "$directory" "${flags[@]}" --stop-grace-s "${GRACE_S:-20}" --member-flags="${MEMBER_FLAGS:-}" \
  --raft-flags="${RAFT_FLAGS:-}" --state-machine-flags="${STATE_MACHINE_FLAGS:-}" "${@:2}"
