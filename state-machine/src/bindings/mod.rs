//! Programs in any language as the state machine. `docs/machine-protocol.md` is for their authors.
//!
//! ```text
//!                               ┌▶ JSON lines ══ stdin, stdout ══ the program
//!  Host ─▶ Program (a Machine) ─┤
//!                               └▶ frames ══ Unix socket ══ the program
//! ```
//!
//! | module | content |
//! |---|---|
//! | [`program`] | the program as a `Machine`: sends it entries, starts it again when it fails |
//! | [`process`] | the conversation with a running program: requests, answers, deadlines |
//! | [`socket`] | waits for a program to connect to the Unix socket |
//! | `effect_workers` | further processes of the program, which perform its effects |
//! | `query_workers` | further processes of a program with tables, which answer its queries |
//! | `child` | the child process: its start and its end |
//! | [`executable`], `stderr` | why a file cannot run; what the program prints |
//! | `lock`, `processes` | ends an earlier copy of the program; the processes of the system |
//! | `running` | requests to a running program, and the checks of its answers |
//! | `message` | requests and answers; their encoding as JSON lines |
//! | `lines` | reads answers from standard output |
//! | `frame` | the encoding of requests and answers as frames |
//! | `snapshot` | the state as a stream of bytes |
//! | `late` | requests that may be answered after newer ones |
//! | `progress` | whether a silent program works or hangs |
//! | `timing` | time limits that follow the speed of the program; when it needs a snapshot |
//! | `failures` | the pause before the next start, and the entry that breaks the program |
//! | `failed_work` | the messages about timers and outcomes that fail |
//! | [`error`] | errors of a program |

pub mod error;
pub mod process;
pub mod program;
pub mod socket;

mod child;
pub(crate) mod effect_workers;
mod failed_work;
mod failures;
mod frame;
mod late;
mod lines;
mod lock;
mod message;
mod processes;
mod progress;
pub(crate) mod query_workers;
mod running;
mod snapshot;
mod stderr;
pub(crate) mod timing;

/// Finds the file of a program, and says why the system cannot run it.
pub mod executable {
    pub use crate::executable::{fault, find};
}

pub(crate) use child::PROGRAM_VARIABLE;
pub(crate) use lock::LOCK_FILE;
pub use message::{Answer, Encoding, Message, NoAnswer};

#[cfg(test)]
#[path = "../../examples/counter.rs"]
#[allow(dead_code, unreachable_pub, reason = "it is a program of its own")]
mod counter;
#[cfg(test)]
mod golden_tests;
