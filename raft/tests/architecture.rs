//! Checks the sources: the consensus core does no I/O, imports point down, and durable files are not
//! written with `tokio::fs`.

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

/// The modules, from the ground to the top.
const LAYERS: &str = "consensus wal command session snapshots membership backoff fatal activity \
                      decisions counters pipeline network offline settings process main lib";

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
fn no_module_imports_from_a_higher_one() {
    let layer = |module: &str| LAYERS.split(' ').position(|layer| layer == module);
    each_line(source(), &|line, place| {
        let file = place.strip_prefix(source().to_str().unwrap()).unwrap();
        let ours = file.split(['/', '.']).nth(1).and_then(layer);
        assert!(ours.is_some(), "{place}: add this module to LAYERS");
        let code = line.split("//").next().unwrap();
        for path in code.split("crate::").skip(1) {
            let names = path.split(|c: char| !c.is_alphanumeric() && c != '_');
            let names: Vec<_> = names.filter(|name| !name.is_empty()).collect();
            let modules = if path.starts_with('{') { &names[..] } else { &names[..1] };
            assert!(modules.iter().all(|module| layer(module) <= ours), "{place}: {line}");
            // These two also have paths that lead to higher modules.
            if let [module @ ("snapshots" | "membership"), inner, ..] = names[..] {
                let inner = source().join(module).join(inner);
                assert!(inner.exists() || inner.with_extension("rs").exists(), "{place}: {line}");
            }
        }
    });
}

#[test]
fn durable_files_are_not_written_with_tokio() {
    let files = each_line(source(), &|line, place| {
        assert!(!line.contains(TOKIO_FS), "{place}: {TOKIO_FS}");
    });
    assert!(files > 60, "only {files} files checked");
}
