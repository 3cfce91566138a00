#!/usr/bin/env bash
# Records the data of a release, which the tests open with every later version.
#
#   release-fixtures.sh COMMIT
#
# The script builds the programs of COMMIT, and writes its plain set, its rich set and its sets with programs.
# It never replaces a set that exists. outrigger/tests/releases/README.md describes them, and says when to record them.
# Needs Linux, jq, GNU tar, xz, libfaketime, weed, Node.js, and the python3 of target/python.
set -euo pipefail

root=$(cd "$(dirname "$(realpath "$0")")/../.." && pwd)
commit=$(git -C "$root" rev-parse --short=8 "${1:?usage: release-fixtures.sh COMMIT}")
level=$(git -C "$root" show "$commit:protocol/src/level.rs" | sed -n 's/^pub const KNOWN: Level = \(.*\);$/\1/p')
program=$("$root/scripts/checks/build-release.sh" "$commit")
releases=$root/outrigger/tests/releases
work=$(mktemp -d)
out=$work/$commit
# Nodes of a fixture try these ports until they learn the new ones. No test listens there.
export BIN=$work/bin PORT_BASE=27900 DATA_DIR=$work/data

cluster() { RAFT_FLAGS='--keep-trailing-mib 0 --keep-snapshots 1' "$work/scripts/cluster.sh" "$@" >/dev/null; }
client() { "$BIN/raft-client" --endpoints-file "$DATA_DIR/endpoints" "$@" >/dev/null; }
pairs() { "$BIN/raft-client" --endpoints-file "$DATA_DIR/endpoints" --output json LIST | jq -c ".pairs[]"; }

# Replaces a data directory by an archive, without its logs.
pack() { # DIRECTORY ARCHIVE
  # Files end with megabytes of zeros, which holes replace.
  cp -a --sparse=always "$1" "$work/sparse"
  tar -C "$work/sparse" -czSf "$2" --sort=name --owner=0 --group=0 --exclude={log,run,binaries,'*.log','*.sock'} .
  rm -rf "$1" "$work/sparse"
}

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
  pack "$DATA_DIR" "$out/$name.tar.gz"
}

record_plain_set() { # ARCHIVE
  local nodes
  mkdir "$out"
  for nodes in 1 3; do
    make_fixture "$nodes" log
    make_fixture "$nodes" snapshots
  done
  tar -cf "$1" --sort=name --owner=0 --group=0 "$commit"
}

record_rich_set() { # ARCHIVE
  local name=level-$level-$commit data
  mkdir "$name"
  "$root/scripts/checks/rich-set.py" "$program" "$level" "$PORT_BASE" "$name"
  for data in "$name"/{store,tables}; do [[ ! -d $data ]] || pack "$data" "$data.tar.gz"; done
  tar -czf "$1" --sort=name --owner=0 --group=0 "$name"
}

record() { # plain|rich ARCHIVE
  if [[ -e $2 ]]; then
    echo "Kept $2"
  else
    "record_$1_set" "$2"
    echo "Wrote $2"
  fi
}

trap '[[ ! -d $DATA_DIR ]] || cluster down; rm -rf "$work"' EXIT
git -C "$root" archive "$commit" scripts/cluster.sh | tar -x -C "$work"
cd "$work"
mkdir "$BIN"
ln -s "$program" "$BIN/outrigger"
ln -s "$program" "$BIN/raft-client"
record plain "$releases/$commit.tar"
record rich "$releases/level-$level-$commit.tar.gz"
"$root/scripts/checks/record-sets.py" "$commit"
