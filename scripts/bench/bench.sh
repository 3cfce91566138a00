#!/usr/bin/env bash
# Measures a cluster of three nodes. All nodes and the load share the cores of this machine; fsync
# is on.
#
#   bench.sh [--against etcd] [--turns N] [--seconds N] [--quick]
#
# Each turn measures new clusters, one at a time: ours, the bare log, then etcd. All get the same
# load (`raft-client bench`) at their leader, over eight connections. Over HTTP, each client has its
# own connection. Figures are medians of all turns.
#
#   --against etcd   also measure etcd, and a bare replicated log without Raft
#   --turns N        number of turns [3]
#   --seconds N      duration of each measurement, after 1 s of warm-up [4]
#   --quick          one turn, 2 s each, fewer cases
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
  sed -n '5,20s/^#   //p' "$0" >&2
  exit 2
}

against='' turns='' seconds='' quick=''
while (($# > 0)); do
  case $1 in
    --against) [[ ${2:-} == etcd ]] || usage && against=etcd && shift ;;
    --turns) turns=${2:-} && check_number "$turns" && shift ;;
    --seconds) seconds=${2:-} && check_number "$seconds" && shift ;;
    --quick) quick=1 ;;
    *) usage ;;
  esac
  shift
done
# Each case: kind of request and number of clients.
if [[ -n $quick ]]; then
  cases=('put 1' 'put 64' 'put 256' 'get 1' 'get 64')
  turns=${turns:-1} seconds=${seconds:-2}
else
  cases=('put 1' 'put 64' 'put 256' 'put 1000' 'get 1' 'get 64' 'get 1000')
  turns=${turns:-3} seconds=${seconds:-4}
fi
readonly against turns seconds cases http_cases=('put 64' 'get 64')

# --- Our cluster ----------------------------------------------------------------------------------

load_ours() { # FLAGS…
  "$data/raft-client" --output json bench --endpoints-file "$data/ours/endpoints" "$@"
}

pids_of_http() {
  pids_of_ours
}

load_http() { # FLAGS…
  local node list=''
  for ((node = 0; node < nodes; node++)); do list+=,127.0.0.1:$((port_base + 10 * node + 3)); done
  "$tools/etcd-bench" --system http --endpoints "${list#,}" "$@"
}

# --- The bare log ---------------------------------------------------------------------------------

bare_address() { # NODE
  echo "127.0.0.1:$((port_base + 150 + $1))"
}

spawn_bare() { # ARGUMENTS…
  "$tools/bare-log" "$@" </dev/null >>"$data/bare/output" 2>&1 &
  children+=($!)
}

start_bare() {
  local directory=$data/bare
  mkdir "$directory"
  spawn_bare state-machine "$directory/socket"
  spawn_bare follower "$(bare_address 2)" "$directory/2"
  spawn_bare follower "$(bare_address 3)" "$directory/3"
  spawn_bare leader "$(bare_address 1)" "$directory/1" "$directory/socket" "$(bare_address 2)" "$(bare_address 3)"
  load_bare --clients 1 --operations 10 --warm-up-s 0 >"$data/up.log" 2>&1 ||
    fail "the bare log did not start: $(cat "$data/up.log" "$directory/output")"
}

stop_bare() {
  stop_children
  rm -rf "$data/bare"
}

pids_of_bare() {
  printf '%s\n' "${children[@]}"
}

load_bare() { # FLAGS…
  "$tools/etcd-bench" --system bare-log --endpoints "$(bare_address 1)" "$@"
}

# --- Measuring ------------------------------------------------------------------------------------

# Appends the resident memory of the processes in KiB to the results: their sum, and their sum with
# each shared page only once.
note_memory() { # NAME <PIDS
  local pid name kib rest sum=0 once=0
  while read -r pid; do
    while read -r name kib rest; do
      [[ $name != Rss: ]] || sum=$((sum + kib))
      [[ $name != Pss: ]] || once=$((once + kib))
    done <"/proc/$pid/smaps_rollup" || exit 1
  done
  printf '%s\t%s\n' "$1" "$sum" "$1 once" "$once" >>"$data/resident"
}

take_turn() { # SYSTEM
  local case process
  "start_$1"
  for case in "${cases[@]}"; do
    [[ $1 == bare && $case == get* ]] || measure "$1" "$case"
  done
  # Before the cases of HTTP, so that we and etcd have had the same load.
  "pids_of_$1" | note_memory "$1"
  if [[ $1 == ours ]]; then
    for process in raft state-machine member; do pids_of_ours $process | note_memory $process; done
    for case in "${http_cases[@]}"; do measure http "$case"; done
  fi
  "stop_$1"
  # Pending writes of one system must not slow down the next.
  sync
}

# --- The table ------------------------------------------------------------------------------------

