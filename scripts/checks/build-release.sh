#!/usr/bin/env bash
# Builds the program `outrigger` of an earlier commit for tests, and prints its path.
#
#   build-release.sh COMMIT
#
# The program has no optimisation. It stays in target/releases, so it is built only once.
# Exit code 77: the history does not have this commit.
set -euo pipefail

root=$(cd "${BASH_SOURCE[0]%/*}/../.." && pwd)
name=${1:?usage: build-release.sh COMMIT}
if ! commit=$(git -C "$root" rev-parse --quiet --verify "$name^{commit}" 2>/dev/null); then
  echo "the git history does not have $name" >&2
  exit 77
fi

place=$(realpath -m "${CARGO_TARGET_DIR:-$root/target}/releases/$commit")
mkdir -p "$place"
# Several tests can ask at the same time.
exec 9>"$place/lock"
flock 9
if [[ ! -x $place/outrigger ]]; then
  mkdir -p "$place/build"
  git -C "$root" archive "$commit" | tar -x -C "$place/build"
  cd "$place/build"
  # The settings of the present build must not make this one slower.
  unset RUSTC_WORKSPACE_WRAPPER CARGO_BUILD_BUILD_DIR "${!CARGO_PROFILE_@}"
  CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false CARGO_PROFILE_DEV_DEBUG_ASSERTIONS=false \
    cargo build --locked --package outrigger --bin outrigger --target-dir target >&2 9>&-
  mv target/debug/outrigger "$place"
  rm -rf "$place/build"
fi
echo "$place/outrigger"
