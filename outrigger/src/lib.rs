//! `outrigger`: all programs in one file.
//!
//! Called as `raft`, `member`, `state-machine` or `raft-client`, for example through a link, it is
//! that program. The supervisor starts the processes of a node this way.
//!
//! The code has eight rooms. A room imports only from the rooms below it, and its `mod.rs` lists its files.
//!
//! | room | what a user does | commands |
//! |---|---|---|
//! | `cli` | types a command, or reads its help | all |
//! | `deploy` | brings a project to its hosts, through `ssh` | `deploy`, and the flag `--remote` |
//! | `nodes` | begins a project, and runs its nodes | `init`, `dev`, `node`, `new-key`, `copy-self` |
//! | `data` | moves rows in and out, or asks about the past | `import`, `export`, `purge`, `as-of`, `bring-back` |
//! | `backups` | keeps backups and archives, and restores them | `save`, `unpack`, `import-etcd`, and the flag `--load` |
//! | `upgrade` | tries and brings in a new version or release | `upgrade`, `check`, `level` |
//! | `supervisor` | looks after the processes on this machine | `kill`, `stop`, `start`, `add`, `logs`, `ps` |
//! | `os` | | what all rooms need from the operating system: files, ports, signals, the terminal |

mod backups;
mod cli;
mod data;
mod deploy;
mod nodes;
mod os;
#[cfg(test)]
#[path = "../../proof/tests/messages/recorded.rs"]
mod recorded;
mod supervisor;
mod upgrade;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use raft_client::command::LOCK_KEEPER;

use self::os::{output, sweeper, variables};
use self::supervisor::client;

/// Runs the program that the first argument names.
#[doc(hidden)]
pub fn main() -> ExitCode {
    protocol::release::set_commit(env!("BUILT_FROM_COMMIT"));
    let arguments: Vec<OsString> = std::env::args_os().collect();
    let name = arguments.first().and_then(|path| Path::new(path).file_name());
    let name = name.and_then(|name| name.to_str());
    // A supervisor has warned already.
    if matches!(name, Some("raft" | "member" | "state-machine" | "raft-client"))
        && std::env::var_os(protocol::settings::SUPERVISOR_VARIABLE).is_none()
    {
        variables::warn_of_misspelt(cli::definition);
    }
    if matches!(name, Some("raft" | "state-machine")) {
        return_free_memory();
    }
    match name {
        Some("raft" | "member" | "state-machine")
            if !protocol::internal::system::RUNS_PROCESSES =>
        {
            output::eprint_line(&format!("outrigger: {}", protocol::internal::system::NEEDS_LINUX));
            ExitCode::from(2)
        }
        Some("raft") => raft::main(),
        Some("member") => member::main(),
        Some("state-machine") => state_machine::main(),
        Some("raft-client") => raft_client::command::main(&client::with_local_key(
            client::with_other_nodes(&arguments),
        )),
        Some(LOCK_KEEPER) => raft_client::command::main(&arguments),
        Some(sweeper::NAME) => sweeper::main(),
        _ => cli::main(&arguments),
    }
}

/// An idle process would keep its large buffers. To return each at once would halve the rate of large
/// values. Without a thread, they only stay.
#[allow(clippy::disallowed_methods, reason = "the pause is the purpose")]
fn return_free_memory() {
    drop(std::thread::Builder::new().name("free-memory".to_owned()).spawn(|| {
        loop {
            std::thread::sleep(Duration::from_secs(5));
            mimalloc::collect(false);
        }
    }));
}
