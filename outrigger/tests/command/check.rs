//! `outrigger check` finds programs whose copies differ, and accepts correct ones.

use std::fs;
use std::path::Path;
use std::process::Command;

const NUMBERS: &str = "5\n7\n-3\n";
const WORDS: &str = "pear\napple\nfig\nplum\n";

/// Returns whether the program passed, and the output.
fn check(commands: &str, program: &[&str]) -> (bool, String) {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("commands");
    fs::write(&file, commands).unwrap();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_outrigger"))
        .current_dir(root)
        .args(["check", "--write"])
        .arg(directory.path().join("shortest"))
        .arg("--commands")
        .arg(&file)
        .arg("--")
        .args(program)
        .output()
        .unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8(text).unwrap())
}

pub(crate) fn is_installed(program: &str) -> bool {
    let is_installed = Command::new(program).arg("--version").output().is_ok();
    if !is_installed {
        eprintln!("{program} is not installed: not tested");
    }
    is_installed
}

/// Checks that each bug is found by the expected trial.
fn find_bugs(language: &str, file: &str, commands: &str, bugs: &[(&str, &str)]) {
    if !is_installed(language) {
        return;
    }
    let file = format!("outrigger/tests/bugs/{file}");
    for (bug, expected) in bugs {
        let (passed, text) = check(commands, &[language, &file, bug]);
        assert!(!passed, "{bug} was not found:\n{text}");
        let failed = text.lines().find(|line| line.starts_with("FAIL")).unwrap_or_default();
        // A clock can also show in an earlier trial.
        assert!(failed.contains(expected) || *bug == "clock", "{bug}: {text}");
        assert!(text.contains("To repeat it: "), "{bug}: {text}");
    }
}

#[test]
fn clocks_and_random_numbers_are_found() {
    let bugs = [
        ("clock", "another time, time zone"),
        ("time-zone", "another time, time zone"),
        ("hidden-clock", "the same commands again"),
        ("random", "the same commands again"),
    ];
    find_bugs("python3", "bugs.py", NUMBERS, &bugs);
}

#[test]
fn wrong_states_are_found() {
    let bugs = [
        ("partial-snapshot", "continues from a snapshot"),
        ("double-apply", "started again"),
        ("late-refusal", "refused commands"),
    ];
    find_bugs("python3", "bugs.py", NUMBERS, &bugs);
}

#[test]
fn bugs_in_javascript_are_found() {
    let bugs = [
        ("lost-variable", "continues from a snapshot"),
        ("merged-restore", "replaces a later state"),
        ("local-date", "another time, time zone"),
    ];
    find_bugs("node", "bugs.js", NUMBERS, &bugs);
}

#[test]
fn bugs_in_perl_are_found() {
    let bugs =
        [("lost-batch", "3 commands in each request"), ("hash-order", "the same commands again")];
    find_bugs("perl", "bugs.pl", WORDS, &bugs);
}

#[test]
fn correct_programs_pass() {
    let transfers = "deposit ann 9\ntransfer ann bob 4\ntransfer bob ann 7\nnonsense\n";
    let statements = "CREATE TABLE t (a, b)\nINSERT INTO t VALUES (random(), datetime('now'))\n\
                      SELECT * FROM t\n";
    let cases = [
        ("python3", "examples/python/counter.py", NUMBERS),
        ("python3", "examples/python/bank.py", transfers),
        ("python3", "examples/python/sqlite.py", statements),
        ("node", "examples/node/counter.js", NUMBERS),
    ];
    for (language, file, commands) in cases {
        if is_installed(language) {
            let (passed, text) = check(commands, &[language, file]);
            assert!(passed, "{file}: {text}");
        }
    }
}

#[test]
fn command_that_breaks_the_program_is_named() {
    let (passed, text) = check("5\nfive\n", &["python3", "outrigger/tests/bugs/bugs.py", "clock"]);
    assert!(!passed && text.contains("fails at the command \"five\""), "{text}");
}
