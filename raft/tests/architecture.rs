//! Checks the sources: the consensus core does no I/O, the pipeline does not know the store, and durable
//! files are not written with `tokio::fs`. `proof/tests/imports.rs` checks the layers.

use std::fs;
use std::path::Path;

/// Patterns that bring I/O, clocks, unseeded randomness or unordered iteration into the core.
const FORBIDDEN: [&str; 16] = [
    "tokio",
    "tarpc",
    "tracing",
    "std::net",
    "std::fs",
    "std::io",
    "std::time",
    "std::thread",
    "std::env",
    "Instant",
    "SystemTime",
    "HashMap",
    "HashSet",
    "rand::rng(",
    "println!",
    "crate::",
];

/// They ask `Capabilities` instead.
const WITHOUT_THE_STORE: [&str; 4] = ["session", "control", "checks", "pipeline"];

/// Reports write errors only at a later call, or never.
const TOKIO_FS: &str = "tokio::fs";

/// Calls `check` with each line of all files below `directory`, and with its place. Returns the
/// number of files.
fn each_line(directory: &Path, check: &impl Fn(&str, &str)) -> usize {
    let mut files = 0;
    for entry in fs::read_dir(directory).expect("the directory can be read") {
        let path = entry.expect("its entries can be read").path();
        if path.is_dir() {
            files += each_line(&path, check);
            continue;
        }
        let text = fs::read_to_string(&path).expect("its files are text");
        for (number, line) in text.lines().enumerate() {
            check(line, &format!("{}:{}", path.display(), number + 1));
        }
        files += 1;
    }
    files
}

fn source() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/src"))
}

#[test]
fn core_uses_no_io_clock_or_unordered_map() {
    let files = each_line(&source().join("consensus"), &|line, place| {
        for forbidden in FORBIDDEN {
            assert!(!line.contains(forbidden), "{place}: {forbidden}");
        }
    });
    assert!(files > 10, "only {files} files checked");
}

#[test]
fn pipeline_and_controllers_do_not_know_the_store() {
    for module in WITHOUT_THE_STORE {
        let files = each_line(&source().join(module), &|line, place| {
            let names_it = ["kv::", "::kv", "etcd::", "KV_TYPE"].iter().any(|it| line.contains(it));
            assert!(!names_it || place.contains("tests"), "{place}: {line}");
        });
        assert!(files > 1, "only {files} files checked");
    }
}

#[test]
fn durable_files_are_not_written_with_tokio() {
    let files = each_line(source(), &|line, place| {
        assert!(!line.contains(TOKIO_FS), "{place}: {TOKIO_FS}");
    });
    assert!(files > 60, "only {files} files checked");
}
