#!/usr/bin/env bash
# The compiler of `scripts/test.sh` (RUSTC_WORKSPACE_WRAPPER): clippy, which does not optimise unit tests.
# They compile their crate again, which takes far longer than they run. A profile of cargo cannot tell them from the library.
[[ " $* " != *"/src/lib.rs "*" --test "* ]] || set -- "$@" -C opt-level=0
exec clippy-driver "$@"
