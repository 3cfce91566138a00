#!/usr/bin/env bash
# Checks the package for TypeScript as a user gets it: packed, and installed without a network.
#
#   BIN         directory of `outrigger`                        [target/debug]
#   NODE_TYPES  directory that has `node`, the types of Node.js [/usr/share/nodejs/@types]
#   PORT_BASE   first of 100 ports                              [free ones]
set -euo pipefail
cd "$(dirname "$(realpath "$0")")/../.."
source scripts/harness/ports.sh

lacks() { # PROGRAM WHAT_IS_SKIPPED
  ! command -v "$1" >/dev/null && skip "$2: $1 is not installed"
}

skip() {
  echo "$1" | tee -a "${SKIPPED_TESTS:-/dev/null}" || true
}

fail() {
  echo "typescript: $*" >&2
  exit 1
}

if lacks node typescript || lacks npm typescript; then exit 0; fi
if ! node -e 'process.exit(parseInt(process.versions.node) < 20 ? 1 : 0)'; then
  skip "typescript: it needs Node.js 20"
  exit 0
fi
bin=$(realpath -m "${BIN:-${CARGO_TARGET_DIR:-target}/debug}")
[[ -x $bin/outrigger ]] || fail "$bin has no outrigger: build it, or set BIN"
[[ -n ${PORT_BASE:-} ]] || reserve_ports
repository=$PWD work=$(mktemp -d) node_types=$(realpath -m "${NODE_TYPES:-/usr/share/nodejs/@types}")
trap 'rm -rf "$work"' EXIT
export PATH=$bin:$PATH PORT_BASE=${PORT_BASE:-$ports} npm_config_cache=$work/cache npm_config_offline=true

version=$(node -p 'require("./typescript/package.json").version')
grep -qx "version = \"$version\"" Cargo.toml || fail "package.json has the version $version, and Cargo.toml another one"
lacks biome "lints of TypeScript" || (
  cd typescript && biome ci --error-on-warnings --colors=off . &&
    biome ci --error-on-warnings --colors=off --config-path=. ../outrigger/src/nodes/init/typescript
)

# The copies of the tests are in no package with that name, so they load the installed one.
mkdir -p "$work/user"
cp -r typescript/test examples/seats.ts "$work/user"
cd "$work/user"
echo '{}' >package.json
npm install --silent --no-audit "./$(npm pack --silent "$repository/typescript")"

tests=(test/{amounts,app,cases,client,edition,effects,failures,judge,refactoring,trips,turns,values,watch,web,workflows}.test.js "$repository/typescript/test/reference.test.js")
lacks esbuild "typescript in a bundle" || tests+=(test/bundle.test.js)
lacks openssl "typescript on a cluster" || tests+=(test/cluster.test.js)
if ! lacks tsc "types and manual of TypeScript"; then
  tests+=("$repository"/typescript/test/manual.test.js)
  # With neither the types of Node.js, nor those of browsers.
  tsc --strict --skipDefaultLibCheck --module nodenext --lib es2022 --outDir dist seats.ts test/types.mts
  printf '%s\n' 'book {"seat": 7, "guest": "ann"}' 'book {"seat": 7, "guest": "bob"}' 'book {}' >commands
  outrigger check --commands commands --queries <(echo guests) -- node dist/seats.js
  if [[ -d $node_types/node ]]; then
    tsc --project "$repository/typescript" --typeRoots "$node_types"
  else
    skip "types of the sources for TypeScript: NODE_TYPES names no types of Node.js"
  fi
fi
# They mostly wait.
node --test --test-concurrency=5 --test-reporter=spec "${tests[@]}"

# The project of `init` needs a Node.js that runs TypeScript. The other tests show that the package does not.
PATH=${NEW_NODE:+$NEW_NODE:}$PATH
if ! node -e 'process.exit(process.features.typescript ? 0 : 1)'; then
  skip "the project of init in TypeScript: it needs Node.js 22.18, also in NEW_NODE"
elif ! lacks tsc "the project of init in TypeScript"; then
  node --test --test-reporter=spec "$repository/typescript/test/init.test.js"
fi
