//! The contract between `raft` and a state machine: [`StateMachineService`], its types and its limits.
//!
//! One `raft` process at a time uses a state machine. The process with the highest boot counter wins; older
//! ones are fenced ([`AccessError::Fenced`]).
//!
//! `raft` keeps two connections:
//!
//! | connection | begins with | carries |
//! |---|---|---|
//! | for commands | [`attach`](StateMachineService::attach) | the calls that change the state, or must follow a change directly, as the reads of a machine without tables do |
//! | beside it | [`attach_beside`](StateMachineService::attach_beside) | pings, the reads of tables, and the calls that wait for news |
//!
//! `raft` sends the calls on the first connection in their order, so one thread can read them, carry them out and answer them in turn.
//! Only a checksum is answered later, from another thread.
//! A snapshot has a third connection.
//!
//! A user's executable in Rust is a server of this contract, and it is not rebuilt with each release. So the contract
//! [grows](crate::wire#how-a-contract-grows) only at its ends: a new method comes last, whichever connection it takes. "How to add a call" in
//! `CONTRIBUTING.md` has the steps. Such an executable implements the trait `Machine` of the crate `state-machine`.
//!
//! Indexes and terms refer to the Raft log; 0 means "none yet".

pub mod agenda;
mod capabilities;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod decisions;
pub mod entries;
mod errors;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod failure;
mod messages;
mod service;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod snapshot;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod surroundings;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod timers;
mod transfer;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod versions;

pub use self::capabilities::{Capabilities, MachineKind};
pub use self::errors::{
    AccessError, ApplyError, AttachError, QueryError, QuestionError, RestoreError, SnapshotError,
    TablesError,
};
pub use self::messages::{
    Applied, Apply, Attach, CommandResult, Discard, Info, LogId, Notice, Notify, ProgramInfo,
    Reads, Trace, Validate, ValidationResult,
};
pub use self::service::{
    StateMachineService, StateMachineServiceClient, StateMachineServiceRequest,
    StateMachineServiceResponse, connect, serve,
};
pub use self::transfer::{
    BeginRestore, BeginSnapshot, FinishRestore, ReadSnapshot, Restoring, SnapshotChunk,
    SnapshotInfo, WriteRestore,
};

/// Most [`apply`](StateMachineService::apply) calls in flight.
pub const MAX_APPLIES_IN_FLIGHT: usize = 4;

/// Type of the built-in key-value store, as in [`Info::name`].
pub const KV_TYPE: &str = "kv";

/// Type of every external program, as in [`Info::name`].
pub const PROGRAM_TYPE: &str = "program";

/// Most commands that `raft` puts into a batch for an external program.
pub const MAX_PROGRAM_BATCH_COMMANDS: usize = 256;

/// Longest chunk of a snapshot in one call, in bytes (256 KiB).
pub const MAX_CHUNK_BYTES: usize = 256 << 10;

/// Longest query, and longest answer to a command or query, in bytes (2 MiB).
pub const MAX_RESULT_BYTES: usize = 2 << 20;
