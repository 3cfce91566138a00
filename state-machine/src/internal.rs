//! What only Outrigger's own crates need. Any release can change it.

pub use crate::any_machine::AnyMachine;
pub use crate::host::orders::{OrderError, obey};
pub use crate::runs_once::{Observed, RunsOnce};
pub use crate::tables::sources::{
    Choices, Files, ImportTrial, ReturningRows, RowRequest, Sink, SourceError,
};
pub use crate::tables::{
    ExportError, Logged, PlannedEffect, SNAPSHOT_OF_TABLES, describe_writes, export, note_trial,
    share_base,
};
