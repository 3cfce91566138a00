#!/usr/bin/env bash
# Tests the example programs: each one alone, then replicated on three nodes. Skips languages that
# are not installed. BIN is the directory of built programs, as for cluster.sh.
set -euo pipefail
cd "$(dirname "$(realpath "$0")")/../.."
source scripts/harness/ports.sh

work=$(mktemp -d)
readonly client=${BIN:-${CARGO_TARGET_DIR:-target}/release}/raft-client
reserve_ports
export PORT_BASE=$ports DATA_DIR=$work/none

clean_up() {
  scripts/cluster.sh down >/dev/null 2>&1 || true
  rm -rf "$work"
}
trap clean_up EXIT

is_installed() {
  command -v "$1" >/dev/null && return
  echo "examples for $1: it is not installed" | tee -a "${SKIPPED_TESTS:-/dev/null}"
  return 1
}

fail() {
  echo "examples: $*" >&2
  tail -n 20 "$DATA_DIR"/node*/log/state-machine.log >&2
  exit 1
}

submit() { # EXPECTED COMMAND
  local got
  got=$("$client" --endpoints-file "$DATA_DIR/endpoints" submit "$2") || fail "'$2' failed"
  [[ $got == "$1" ]] || fail "'$2' returned '$got' instead of '$1'"
}

# Adds to a replicated counter, also after its program was killed on every node.
replicate() { # NAME PROGRAM ARGUMENTS
  local node
  export DATA_DIR=$work/$1
  scripts/cluster.sh up 3 -- "${@:2}" >/dev/null || fail "$1: the cluster did not start"
  submit 5 5
  for node in 1 2 3; do scripts/cluster.sh kill "$node" state-machine; done
  submit 12 7
  scripts/cluster.sh down >/dev/null
  echo "$1: ok"
}

# A command that breaks the program does not stop the cluster, also not when it starts again.
break_program() {
  local said index
  export DATA_DIR=$work/broken
  scripts/cluster.sh up 1 -- sh outrigger/tests/harness/fragile.sh >/dev/null || fail "the cluster did not start"
  ! "$client" --endpoints-file "$DATA_DIR/endpoints" submit crash 2>/dev/null || fail "the program should have ended"
  scripts/cluster.sh down >/dev/null
  ! said=$(scripts/cluster.sh up 2>&1) || fail "'up' did not notice that the program ends"
  [[ $said =~ cannot\ apply\ this.*outrigger\ quarantine\ ([0-9]+) ]] || fail "'up' did not say what to do: $said"
  index=${BASH_REMATCH[1]}
  "$client" --endpoints-file "$DATA_DIR/endpoints" --key-file "$DATA_DIR/cluster.key" quarantine "$index" >/dev/null || fail "not skipped"
  submit 1 one
  scripts/cluster.sh down >/dev/null
  echo "a program that fails: ok"
}

break_program
if is_installed python3; then
  python3 -m unittest discover --buffer -s examples/python
  replicate python python3 examples/python/counter.py
fi
if is_installed node; then
  for file in examples/node/*.js outrigger/tests/bugs/*.js; do node --check "$file"; done
  node --test examples/node/test_*.js
  replicate node node examples/node/counter.js
fi
if is_installed go; then
  gofmt -d examples/go | diff /dev/null -
  (cd examples/go && go vet ./... && go test ./... && go build -buildvcs=false -o "$work/counter" .)
  replicate go "$work/counter"
fi
