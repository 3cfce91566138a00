#!/usr/bin/env bash
# Tests a change. Ends when a stage has failed.
#
#   test.sh          format, lints, tests, smoke run, examples
#   test.sh --all    everything, as CI runs it
set -uo pipefail
cd "${BASH_SOURCE[0]%/*}/.." || exit 1

all=
case ${1:-} in
  '') ;;
  --all) all=1 ;;
  *) sed -n '4,5s/^#   //p' "$0" >&2 && exit 2 ;;
esac

target=${CARGO_TARGET_DIR:-target}
bin=$target/debug
export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-1}
if [[ -n $all ]]; then
  # The build takes twice as long, but simulations run eight times as fast.
  export CARGO_PROFILE_DEV_OPT_LEVEL=1 CARGO_INCREMENTAL=0
  slow=()
else
  # Clippy compiles the workspace, so that no second build is needed for the lints.
  export SEEDS=${SEEDS:-50} RUSTC_WORKSPACE_WRAPPER=clippy-driver
  # Parts of the names of tests that compute or wait for long.
  slow=(
    {backups,check,determinism,effects,members,middle,programs,restore,seeing,snapshots,versions}::slow_
    simulation_detects_ same_seed_gives simulated_clusters_survive size:: safety::
    kv::crash_tests damage::flips damage::images wal_crash::crash::power_cut_loses
    simultaneous_joins_ releases::{dev_opens_three,node_opens,directory_of,snapshot_of}_
    five_nodes_progress_ crashed_leader_is_replaced_ flipped_log_bit_ io_error_stops_log_ brute_force::
    data_matches_applied_index_ catches_up_after_long_ first_node_with_a_new_disk_ suspended_cluster_
    listed_nodes_keep_ half_of_nodes_leave_ stopped_learners_ copies_that_all_differ_
    command_ends_when_its_client_ watcher_that_does_not_read_holds_
  )
fi

work=$(mktemp -d) background=
# Stages and tests add a line for what cannot run on this machine.
export SKIPPED_TESTS=$work/skipped
trap '[[ -z $background ]] || kill -- "-$background" 2>/dev/null; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM HUP

stage() { # NAME COMMAND…
  local name=$1 began=$SECONDS
  shift
  printf '\n== %s\n' "$name"
  if ! "$@"; then
    printf '\nscripts/test.sh: FAILED in %s, after %d s: %s\n' "$name" $((SECONDS - began)) "$*"
    exit 1
  fi
  printf -- '-- %s: %d s\n' "$name" $((SECONDS - began)) | tee -a "$work/times"
}

# Tests of real processes mostly wait. Other stages use that time. Those of --all only compute, and
# get a low priority.
meanwhile() { # FUNCTION
  set -m # A process group, so that one signal ends all of it.
  (
    set +m
    [[ -z $all ]] || renice -n 19 -p "$BASHPID" >/dev/null
    "$1"
  ) </dev/null >"$work/background" 2>&1 &
  background=$!
  set +m
}

wait_for_background() {
  local code=0
  wait "$background" || code=1
  background=
  cat "$work/background"
  ((code == 0)) || exit 1
}

lacks() { # PROGRAM WHAT_IS_SKIPPED
  ! command -v "$1" >/dev/null && echo "$2: $1 is not installed" >>"$SKIPPED_TESTS"
}

# Packages that use the workspace, but do not belong to it.
outside=(scripts/etcd-bench proof/fuzz)

format() {
  local package
  cargo fmt --all --check || return 1
  for package in "${outside[@]}"; do cargo fmt --manifest-path "$package/Cargo.toml" --check || return 1; done
}

