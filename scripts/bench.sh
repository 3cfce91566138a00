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
set -euo pipefail
[[ ${BIN:-/} == /* ]] || BIN=$PWD/$BIN
cd "${BASH_SOURCE[0]%/*}/.."

readonly nodes=3 port_base=${PORT_BASE:-22000} warm_up_s=1 connections=8 value_bytes=256
work=target/bench
data=$work/run
# The running processes of etcd or of the bare log.
children=()

fail() {
  echo "bench.sh: $*" >&2
  exit 1
}

usage() {
  sed -n '5,19s/^#   //p' "$0" >&2
  exit 2
}

check_number() { # TEXT
  [[ $1 =~ ^[1-9][0-9]{0,3}$ ]] || usage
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

stop_children() {
  local pid
  for pid in "${children[@]}"; do kill "$pid" 2>/dev/null || true; done
  for pid in "${children[@]}"; do wait "$pid" 2>/dev/null || true; done
  children=()
}

clean_up() {
  stop_children
  if [[ -e $data/ours ]] && ! DATA_DIR=$data/ours BIN=$bin scripts/cluster.sh down >/dev/null; then
    echo "bench.sh: some processes did not stop; see $data/ours" >&2
    return
  fi
  rm -rf "$data"
}

# --- Our cluster ----------------------------------------------------------------------------------

build() {
  [[ -n ${BIN:-} ]] || cargo build --release --locked -p outrigger
  [[ -x $bin/outrigger ]] || fail "$bin/outrigger not found"
  ln -s "$(realpath "$bin/outrigger")" "$data/raft-client"
  cargo build --release --locked --manifest-path scripts/etcd-bench/Cargo.toml --target-dir "$target"
}

start_ours() {
  DATA_DIR=$data/ours PORT_BASE=$port_base BIN=$bin scripts/cluster.sh up $nodes >"$data/up.log" 2>&1 ||
    fail "our cluster did not start: $(<"$data/up.log")"
}

stop_ours() {
  DATA_DIR=$data/ours BIN=$bin scripts/cluster.sh down --wipe >/dev/null
}

# The three processes of each node, without the supervisor, which only sleeps.
pids_of_ours() { # [PROCESS]
  local file pid
  for file in "$data"/ours/node*/run/{member,state-machine,raft}.pid; do
    [[ -z ${1:-} || $file == */$1.pid ]] || continue
    read -r pid _ <"$file" && echo "$pid"
  done
}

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

# --- etcd -----------------------------------------------------------------------------------------

# Prints the path of etcd. Downloads it if needed.
find_etcd() {
  local cache=$work/etcd
  if [[ -n ${ETCD:-} ]]; then
    echo "$ETCD"
  elif command -v etcd; then
    :
  else
    if [[ ! -x $cache/usr/bin/etcd ]]; then
      echo "Downloading etcd (Debian package) to $cache…" >&2
      mkdir -p "$cache"
      (cd "$cache" && apt-get download etcd-server >download.log 2>&1 && dpkg -x etcd-server_*.deb .) ||
        fail "cannot download etcd (see $cache/download.log). Try apt-get update, install etcd,
or set ETCD to the path of the program"
    fi
    echo "$cache/usr/bin/etcd"
  fi
}

client_address() { # NODE
  echo "127.0.0.1:$((port_base + 100 + $1))"
}

peer_url() { # NODE
  echo "http://127.0.0.1:$((port_base + 200 + $1))"
}

etcd_endpoints() {
  local node list=''
  for ((node = 1; node <= nodes; node++)); do list+=,$(client_address $node); done
  echo "${list#,}"
}

# Uses the defaults of etcd for performance.
start_etcd() {
  local node cluster='' url
  for ((node = 1; node <= nodes; node++)); do cluster+=,node$node=$(peer_url $node); done
  for ((node = 1; node <= nodes; node++)); do
    url=http://$(client_address $node)
    mkdir -p "$data/etcd"
    "$etcd" --name node$node --data-dir "$data/etcd/node$node" --initial-cluster "${cluster#,}" \
      --initial-cluster-token "bench$$" --initial-cluster-state new \
      --listen-client-urls "$url" --advertise-client-urls "$url" \
      --listen-peer-urls "$(peer_url $node)" --initial-advertise-peer-urls "$(peer_url $node)" \
      --logger zap --log-level error </dev/null >"$data/etcd/node$node.log" 2>&1 &
    children+=($!)
  done
  # Waits for a leader.
  load_etcd --clients 1 --operations 10 --warm-up-s 0 >"$data/up.log" 2>&1 ||
    fail "etcd did not start: $(tail -n 5 "$data"/up.log "$data"/etcd/*.log)"
}

stop_etcd() {
  stop_children
  rm -rf "$data/etcd"
}

pids_of_etcd() {
  printf '%s\n' "${children[@]}"
}

load_etcd() { # FLAGS…
  "$tools/etcd-bench" --endpoints "$(etcd_endpoints)" "$@"
}

# --- Measuring ------------------------------------------------------------------------------------

# Prints the CPU time of these processes, in clock ticks.
ticks() { # PID…
  local pid stat fields sum=0
  for pid in "$@"; do
    read -r stat <"/proc/$pid/stat" || exit 1
    read -ra fields <<<"${stat##*) }"
    sum=$((sum + fields[11] + fields[12]))
  done
  echo "$sum"
}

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

# Prints the number NAME of a JSON text, from the top level or from OBJECT.
pick() { # JSON NAME [OBJECT]
  local pattern="\"$2\":([0-9.]+)"
  [[ -z ${3:-} ]] || pattern="\"$3\":\\{[^}]*$pattern"
  [[ $1 =~ $pattern ]] || fail "no $2 in the output of the load: $1"
  echo "${BASH_REMATCH[1]}"
}

# Runs one case and appends a line to the results: system, kind, clients, requests/s, p50 and p99
# (µs), CPU of the servers and of the load per request (µs), errors.
measure() { # SYSTEM CASE
  local system=$1 kind=${2% *} clients=${2#* } json before after cpu_us load_us total per_s p50_us p99_us errors share=0
  local -a pids
  mapfile -t pids < <("pids_of_$system")
  [[ $kind == put ]] || share=1
  before=$(ticks "${pids[@]}")
  # shellcheck disable=SC2034 # bash reads it
  local TIMEFORMAT='%U %S'
  { time "load_$system" --clients "$clients" --connections $connections --read-share "$share" \
    --value-bytes $value_bytes --warm-up-s $warm_up_s --duration-s "$seconds" >"$data/json" 2>"$data/load.log"; } 2>"$data/time" ||
    fail "the load on $system failed: $(cat "$data/load.log" "$data/json")"
  after=$(ticks "${pids[@]}")
  json=$(<"$data/json")
  total=$(pick "$json" total_operations)
  ((total > 0)) || fail "no request to $system succeeded: $json"
  errors=$(pick "$json" error_count)
  per_s=$(pick "$json" per_s "${kind}s")
  p50_us=$(pick "$json" p50_us "${kind}s")
  p99_us=$(pick "$json" p99_us "${kind}s")
  cpu_us=$(awk -v n="$total" -v us=$(((after - before) * 1000000 / ticks_per_s)) 'BEGIN { print us / n }')
  load_us=$(awk -v n="$total" '{ print ($1 + $2) * 1e6 / n }' "$data/time")
  printf '%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n' "$system" "$kind" "$clients" "$per_s" "$p50_us" "$p99_us" \
    "$cpu_us" "$load_us" "$errors" >>"$data/results"
  tail -n 1 "$data/results" |
    awk -F'\t' '{ printf "  %-4s %s %4d clients: %8.0f/s, p50 %7.3f ms, p99 %8.3f ms, CPU %6.1f µs, %d errors\n",
                  $1, $2, $3, $4, $5 / 1000, $6 / 1000, $7, $9 }'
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

machine() {
  local model
  model=$(sed -n 's/^model name[^:]*: //p' /proc/cpuinfo | head -n 1)
  echo "$(nproc) cores (${model:-$(uname -m)}), Linux $(uname -r), $(df --output=fstype target | tail -n 1)"
}

table() {
  awk -F'\t' -v against="$against" \
    -v rows="$(printf 'ours %s,' "${cases[@]}" && printf 'http %s,' "${http_cases[@]}")" '
    function median(list, n, parts, i, j, t) {
      n = split(list, parts, " ")
      for (i = 2; i <= n; i++)
        for (j = i; j > 1 && parts[j - 1] + 0 > parts[j] + 0; j--) { t = parts[j]; parts[j] = parts[j - 1]; parts[j - 1] = t }
      return n % 2 ? parts[(n + 1) / 2] + 0 : (parts[n / 2] + parts[n / 2 + 1]) / 2
    }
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
  echo "Values of $value_bytes bytes, $connections connections. $nodes nodes and the load on $(machine). Load average before: $load."
  echo "Ours: $("$data/raft-client" --version)${against:+; etcd: $("$etcd" --version | head -n 1)}. Medians of $turns turns, $seconds s per case."
  echo
  table
}

[[ -e /proc/self/stat ]] || fail "this needs Linux, because it reads /proc"
target=${CARGO_TARGET_DIR:-target}
tools=$target/release
bin=${BIN:-$tools}
ticks_per_s=$(getconf CLK_TCK)
etcd=''
[[ ! -e $data ]] || fail "$data exists. Wait for the other run to end. If it was killed, stop its processes and delete $data"
mkdir -p "$data"
trap clean_up EXIT
trap 'exit 130' INT TERM
[[ -z $against ]] || etcd=$(find_etcd)
main
