#!/usr/bin/env bash
# Measures three nodes with large values, at a fixed rate, and with more than they can do.
#
#   load.sh [--turns N] [--seconds N] [--overload-seconds N]
#
#   --turns N              turns of ours and etcd; figures are their medians [3]
#   --seconds N            duration of each measurement in these turns [4]
#   --overload-seconds N   duration of three times our best rate, for each size [60]
#
# Each case has a new cluster. The environment is that of bench.sh.
set -euo pipefail
[[ ${BIN:-/} == /* ]] || BIN=$PWD/$BIN
[[ ${TOOLS:-/} == /* ]] || TOOLS=$PWD/$TOOLS
cd "$(dirname "$(realpath "$0")")/../.."

# shellcheck source=scripts/bench/bench-common.sh
source scripts/bench/bench-common.sh

usage() {
  sed -n '4,8s/^#   //p' "$0" >&2
  exit 2
}

turns=3 seconds=4 overload_seconds=60
while (($# > 0)); do
  check_number "${2:-}"
  case $1 in
    --turns) turns=$2 ;;
    --seconds) seconds=$2 ;;
    --overload-seconds) overload_seconds=$2 ;;
    *) usage ;;
  esac
  shift 2
done

load_ours() { # FLAGS…
  "$data/raft-client" --output json bench --endpoints-file "$data/ours/endpoints" "$@"
}

# The load keeps all values in memory, so the largest ones get fewer keys.
put() { # SYSTEM NAME CLIENTS [FLAGS…]
  measure "$1" "$2 $3" --key-count $((value_bytes > 250000 ? 250 : 1000)) "${@:4}"
}

on_new_cluster() { # SYSTEM COMMAND…
  "start_$1"
  "${@:2}"
  "stop_$1"
  sync
}

# Prints the median of a column of the results.
median() { # SYSTEM NAME COLUMN
  awk -F'\t' -v who="$1" -v name="$2" -v column="$3" "$awk_median"'
    $1 == who && $2 == name { list = list " " $column }
    END { printf "%.0f\n", median(list) }' "$data/results"
}

failed() { # SYSTEM NAME
  awk -F'\t' -v who="$1" -v name="$2" '$1 == who && $2 == name { sum += $9 } END { print sum + 0 }' "$data/results"
}

divide() { # NUMBER NUMBER
  awk -v a="$1" -v b="$2" 'BEGIN { printf "%.2f", a / b }'
}

comparison() { # NAME TEXT
  local ours etcd
  ours=$(median ours "$1" 4) etcd=$(median etcd "$1" 4)
  echo "| $2 | $ours | $etcd | **$(divide "$ours" "$etcd")** | $(divide "$(median ours "$1" 6)" 1000) |" \
    "$(divide "$(median etcd "$1" 6)" 1000) | $(failed ours "$1"), $(failed etcd "$1") |"
}

most_memory_mib() {
  local pid
  for pid in $(pids_of_ours ''); do cat "/proc/$pid/status"; done | awk '/^VmHWM:/ && $2 > most { most = $2 } END { print int(most / 1024) }'
}

# Beside the load, a quiet client writes small values, one at a time.
overload() {
  local best clients=$((value_bytes > 250000 ? 1000 : 10000)) quiet json usual
  put ours "usual-$value_bytes" 1
  usual=$(median ours "usual-$value_bytes" 4)
  put ours "best-$value_bytes" $((value_bytes > 10000 ? 64 : 1000))
  best=$(median ours "best-$value_bytes" 4)
  load_ours --clients 1 --value-bytes 256 --warm-up-s 1 --duration-s "$overload_seconds" >"$data/quiet" &
  quiet=$!
  seconds=$overload_seconds put ours "over-$value_bytes" $clients --rate $((3 * best))
  json=$(<"$data/json")
  wait $quiet || fail "the quiet client failed: $(<"$data/quiet")"
  # With the warm-up, this is the third second afterwards.
  sleep 1
  seconds=1 put ours "after-$value_bytes" 1
  echo "| $value_bytes | $best | **$(divide "$(median ours "over-$value_bytes" 4)" "$best")** |" \
    "$(($(pick "$json" term after) - $(pick "$json" term before))) | $(most_memory_mib) |" \
    "$(($(pick "$(<"$data/quiet")" p99_us puts) / 1000)) | $(divide "$(median ours "after-$value_bytes" 4)" "$usual") |" >>"$data/overloads"
}

main() {
  local turn system load half
  read -r load _ </proc/loadavg
  build
  for ((turn = 1; turn <= turns; turn++)); do
    echo "Turn $turn of $turns"
    for value_bytes in 4096 65536 1000000; do
      for system in ours etcd; do on_new_cluster $system put $system $value_bytes 64; done
    done
    value_bytes=256
    on_new_cluster etcd put etcd best 1000
    half=$(($(median etcd best 4) / 2))
    for system in ours etcd; do on_new_cluster $system put $system fixed 1000 --rate $half; done
  done
  for value_bytes in 256 4096 65536 1000000; do on_new_cluster ours overload; done
  echo
  value_bytes='256 to 1000000' describe "$load" "$turns"
  printf '\n| puts | ours /s | etcd /s | ratio | ours p99 ms | etcd | failed |\n|---|---:|---:|---:|---:|---:|---:|\n'
  comparison 4096 '4 KiB, 64 clients'
  comparison 65536 '64 KiB, 64 clients'
  comparison 1000000 '1 MB, 64 clients'
  comparison fixed "256 B, at half of etcd's best rate"
  printf '\n| bytes | best /s | share of that | elections | largest process MiB | quiet p99 ms | one client afterwards, share of its rate |\n'
  echo '|---:|---:|---:|---:|---:|---:|---:|'
  cat "$data/overloads"
}

begin
etcd=$(find_etcd)
main
