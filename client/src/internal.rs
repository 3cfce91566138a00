//! What only Outrigger's own crates need. Any release can change it.

use std::ffi::OsString;
use std::process::ExitCode;

pub use crate::command::results::{Each, LogSource, ReadResults};
use crate::command::{ReadArchive, run_with};

/// Like [`main`](crate::command::main), in a program that can read archives, and the results in a log.
#[inline]
pub fn main(
    arguments: &[OsString],
    read_archive: ReadArchive,
    read_results: ReadResults,
) -> ExitCode {
    run_with(arguments, read_archive, Some(read_results))
}

/// Whether the command goes to the default endpoint, and any other node of that cluster could answer it.
pub fn can_leave_default_node(arguments: &[OsString]) -> bool {
    crate::command::can_leave_default_node(arguments)
}
