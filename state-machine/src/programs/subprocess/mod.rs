//! A program in any language, as a child process. `docs/own-state/protocol.md` is for its authors.
//!
//! ```text
//!   with_tables ─┐             ┌▶ JSON lines ══ stdin, stdout ══ the program
//!                ├─▶ Instance ─┤
//!   own_state ───┘             └▶ frames ══ Unix socket ══ the program
//! ```
//!
//! Nothing here is a `Machine`, because nothing here keeps a state: that is the job of the two rooms on the left.
//!
//! | module | content |
//! |---|---|
//! | `instance` | starts the needed version, greets it, and starts it again when it fails |
//! | `failures` | the pause before the next start, and the entry that breaks the program |
//! | `recycling`, `usage`, `scarcity` | when a process is replaced for a leak; the memory and the files that it has taken; what its machine has left |
//! | `starts` | lets only a few workers start at a time |
//! | `running` | requests to a running program, and the checks of its answers |
//! | `launcher`, `performer` | the traits by which simulations replace the processes |
//! | `effect_workers` | further processes of the program, which perform its effects |
//! | `shared_effects` | further processes, each of which performs many effects at a time |
//! | `job` | an attempt at an effect for one of these processes, how it is stopped, and how it has ended |
//! | `process` | the conversation with a running program: requests, answers, deadlines |
//! | `socket` | waits for a program to connect to the Unix socket |
//! | `child`, `stderr` | the child process: its start, its end, and what it prints |
//! | `lock`, `processes` | ends an earlier copy of the program; the processes of the system |
//! | `message` | requests and answers; their encoding as JSON lines |
//! | `lines` | reads answers from standard output |
//! | `frame` | the encoding of requests and answers as frames |
//! | `late` | requests that may be answered after newer ones |
//! | `progress` | whether a silent program works or hangs |
//! | `limits` | the limits for times and lengths |
//! | `error` | errors of a program |

mod child;
pub(crate) mod effect_workers;
pub(crate) mod error;
mod failures;
mod frame;
pub(crate) mod instance;
pub(crate) mod job;
mod late;
pub(crate) mod launcher;
pub(crate) mod limits;
mod lines;
pub(crate) mod lock;
pub(crate) mod message;
pub(crate) mod performer;
pub(crate) mod process;
pub(crate) mod processes;
mod progress;
pub(crate) mod recycling;
pub(crate) mod running;
mod scarcity;
pub(crate) mod shared_effects;
pub(crate) mod socket;
pub(crate) mod starts;
mod stderr;
mod usage;

pub use child::CommandLine;
pub(crate) use child::PROGRAM_VARIABLE;
pub use error::ProgramError;
pub(crate) use instance::{Instance, Open, not_running};
pub use launcher::Launcher;
pub(crate) use message::Request;
pub use message::{Answer, Message};
pub use performer::Performer;
pub use running::Conversation;
pub use socket::{SOCKET_VARIABLE, SocketLauncher};

#[cfg(test)]
#[path = "../../../examples/counter.rs"]
#[allow(dead_code, unreachable_pub, reason = "it is a program of its own")]
mod counter;
#[cfg(test)]
mod golden_tests;
