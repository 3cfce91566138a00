# shellcheck shell=bash
# A new cluster for one measurement. long-log.sh, snapshot-stall.sh and steady.sh source this file.

# Process id of a command in the background.
background=

fail() {
  echo "${0##*/}: $*" >&2
  exit 1
}

# Builds the programs and reserves a data directory below target/. It is deleted at the end.
new_cluster() { # DIRECTORY FIRST_PORT
  cargo build --profile dist --locked -p outrigger
  bin=${CARGO_TARGET_DIR:-target}/dist
  ln -sf outrigger "$bin/raft-client"
  export BIN=$bin DATA_DIR=target/$1 PORT_BASE=${PORT_BASE:-$2}
  [[ ! -e $DATA_DIR ]] || fail "$DATA_DIR exists. Wait for the other run to end, or delete the directory if it was killed"
  trap clean_up EXIT
  trap 'exit 130' INT TERM
}

clean_up() {
  [[ -z $background ]] || kill "$background" 2>/dev/null || true
  if ! scripts/cluster.sh down --wipe >/dev/null; then
    echo "${0##*/}: some processes did not stop; see $DATA_DIR" >&2
    return
  fi
  rm -rf "$DATA_DIR"
}
