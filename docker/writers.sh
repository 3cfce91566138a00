#!/usr/bin/env bash
# Writes counters, for scripts/scenarios/e2e-docker.sh. Runs in a container next to the nodes. Each of CLIENTS
# writers increments its own key until the file STOP exists, and checks every answer. If a counter
# is not one higher than before, a write was lost or applied twice. A signal would not do for STOP:
# bash 5.2 loses a trap that is due while it parses a command substitution.
#
#   writers.sh CLIENTS PREFIX STOP  OUTRIGGER_ENDPOINTS: addresses of the nodes
#
# Prints a line for each answer. BEGAN and ENDED are times in ms:
#
#   ok CLIENT COUNT BEGAN ENDED     the counter is now COUNT
#   failed CLIENT CODE BEGAN ENDED  raft-client failed with this exit code
#   wrong CLIENT WANTED GOT         the counter is wrong
set -uo pipefail

now_ms() {
  local now=${EPOCHREALTIME/[.,]/}
  echo "${now%???}"
}

writer() { # CLIENT PREFIX STOP
  local count=0 began answer code
  local -a again=()
  until [[ -e $3 ]]; do
    began=$(now_ms)
    answer=$(raft-client --output json --timeout-ms 30000 INCR "${again[@]}" "$2$1")
    code=$?
    if ((code == 0)); then
      again=()
      # The answer to a retry may lack the result.
      [[ $answer =~ \"value\":([0-9]+|null) ]] && [[ ${BASH_REMATCH[1]} != null ]] || BASH_REMATCH=('' $((count + 1)))
      ((BASH_REMATCH[1] == ++count)) || echo "wrong $1 $count ${BASH_REMATCH[1]}"
      echo "ok $1 $count $began $(now_ms)"
    else
      # The write may be applied. A retry with the same session and sequence is applied only once.
      if [[ $answer =~ \"sequence\":([0-9]+) ]]; then
        again=(--sequence "${BASH_REMATCH[1]}")
        [[ ! $answer =~ \"session\":\"([0-9a-f]+)\" ]] || again+=(--session "${BASH_REMATCH[1]}")
      fi
      echo "failed $1 $code $began $(now_ms)"
    fi
  done
}

for ((client = 1; client <= $1; client++)); do
  writer "$client" "$2" "$3" &
done
wait
