#!/usr/bin/env bash
# Tests a change. Ends when a stage has failed.
#
#   test.sh                        format, lints, quick tests, smoke run, examples
#   test.sh --all                  the gate, which CI runs: the slow tests too, and short scenarios with fixed seeds
#   test.sh --long [STAGE…]        long stages with a fresh seed [all]. `deploy` stands for all stages deploy-…
#   test.sh --long --minutes N     those with the oldest rows in the record, for about N minutes after the build
#
# A long stage that passes writes its row into docs/internals/long-stages.md. LONG_SEED repeats the inputs of a run.
# NEWEST_PYTHON and OLDEST_PYTHON name interpreters for the tests of the Python package [python3, none].
# CONTRIBUTING.md says which stage is where, and why.
set -uo pipefail
cd "${BASH_SOURCE[0]%/*}/.." || exit 1

previous_release=11a38790
record=scripts/checks/record.py

usage() {
  sed -n '4,7s/^#   //p' "$0"
  echo "stages of --long: $("$record" stages | xargs)"
  exit 2
} >&2

choose_long_stages() { # [STAGE… | --minutes N]
  local name minutes known
  known=$("$record" stages) || exit 1
  if [[ ${1:-} == --minutes ]]; then
    [[ $# == 2 && $2 =~ ^[1-9][0-9]*$ ]] || usage
    most_minutes=$2
    while read -r name minutes; do
      long+=("$name")
      usual_minutes[$name]=$minutes
    done < <("$record" oldest)
    return
  fi
  (($# > 0)) || mapfile -t long <<<"$known"
  for name; do
    [[ $name =~ ^[a-z-]+$ ]] && grep -qE "^$name(-|$)" <<<"$known" || usage
    mapfile -t -O "${#long[@]}" long < <(grep -x -- "$name" <<<"$known" || grep "^$name-" <<<"$known")
  done
}

# `all` is set for --long, too, because both use the same build.
all='' long=() most_minutes=''
declare -A usual_minutes=()
case ${1:-} in
  '') ;;
  --all) all=1 && (($# == 1)) || usage ;;
  --long) all=1 && choose_long_stages "${@:2}" ;;
  *) usage ;;
esac

target=${CARGO_TARGET_DIR:-target}
bin=$target/debug compiler=$PWD/scripts/checks/compile.sh
# Compressing the program of the tests would take a minute.
export DPKG_DEB_COMPRESSOR_TYPE=none
# The build takes longer, but simulations run much faster.
[[ -z $all ]] || export CARGO_PROFILE_DEV_OPT_LEVEL=1 CARGO_INCREMENTAL=0

if ((${#long[@]} > 0)); then
  seed=${LONG_SEED:-$((SRANDOM % 1000000000))}
  [[ $seed =~ ^[1-9][0-9]{0,8}$ ]] || { echo "LONG_SEED must be a number from 1 to 999999999" >&2 && exit 2; }
  export FIRST_SEED=$seed PROPTEST_RNG_SEED=$seed
  # The executable names its commit. Without this, the commit of each row would cause a new build.
  export OUTRIGGER_COMMIT=${OUTRIGGER_COMMIT:-$(git log -1 --format=%H -- ':!docs' ':!*.md')}
  source scripts/checks/tools.sh
  install_tools
else
  # The gate never searches, so that a change does not fail for an older fault.
  seed=1
  export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-1}
  # With these numbers, the simulations still meet each kind of fault.
  export SEEDS=${SEEDS:-50} DAMAGE_IMAGES=${DAMAGE_IMAGES:-40000} DAMAGE_FLIPS=${DAMAGE_FLIPS:-20000}
fi

work=$(mktemp -d)
touch "$work/times" "$work/skipped"
declare -A background=()
# Stages and tests add a line for what cannot run on this machine.
export SKIPPED_TESTS=$work/skipped
trap '(($? == 0)) || sort -k4,4n "$work/times"; kill -- "${background[@]/#/-}" 2>/dev/null; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM HUP

# Prints the CPU seconds of all ended children of a shell.
cpu_seconds() { # PID
  local stat
  read -r -a stat <"/proc/$1/stat"
  echo $(((stat[15] + stat[16]) / 100))
}

# Stages run beside each other, so their CPU time tells best what they cost.
stage() { # NAME COMMAND…
  local name=$1 shell began=$SECONDS code=0
  shift
  printf '\n== %s\n' "$name"
  # In a shell of its own, which has no other children.
  (
    "$@" || code=1
    shell=$BASHPID
    printf -- '-- %-16s from %4d s, for %4d s, with %4d s of CPU\n' "$name" "$began" $((SECONDS - began)) \
      "$(cpu_seconds "$shell")" | tee -a "$work/times"
    exit "$code"
  ) && return
  printf '\nscripts/test.sh: FAILED in %s, after %d s: %s\n' "$name" $((SECONDS - began)) "$*"
  exit 1
}

# Tests of real processes mostly wait. Other stages use that time.
meanwhile() { # FUNCTION
  set -m # A process group, so that one signal ends all of it.
  (
    set +m
    "$1"
  ) </dev/null >"$work/$1.output" 2>&1 &
  background[$1]=$!
  set +m
}

wait_for() { # FUNCTION
  local code=0
  wait "${background[$1]}" || code=1
  unset "background[$1]"
  cat "$work/$1.output"
  ((code == 0)) || exit 1
}

lacks() { # PROGRAM WHAT_IS_SKIPPED
  ! command -v "$1" >/dev/null && echo "$2: $1 is not installed" >>"$SKIPPED_TESTS"
}

# For a script whose exit code 77 says that it cannot run here, and whose line "skipped: …" says why.
may_skip() { # NAME COMMAND…
  local code
  "${@:2}" | tee "$work/$1.said"
  code=${PIPESTATUS[0]}
  sed -n "s/^skipped: /$1: /p" "$work/$1.said" >>"$SKIPPED_TESTS"
  ((code == 77)) || return "$code"
}

# It has the packages and the tools of the tests.
PATH=$(realpath -m "$target")/python/bin:$PATH

# Packages that use the workspace, but do not belong to it.
outside=(scripts/etcd-bench proof/fuzz)

format() {
  local package
  cargo fmt --all --check || return 1
  for package in "${outside[@]}"; do cargo fmt --manifest-path "$package/Cargo.toml" --check || return 1; done
}

# examples.sh checks Go and JavaScript.
scripts() {
  local script files
  mapfile -t files < <(find scripts docker packaging outrigger/src .ci -type f \( -name '*.sh' -o -name run -o -name raft-client \))
  for script in "${files[@]}"; do bash -n "$script" || return 1; done
  lacks shellcheck "lints of scripts" || shellcheck "${files[@]}" || return 1
  lacks actionlint "lints of the workflows" || actionlint .github/workflows/*.yml
}

python_tools() {
  scripts/checks/python.sh setup ${all:+--all}
}

# Clippy compiles the workspace, so that the lints need no second build.
linted() { # CARGO_ARGUMENTS…
  CARGO_TERM_COLOR=never RUSTC_WORKSPACE_WRAPPER=$compiler cargo "$@" --workspace --locked
}

# A warning is a failure.
build() {
  { linted test --no-run && { [[ -z $all ]] || linted build --bench '*'; }; } >"$work/build" 2>&1 &&
    ! grep -q '^warning' "$work/build" && return
  cat "$work/build" && false
}

# A test says what it skips without the history.
built_release() { # COMMIT
  scripts/checks/build-release.sh "$1" || (($? == 77))
}

# .config/nextest.toml has the profiles. Cargo alone is slower: it runs one test program at a time.
tests() { # [PART_OF_A_NAME…]
  local profile=default filter=(--skip slow_) PATH=$PATH
  [[ -z $all ]] || profile=all filter=()
  # They take minutes of CPU, the first ones for builds of earlier releases. Stages of --long run them.
  ((${#long[@]} > 0)) || filter+=(--skip old_nodes:: --skip slow_thousand_kinds_of_damage --skip slow_simultaneous_joins)
  # They start Python thousands of times, and must work without any package.
  python3 -m venv --without-pip "$work/python" 2>/dev/null && PATH=$work/python/bin:$PATH
  if cargo nextest --version >/dev/null 2>&1; then
    RUSTC_WORKSPACE_WRAPPER=$compiler cargo nextest run --workspace --locked --profile "$profile" --cargo-quiet -- "${filter[@]}" "$@"
  else
    RUST_TEST_THREADS=${RUST_TEST_THREADS:-8} RUSTC_WORKSPACE_WRAPPER=$compiler \
      cargo test --workspace --locked --quiet --no-fail-fast -- "${filter[@]}" "$@"
  fi
}

outside() {
  local package
  for package in "${outside[@]}"; do
    [[ $package == proof/fuzz ]] && lacks c++ "lints of $package" && continue
    # Otherwise the lints would wait for optimised C code.
    CARGO_PROFILE_DEV_OPT_LEVEL=0 CARGO_PROFILE_DEV_DEBUG=false CARGO_PROFILE_DEV_DEBUG_ASSERTIONS=false \
      cargo clippy --manifest-path "$package/Cargo.toml" --all-targets --target-dir "$target" --locked -- -D warnings || return 1
  done
}

dependencies() {
  if lacks cargo-deny "advisories of dependencies"; then
    scripts/checks/dependencies.sh
    return
  fi
  cargo deny --locked check --hide-inclusion-graph licenses bans sources || return 1
  if timeout 120 cargo deny --locked fetch db; then
    cargo deny --locked check --disable-fetch advisories
  else
    echo "advisories of dependencies: their database cannot be reached" >>"$SKIPPED_TESTS"
  fi
}

scenario() { # NAME ARGUMENTS…
  "scripts/scenarios/$1.py" "${@:2}" --seed "$seed" --outrigger "$bin/outrigger"
}

edition() {
  scenario edition changelog && scenario edition upgrade && scenario edition nodes
}

alert_rules() {
  lacks promtool "rules for alerts" && return
  promtool check rules packaging/alerts.yml && promtool test rules packaging/alerts.test.yml
}

# The limit allows for a busy machine.
page() {
  lacks chromium page || scenario page --late-ms 5000
}

# They wait for minutes, for the clocks of the archive and the fence, and so run beside the others.
bucket_tests=(python/tests/test_{bucket,drawn_restores,one_history}.py)

python_package() {
  PYTEST_ADDOPTS="${PYTEST_ADDOPTS:-} ${bucket_tests[*]/#/--ignore=}" BIN=$bin scripts/checks/python.sh test ${NEWEST_PYTHON:+"$NEWEST_PYTHON"}
}

# One example, and each module is imported. The long stage `oldest-python` runs all tests.
python_example() {
  oldest_python -k test_shop.py python examples/shop
}

oldest_python() { # PYTEST_ARGUMENTS…
  [[ -n ${OLDEST_PYTHON:-} ]] || { echo "the oldest Python: OLDEST_PYTHON names none" >>"$SKIPPED_TESTS" && return; }
  BIN=$bin scripts/checks/python.sh oldest "$OLDEST_PYTHON" "$@"
}

manual() {
  scripts/manual.py check || return 1
  scripts/manual.py reference "$bin/outrigger" "$work/reference.md" || return 1
  diff docs/reference/command-line.md "$work/reference.md" ||
    { echo "the help has changed: run scripts/manual.py reference $bin/outrigger" && return 1; }
  lacks mdbook "site of the manual" || scripts/manual.py site "$work/site" >/dev/null
}

site() {
  lacks mdbook "site in a browser" || lacks chromium "site in a browser" || scripts/scenarios/manual_site.py "$work/site"
}

chart_templates() {
  lacks helm "templates of the chart" && return
  helm lint --strict --quiet packaging/chart --set image=outrigger,keySecret=key,tlsSecret=tls &&
    scripts/checks/chart_templates.py --quiet
}

packages() {
  local PATH=${NEW_NODE:+$NEW_NODE:}$PATH languages=(python) ports
  lacks dpkg-deb packages && return
  if node -e 'process.exit(process.features.typescript ? 0 : 1)' 2>/dev/null; then
    languages+=(node)
  else
    echo "package for npm: it needs Node.js 22.18, also in NEW_NODE" >>"$SKIPPED_TESTS"
  fi
  # shellcheck source=/dev/null
  source scripts/harness/ports.sh && reserve_ports
  BIN=$bin scripts/package.sh "$work/packages" >/dev/null && PORT_BASE=$ports scripts/scenarios/packages.sh "$work/packages" "${languages[@]}"
}

readme() {
  scripts/scenarios/readme.py --outrigger "$bin/outrigger"
}

# The Dockerfile would build the same program again.
containers() {
  may_skip containers env BIN="$bin" scripts/scenarios/e2e-docker.sh --quick
}

# --- Stages that run beside others ----------------------------------------------------------------

preparations() {
  stage scripts scripts
  stage python-tools python_tools
  stage python-lints scripts/checks/python.sh lint
}

python_and_manual() {
  stage doc-tests linted test --doc --quiet
  stage smoke env BIN="$bin" scripts/scenarios/smoke.sh
  stage manual manual
  stage python-package python_package
}

buckets() {
  stage python-buckets env BIN="$bin" scripts/checks/python.sh some "${bucket_tests[@]}"
}

computations() {
  renice -n 19 -p "$BASHPID" >/dev/null
  stage dependencies dependencies
  stage alert-rules alert_rules
  stage outside outside
  stage resolver cargo clippy --locked -p protocol --features resolver -- -D warnings
}

scenarios_of_authors() {
  stage python-example python_example
  stage packages packages
  stage readme readme
  stage workflows scenario workflows 300 15 --upgrades 1
  stage previous-release scenario releases "$previous_release"
  stage edition edition
}

# --- The order ------------------------------------------------------------------------------------

every_test() {
  stage format format
  # Parts of the build can use only one core.
  meanwhile preparations
  stage build build
  wait_for preparations
  meanwhile python_and_manual
  stage tests tests
  meanwhile buckets
  # The tests of the Python package take longest, so these do not wait for them.
  stage chart-templates chart_templates
  stage typescript env BIN="$bin" scripts/checks/typescript.sh
  stage examples env BIN="$bin" scripts/scenarios/examples.sh
}

short_scenarios() {
  # The tests of the Python package end last, and use only one core.
  stage previous-build built_release "$previous_release"
  meanwhile computations
  wait_for buckets
  wait_for python_and_manual

  # It fails if too little happens, so only work without priority runs beside it.
  stage nemesis env BIN="$bin" scripts/scenarios/nemesis.sh --ci "$seed"
  meanwhile scenarios_of_authors
  stage containers containers
  # After that, because each of these may start a Docker engine, and end it.
  stage deploy scenario deploy short --debian 13
  stage units scenario deploy units --debian 13
  wait_for scenarios_of_authors
  # These judge by the clock, and make little load.
  stage page page
  stage site site
  wait_for computations
}

# Writes the row of the stage if it has passed, and has skipped nothing.
long_stage() { # NAME
  local began=$SECONDS code skipped_before
  code=$("$record" code) || return 1
  skipped_before=$(wc -l <"$SKIPPED_TESTS")
  stage "$1" "long_${1//-/_}" 2>&1 </dev/null | tee "$work/output" || return 1

  if (($(wc -l <"$SKIPPED_TESTS") > skipped_before)); then
    echo "$1: it has skipped something, and so has written no row" >>"$SKIPPED_TESTS"
  else
    "$record" write "$1" "$code" $((SECONDS - began)) "$seed" "$work/output"
  fi
}

long_stages() {
  local name began failed=()
  source scripts/checks/long.sh
  echo "seed $seed. To repeat a stage: LONG_SEED=$seed scripts/test.sh --long STAGE"
  stage python-tools python_tools
  stage build build

  began=$SECONDS
  for name in "${long[@]}"; do
    [[ -z $most_minutes ]] || (((SECONDS - began) / 60 + usual_minutes[$name] < most_minutes)) || continue
    # A failure does not keep the other stages from their rows.
    long_stage "$name" || failed+=("$name")
  done
  ((${#failed[@]} == 0)) && return
  echo "scripts/test.sh: FAILED. To repeat: LONG_SEED=$seed scripts/test.sh --long ${failed[*]}"
  exit 1
}

if ((${#long[@]} > 0)); then
  long_stages
else
  every_test
  if [[ -n $all ]]; then short_scenarios; else wait_for buckets && wait_for python_and_manual; fi
fi

printf '\n'
sort -k4,4n "$work/times"
[[ ! -s $SKIPPED_TESTS ]] || sort -u "$SKIPPED_TESTS" | sed 's/^/SKIPPED /'
echo "scripts/test.sh: passed in $SECONDS s"
