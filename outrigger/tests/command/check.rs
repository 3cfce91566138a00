//! `outrigger check` finds programs whose copies differ, and accepts correct ones.

use std::fs;
use std::path::Path;

use super::processes::{WRAPPER, script};
use super::programs::{PROGRAM, edit};
use crate::harness::cluster::Cluster;
use crate::harness::command::{is_installed, outrigger};

const NUMBERS: &str = "5\n7\n-3\n";
/// So many that two processes of Perl never give them the same order.
const WORDS: &str = "a\nb\nc\nd\ne\nf\ng\nh\ni\nj\nk\nl\nm\nn\no\np\nq\nr\ns\nt\n";

/// Returns whether the program passed, and the output.
fn check(commands: &str, program: &[&str]) -> (bool, String) {
    check_with(commands.as_bytes(), &[&["--"], program].concat())
}

fn check_with(commands: &[u8], arguments: &[&str]) -> (bool, String) {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("commands");
    fs::write(&file, commands).unwrap();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let output = outrigger()
        .current_dir(root)
        .args(["check", "--write"])
        .arg(directory.path().join("shortest"))
        .arg("--commands")
        .arg(&file)
        .args(arguments)
        .output()
        .unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8(text).unwrap())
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
fn slow_clocks_and_random_numbers_are_found() {
    let bugs = [
        ("clock", "another time, time zone"),
        ("time-zone", "another time, time zone"),
        ("hidden-clock", "the same commands again"),
        ("random", "the same commands again"),
    ];
    find_bugs("python3", "bugs.py", NUMBERS, &bugs);
}

#[test]
fn slow_wrong_states_are_found() {
    let bugs = [
        ("partial-snapshot", "continues from a snapshot"),
        ("double-apply", "started again"),
        ("late-refusal", "refused commands"),
    ];
    find_bugs("python3", "bugs.py", NUMBERS, &bugs);
}

#[test]
fn slow_bugs_in_javascript_are_found() {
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

fn assert_pass(language: &str, programs: &[(&str, &str)]) {
    if is_installed(language) {
        for (file, commands) in programs {
            let (passed, text) = check(commands, &[language, file]);
            assert!(passed, "{file}: {text}");
        }
    }
}

#[test]
fn slow_correct_programs_pass() {
    let transfers = "deposit ann 9\ntransfer ann bob 4\ntransfer bob ann 7\nnonsense\n";
    let statements = "CREATE TABLE t (a, b)\nINSERT INTO t VALUES (random(), datetime('now'))\n\
                      SELECT * FROM t\n";
    let cases = [
        ("examples/python/counter.py", NUMBERS),
        ("examples/python/bank.py", transfers),
        ("examples/python/sqlite.py", statements),
    ];
    assert_pass("python3", &cases);
    assert_pass("node", &[("examples/node/counter.js", NUMBERS)]);
}

#[test]
fn command_that_breaks_the_program_is_named() {
    if !is_installed("python3") {
        return;
    }
    let (passed, text) = check("5\nfive\n", &["python3", "outrigger/tests/bugs/bugs.py", "clock"]);
    assert!(!passed && text.contains("fails at the command \"five\""), "{text}");
}

#[test]
fn commands_are_read_however_the_file_was_saved() {
    let windows = "\u{feff}five\r\n\r\n";
    let utf16: Vec<_> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let cluster = Cluster::new();
    let settings = edit(&cluster, "before_command() { exit 1; }");
    for (file, command) in
        [(windows.as_bytes(), "five"), (&utf16, "five"), (b"\nf\xfcnf", r"f\xfcnf")]
    {
        let (_, text) = check_with(file, &["--", "sh", PROGRAM, &settings]);
        assert!(text.contains(&format!("fails at the command \"{command}\".")), "{text}");
        assert_eq!(text.contains("Line 2 of"), command != "five", "{text}");
    }
}

#[test]
fn slow_check_says_if_all_commands_were_refused() {
    if is_installed("python3") {
        let (passed, text) = check("5 \n", &["python3", "examples/python/counter.py"]);
        assert!(passed && text.contains(r#""5 " was refused: not a number"#), "{text}");
    }
}

#[test]
fn reason_why_a_state_is_not_saved_is_shown() {
    let cluster = Cluster::new();
    let settings = edit(&cluster, "can_save() { echo 'TypeError: a set' >&2; exit 1; }");
    let (_, text) = check("sell", &["sh", PROGRAM, &settings]);
    assert!(text.contains("cannot save its state") && text.contains("TypeError: a set"), "{text}");
}

#[test]
fn state_machine_in_rust_is_checked() {
    let (cluster, commands) = (Cluster::new(), b"PUT a 1\nGET a\nnonsense\n");
    let (passed, text) = check_with(commands, &["--executable", &script(&cluster, WRAPPER)]);
    assert!(passed && text.contains("They refused 1 of 3 commands"), "{text}");
    let other = WRAPPER.replace(
        "\"$@\"",
        "\"$@\" --machine=$([ \"$LANG\" = tr_TR.UTF-8 ] && echo register || echo memory-kv)",
    );
    let (passed, text) = check_with(b"GET a", &["--executable", &script(&cluster, &other)]);
    assert!(!passed && text.contains("FAIL  another time"), "{text}");
}

#[test]
fn type_that_the_helper_file_does_not_support_fails() {
    if !is_installed("python3") {
        return;
    }
    let released = r#"return {"error": "done, but the result is not JSON: set"}"#;
    for (body, verdict, expected) in [
        ("self.state = {1}", "unsupported type", "set in self.state"),
        ("return {1}", "fails", "the result is not JSON"),
        (released, "unsupported type", "not JSON"),
    ] {
        let program = format!(
            "from outrigger import *\nclass M(Machine):\n def apply(self, *_): {body}\nrun(M())"
        );
        let (passed, text) =
            check("a\n", &["env", "PYTHONPATH=examples/python", "python3", "-c", &program]);
        assert!(!passed && text.contains(verdict) && text.contains(expected), "{text}");
    }
}
