//! Runs every decoder on its seeds, on random mutations of them, and on the inputs that once broke
//! it (`proof/fuzz/cases/TARGET/NAME`). `SEEDS=n` tries 4 n mutations for each decoder.
//!
//! This is a program of its own with one test, because the allocator counts the memory of the whole
//! process.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use std::fs;
use std::panic::catch_unwind;
use std::path::{Path, PathBuf};

use peak_alloc::PeakAlloc;
use proof::decoders::{TARGETS, Target};
use proof::support::coverage::{first_seed, seed_count};
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

/// Counts the memory of the decoders.
#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// 2^28 - 1 as a varint, and more as a length of four bytes.
const HUGE_LENGTH: [u8; 4] = [0xff, 0xff, 0xff, 0x7f];

#[test]
fn decoders_accept_seeds_and_survive_mutations() {
    let mutations = 4 * seed_count(500).max(50);
    for target in TARGETS {
        let seeds = (target.seeds)();
        for (number, seed) in seeds.iter().enumerate() {
            assert!(feed(target, seed), "{} does not accept seed {number}", target.name);
        }
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(first_seed());
        let refused = (0..mutations).filter(|_| !feed(target, &mutation(&seeds, &mut rng))).count();
        assert!(refused > 0, "{} accepts every mutation", target.name);
    }
    for cases in entries(&Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz/cases")) {
        let name = cases.file_name().unwrap().to_str().unwrap();
        let target = Target::named(name).unwrap_or_else(|| panic!("there is no decoder {name}"));
        for case in entries(&cases) {
            feed(target, &fs::read(case).unwrap());
        }
    }
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect()
}

/// Returns whether the decoder accepts the input. If it panics, saves the input.
fn feed(target: &Target, input: &[u8]) -> bool {
    catch_unwind(|| target.feed(input)).unwrap_or_else(|_| {
        let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(target.name);
        fs::write(&file, input).unwrap();
        panic!("the input that breaks {} is in {}", target.name, file.display())
    })
}

/// Returns a seed with up to three random changes.
fn mutation(seeds: &[Vec<u8>], rng: &mut Xoshiro256PlusPlus) -> Vec<u8> {
    let mut bytes = seeds.choose(rng).unwrap().clone();
    for _ in 0..rng.random_range(1..=3) {
        let at = rng.random_range(0..bytes.len().max(1));
        let (replaced, new) = match rng.random_range(0..8) {
            0..=2 => (1, vec![bytes.get(at).unwrap_or(&0) ^ (1 << rng.random_range(0..8))]),
            3 => (1, vec![*[0, 1, 0x7f, 0x80, 0xff].choose(rng).unwrap()]),
            4 => (*[1, HUGE_LENGTH.len()].choose(rng).unwrap(), HUGE_LENGTH.to_vec()),
            5 => (rng.random_range(0..8), vec![rng.random()]),
            6 => (bytes.len(), Vec::new()),
            _ => {
                let other = seeds.choose(rng).unwrap();
                (bytes.len(), other[rng.random_range(0..=other.len())..].to_vec())
            }
        };
        bytes.splice(at..bytes.len().min(at + replaced), new);
    }
    bytes
}
