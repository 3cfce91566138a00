#!/usr/bin/env bash
# Writes small data directories with a release. The tests open them with every later version.
#
#   release-fixtures.sh COMMIT [BIN]
#
# BIN is a directory with the built programs of COMMIT. Without it, the script builds them.
# outrigger/tests/releases/README.md describes the result. Needs jq, curl and GNU tar.
set -euo pipefail

root=$(cd "$(dirname "$(realpath "$0")")/../.." && pwd)
commit=$(git -C "$root" rev-parse --short=8 "${1:?usage: release-fixtures.sh COMMIT [BIN]}")
archive=$root/outrigger/tests/releases/$commit.tar
work=$(mktemp -d)
out=$work/$commit
BIN=$(realpath -m "${2:-$work/target/debug}")
# Nodes of a fixture try these ports until they learn the new ones. No test listens there.
export BIN PORT_BASE=27900 DATA_DIR=$work/data RAFT_FLAGS='--keep-trailing-mib 0 --keep-snapshots 1'

cluster() { "$work/scripts/cluster.sh" "$@" >/dev/null; }
client() { "$BIN/raft-client" --endpoints-file "$DATA_DIR/endpoints" "$@" >/dev/null; }
pairs() { "$BIN/raft-client" --endpoints-file "$DATA_DIR/endpoints" --output json LIST | jq -c ".pairs[]"; }

write_round() { # NUMBER
  client PUT "k$1" "value $1"
  client PUT "empty$1" ''
  client PUT "lines ä $1" $'one\ntwo'
  client PUT "deleted$1" x
  client DEL "deleted$(($1 - 1))"
  client INCR n
  client APPEND rounds "$1"
  client CAS swapped "$(($1 - 1))" "$1"
}

make_fixture() { # NODES log|snapshots
  local name=$1-$2 round
  cluster up "$1"
  client PUT swapped 0
  for round in 1 2 3 4; do
    write_round "$round"
    # Node 1 and node 2 have snapshots of different entries. Node 3 has none, and stops early.
    if [[ $2 == snapshots ]] && ((round <= 2 && round <= $1)); then
      client snapshot "node$round"
      (($1 > 1)) || pairs >"$out/$name.snapshot.jsonl"
    fi
    ((round != 3 || $1 < 3)) || cluster stop 3
  done
  pairs >"$out/$name.jsonl"
  if [[ $2 == snapshots ]] && cmp -s "$out/$name.jsonl" "$out/$1-log.jsonl"; then
    rm "$out/$name.jsonl"
  fi
  cluster down
  # Files end with megabytes of zeros, which holes replace.
  cp -a --sparse=always "$DATA_DIR" "$work/$name"
  rm -r "$DATA_DIR"
  tar -C "$work/$name" -czSf "$out/$name.tar.gz" --sort=name --owner=0 --group=0 \
    --exclude={log,run,binaries,'*.log','*.sock'} .
}

# One node. A command with an idempotency key is in its snapshot, and another one follows.
make_tables() { # PROGRAM
  local data=$work/tables
  outrigger() { "$BIN/outrigger" "$1" --data "$data" "${@:2}" >/dev/null; }
  add() { curl -fsS -H "Idempotency-Key: $1" -d '{"name": "tea"}' "127.0.0.1:$((PORT_BASE + 3))/v1/call/add" >/dev/null; }
  outrigger dev --detach --nodes 1 --port-base "$PORT_BASE" -- python3 "$1"
  add first && outrigger snapshot node1 && add second
  outrigger stop
  cp -a --sparse=always "$data" "$data-sparse"
  tar -C "$data-sparse" -czSf "$out/tables.tar.gz" --sort=name --owner=0 --group=0 --exclude={log,run,'*.log','*.sock'} .
}

trap '[[ ! -d $DATA_DIR ]] || cluster down; rm -rf "$work"' EXIT
git -C "$root" archive "$commit" | tar -x -C "$work"
cd "$work"
[[ -n ${2:-} ]] || cargo build --locked --workspace --exclude proof --bins --target-dir target
mkdir -p "$out"
for nodes in 1 3; do
  make_fixture "$nodes" log
  make_fixture "$nodes" snapshots
done
program=examples/python/tables_without_library.py
[[ ! -f $program ]] || make_tables "$program"
tar -cf "$archive" --sort=name --owner=0 --group=0 "$commit"
echo "Wrote $archive"
