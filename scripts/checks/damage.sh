#!/usr/bin/env bash
# Tests recovery from power failures and flipped bits in a data directory, with more cases than
# test.sh.
#
#   scripts/checks/damage.sh [IMAGES [FLIPS]]   crash images [1000000] and flipped bits [500000]
set -euo pipefail
cd "$(dirname "$(realpath "$0")")/../.."

images=${1:-1000000} flips=${2:-500000}
if (($# > 2)) || [[ ! $images$flips =~ ^[0-9]+$ ]]; then
  sed -n '5s/^#   //p' "$0" >&2
  exit 2
fi
export DAMAGE_IMAGES=$images DAMAGE_FLIPS=$flips
cargo test --release --locked -p raft --test integration damage:: -- --nocapture
