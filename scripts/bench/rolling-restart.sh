#!/usr/bin/env bash
# Measures how long writes stall during a rolling restart. 16 clients write to a new cluster of
# three nodes. Each node is stopped and started in turn, ROUNDS times. Prints the longest stall per
# restart. Fails if a write failed or was applied twice.
#
#   rolling-restart.sh [ROUNDS] [--nodes N]          [1, 3 nodes]
set -euo pipefail
cd "$(dirname "$(realpath "$0")")/../.."

cargo build --release --locked --workspace --bins --example rolling_restart
exec "${CARGO_TARGET_DIR:-target}/release/examples/rolling_restart" "$@"
