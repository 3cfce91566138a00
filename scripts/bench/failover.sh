#!/usr/bin/env bash
# Measures how long writes stall when a process on the leader's node fails. 16 clients write to a
# new cluster while the fault is repeated. Fails if an acknowledged command is lost or applied
# twice.
#
#   failover.sh [ROUNDS] [--nodes N] [--fault FAULT]    [20, 3, raft-killed]
#
# FAULT is raft-killed, machine-down, machine-hung or machine-disk-full.
set -euo pipefail
cd "$(dirname "$(realpath "$0")")/../.."

cargo build --release --locked --workspace --bins --example failover
exec "${CARGO_TARGET_DIR:-target}/release/examples/failover" "$@"
