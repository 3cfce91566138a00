#!/usr/bin/env bash
# Simulates whole clusters with random faults, one seed after the other, until the time is over.
# Fails if an invariant is violated or too little happened.
#
#   scripts/checks/simulate.sh --minutes 10        before a release: 50 cluster hours, 500 seeds (2 cores)
#   scripts/checks/simulate.sh --seeds 300         after a change of a stage or a controller
#   scripts/checks/simulate.sh --effects           every cluster has a program with timers and effects
set -euo pipefail
cd "$(dirname "$(realpath "$0")")/../.."

floors=()
if [[ ${1:-} == --minutes && ${2:-0} -gt 0 ]]; then
  floors=(--floor-hours $((5 * $2)) --floor-seeds $((50 * $2)))
fi
exec cargo run --quiet --release --locked -p proof --bin simulate -- "${floors[@]}" "$@"
