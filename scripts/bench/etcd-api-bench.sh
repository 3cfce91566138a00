#!/usr/bin/env bash
# Measures three nodes of ours and three of etcd through etcd's gRPC API, with the same load program.
# All nodes and the load share the cores of this machine; fsync is on.
#
#   etcd-api-bench.sh [--loads LIST] [--clients LIST] [--turns N] [--seconds N]
#
# Each turn measures new clusters, one at a time: ours, then etcd. The load goes to the leader, over
# eight connections. Figures are medians of all turns. The defaults take less than 6 minutes.
#
#   --loads LIST     some of put,get,range,txn,watch, separated by commas [put,range,txn,watch]
#                    range: 10 keys with one prefix. txn: one compare and one put.
#                    watch: puts, while each of the 1,000 keys has a watcher; a missing event fails
#   --clients LIST   numbers of clients, separated by commas [1,64,256]
#   --turns N        number of turns [3]
#   --seconds N      duration of each measurement, after 1 s of warm-up [2]
#
# etcd is $ETCD, the one in $PATH, or Debian's package, downloaded but not installed. Environment:
#
#   PORT_BASE        first of 300 ports [22000]
#   BIN              directory of the built `outrigger`; skips its build
#   TOOLS            directory of the built programs of scripts/etcd-bench; skips their build
set -euo pipefail
[[ ${BIN:-/} == /* ]] || BIN=$PWD/$BIN
[[ ${TOOLS:-/} == /* ]] || TOOLS=$PWD/$TOOLS
cd "$(dirname "$(realpath "$0")")/../.."

# shellcheck source=scripts/bench/bench-common.sh
source scripts/bench/bench-common.sh

usage() {
  sed -n '5,21s/^#   //p' "$0" >&2
  exit 2
}

loads=(put range txn watch) client_counts=(1 64 256) turns=3 seconds=2 cases=()
while (($# > 0)); do
  [[ -n ${2:-} ]] || usage
  case $1 in
    --loads) IFS=, read -ra loads <<<"$2" ;;
    --clients) IFS=, read -ra client_counts <<<"$2" ;;
    --turns) turns=$2 ;;
    --seconds) seconds=$2 ;;
    *) usage ;;
  esac
  shift 2
done
for number in "$turns" "$seconds" "${client_counts[@]}"; do check_number "$number"; done
for kind in "${loads[@]}"; do
  [[ $kind =~ ^(put|get|range|txn|watch)$ ]] || usage
  cases+=("${client_counts[@]/#/$kind }")
done

load_ours() { # FLAGS…
  local node list=''
  for ((node = 0; node < nodes; node++)); do list+=,127.0.0.1:$((port_base + 10 * node + 5)); done
  "$tools/etcd-bench" --endpoints "${list#,}" "$@"
}

take_turn() { # SYSTEM
  local case
  OUTRIGGER_ETCD=true "start_$1"
  for case in "${cases[@]}"; do
    case $case in
      put* | get*) measure "$1" "$case" ;;
      *) measure "$1" "$case" "--${case% *}" ;;
    esac
    [[ $case != watch* ]] || pick "$(<"$data/json")" late_ms >>"$data/late-$1"
  done
  "stop_$1"
  # Pending writes of one system must not slow down the next.
  sync
}

table() {
  awk -F'\t' -v rows="$(printf '%s,' "${cases[@]}")" "$awk_median"'
    function of(who, column) { return median(seen[who, list[row], column]) }
    function latency(who) { return sprintf("%.2f, %.2f", of(who, P50) / 1000, of(who, P99) / 1000) }
    BEGIN { RATE = 4; P50 = 5; P99 = 6; CPU = 7; LOAD = 8; ERRORS = 9 }
    {
      for (i = RATE; i <= LOAD; i++) seen[$1, $2 " " $3, i] = seen[$1, $2 " " $3, i] " " $i
      errors[$1] += $ERRORS
    }
    END {
      print "| | clients | ours /s | etcd /s | ratio | ours p50, p99 ms | etcd p50, p99 ms | ours CPU µs | etcd | load CPU µs, ours | etcd |"
      print "|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|"
      n = split(rows, list, ",")
      for (row = 1; row < n; row++) {
        split(list[row], it, " ")
        printf "| %s | %d | %.0f | %.0f |", it[1], it[2], of("ours", RATE), of("etcd", RATE)
        printf " **%.2f** | %s | %s |", of("ours", RATE) / of("etcd", RATE), latency("ours"), latency("etcd")
        printf " %.1f | %.1f | %.1f | %.1f |\n", of("ours", CPU), of("etcd", CPU), of("ours", LOAD), of("etcd", LOAD)
      }
      print ""
      print "CPU: all server processes, or the load, per request. It includes 1,000 puts before get, range and watch."
      printf "Failed requests: ours %d, etcd %d.\n", errors["ours"], errors["etcd"]
    }' "$data/results"
}

latest_event_ms() { # SYSTEM
  sort -n "$data/late-$1" | tail -n 1
}

main() {
  local turn system load
  read -r load _ </proc/loadavg
  build
  for ((turn = 1; turn <= turns; turn++)); do
    for system in ours etcd; do
      echo "Turn $turn of $turns: $system"
      take_turn $system
    done
  done
  echo
  describe "$load" "$turns"
  echo
  table
  [[ ! -e $data/late-ours ]] ||
    echo "No event was missing. The last one came at most $(latest_event_ms ours) ms after the load (etcd: $(latest_event_ms etcd) ms)."
}

begin
etcd=$(find_etcd)
main
