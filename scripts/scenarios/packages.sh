#!/usr/bin/env bash
# Installs the wheel and the package for npm, and uses each as a new user does: `init`, its test, `dev`, a first command,
# and `raft-client`.
#
#   packages.sh DIRECTORY [python] [node]       the output of scripts/package.sh [both]
#
# It needs neither this repository nor Rust, and runs with the bash of macOS, where `dev` must refuse.
# Needs python3 with venv and a source of msgspec; Node.js 22.18 with npm. PORT_BASE is the first of 30 ports [6000].
set -euo pipefail

(($# >= 1)) && [[ -d $1 ]] || { sed -n '4s/^#   //p' "$0" >&2 && exit 2; }
port=${PORT_BASE:-6000}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# The manual names the directory by a relative path, which npm could take for a repository.
packages=packages
ln -s "$(cd "$1" && pwd)" "$work/$packages"
cd "$work"
shift
(($# > 0)) || set -- python node

fail() {
  echo "packages.sh: $*" >&2
  exit 1
}

# The executable chooses its program by its name, so a launcher must pass that name on, however it was found.
try_launcher() { # DIRECTORY_OF_COMMANDS
  local links=$1/../links command said
  mkdir "$links"
  ln -s ../bin/raft-client "$links/raft-client"
  for command in "$1/raft-client" "$links/raft-client"; do
    said=$(PATH=${PATH#"$1":} "$command" --version)
    [[ $said == "raft-client "* ]] || fail "$command says: $said"
  done
}

# The arrays `outrigger` and `raft_client` are the commands.
run_cluster() { # PROGRAM…
  local said endpoints=(--endpoints "127.0.0.1:$((port + 4))")
  if [[ $(uname) != Linux ]]; then
    said=$("${outrigger[@]}" dev -- "$@" 2>&1) && fail "dev does not refuse"
    [[ $said == *"docker run"* ]] || fail "dev says: $said"
    said=$("${outrigger[@]}" status "${endpoints[@]}" --timeout-ms 500 2>&1) && fail "a node answers"
    [[ $said == *refused* ]] || fail "status says: $said"
    said=$("${raft_client[@]}" "${endpoints[@]}" --timeout-ms 500 status 2>&1) && fail "a node answers"
    [[ $said == *refused* ]] || fail "raft-client says: $said"
    return
  fi
  trap '"${outrigger[@]}" stop --data data' EXIT
  "${outrigger[@]}" dev --detach --data data --port-base "$port" -- "$@"
  said=$("${outrigger[@]}" --data data submit 'add {"text": "hello"}')
  [[ ${said// /} == '{"id":1,"text":"hello"}' ]] || fail "the first command has the answer $said"
  said=$("${raft_client[@]}" "${endpoints[@]}" submit 'add {"text": "again"}')
  [[ ${said// /} == '{"id":2,"text":"again"}' ]] || fail "raft-client has the answer $said"
}

try_python() (
  python3 -m venv "$tools"
  outrigger=(outrigger)
  raft_client=(raft-client)
  # Without an index, pip takes the wheel for this platform from the directory, and never a stranger's by that name.
  pip install --quiet --no-index --no-deps --find-links "$packages" outrigger-db
  try_launcher "$tools/bin"
  outrigger init "$work/python"
  cd "$work/python"
  pip install --quiet --require-hashes -r requirements.txt
  pip check
  python3 -m unittest
  run_cluster python3 app.py
)

try_node() (
  export npm_config_prefix=$tools npm_config_cache=$work/cache npm_config_offline=true npm_config_audit=false
  outrigger=(npx outrigger)
  raft_client=(npx raft-client)
  npm install --global ./"$packages"/outrigger-*.tgz
  try_launcher "$tools/bin"
  outrigger init "$work/node" --language typescript
  cd "$work/node"
  npm ci
  npm test
  run_cluster node app.ts
)

for language in "$@"; do
  began=$SECONDS
  tools="$work/$language tools" # With a space, as many home directories have one.
  PATH=$tools/bin:$PATH "try_$language"
  echo "packages.sh: $language has passed in $((SECONDS - began)) s"
done
