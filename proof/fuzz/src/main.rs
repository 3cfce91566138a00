//! Fuzzes the decoder that the environment variable `TARGET` names. Started by `scripts/checks/fuzz.sh`.

#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use peak_alloc::PeakAlloc;
use proof::decoders::Target;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

static TARGET: LazyLock<&Target> = LazyLock::new(|| {
    let name = std::env::var("TARGET").expect("TARGET names the decoder");
    Target::named(&name).unwrap_or_else(|| panic!("no target {name:?}"))
});

/// Writes the seeds of the decoder into the directory `CORPUS`, before the fuzzer reads it.
fn write_seeds() {
    let target = *TARGET;
    let Ok(corpus) = std::env::var("CORPUS") else { return };
    for (number, seed) in (target.seeds)().iter().enumerate() {
        std::fs::write(format!("{corpus}/seed-{number:02}"), seed).expect("CORPUS is a directory");
    }
}

fuzz_target!(init: write_seeds(), |bytes: &[u8]| {
    TARGET.feed(bytes);
});