# examples.sh checks Go and JavaScript.
scripts() {
  local script files=(scripts/*.sh docker/*.sh .ci/run) mypy=(mypy --cache-dir "$work/mypy")
  for script in "${files[@]}"; do bash -n "$script" || return 1; done
  lacks shellcheck "lints of scripts" || shellcheck "${files[@]}" || return 1
  lacks ruff "lints of Python" || ruff check --no-cache || return 1
  lacks mypy "types of Python" && return
  "${mypy[@]}" --strict scripts/*.py &&
    # The helper file has no annotations. Those that it gets are checked.
    "${mypy[@]}" --disable-error-code var-annotated --disable-error-code has-type examples/python/outrigger.py
}

# Writes the directory and the file of each test program. A warning is a failure.
build() {
  cargo test --workspace --locked --no-run --message-format=json-render-diagnostics 2>"$work/build" |
    sed -nE 's|.*"manifest_path":"([^"]*)/Cargo.toml".*"profile":\{[^}]*"test":true.*"executable":"([^"]*)".*|\1\n\2|p' >"$work/programs" &&
    [[ -s $work/programs ]] && ! grep -q '^warning' "$work/build" && return
  cat "$work/build" && false
}

documented_examples() {
  cargo test --workspace --locked --doc --quiet 2>&1 | tee -a "$work/tests"
}

# Cargo would run one test program at a time, and needs the lock that the background has.
tests() {
  # shellcheck disable=SC2016 # for the inner shell
  RUST_TEST_THREADS=${RUST_TEST_THREADS:-5} FILTER=${slow[*]/#/--skip } xargs -a "$work/programs" -d '\n' -n 2 -P 2 bash -c '
    output=$(cd "$0" && "$1" $FILTER 2>&1)
    code=$?
    printf "\n%s%s\n" "$1" "$output"
    ((code == 0)) || { echo "FAILED with code $code: $1" && false; }' | tee -a "$work/tests"
}

outside() {
  local package
  for package in "${outside[@]}"; do
    [[ $package == proof/fuzz ]] && lacks c++ "lints of $package" && continue
    cargo clippy --manifest-path "$package/Cargo.toml" --all-targets --target-dir "$target" --locked -- -D warnings || return 1
  done
}

dependencies() {
  if lacks cargo-deny "advisories of dependencies"; then
    scripts/dependencies.sh
    return
  fi
  cargo deny --locked check --hide-inclusion-graph licenses bans sources || return 1
  if timeout 120 cargo deny --locked fetch db; then
    cargo deny --locked check --disable-fetch advisories
  else
    echo "advisories of dependencies: their database cannot be reached" >>"$SKIPPED_TESTS"
  fi
}

web_service() {
  lacks nginx web-service || lacks gunicorn web-service || scripts/web_service.py --outrigger "$target/release/outrigger"
}

alerts() {
  lacks prometheus alerts || lacks promtool alerts || scripts/alerts.py --outrigger "$target/release/outrigger"
}

# Runs with the Python that has Playwright. The limit allows for a busy machine.
page() {
  lacks chromium page || lacks playwright page ||
    "$(dirname "$(command -v playwright)")/python3" scripts/page.py --late-ms 5000 --outrigger "$target/release/outrigger"
}

# Uses the programs of the release build. The Dockerfile would need five minutes to build them.
containers() {
  local code
  BIN=$target/release scripts/e2e-docker.sh --quick | tee "$work/containers"
  code=${PIPESTATUS[0]}
  sed -n 's/^skipped: /containers: /p' "$work/containers" >>"$SKIPPED_TESTS"
  ((code == 77)) || return "$code"
}

examples() {
  stage examples env BIN="$bin" scripts/examples.sh
}

beside_tests() {
  if [[ -n $all ]]; then
    stage lints cargo clippy --workspace --all-targets --locked -- -D warnings
    stage release-build cargo build --release --locked -p outrigger
  else
    examples
  fi
}

beside_release() {
  stage documentation env RUSTDOCFLAGS="-D warnings" cargo doc --workspace --locked --no-deps
  stage dependencies dependencies
  stage outside outside
  stage worlds "$bin/simulate" --seeds 300 --chaos 120
}

stage format format
stage scripts scripts
stage build build
stage doc-tests documented_examples
meanwhile beside_tests
stage tests tests
stage smoke env BIN="$bin" scripts/smoke.sh
[[ -z $all ]] || examples
[[ -z $all ]] || stage nemesis env BIN="$bin" scripts/nemesis.sh --ci
wait_for_background
if [[ -n $all ]]; then
  stage known-bugs "$bin/mutants" ci
  stage release scripts/smoke.sh
  meanwhile beside_release
  stage mishaps scripts/mishaps.py 0 --outrigger "$target/release/outrigger"
  stage upgrades scripts/upgrades.py 4 --outrigger "$target/release/outrigger"
  stage effects scripts/effects.py 600 --outrigger "$target/release/outrigger"
  stage cinema scripts/cinema.py --seconds 5 --late-ms 1000 --outrigger "$target/release/outrigger"
  stage web-service web_service
  stage containers containers
  wait_for_background
  stage page page
  stage alerts alerts
  stage explain scripts/explain.py --seed 1 --outrigger "$target/release/outrigger"
  stage full-disk scripts/full_disk.py --outrigger "$target/release/outrigger"
fi

printf '\n'
cat "$work/times"
[[ ! -s $SKIPPED_TESTS ]] || sort -u "$SKIPPED_TESTS" | sed 's/^/SKIPPED /'
awk -v seconds="$SECONDS" '/^test result:/ { passed += $4; ignored += $8; slow += $12 }
  END { printf "scripts/test.sh: passed in %d s: %d tests passed, %d ignored, %d left to --all\n", seconds, passed, ignored, slow }' "$work/tests"
