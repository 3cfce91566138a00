#!/usr/bin/env bash
# Tests the compose cluster as users run it, while clients write counters: up with four workers,
# kill, pause, stop, replace, rolling restart, scale, down and up, a lost volume. Checks and prints each step.
#
#   e2e-docker.sh             with the image of the Dockerfile
#   e2e-docker.sh --quick     with the programs of this machine in the same image
#
# Uses its own project, image and ports, so other clusters are not affected. Starts a Docker engine
# if none is running, and stops it at the end. Exit code 77: skipped, no engine. Environment:
#
#   COMPOSE     compose command                    [docker-compose if installed, or docker compose]
#   BIN         directory of built programs, for the client and for --quick; skips the build
#   E2E_PORT    published raft port of the introducer; HTTP: the port below  [a free one]
set -uo pipefail
cd "$(dirname "$(realpath "$0")")/../.." || exit 1

case ${1:-} in
  '') quick= ;;
  --quick) quick=1 ;;
  *) sed -n '5,6s/^#   //p' "$0" >&2 && exit 2 ;;
esac
readonly quick clients=16 wait_s=60
source scripts/harness/ports.sh
reserve_ports
readonly port=${E2E_PORT:-$((ports + 4))}
readonly project=outrigger-e2e-$$ http=http://127.0.0.1:$((port - 1))

export OUTRIGGER_IMAGE=outrigger-e2e OUTRIGGER_LOG=info
export OUTRIGGER_PUBLISH_RAFT=127.0.0.1:$port OUTRIGGER_PUBLISH_HTTP=127.0.0.1:$((port - 1))
export COMPOSE_PROJECT_NAME=$project COMPOSE_FILE=docker-compose.yml

# --- Helpers --------------------------------------------------------------------------------------

work=$(mktemp -d)
writers='' packaging='' leader='' failed='' began=$SECONDS
touch "$work/answers"
source docker/engine.sh

fail() {
  echo "e2e-docker.sh: FAILED after $((SECONDS - began)) s: $*" >&2
  failed=$*
  exit 1
}

step() {
  printf '%4d s  %s\n' $((SECONDS - began)) "$*"
}

clean_up() {
  local code=$?
  if [[ -n $failed ]]; then
    docker ps --all --filter "label=com.docker.compose.project=$project" >&2
    compose logs --no-color --tail 40 >&2
    tail -n 5 "$work/answers" "$work/writers.log" >&2
    echo "e2e-docker.sh: FAILED: $failed" >&2
  fi
  docker rm --force --volumes "$project-writers" >/dev/null 2>&1
  compose down --volumes --timeout 1 >/dev/null 2>&1
  [[ -z $packaging ]] || wait "$packaging" 2>/dev/null
  stop_engine
  rm -rf "$work"
  exit "$code"
}

skip() {
  echo "skipped: $*"
  stop_engine
  rm -rf "$work"
  exit 77
}

# Waits until COMMAND succeeds.
await() { # WHAT COMMAND…
  local what=$1 deadline=$((SECONDS + wait_s))
  shift
  until "$@"; do
    ((SECONDS < deadline)) || fail "timeout after $wait_s s: $what"
    sleep 0.2
  done
}

# --- State of the cluster -------------------------------------------------------------------------

build_client() {
  if [[ -z ${BIN:-} ]]; then
    cargo build --release --locked -p outrigger || fail "cargo build failed"
    BIN=${CARGO_TARGET_DIR:-target}/release
    ln -sf outrigger "$BIN/raft-client"
  fi
  client=$BIN/raft-client
}

containers() { # [SERVICE]
  compose ps --quiet "$@"
}

introducer() {
  docker ps --all --quiet --filter "label=com.docker.compose.project=$project" --filter label=com.docker.compose.service=introducer
}

from_host() {
  "$client" --endpoints "127.0.0.1:$port" --timeout-ms 30000 "$@"
}

from() { # CONTAINER WORDS…
  local container=$1
  shift
  docker exec "$container" raft-client --timeout-ms 30000 "$@"
}

status_of() { # CONTAINER
  docker exec "$1" raft-client --timeout-ms 2000 --output json status 2>/dev/null
}

