#!/usr/bin/env bash
# Tests a change. Ends at the first stage that fails.
#
#   test.sh          format, lints, tests, smoke run, examples: 20 minutes on 2 cores, with a full build
#   test.sh --all    everything, as CI runs it: up to 60 minutes
set -uo pipefail
cd "${BASH_SOURCE[0]%/*}/.." || exit 1

all=
case ${1:-} in
  '') ;;
  --all) all=1 ;;
  *) sed -n '4,5s/^#   //p' "$0" >&2 && exit 2 ;;
esac

# Tests, simulators and clusters use the same build. With --all, simulations try more seeds.
bin=${CARGO_TARGET_DIR:-target}/debug
[[ -n $all ]] || export SEEDS=${SEEDS:-50}

work=$(mktemp -d) nemesis=
trap 'rm -rf "$work"' EXIT

# Background processes do not get the terminal's interrupt.
interrupted() {
  trap '' INT TERM HUP
  [[ -z $nemesis ]] || { kill "$nemesis" && wait "$nemesis"; } 2>/dev/null
  exit 130
}
trap interrupted INT TERM HUP

# A stage that cannot run here sets `skipped` to the reason.
skipped=
stage() { # NAME COMMAND…
  local name=$1 began=$SECONDS result
  shift
  printf '\n== %s\n' "$name"
  if ! "$@"; then
    printf '\nscripts/test.sh: FAILED in %s, after %d s: %s\n' "$name" $((SECONDS - began)) "$*"
    exit 1
  fi
  result="$((SECONDS - began)) s"
  [[ -z $skipped ]] || result="skipped: $skipped"
  skipped=
  printf -- '-- %s: %s\n' "$name" "$result"
  printf '  %-14s %s\n' "$name" "$result" >>"$work/times"
}

# Packages that use the workspace, but do not belong to it.
outside=(scripts/etcd-bench proof/fuzz)

format() {
  local package
  cargo fmt --all --check || return 1
  for package in "${outside[@]}"; do cargo fmt --manifest-path "$package/Cargo.toml" --check || return 1; done
}

outside() {
  local package
  for package in "${outside[@]}"; do
    if [[ $package == proof/fuzz ]] && ! command -v c++ >/dev/null; then
      echo "$package: skipped, libFuzzer needs a C++ compiler"
      continue
    fi
    cargo clippy --manifest-path "$package/Cargo.toml" --all-targets --target-dir "${CARGO_TARGET_DIR:-target}" --locked -- -D warnings || return 1
  done
}

scripts() {
  local script
  for script in scripts/*.sh docker/*.sh .ci/run; do bash -n "$script" || return 1; done
  if command -v shellcheck >/dev/null; then
    shellcheck scripts/*.sh docker/*.sh .ci/run
  else
    echo "shellcheck is not installed: syntax only"
  fi
}

# Python files from before these checks are not listed.
python() {
  local files=(scripts/*.py)
  if ! command -v ruff >/dev/null || ! command -v mypy >/dev/null; then
    skipped="ruff or mypy is not installed"
    return
  fi
  ruff check --no-cache "${files[@]}" && mypy --strict --cache-dir "$work/mypy" "${files[@]}"
}

tests() {
  # Many tests wait for real clusters.
  RUST_TEST_THREADS=${RUST_TEST_THREADS:-4} cargo test --workspace --locked --no-fail-fast 2>&1 |
    tee "$work/tests"
}

documentation() {
  RUSTDOCFLAGS="-D warnings" cargo doc --workspace --locked --no-deps
}

dependencies() {
  if ! cargo deny --version >/dev/null 2>&1; then
    echo "cargo-deny is not installed (cargo install cargo-deny --locked): advisories are not checked"
    scripts/dependencies.sh
    return
  fi
  cargo deny --locked check --hide-inclusion-graph licenses bans sources || return 1
  if timeout 120 cargo deny --locked fetch db; then
    cargo deny --locked check --disable-fetch advisories
  else
    echo "the advisory database cannot be reached: advisories are not checked"
  fi
}

worlds() {
  "$bin/simulate" --seeds 300 --chaos 120
}

# The nemesis mostly waits. Meanwhile, the copy of the sources with the known bugs is built.
mutants_and_nemesis() {
  local code=0
  BIN=$bin scripts/nemesis.sh --ci >"$work/nemesis" 2>&1 &
  nemesis=$!
  "$bin/mutants" ci || code=1
  wait "$nemesis" || code=1
  nemesis=
  cat "$work/nemesis"
  return "$code"
}

web_service() {
  if ! command -v nginx >/dev/null || ! command -v gunicorn >/dev/null; then
    skipped="nginx or gunicorn is not installed"
    return
  fi
  scripts/web_service.py --outrigger "$bin/outrigger"
}

# Uses the programs of the release build. The Dockerfile would need five minutes to build them.
containers() {
  local code
  scripts/e2e-docker.sh --quick | tee "$work/containers"
  code=${PIPESTATUS[0]}
  skipped=$(sed -n 's/^skipped: //p' "$work/containers")
  ((code == 77)) || return "$code"
}

# Sums cargo's own "test result" lines.
count_tests() {
  awk '/^test result:/ { passed += $4; failed += $6; ignored += $8 }
    END { printf "%d tests passed, %d failed, %d ignored", passed, failed, ignored }' "$work/tests"
}

stage format format
stage scripts scripts
stage python python
stage lints cargo clippy --workspace --all-targets --locked -- -D warnings
stage build cargo test --workspace --locked --no-run
stage tests tests
stage smoke env BIN="$bin" scripts/smoke.sh
stage examples env BIN="$bin" scripts/examples.sh
if [[ -n $all ]]; then
  stage worlds worlds
  stage faults mutants_and_nemesis
  stage mishaps scripts/mishaps.py 0 --outrigger "$bin/outrigger"
  stage web-service web_service
  stage documentation documentation
  stage dependencies dependencies
  stage outside outside
  # With a release build, as in the README.
  stage release scripts/smoke.sh
  stage containers containers
fi

printf '\n'
cat "$work/times"
echo "scripts/test.sh: passed in $SECONDS s: $(count_tests)"
