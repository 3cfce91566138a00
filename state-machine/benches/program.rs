//! Measures how fast a program in another process applies entries.
//!
//! Run it with `cargo bench -p state-machine --bench program`. It takes about 10 seconds.
//!
//! Two counters apply commands of one byte: `examples/python/counter.py` reads lines, and
//! `examples/counter.rs` reads frames. One batch is in flight at a time. A batch of one entry shows
//! the time for one command.
#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a program for people at a terminal")]

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use protocol::machine::entries::Entry;
use state_machine::Program;
use state_machine::machine::Machine;
use state_machine::machine::attachment::Attachment;
use state_machine::programs::subprocess::{CommandLine, Launcher, SOCKET_VARIABLE, SocketLauncher};

#[path = "../examples/counter.rs"]
#[allow(unreachable_pub, reason = "it is a program of its own")]
mod counter;

const TIME: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(10);

fn main() {
    if std::env::var_os(SOCKET_VARIABLE).is_some() {
        // The second measurement has started this process as its program.
        return counter::main().unwrap();
    }
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let command_line = |command| CommandLine { command, lock: directory.join("program.lock") };
    println!("{:>14} {:>14} {:>12} {:>12}", "program", "entries/batch", "entries/s", "µs/batch");
    if Command::new("python3").arg("--version").output().is_ok() {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/python/counter.py");
        let launcher = command_line(vec!["python3".into(), script.into()]);
        measure("lines, Python", launcher, directory);
    } else {
        println!("{:>14} skipped: python3 is not installed", "lines, Python");
    }
    let program = command_line(vec![std::env::current_exe().unwrap().into()]);
    let launcher = SocketLauncher::listen(directory, Some(program), LIMIT).unwrap();
    measure("frames, Rust", launcher, directory);
}

fn measure(name: &str, launcher: impl Launcher, directory: &Path) {
    let mut program = Program::new(launcher, directory, LIMIT).unwrap();
    program.start(&Attachment { cluster: 1, node: 1, boot: 1 }).unwrap();
    for batch_entries in [1_u32, 16, 256, 4096] {
        let entries = vec![Entry::with_command("1"); batch_entries as usize];
        let (mut batches, start) = (0, Instant::now());
        while start.elapsed() < TIME {
            program.apply(&entries).unwrap();
            batches += 1;
        }
        let seconds = start.elapsed().as_secs_f64();
        let per_second = f64::from(batches * batch_entries) / seconds;
        let batch_us = seconds * 1e6 / f64::from(batches);
        println!("{name:>14} {batch_entries:>14} {per_second:>12.0} {batch_us:>12.1}");
    }
}
