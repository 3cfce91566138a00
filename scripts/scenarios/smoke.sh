#!/usr/bin/env bash
# Tests the first steps of a new user: starts three nodes, writes a value, reads it from every node,
# and checks that nothing is left afterwards. Uses its own ports and data.
set -euo pipefail
cd "$(dirname "$(realpath "$0")")/../.."
source scripts/harness/ports.sh

readonly value='peporoni peppr cheddar anchoves onn it'
work=$(mktemp -d)
reserve_ports
export DATA_DIR=$work/data PORT_BASE=$ports

clean_up() {
  scripts/cluster.sh down >/dev/null 2>&1 || true
  rm -rf "$work"
}
trap clean_up EXIT

fail() {
  echo "smoke: $*" >&2
  tail -n 20 "$DATA_DIR"/node*/log/*.log >&2
  exit 1
}

expect() { # WANTED COMMAND…
  local wanted=$1 got
  shift
  got=$("$@") || fail "exit code $? of: $*"
  [[ $got == "$wanted" ]] || fail "$* printed '$got' instead of '$wanted'"
  echo "$* → $got"
}

# Whether a process still exists. Zombies do not count.
is_left() { # PID
  if [[ -r /proc/self/stat ]]; then
    [[ -e /proc/$1/stat && $(<"/proc/$1/stat") != *') Z '* ]]
  else
    kill -0 "$1" 2>/dev/null
  fi
}

scripts/cluster.sh up 3 || fail "the cluster did not start"
bin=${BIN:-${CARGO_TARGET_DIR:-target}/release}
[[ $bin == /* ]] || bin=$PWD/$bin
client=$bin/raft-client
mapfile -t endpoints <"$DATA_DIR/endpoints"
# The supervisor, and three processes of each node.
mapfile -t pids < <("$bin/outrigger" ps --data "$DATA_DIR" | sed -nE 's/^.*process ([0-9]+)\)$/\1/p; s/^node[0-9]+ +[a-z-]+ +([0-9]+) .*$/\1/p')
((${#pids[@]} == 10)) || fail "${#pids[@]} processes are running instead of 10"

(
  # Without --endpoints: the client finds data/endpoints itself.
  cd "$work"
  # shellcheck disable=SC2086 # several words
  expect "Success! Set \"pizzatoppings\" to: \"$value\"" "$client" PUT pizzatoppings $value
)
for endpoint in "${endpoints[@]}"; do
  expect "$value" "$client" --endpoints "$endpoint" GET pizzatoppings
done

if command -v curl >/dev/null; then
  expect "$value" curl -fsS "http://127.0.0.1:$((PORT_BASE + 13))/v1/kv/pizzatoppings"
fi

scripts/cluster.sh down
for pid in "${pids[@]}"; do
  ! is_left "$pid" 2>/dev/null || fail "process $pid did not stop"
done
echo "smoke: ok"
