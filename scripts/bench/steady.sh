#!/usr/bin/env bash
# Checks that the default timeouts hold under full load. 256 clients write to a new cluster of three
# nodes on the same machine. Fails if there is an election or a failed request.
#
#   steady.sh [MINUTES]          [10]
#
# Environment: PORT_BASE, first of 30 ports [22300]
set -euo pipefail
cd "$(dirname "$(realpath "$0")")/../.."

source scripts/bench/new-cluster.sh

minutes=${1:-10}
if (($# > 1)) || [[ ! $minutes =~ ^[1-9][0-9]{0,3}$ ]] || ((minutes > 1440)); then
  sed -n '5s/^#   //p' "$0" >&2
  exit 2
fi
new_cluster steady 22300

scripts/cluster.sh up 3 >/dev/null
free=$(df --output=avail "$DATA_DIR" | tail -n 1)
# In the background, so that this script handles signals at once. --bare, because the client library
# would retry failed requests.
"$bin/raft-client" bench --endpoints-file "$DATA_DIR/endpoints" --clients 256 --connections 8 --duration-s $((minutes * 60)) \
  --bare --watch-term >"$DATA_DIR/text" &
background=$!
held=0
wait "$background" || held=$?
background=
cat "$DATA_DIR/text"
((held == 0)) || exit 1
echo "Disk used by the three nodes: $(((free - $(df --output=avail "$DATA_DIR" | tail -n 1)) / 1024)) MiB."
grep -q '^errors: none$' "$DATA_DIR/text" || fail "requests failed"
