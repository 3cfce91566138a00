#!/usr/bin/env bash
# Builds a program of an earlier commit for tests, and prints its path.
#
#   build-release.sh COMMIT [PROGRAM]    PROGRAM is `outrigger`, or another one of the workspace, such as an example
#
# Our own crates get no optimisation, and the libraries are those of the present build, as far as they are the same.
# The program stays in target/releases, so it is built only once.
# Exit code 77: the history does not have this commit.
set -euo pipefail

root=$(cd "${BASH_SOURCE[0]%/*}/../.." && pwd)
name=${1:?usage: build-release.sh COMMIT [PROGRAM]}
program=${2:-outrigger}
if ! commit=$(git -C "$root" rev-parse --quiet --verify "$name^{commit}" 2>/dev/null); then
  echo "the git history does not have $name" >&2
  exit 77
fi

target=$(realpath -m "${CARGO_TARGET_DIR:-$root/target}")
place=$target/releases/$commit
mkdir -p "$place"
# Several tests can ask at the same time.
exec 9>"$place/lock"
flock 9
if [[ ! -x $place/$program ]]; then
  mkdir -p "$place/build"
  # With their old times, cargo would take the files of another commit with the same version for built.
  git -C "$root" archive "$commit" | tar -x --touch -C "$place/build"
  cd "$place/build"
  # It names a compiler that this machine may lack.
  cp "$root/rust-toolchain.toml" .
  unset RUSTC_WORKSPACE_WRAPPER
  # Cargo tells the crates of two trees apart only by their versions and settings, and no other build has these.
  settings=()
  for package in $(cargo metadata --no-deps --format-version 1 | grep -oP '"name":"\K[^"]+(?=","version")'); do
    for setting in opt-level=0 debug-assertions=false codegen-units=19; do
      settings+=(--config "profile.dev.package.$package.$setting")
    done
  done
  # SQLite with other flags must get a place of its own, or it would make the present build outdated.
  cmp -s .cargo/config.toml "$root/.cargo/config.toml" || settings+=(--config profile.dev.package.libsqlite3-sys.codegen-units=19)
  # With the whole workspace, the libraries have the same features as in the tests.
  OUTRIGGER_COMMIT=$commit CARGO_INCREMENTAL=0 CARGO_BUILD_BUILD_DIR=$target \
    cargo build --locked --workspace --bin "$program" --target-dir target "${settings[@]}" >&2 9>&-
  mv "target/debug/$program" "$place"
  rm -rf "$place/build"
fi
echo "$place/$program"
