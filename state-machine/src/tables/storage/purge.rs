//! This node's part of `outrigger purge`: the tables get a new file, without free pages and without a WAL.
//!
//! The copy applies nothing meanwhile. So the command takes one node after the other, and lets another node lead if that is long.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::PathBuf;

use protocol::large_file;

use super::Storage;
use super::copies::DIFFERED;
use super::vacuum::{TEMPORARY, Vacuum};
use crate::machine::MachineError;
use crate::tables::sql::{failure, free_bytes, searches};
use crate::tables::{reads::queries::used_bytes, sql::Sql};

const DOING: &str = "purging the tables";

impl Storage {
    /// Returns the new file. The inner error has left the tables as they were.
    pub(crate) fn purged(&mut self, writer: &Sql) -> Result<io::Result<PathBuf>, MachineError> {
        self.database.numbers.forget_failures();
        drop(self.aside.take().map(std::thread::JoinHandle::join));
        let differed = large_file::remove(&self.database.path.with_file_name(DIFFERED));
        if let Some(error) = differed.err().filter(|it| it.kind() != ErrorKind::NotFound) {
            return Ok(Err(error));
        }
        let copies = if searches::all(writer).map_err(failure(DOING))?.is_empty() { 1 } else { 2 };
        let bytes = copies * used_bytes(writer).map_err(failure(DOING))?.cast_unsigned();
        let needed = bytes + bytes / 4;
        if free_bytes(&self.database.path).is_some_and(|free| free < needed) {
            let mib = needed.div_ceil(1 << 20);
            let reason = format!("the new file of the tables needs {mib} MiB of free disk");
            return Ok(Err(io::Error::new(ErrorKind::StorageFull, reason)));
        }
        match Vacuum::begin(&self.database, File::sync_data).and_then(Vacuum::finish) {
            Ok(copy) => {
                // The copy is closed before it is used: to close a file drops the locks of all connections to it.
                let new = copy.path.with_file_name(format!("{TEMPORARY}purged"));
                fs::rename(&copy.path, &new).map_err(MachineError::storage(DOING))?;
                Ok(Ok(new))
            }
            Err(error @ MachineError::Damaged { .. }) => Err(error),
            Err(error) => Ok(Err(io::Error::other(error.to_string()))),
        }
    }
}
