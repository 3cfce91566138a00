#!/usr/bin/env bash
# Measures the CPU that names on tokens and the archive add to a put, with 256 clients.
#
#   features.sh [--turns N] [--seconds N]
#
#   --turns N     figures are their medians [5]
#   --seconds N   duration of each measurement [4]
#
# Each case has a new cluster. The environment is that of bench.sh.
set -euo pipefail
[[ ${BIN:-/} == /* ]] || BIN=$PWD/$BIN
cd "$(dirname "$(realpath "$0")")/../.."

# shellcheck source=scripts/bench/bench-common.sh
source scripts/bench/bench-common.sh

usage() {
  sed -n '4,7s/^#   //p' "$0" >&2
  exit 2
}

turns=5 seconds=4
while (($# > 0)); do
  check_number "${2:-}"
  case $1 in
    --turns) turns=$2 ;;
    --seconds) seconds=$2 ;;
    *) usage ;;
  esac
  shift 2
done

ours() { # WORDS…
  "$bin/outrigger" --data "$data/ours" "$@"
}

# With the cluster key: the connection is encrypted, too, but the entries name no caller.
load_plain() { ours --output json bench "$@"; }
load_named() { "$data/raft-client" --output json --token "$token" bench --endpoints-file "$data/ours/endpoints" "$@"; }
load_archived() { load_plain "$@"; }

pids_of_plain() { pids_of_ours ''; }
pids_of_named() { pids_of_ours ''; }
pids_of_archived() {
  pids_of_ours ''
  printf '%s\n' "${children[@]}"
}

wait_for() { # TEXT COMMAND…
  local attempt
  for ((attempt = 0; attempt < 300; attempt++)); do
    [[ $("${@:2}" 2>&1) != *"$1"* ]] || return 0
    sleep 0.1
  done
  fail "no \"$1\" from ${*:2}"
}

start_archiver() { # FLAGS…
  "$bin/outrigger" save --archive "$data/archive" --data "$data/ours" "$@" >"$data/archive.log" 2>&1 &
  children+=($!)
  wait_for "Saved and tried" cat "$data/archive.log"
}

begin
TOOLS=none build
for ((turn = 0; turn < turns; turn++)); do
  for system in plain named archived; do
    start_ours
    wait_for Success ours revoke somebody
    token=$(ours token write --name checkout-service --prefix bench/)
    [[ $system != archived ]] || start_archiver
    measure "$system" "put 256"
    if [[ $system == archived ]]; then
      stop_children
      ! grep gap "$data/archive.log" || fail "the archive has fallen behind"
      # The next backup is due at once. Its trial reads each entry.
      start_archiver --every 1s
      entries=$(grep -o 'up to entry [0-9]*' "$data/archive.log" | head -n 1)
      awk -v n="${entries##* }" -v us=$(($(ticks "${children[@]}") * 1000000 / ticks_per_s)) \
        'BEGIN { print "trial\t\t\t\t\t\t" us / n }' >>"$data/results"
      stop_children
      rm -r "$data/archive"
    fi
    stop_ours
    sync
  done
done
awk -F'\t' "$awk_median"'
  { list[$1] = list[$1] " " $7 }
  END {
    plain = median(list["plain"])
    printf "CPU of the servers for a put: %.2f µs\n", plain
    printf "with a name and a prefix: %+.1f %%\n", 100 * median(list["named"]) / plain - 100
    printf "with an archive, and its process: %+.1f %%\n", 100 * median(list["archived"]) / plain - 100
    printf "its next backup with the trial, in that process: %+.1f %%\n", 100 * median(list["trial"]) / plain
  }' "$data/results"