table() {
  awk -F'\t' -v against="$against" \
    -v rows="$(printf 'ours %s,' "${cases[@]}" && printf 'http %s,' "${http_cases[@]}")" "$awk_median"'
    function of(who, column) { return median(seen[who, kind, clients, column]) }
    function has(who) { return (who, kind, clients) in measured }
    function cell(text) { printf " %s |", text }
    function rate(who) { return has(who) ? sprintf("%.0f", of(who, RATE)) : "" }
    function cpu(who) { return has(who) ? sprintf("%.1f", of(who, CPU)) : "" }
    function latency(who) { return has(who) ? sprintf("%.2f, %.2f", of(who, P50) / 1000, of(who, P99) / 1000) : "" }
    function ratio(who, column, format) { return has(who) && of(who, column) ? sprintf(format, of(we, column) / of(who, column)) : "" }
    function mib(who) { return median(resident[who]) / 1024 }
    BEGIN { RATE = 4; P50 = 5; P99 = 6; CPU = 7; LOAD = 8; ERRORS = 9 }
    FILENAME ~ /resident$/ { resident[$1] = resident[$1] " " $2; next }
    {
      measured[$1, $2, $3]
      for (i = RATE; i <= LOAD; i++) seen[$1, $2, $3, i] = seen[$1, $2, $3, i] " " $i
      errors[$1] += $ERRORS
    }
    END {
      if (against) {
        print "| | clients | ours /s | etcd /s | ratio | bare log /s | share | ours p50, p99 ms | etcd p50, p99 ms | p50 ratio | ours CPU µs | etcd | ratio |"
        print "|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|"
      } else {
        print "| | clients | ours /s | p50, p99 ms | CPU µs |"
        print "|---|---:|---:|---:|---:|"
      }
      n = split(rows, list, ",")
      for (row = 1; row < n; row++) {
        split(list[row], it, " ")
        we = it[1]; kind = it[2]; clients = it[3]
        # The rows of HTTP are compared with nothing.
        etcd = we == "ours" ? "etcd" : ""; bare = we == "ours" ? "bare" : ""
        printf "| %s%s | %d |", kind, we == "http" ? ", HTTP" : "", clients
        cell(rate(we))
        if (against) { cell(rate(etcd)); cell(ratio(etcd, RATE, "**%.2f**")); cell(rate(bare)); cell(ratio(bare, RATE, "**%.2f**")) }
        cell(latency(we))
        if (against) { cell(latency(etcd)); cell(ratio(etcd, P50, "%.2f")) }
        cell(cpu(we))
        if (against) { cell(cpu(etcd)); cell(ratio(etcd, CPU, "%.2f")) }
        print ""
        if (kind != "put") continue
        if (we == "http") { http_load = sprintf("%.1f µs with %d clients", of(we, LOAD), clients); continue }
        load = sprintf("%d clients: %.1f µs", clients, of(we, LOAD))
        if (against) load = load sprintf(" (etcd %.1f, bare log %.1f)", of(etcd, LOAD), of(bare, LOAD))
        if (against) bare_cpu = bare_cpu (bare_cpu ? ", " : "") cpu(bare)
      }
      print ""
      print "CPU: all server processes, per request. The rows of gets include 1,000 puts, which write the keys."
      if (against) print "CPU of the bare log, in the rows of puts: " bare_cpu " µs."
      print "CPU of the load per put, with " load ". Over HTTP: " http_load "."
      printf "Memory of all processes after the cases without HTTP: ours %.0f MiB", mib("ours")
      printf " (raft %.0f, state-machine %.0f, member %.0f)", mib("raft"), mib("state-machine"), mib("member")
      if (against) printf ", etcd %.0f MiB, ratio %.2f; bare log %.0f MiB", mib("etcd"), mib("ours") / mib("etcd"), mib("bare")
      printf ".\nWith each shared page only once (PSS): ours %.0f MiB", mib("ours once")
      if (against) printf ", etcd %.0f MiB, ratio %.2f", mib("etcd once"), mib("ours once") / mib("etcd once")
      print "."
      printf "Failed requests: ours %d, over HTTP %d", errors["ours"], errors["http"]
      if (against) printf ", etcd %d, bare log %d", errors["etcd"], errors["bare"]
      print "."
    }' "$data/resident" "$data/results"
}

main() {
  local turn load
  read -r load _ </proc/loadavg
  build
  for ((turn = 1; turn <= turns; turn++)); do
    echo "Turn $turn of $turns: ours"
    take_turn ours
    [[ -n $against ]] || continue
    echo "Turn $turn of $turns: the bare log"
    take_turn bare
    echo "Turn $turn of $turns: etcd"
    take_turn etcd
  done
  echo
  describe "$load" "$turns"
  echo
  table
}

begin
[[ -z $against ]] || etcd=$(find_etcd)
main
