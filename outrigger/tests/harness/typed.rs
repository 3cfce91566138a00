//! Runs `raft-client` as a command.

use std::io::Write;
use std::path::Path;
use std::process::Stdio;

use raft_client::Endpoint;
use serde_json::Value;

use super::process::{called, key_file};

pub(crate) struct Run {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Run {
    #[track_caller]
    pub(crate) fn fails(&self, code: i32, reason: &str) {
        assert_eq!(self.code, Some(code), "{}{}", self.out, self.err);
        assert!(self.err.contains(reason), "{reason:?} is missing in: {}", self.err);
    }

    pub(crate) fn json(&self) -> Value {
        assert_eq!(self.out.lines().count(), 1, "{}{}", self.out, self.err);
        serde_json::from_str(&self.out).unwrap_or_else(|error| panic!("{error}: {}", self.out))
    }
}

/// Runs the command in a directory.
pub(crate) fn client(directory: &Path, words: &[&str]) -> Run {
    client_with_input(directory, words, &[])
}

/// Runs the command with these bytes as standard input.
pub(crate) fn client_with_input(directory: &Path, words: &[&str], input: &[u8]) -> Run {
    let mut command = called("raft-client");
    command.current_dir(directory).args(words);
    command.env("OUTRIGGER_KEY_FILE", key_file().path());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut running = command.spawn().unwrap();
    // A run that reads no input may have exited already.
    drop(running.stdin.take().unwrap().write_all(input));
    let output = running.wait_with_output().unwrap();
    Run {
        code: output.status.code(),
        out: String::from_utf8(output.stdout).unwrap(),
        err: String::from_utf8(output.stderr).unwrap(),
    }
}

/// Runs the command against these nodes.
pub(crate) fn ask(endpoints: &[Endpoint], words: &[&str]) -> Run {
    let list: Vec<_> = endpoints.iter().map(Endpoint::to_string).collect();
    let list = format!("--endpoints={}", list.join(","));
    client(Path::new("/"), &[&[list.as_str()], words].concat())
}

/// Runs the command, which must succeed. Returns its output without the line end.
pub(crate) fn succeed(endpoints: &[Endpoint], words: &[&str]) -> String {
    let run = ask(endpoints, words);
    assert_eq!((run.code, run.err.as_str()), (Some(0), ""), "{words:?}: {}", run.out);
    run.out.strip_suffix('\n').unwrap().to_owned()
}
