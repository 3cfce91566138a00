//! `outrigger`: all programs in one file.
//!
//! Called as `raft`, `member`, `state-machine` or `raft-client`, for example through a link, it is
//! that program. The supervisor starts the processes of a node this way.
//!
//! | module | content |
//! |---|---|
//! | `cli`, `help` | the commands; their groups in `--help` |
//! | `init` | writes a new project |
//! | `client` | finds the cluster for the commands of `raft-client` |
//! | `variables` | finds misspelt environment variables |
//! | `dev`, `cluster` | a cluster on this machine |
//! | `node` | a node of a cluster on several machines |
//! | `deploy` | sets up and changes such nodes through `ssh`; the flag `--remote` |
//! | `provision` | `new-key` and `copy-self` |
//! | `supervisor` | starts, restarts and stops the processes of nodes |
//! | `control` | requests from the other commands to a supervisor |
//! | `commands` | `kill`, `stop`, `start`, `add`, `logs`, `ps` |
//! | `save`, `maintenance`, `level` | `save`, `upgrade`, `level` |
//! | `past`, `scratch` | `as-of`, `bring-back` and `unpack`; a node with a past state from an archive |
//! | `data` | `import`, `purge`, and `bring-back` for tables |
//! | `import` | makes a backup from the keys of an etcd |
//! | `check` | finds programs whose copies differ |
//! | `readiness` | checks whether a cluster is ready, and why not |
//! | `sweeper` | removes temporary files, also after a kill |
//! | `ports`, `logs`, `signals`, `notify` | ports in use; log files; signals; messages to systemd |

mod check;
mod cli;
mod client;
mod cluster;
mod commands;
mod control;
mod data;
mod deploy;
mod dev;
mod help;
mod import;
mod init;
mod later_effects;
mod level;
mod logs;
mod maintenance;
mod node;
mod notify;
mod past;
mod places;
mod ports;
mod provision;
mod readiness;
#[cfg(test)]
#[path = "../../proof/tests/messages/recorded.rs"]
mod recorded;
mod save;
mod scratch;
mod signals;
mod supervisor;
mod sweeper;
mod variables;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use raft_client::command::LOCK_KEEPER;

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
            commands::eprint_line(&format!(
                "outrigger: {}",
                protocol::internal::system::NEEDS_LINUX
            ));
            ExitCode::from(2)
        }
        Some("raft") => raft::main(),
        Some("member") => member::main(),
        Some("state-machine") => state_machine::main(),
        Some("raft-client") => raft_client::command::main(&client::with_other_nodes(&arguments)),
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
