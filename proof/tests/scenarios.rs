//! Checks `docs/internals/scenarios.md`, which lists failures and the tests for them. Every file
//! and test in it must exist.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// Number of rows in each part of the table. Each row names a test, or says why there is none. Rows
/// are never deleted.
const PARTS: [(char, usize); 9] = [
    ('G', 13),
    ('C', 21),
    ('S', 32),
    ('N', 11),
    ('P', 13),
    ('M', 30),
    ('K', 36),
    ('A', 63),
    ('X', 12),
];

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn table() -> String {
    fs::read_to_string(repository().join("docs/internals/scenarios.md")).expect("the table exists")
}

/// Returns the rows of the table: id and tests.
fn lines(table: &str) -> impl Iterator<Item = (&str, &str)> {
    table.lines().filter_map(|line| {
        let (id, rest) = line.strip_prefix("| ")?.split_once(" | ")?;
        let covered = rest.strip_suffix(" |")?.rsplit(" | ").next()?;
        id.ends_with(|last: char| last.is_ascii_digit()).then_some((id, covered))
    })
}

/// Returns everything in backticks that is a path of this repository.
fn references(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2).filter(|quoted| quoted.contains('/'))
}

/// Returns an error if the file or test does not exist.
fn error(reference: &str) -> Option<String> {
    let (file, test) = match reference.split_once("::") {
        Some((file, test)) => (file, Some(test)),
        None => (reference, None),
    };
    let path = repository().join(file);
    if test.is_none() {
        return (!path.exists()).then(|| format!("{reference}: there is no such file"));
    }
    let Ok(source) = fs::read_to_string(path) else {
        return Some(format!("{reference}: there is no such file"));
    };
    let is_there = test.is_some_and(|test| has_test(&source, test));
    (!is_there).then(|| format!("{reference}: the file has no such test"))
}

/// Whether the source contains an active test with exactly this name. Its attributes must be
/// directly above it; only comments may be in between.
fn has_test(source: &str, name: &str) -> bool {
    let lines: Vec<&str> = source.lines().map(str::trim).collect();
    let begins = [format!("fn {name}("), format!("async fn {name}(")];
    let is_it = |line: &str| begins.iter().any(|begin| line.starts_with(begin.as_str()));
    let functions = (0..lines.len()).filter(|at| is_it(lines[*at]));
    let mut attributes = functions.map(|at| {
        let above = lines[..at].iter().rev();
        above
            .take_while(|line| line.starts_with("#[") || line.starts_with("//"))
            .collect::<Vec<_>>()
    });
    attributes.any(|above| {
        let marked = above.iter().any(|line| is_test_attribute(line));
        marked && !above.iter().any(|line| line.starts_with("#[ignore"))
    })
}

/// Whether the line is `#[test]` or `#[tokio::test]`, with or without arguments.
fn is_test_attribute(line: &str) -> bool {
    ["#[test]", "#[tokio::test]"].contains(&line) || line.starts_with("#[tokio::test(")
}

#[test]
fn every_scenario_is_listed_once_and_covered() {
    let table = table();
    let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
    for (id, covered) in lines(&table) {
        *seen.entry(id).or_default() += 1;
        assert!(!covered.trim().is_empty(), "{id} has no test and no reason");
        let closed = ["Not covered:", "Nothing to test:", "the simulation"]
            .iter()
            .any(|words| covered.contains(words));
        assert!(closed || references(covered).next().is_some(), "{id} has no test and no reason");
    }
    for (part, count) in PARTS {
        for number in 1..=count {
            let id = format!("{part}{number}");
            assert_eq!(seen.remove(id.as_str()), Some(1), "{id} must be in the table once");
        }
    }
    assert!(seen.is_empty(), "unknown rows: {seen:?}");
}

#[test]
fn every_referenced_test_exists() {
    let table = table();
    let errors: Vec<String> = references(&table).filter_map(error).collect();
    assert!(errors.is_empty(), "docs/internals/scenarios.md:\n{}", errors.join("\n"));
    assert!(references(&table).count() > 200, "some rows were not read");
}

#[test]
fn missing_reference_is_reported() {
    assert!(error("raft/tests/no_such_file.rs").is_some());
    assert!(error("raft/tests/paper.rs::no_such_test").is_some());
    assert!(error("raft/tests/paper.rs::role").is_some(), "a helper is no test");
    assert!(error("scripts/no-such.sh").is_some());
}

#[test]
fn reference_needs_active_test_with_exact_name() {
    let source = "
        #[test]
        fn the_first_of_two() {}

        fn a_helper_below_a_test() {}

        #[tokio::test(flavor = \"multi_thread\")]
        // Why it is as it is.
        async fn one_that_waits() {}

        #[test]
        #[ignore]
        fn one_that_never_runs() {}

        // fn in_a_comment() {}
        #[cfg(test)]
        fn only_built_for_tests() {}
    ";
    for (name, counts) in [
        ("the_first_of_two", true),
        ("one_that_waits", true),
        ("first_of_two", false),
        ("the_first", false),
        ("a_helper_below_a_test", false),
        ("one_that_never_runs", false),
        ("in_a_comment", false),
        ("only_built_for_tests", false),
    ] {
        assert_eq!(has_test(source, name), counts, "{name}");
    }
}
