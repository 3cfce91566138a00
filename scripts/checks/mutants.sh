#!/usr/bin/env bash
# Checks that the tests detect known bugs, most of them from real systems. Each bug is added to
# a copy of the sources.
#
#   mutants.sh [NAME…]           test with these bugs [all; also updates docs/internals/mutants.md]
#   mutants.sh --check           check that proof/mutants.toml matches the sources
#
# Environment: SEEDS_MINUTES, time limit for the random simulations of one bug [10]
set -euo pipefail
cd "$(dirname "$(realpath "$0")")/../.."

mutants=(cargo run --quiet --locked --bin mutants --)
case ${1:-} in
  --check) exec "${mutants[@]}" check ;;
  -*) sed -n '5,6s/^#   //p' "$0" >&2 && exit 2 ;;
  *) exec "${mutants[@]}" run --seeds-seconds "$((60 * ${SEEDS_MINUTES:-10}))" "$@" ;;
esac