# Whether a container sees a leader other than THAN. Sets `leader` to the container of the leader.
sees_leader() { # CONTAINER [THAN]
  local status
  status=$(status_of "$1")
  [[ $status =~ \"leader\":\{[^}]*\"address\":\"([^:\"]+):6004\" ]] || return 1
  leader=${BASH_REMATCH[1]}
  [[ $leader != introducer ]] || leader=$(introducer)
  [[ $leader != "${2:-}" ]]
}

id_of() { # CONTAINER
  [[ $(status_of "$1") =~ \"id\":\"([0-9a-f]{16})\",\"last_index ]] && echo "${BASH_REMATCH[1]}"
}

# Whether a node sees a leader and this number of committed voters.
sees_voters() { # CONTAINER VOTERS
  local status commas
  status=$(status_of "$1")
  [[ $status == *'"outgoing":[]'* && $status == *'"membership_committed":true'* && $status == *'"leader":{'* &&
    $status =~ \"voters\":\[([^]]+)\] ]] || return 1
  commas=${BASH_REMATCH[1]//[^,]/}
  ((${#commas} + 1 == $2))
}

# Whether a node sees a leader and has applied an entry.
has_applied() { # CONTAINER INDEX
  local status
  status=$(status_of "$1")
  [[ $status == *'"state_machine":"attached"'* && $status == *'"leader":{'* && $status =~ \"applied_index\":([0-9]+) ]] &&
    ((BASH_REMATCH[1] >= $2))
}

# Waits until a node has applied all entries that are committed now.
await_caught_up() { # CONTAINER
  local write
  write=$(from_host --output json PUT e2e-mark "$1") && [[ $write =~ \"index\":([0-9]+) ]] || fail "a write from the host failed"
  await "$1 has caught up" has_applied "$1" "${BASH_REMATCH[1]}"
}

is_healthy() { # CONTAINER
  [[ $(docker inspect -f '{{.State.Health.Status}}' "$1") == healthy ]]
}

# Makes a worker the leader. Sets `leader` to its container.
have_worker_lead() {
  local introducer
  introducer=$(introducer)
  await "a leader" sees_leader "$introducer"
  [[ $leader == "$introducer" ]] || return 0
  docker restart --time 30 "$introducer" >/dev/null
  await "a worker is the leader" sees_leader "$introducer" "$introducer"
}

# --- Writers --------------------------------------------------------------------------------------

now_ms() {
  local now=${EPOCHREALTIME/[.,]/}
  echo "${now%???}"
}

start_writers() {
  docker run --name "$project-writers" --init --network "${project}_default" --entrypoint bash \
    --env OUTRIGGER_ENDPOINTS=introducer:6004,worker:6004 "$OUTRIGGER_IMAGE" \
    -c "$(<docker/writers.sh)" writers.sh "$clients" counter- /dev/shm/stop >>"$work/answers" 2>"$work/writers.log" &
  writers=$!
  await "the first answer to each writer" every_writer_since "$(now_ms)"
}

# Whether every writer got an answer to a write that it sent after this time.
every_writer_since() { # MS
  awk -v since="$1" -v clients="$clients" '$1 == "ok" && $4 >= since { seen[$2] = 1 }
    END { for (client in seen) count++; exit count < clients }' "$work/answers"
}

writes_go_on() { # WHAT
  await "$1: every writer gets an answer" every_writer_since "$(now_ms)"
}

# Prints the longest time without any answer and the longest wait of one write, since a time.
stalls_since() { # MS
  awk -v since="$1" '$1 == "ok" && $5 >= since { print $5, $5 - $4 }' "$work/answers" | sort -n |
    awk -v last="$1" '{ if ($1 - last > gap) gap = $1 - last; last = $1; if ($2 > wait) wait = $2; n++ }
      END { printf "%d writes, longest stall of all %d ms, longest wait of one %d ms", n, gap, wait }'
}

failures() {
  grep -c -v '^ok ' "$work/answers"
}

stop_writers() {
  # The container can end before `touch` has reported its success.
  docker exec "$project-writers" touch /dev/shm/stop
  timeout "$wait_s" docker wait "$project-writers" >/dev/null || fail "the writers did not stop"
  wait "$writers"
  docker rm --volumes "$project-writers" >/dev/null
}

# Every counter must equal the last answer to its writer.
check_counters() {
  local writer count value
  ! grep '^wrong' "$work/answers" || fail "a write was lost or applied twice"
  while read -r writer count; do
    value=$(from_host GET "counter-$writer") || fail "cannot read counter-$writer"
    [[ $value == "$count" ]] || fail "counter-$writer is $value, but $count writes were acknowledged"
  done < <(awk '$1 == "ok" && $3 > count[$2] { count[$2] = $3 } END { for (c in count) print c, count[c] }' "$work/answers")
}

expect() { # WANTED COMMAND…
  local wanted=$1 got
  shift
  got=$("$@") || fail "exit code $? of: $*"
  [[ $got == "$wanted" ]] || fail "$* printed '$got' instead of '$wanted'"
}

# --- Steps ----------------------------------------------------------------------------------------

# Only the long stage compiles in a container. This shows in seconds whether .dockerignore hides a file that it needs.
check_context() {
  local included image
  included=$(grep -roP 'include_(str|bytes)!\("\K[^"]+' outrigger/src | sed 's|/[^/:]*:|/|' | xargs)
  image=$(printf 'FROM debian:bookworm-slim\nCOPY . /src\nRUN cd /src && cat %s >/dev/null\n' "$included" |
    docker build --quiet --force-rm --file - .) || fail "the context of the build lacks a file that the code includes"
  docker rmi "$image" >/dev/null
}

build() {
  local -a command=(compose build)
  if [[ -n $quick ]]; then
    make_context "$work/context" "$BIN"
    command=(docker build --tag "$OUTRIGGER_IMAGE" "$work/context")
  fi
  "${command[@]}" >"$work/build.log" 2>&1 || { tail -n 30 "$work/build.log" >&2 && fail "the image cannot be built"; }
  step "built the image"
}

up() { # WORKERS VOTERS
  compose up --detach --scale "worker=$1" >"$work/up.log" 2>&1 || { tail -n 30 "$work/up.log" >&2 && fail "up"; }
  await "$2 voters" sees_voters "$(introducer)" "$2"
}

check_from_host() { # KEY
  expect "Success! Set \"$1\" to: \"written on the host\"" from_host PUT "$1" written on the host
  expect "written on the host" from_host GET "$1"
}

check_http() {
  command -v curl >/dev/null || { step "no curl on this machine: HTTP not checked" && return; }
  curl -fsS --max-time 10 "$http/livez" >/dev/null || fail "no HTTP answer on the published port"
  curl -fsS --max-time 30 -X PUT --data-binary "by curl" "$http/v1/kv/curl" >/dev/null || fail "curl PUT"
  expect "by curl" curl -fsS --max-time 30 "$http/v1/kv/curl"
  expect "by curl" from_host GET curl
  step "curl writes and reads on the published port 6003"
}

kill_leading_worker() {
  have_worker_lead
  docker kill "$leader" >/dev/null
  check_from_host after-kill
  writes_go_on "docker kill of the leader"
  step "docker kill of the leader $leader: writes continue, also from the host"
  docker start "$leader" >/dev/null
  await_caught_up "$leader"
  step "docker start: the node has caught up"
}

pause_leading_worker() {
  have_worker_lead
  docker pause "$leader" >/dev/null
  check_from_host after-pause
  writes_go_on "docker pause of the leader"
  step "docker pause of the leader $leader: writes continue, also from the host"
  docker unpause "$leader" >/dev/null
  await_caught_up "$leader"
  step "docker unpause: the node has caught up"
}

kill_introducer() {
  local introducer worker
  introducer=$(introducer)
  worker=$(containers worker | head -n 1)
  docker kill "$introducer" >/dev/null
  expect 'Success! Set "no-introducer" to: "1"' from "$worker" PUT no-introducer 1
  writes_go_on "docker kill of the introducer"
  step "docker kill of the introducer: writes from containers continue"
  docker start "$introducer" >/dev/null
  check_from_host after-introducer
  step "docker start: writes from the host continue"
}

stop_and_start() {
  local worker
  worker=$(containers worker | tail -n 1)
  docker stop --time 30 "$worker" >/dev/null
  # Four voters remain. The number must be odd, so one becomes a learner.
  await "3 voters after one of 5 left" sees_voters "$(introducer)" 3
  writes_go_on "docker stop of a worker"
  docker start "$worker" >/dev/null
  await_caught_up "$worker"
  await "5 voters again" sees_voters "$(introducer)" 5
  step "docker stop of a worker: it leaves, writes continue; docker start: it is a voter again"
}

replace() {
  local worker id
  worker=$(containers worker | tail -n 1)
  id=$(id_of "$worker")
  [[ -n $id ]] || fail "the worker has no node id"
  docker stop --time 30 "$worker" >/dev/null
  docker rm "$worker" >/dev/null
  up 4 5
  worker=$(containers worker | xargs -n 1 docker inspect -f '{{.Created}} {{.Id}}' | sort | tail -n 1)
  [[ $(id_of "${worker#* }") == "$id" ]] || fail "the new container did not continue node $id"
  writes_go_on "replacing a container"
  step "new container for a worker: it continues node $id"
}

rolling_restart() {
  local container since failures_before
  since=$(now_ms)
  failures_before=$(failures)
  for container in $(containers worker) "$(introducer)"; do
    docker restart --time 30 "$container" >/dev/null
    await_caught_up "$container"
    await "5 voters again" sees_voters "$container" 5
  done
  (($(failures) == failures_before)) || fail "$(($(failures) - failures_before)) writes failed"
  step "rolling restart of 5 nodes with $clients clients: no failed write; $(stalls_since "$since")"
}

scale() { # WORKERS VOTERS
  up "$1" "$2"
  (($(containers worker | wc -l) == $1)) || fail "$(containers worker | wc -l) workers are running instead of $1"
  writes_go_on "scaling to $1 workers"
  step "scaled to $1 workers: $2 voters, writes continue"
}

down_and_up() {
  compose down --timeout 30 >"$work/down.log" 2>&1 || { tail -n 30 "$work/down.log" >&2 && fail "down"; }
  [[ -z $(docker ps --all --quiet --filter "label=com.docker.compose.project=$project") ]] || fail "some containers still exist"
  step "down"
  up 4 5
  await "the introducer is healthy" is_healthy "$(introducer)"
  check_from_host after-down
  expect "written on the host" from_host GET after-kill
}

# Whether a container's log has this line.
has_logged() { # CONTAINER TEXT
  docker logs "$1" 2>&1 | grep --fixed-strings "$2" >/dev/null
}

lose_volume_of_introducer() {
  local introducer
  compose stop --timeout 30 >"$work/stop.log" 2>&1 || { tail -n 30 "$work/stop.log" >&2 && fail "stop"; }
  docker rm "$(introducer)" >/dev/null
  docker volume rm "${project}_introducer-data" >/dev/null || fail "cannot remove the introducer's volume"
  compose up --detach --no-deps introducer >"$work/up.log" 2>&1 || { tail -n 30 "$work/up.log" >&2 && fail "up"; }
  introducer=$(introducer)
  await "the empty introducer runs" has_logged "$introducer" "the node is running"
  # A node that creates a cluster does so within 3 s.
  ! docker exec "$introducer" raft-client --timeout-ms 6000 PUT pizzatoppings second 2>/dev/null || fail "the empty introducer has taken a write"
  ! has_logged "$introducer" "looking for an existing cluster" || fail "the empty introducer would create a cluster"
  step "the introducer starts alone with an empty volume: it creates no cluster"
  up 4 5
  expect "written on the host" from_host GET pizzatoppings
  step "the workers are back: the introducer has joined their cluster"
}

# Installs the Debian package in a container that has nothing else, and loses a leader there.
install_package() {
  local image
  BIN=$BIN scripts/package.sh "$work/packages" >"$work/package.log" 2>&1 || { cat "$work/package.log" >&2 && fail "package.sh"; }
  image=$(sed -n 's/^ARG RUNTIME_IMAGE=//p' Dockerfile)
  docker run --rm --init --volume "$work/packages:/packages:ro" "$image" sh -euc '
    dpkg --install /packages/*.deb
    outrigger dev --detach
    outrigger put color blue
    outrigger kill leader
    [ "$(outrigger get color)" = blue ]
    outrigger stop' >"$work/package.log" 2>&1 || { cat "$work/package.log" >&2 && fail "the package"; }
  step "Debian package in a clean container: three nodes, and the loss of their leader"
}

RUNTIME_ONLY=${quick:-0} prepare_engine
trap clean_up EXIT
trap 'exit 130' INT TERM
step "$($COMPOSE version --short 2>/dev/null), engine $(docker version --format '{{.Server.Version}}'), project $project, ports $((port - 1)) and $port"
build_client
# It computes, while the other steps mostly wait.
install_package &
packaging=$!
check_context
build
up 4 5
step "up with 4 workers: 5 voters"
check_from_host pizzatoppings
step "raft-client on the host writes and reads on the published port 6004"
expect 'Success! Set "key" to: "value"' from "$(containers worker | head -n 1)" PUT key value
check_http
start_writers
kill_leading_worker
pause_leading_worker
kill_introducer
stop_and_start
replace
rolling_restart
scale 6 5
scale 2 3
stop_writers
check_counters
step "all counters are exact: $(grep -c '^ok ' "$work/answers") writes acknowledged, $(failures) calls failed"
down_and_up
check_counters
step "down and up: no acknowledged write is lost"
lose_volume_of_introducer
check_counters
wait "$packaging" || exit 1
echo "e2e-docker.sh: ok in $((SECONDS - began)) s"
