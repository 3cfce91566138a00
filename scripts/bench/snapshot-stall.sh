#!/usr/bin/env bash
# Measures how snapshots affect writes. A new cluster of three nodes gets MIB of data, then load
# from 16 clients. Each turn measures writes alone, while the leader takes a snapshot, while a new
# node receives one, and while its state machine restores it. All nodes share this machine. Prints
# medians of the turns. Fails if the p99.9 latency more than doubles, or if a write fails.
#
#   snapshot-stall.sh [MIB] [TURNS]          [512, 3]
#
# Environment: SECONDS_EACH, duration of a measurement [6]; PORT_BASE, first of 80 ports [22500]
set -euo pipefail
cd "$(dirname "$(realpath "$0")")/../.."

source scripts/bench/new-cluster.sh

mib=${1:-512} turns=${2:-3} each=${SECONDS_EACH:-6}
if (($# > 2)) || [[ ! $mib =~ ^[1-9][0-9]{0,4}$ || ! $turns =~ ^[1-4]$ || ! $each =~ ^[1-9][0-9]?$ ]]; then
  sed -n '7s/^#   //p' "$0" >&2
  exit 2
fi
readonly mib turns each
command -v curl >/dev/null || fail "this needs curl"
# Only requested snapshots.
export OUTRIGGER_SNAPSHOT_FLOOR_MIB=65536
new_cluster snapshot-stall 22500

client() {
  "$bin/raft-client" --output json --endpoints-file "$DATA_DIR/endpoints" "$@"
}

# Prints the number NAME of a JSON text.
pick() { # JSON NAME
  [[ $1 =~ \"$2\":\"?([0-9a-f.]+) ]] || fail "no $2 in $1"
  echo "${BASH_REMATCH[1]}"
}

leader_id() {
  local json
  json=$(client status)
  [[ $json =~ \"leader\":\{[^\}]*\"id\":\"([0-9a-f]+)\" ]] || fail "no leader in $json"
  echo "${BASH_REMATCH[1]}"
}

# Measures writes. Appends p50, p99, p99.9 and the slowest write to the results.
measure() { # NAME
  local json
  json=$(client bench --clients 16 --connections 4 --value-bytes 16 --key-count 1000 --warm-up-s 1 --duration-s "$each")
  [[ $(pick "$json" error_count) == 0 ]] || fail "writes failed: $json"
  [[ $json =~ \"puts\":\{([^\}]*)\} ]] || fail "no puts in $json"
  local puts=${BASH_REMATCH[1]}
  printf '%s\t%s\t%s\t%s\t%s\t%s\n' "$1" "$(pick "$puts" per_s)" "$(pick "$puts" p50_us)" "$(pick "$puts" p99_us)" \
    "$(pick "$puts" p99_9_us)" "$(pick "$puts" max_us)" | tee -a "$DATA_DIR/results"
}

wait_other() { # WHAT
  wait "$background" || fail "$1 failed: $(<"$DATA_DIR/other.log")"
  background=
}

# Waits until a new node receives a snapshot.
await_receiving() { # NODE
  local deadline=$((SECONDS + 60))
  until [[ -s $DATA_DIR/node$1/raft/snapshots/incoming.part ]]; do
    ((SECONDS < deadline)) || fail "node $1 receives no snapshot"
    sleep 0.02
  done
}

await_installed() { # NODE
  local deadline=$((SECONDS + 240))
  until compgen -G "$DATA_DIR/node$1/raft/snapshots/*.snapshot" >/dev/null; do
    ((SECONDS < deadline)) || fail "node $1 has no snapshot"
    sleep 0.02
  done
}

# Prints a note if WHAT ended before the measurement did.
note_over() { # WHAT COMMAND…
  local what=$1
  shift
  if "$@"; then echo "  note: $what ended before the measurement"; fi
}

has_snapshot() { compgen -G "$DATA_DIR/node$1/raft/snapshots/*.snapshot" >/dev/null; }
has_ended() { ! kill -0 "$1" 2>/dev/null; }

is_restored() { # NODE
  [[ $(client --endpoints "127.0.0.1:$((PORT_BASE + 10 * ($1 - 1) + 4))" status 2>/dev/null) =~ \"state_machine\":\"attached ]]
}

# Prints the CPU time of all processes, in clock ticks.
used_ticks() {
  local file pid stat sum=0
  for file in "$DATA_DIR"/node*/run/*.pid; do
    read -r pid _ <"$file" && read -r stat 2>/dev/null <"/proc/$pid/stat" || continue
    # shellcheck disable=SC2086 # fields
    set -- ${stat##*) }
    sum=$((sum + ${12} + ${13}))
  done
  echo "$sum"
}

# Waits until background work of earlier steps has ended: less than 10% of a core for one second.
settle() {
  local deadline=$((SECONDS + 120)) before now
  before=$(used_ticks)
  while sleep 1 && now=$(used_ticks) && ((now - before > 10)); do
    ((SECONDS < deadline)) || fail "the cluster does not become idle"
    before=$now
  done
}

scripts/cluster.sh up 3 >/dev/null
echo "Filling $mib MiB…"
head -c 1000000 /dev/urandom >"$DATA_DIR/value"
for ((key = 1; key <= mib * 1048576 / 1000000; key++)); do
  echo "url = http://127.0.0.1:$((PORT_BASE + 3))/v1/kv/data/$key"
  echo "upload-file = $DATA_DIR/value"
  echo 'output = /dev/null'
done >"$DATA_DIR/fill"
curl --silent --show-error --fail --config "$DATA_DIR/fill" || fail "cannot fill the cluster"
client snapshot "$(leader_id)" >/dev/null
printf 'what\tputs/s\tp50 µs\tp99 µs\tp99.9 µs\tslowest µs\n'
for ((turn = 1; turn <= turns; turn++)); do
  settle
  measure 'nothing else'
  settle
  client snapshot "$(leader_id)" >"$DATA_DIR/other.log" 2>&1 &
  background=$!
  measure 'a snapshot of the leader'
  note_over 'the snapshot' has_ended "$background"
  wait_other "the snapshot"
  settle
  node=$((3 + turn))
  scripts/cluster.sh start $node >"$DATA_DIR/other.log" 2>&1 &
  background=$!
  await_receiving $node
  measure 'an install'
  note_over 'the transfer' has_snapshot $node
  await_installed $node
  measure 'a restore'
  note_over 'the restore' is_restored $node
  wait_other "the start of node $node"
  scripts/cluster.sh stop $node >/dev/null
done
awk -F'\t' -v turns="$turns" '
  function median(name, field, list, n, i, j, t) {
    n = 0
    for (i = 1; i <= rows; i++) if (row[i, 1] == name) list[++n] = row[i, field]
    for (i = 2; i <= n; i++) for (j = i; j > 1 && list[j - 1] + 0 > list[j] + 0; j--) { t = list[j]; list[j] = list[j - 1]; list[j - 1] = t }
    return (list[int((n + 1) / 2)] + list[int(n / 2) + 1]) / 2
  }
  function most(name, i, m) { m = 0; for (i = 1; i <= rows; i++) if (row[i, 1] == name && row[i, 6] > m) m = row[i, 6]; return m }
  { rows++; for (i = 1; i <= 6; i++) row[rows, i] = $i }
  END {
    print "\n| beside the load | puts/s | p50 ms | p99 ms | p99.9 ms | ratio | slowest ms |"
    print "|---|---:|---:|---:|---:|---:|---:|"
    calm = median("nothing else", 5)
    n = split("nothing else,a snapshot of the leader,an install,a restore", names, ",")
    for (k = 1; k <= n; k++) {
      ratio = median(names[k], 5) / calm
      printf "| %s | %.0f | %.2f | %.2f | %.2f | %.2f | %.1f |\n", names[k], median(names[k], 2), median(names[k], 3) / 1000,
        median(names[k], 4) / 1000, median(names[k], 5) / 1000, ratio, most(names[k]) / 1000
      if (ratio > 2) slow = slow " " names[k] ";"
    }
    if (slow) { print "p99.9 more than doubles with:" slow; exit 1 }
  }' "$DATA_DIR/results"
