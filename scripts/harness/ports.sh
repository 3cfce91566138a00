# shellcheck shell=bash
# Ports for the scenarios in bash. They are above those of the Rust tests, and below those of run.py.

# Sets `ports` to the first of 100 ports. No other run gets them while this shell exists.
reserve_ports() {
  local file lock
  if ! command -v flock >/dev/null; then
    ports=$((26000 + $$ % 19 * 100))
    return
  fi
  for ((ports = 26000; ports < 27900; ports += 100)); do
    file=/tmp/outrigger-ports-$ports.lock
    # The file may belong to another user.
    [[ -e $file ]] || (umask 022 && : >>"$file")
    exec {lock}<"$file"
    ! flock --nonblock "$lock" || return 0
    exec {lock}<&-
  done
  echo "${0##*/}: no free ports" >&2
  exit 1
}
