#!/usr/bin/env bash
# Fuzzes the decoders. Needs a C++ compiler.
#
#   fuzz.sh [SECONDS] [TARGET…]   fuzz each target for SECONDS [60 s, all targets]
#   fuzz.sh build                 only build
#   fuzz.sh list                  list the targets
#
# The corpus is in target/fuzz/found/TARGET: the seeds, and the inputs that earlier runs found. Inputs
# that break a decoder are in target/fuzz/broken. Keep such an input as proof/fuzz/cases/TARGET/NAME,
# where the tests read it. Environment:
#
#   MERGE      1: do not fuzz. Reduce the corpus to the smallest inputs of the same coverage
#   JOBS       number of targets that run at the same time     [2]
#   RUNS       maximum number of inputs per target             [no limit]
#   FIRST_SEED the seed of the fuzzer                          [random]
#   MAX_LEN    maximum size of an input, in bytes              [8192]
set -uo pipefail
cd "$(dirname "$(realpath "$0")")/../.." || exit 1

host=$(rustc -vV | sed -n 's/^host: //p')
work=${CARGO_TARGET_DIR:-target}/fuzz
binary=$work/build/$host/release/proof-fuzz
# The flags of `cargo fuzz` without a sanitizer, because no decoder has unsafe code.
export RUSTFLAGS="-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
-Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
-Cllvm-args=-sanitizer-coverage-trace-compares -Ccodegen-units=1 --cfg fuzzing"

mapfile -d '' targets < <(grep -ozP '\btarget\(\s*"\K\w+' proof/src/decoders/mod.rs)

build() {
  cargo build --release --locked --manifest-path proof/fuzz/Cargo.toml --target "$host" --target-dir "$work/build"
}

fuzz() { # SECONDS TARGET
  local found=$work/found/$2
  if [[ " ${targets[*]} " != *" $2 "* ]]; then
    echo "fuzz.sh: no target $2" >&2
    return 1
  fi
  mkdir -p "$found" "$work/broken"
  if [[ -n ${MERGE:-} ]]; then
    merge "$2" "$found"
    return
  fi
  TARGET=$2 CORPUS=$found "$binary" -max_total_time="$1" -runs="${RUNS:--1}" -max_len="${MAX_LEN:-8192}" -seed="${FIRST_SEED:-0}" -timeout=10 -rss_limit_mb=512 -print_final_stats=1 \
    -artifact_prefix="$work/broken/$2-" "$found" >"$work/$2.log" 2>&1 &
  wait $!
  local code=$? executions corpus_inputs
  executions=$(sed -n 's/^stat::number_of_executed_units: *//p' "$work/$2.log")
  corpus_inputs=$(find "$found" -type f | wc -l)
  printf '%-16s %12s executions, %6d inputs found, cover %s\n' "$2" "${executions:-?}" "$corpus_inputs" \
    "$(grep -o 'cov: [0-9]*' "$work/$2.log" | tail -n 1 | tr -dc 0-9)"
  if ((code != 0)); then
    echo "fuzz.sh: $2 FAILED, see $work/$2.log:" >&2
    grep -aE 'panicked|SUMMARY|Test unit written' -A 3 "$work/$2.log" >&2
    return 1
  fi
}

# Replaces a corpus with the smallest inputs of the same coverage.
merge() { # TARGET CORPUS
  local small="$work/small/$1"
  rm -rf "$small" && mkdir -p "$small"
  TARGET=$1 "$binary" -set_cover_merge=1 -max_len="${MAX_LEN:-8192}" -rss_limit_mb=512 "$small" "$2" >"$work/$1.log" 2>&1 || return 1
  rm -r "$2" && mv "$small" "$2" || return 1
  printf '%-16s %6d inputs kept\n' "$1" "$(find "$2" -type f | wc -l)"
}

seconds=60
case ${1:-} in
  list)
    printf '%s\n' "${targets[@]}"
    exit
    ;;
  build)
    build
    exit
    ;;
  [0-9]*) seconds=$1 && shift ;;
esac
(($# > 0)) || set -- "${targets[@]}"
build || exit 1
failed=0
for target; do
  while (($(jobs -rp | wc -l) >= ${JOBS:-2})); do
    wait -n || failed=1
  done
  fuzz "$seconds" "$target" &
done
while (($(jobs -p | wc -l) > 0)); do
  wait -n || failed=1
done
exit "$failed"
