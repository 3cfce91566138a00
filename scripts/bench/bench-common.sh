# shellcheck shell=bash
# What bench.sh, load.sh and etcd-api-bench.sh share: the two clusters, and the measurement of one case.
# They source this file at the root of the repository, define `usage`, and call `begin`.

readonly nodes=3 port_base=${PORT_BASE:-22000} warm_up_s=1 connections=8
value_bytes=256
work=target/bench
data=$work/run
# The running processes of etcd or of the bare log.
children=()
target=${CARGO_TARGET_DIR:-target}
tools=${TOOLS:-$target/release}
bin=${BIN:-$target/dist}
ticks_per_s=$(getconf CLK_TCK)
# The path of etcd, if it is measured. The duration of a measurement.
etcd='' seconds=''

fail() {
  echo "${0##*/}: $*" >&2
  exit 1
}

check_number() { # TEXT
  [[ $1 =~ ^[1-9][0-9]{0,3}$ ]] || usage
}

stop_children() {
  local pid
  for pid in "${children[@]}"; do kill "$pid" 2>/dev/null || true; done
  for pid in "${children[@]}"; do wait "$pid" 2>/dev/null || true; done
  children=()
}

clean_up() {
  stop_children
  if [[ -e $data/ours ]] && ! DATA_DIR=$data/ours BIN=$bin scripts/cluster.sh down >/dev/null; then
    echo "${0##*/}: some processes did not stop; see $data/ours" >&2
    return
  fi
  rm -rf "$data"
}

begin() {
  [[ -e /proc/self/stat ]] || fail "this needs Linux, because it reads /proc"
  [[ ! -e $data ]] || fail "$data exists. Wait for the other run to end. If it was killed, stop its processes and delete $data"
  mkdir -p "$data"
  trap clean_up EXIT
  trap 'exit 130' INT TERM
}

# --- Our cluster ----------------------------------------------------------------------------------

build() {
  [[ -n ${BIN:-} ]] || cargo build --profile dist --locked -p outrigger
  [[ -x $bin/outrigger ]] || fail "$bin/outrigger not found"
  ln -s "$(realpath "$bin/outrigger")" "$data/raft-client"
  [[ -n ${TOOLS:-} ]] || cargo build --release --locked --manifest-path scripts/etcd-bench/Cargo.toml --target-dir "$target"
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

# Prints the number NAME of a JSON text, from the top level or from OBJECT.
pick() { # JSON NAME [OBJECT]
  local pattern="\"$2\":([0-9.]+)"
  [[ -z ${3:-} ]] || pattern="\"$3\":\\{[^}]*$pattern"
  [[ $1 =~ $pattern ]] || fail "no $2 in the output of the load: $1"
  echo "${BASH_REMATCH[1]}"
}

# Runs one case and appends a line to the results: system, kind, clients, requests/s, p50 and p99
# (µs), CPU of the servers and of the load per request (µs), errors.
measure() { # SYSTEM CASE [FLAGS…]
  local system=$1 kind=${2% *} clients=${2#* } json before after cpu_us load_us total per_s p50_us p99_us errors share=0 counted=puts
  local -a pids
  mapfile -t pids < <("pids_of_$system")
  [[ $kind != get && $kind != range ]] || share=1 counted=gets
  before=$(ticks "${pids[@]}")
  # shellcheck disable=SC2034 # bash reads it
  local TIMEFORMAT='%U %S'
  { time "load_$system" --clients "$clients" --connections $connections --read-share "$share" "${@:3}" \
    --value-bytes $value_bytes --warm-up-s $warm_up_s --duration-s "$seconds" >"$data/json" 2>"$data/load.log"; } 2>"$data/time" ||
    fail "the load on $system failed: $(cat "$data/load.log" "$data/json")"
  after=$(ticks "${pids[@]}")
  json=$(<"$data/json")
  total=$(pick "$json" total_operations)
  ((total > 0)) || fail "no request to $system succeeded: $json"
  errors=$(pick "$json" error_count)
  per_s=$(pick "$json" per_s $counted)
  p50_us=$(pick "$json" p50_us $counted)
  p99_us=$(pick "$json" p99_us $counted)
  cpu_us=$(awk -v n="$total" -v us=$(((after - before) * 1000000 / ticks_per_s)) 'BEGIN { print us / n }')
  load_us=$(awk -v n="$total" '{ print ($1 + $2) * 1e6 / n }' "$data/time")
  printf '%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n' "$system" "$kind" "$clients" "$per_s" "$p50_us" "$p99_us" \
    "$cpu_us" "$load_us" "$errors" >>"$data/results"
  tail -n 1 "$data/results" |
    awk -F'\t' '{ printf "  %-4s %-5s %4d clients: %8.0f/s, p50 %7.3f ms, p99 %8.3f ms, CPU %6.1f µs, %d errors\n",
                  $1, $2, $3, $4, $5 / 1000, $6 / 1000, $7, $9 }'
}

machine() {
  local model
  model=$(sed -n 's/^model name[^:]*: //p' /proc/cpuinfo | head -n 1)
  echo "$(nproc) cores (${model:-$(uname -m)}), Linux $(uname -r), $(df --output=fstype target | tail -n 1)"
}

describe() { # LOAD_AVERAGE TURNS
  echo "Values of $value_bytes bytes, $connections connections. $nodes nodes and the load on $(machine). Load average before: $1."
  echo "Ours: $("$data/raft-client" --version)${etcd:+; etcd: $("$etcd" --version | head -n 1)}. Medians of $2 turns, $seconds s per case."
}

# shellcheck disable=SC2034 # for the tables of both scripts
readonly awk_median='
  function median(list, n, parts, i, j, t) {
    n = split(list, parts, " ")
    for (i = 2; i <= n; i++)
      for (j = i; j > 1 && parts[j - 1] + 0 > parts[j] + 0; j--) { t = parts[j]; parts[j] = parts[j - 1]; parts[j - 1] = t }
    return n % 2 ? parts[(n + 1) / 2] + 0 : (parts[n / 2] + parts[n / 2 + 1]) / 2
  }'
