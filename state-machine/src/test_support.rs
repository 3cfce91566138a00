//! A state machine for tests that only counts entries, and functions that create requests. Tests
//! can block its snapshots, and let its methods fail.

use std::io::{self, Cursor, Read};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex};

use bytes::Bytes;
use protocol::machine::entries::{Entry, EntryBatchBuilder, EntryHeader, EntryKind};
use protocol::machine::{
    Apply, Attach, BeginRestore, CommandResult, FinishRestore, Info, RestoreError, WriteRestore,
};

use crate::machine::attachment::MemoryAttachment;
use crate::machine::{LogId, Machine, MachineError, RestoreFailure};
use crate::server::host::Host;

pub(crate) const CLUSTER: u128 = 77;
pub(crate) const NODE: u64 = 5;

pub(crate) fn attach(boot: u64) -> Attach {
    Attach::new(CLUSTER, NODE, boot)
}

/// Returns a host to which boot 1 is attached.
pub(crate) fn attached<M: Machine, T>(machine: M) -> Host<M, T> {
    let mut host = Host::new(machine, Box::new(MemoryAttachment::default())).unwrap();
    host.attach(&attach(1)).unwrap().0.unwrap();
    host
}

/// Returns entries of this term. `-` is an entry without a command.
pub(crate) fn entries<C: AsRef<[u8]>>(term: u64, commands: &[C]) -> Vec<Entry> {
    let entry = |command: &C| {
        let (kind, command) = match command.as_ref() {
            b"-" => (EntryKind::Skip, Bytes::new()),
            command => (EntryKind::Command, Bytes::copy_from_slice(command)),
        };
        Entry { header: EntryHeader { kind, term, time_ms: 0, session: 0, sequence: 0 }, command }
    };
    commands.iter().map(entry).collect()
}

/// Returns a batch of boot 1 with these [`entries`].
pub(crate) fn batch<C: AsRef<[u8]>>(term: u64, first_index: u64, commands: &[C]) -> Apply {
    let mut builder = EntryBatchBuilder::new();
    for Entry { header, command } in entries(term, commands) {
        builder.push(&header, &command);
    }
    Apply { boot: 1, first_index, entries: builder.finish() }
}

pub(crate) fn done(text: &str) -> CommandResult {
    CommandResult::Done(Bytes::copy_from_slice(text.as_bytes()))
}

/// The calls of boot 1 that restore a snapshot.
impl<M: Machine, T> Host<M, T> {
    /// Writes all pieces. Returns the request that finishes the restore.
    pub(crate) fn upload(
        &mut self,
        at: LogId,
        pieces: &[Vec<u8>],
    ) -> Result<FinishRestore, RestoreError> {
        let begin =
            BeginRestore { boot: 1, applied_term: at.term, applied_index: at.index, level: None };
        let (restore, mut offset) = (self.begin_restore(&begin).unwrap()?.restore, 0);
        for piece in pieces {
            let (bytes, checksum) = (Bytes::from(piece.clone()), crc32c::crc32c(piece));
            let write = WriteRestore { boot: 1, restore, offset, bytes, checksum };
            offset = self.write_restore(&write).unwrap()?.offset;
        }
        Ok(FinishRestore { boot: 1, restore, snapshot_bytes: offset })
    }

    pub(crate) fn load(&mut self, at: LogId, pieces: &[Vec<u8>]) -> Result<Info, RestoreError> {
        let finish = self.upload(at, pieces)?;
        self.finish_restore(&finish).unwrap()
    }
}

#[derive(Default)]
pub(crate) struct TestMachine {
    pub(crate) applied: LogId,
    pub(crate) durable_index: u64,
    pub(crate) wants_snapshot: bool,
    pub(crate) is_quick: bool,
    /// The operation that fails, as on a full disk: `applying`, `syncing`, `beginning a restore` or
    /// `finishing a restore`.
    pub(crate) failing: &'static str,
    /// Number of calls of `abandon_restore`.
    pub(crate) abandoned: u32,
    pub(crate) control: Control,
}

/// The test's handle to a [`TestMachine`].
#[derive(Clone, Default)]
pub(crate) struct Control {
    held: Arc<()>,
    /// Blocks reads of snapshots while it is closed.
    pub(crate) gate: Arc<Gate>,
    /// Lets reads of snapshots fail.
    pub(crate) fails: Arc<AtomicBool>,
}

impl Control {
    /// Returns the number of pinned snapshots.
    pub(crate) fn pins(&self) -> usize {
        // Two references belong to the test and to the state machine.
        Arc::strong_count(&self.held) - 2
    }
}

/// Blocks threads while it is closed. Open at first.
#[derive(Default)]
pub(crate) struct Gate {
    is_closed: Mutex<bool>,
    opened: Condvar,
}

impl Gate {
    pub(crate) fn close(&self) {
        *self.is_closed.lock().unwrap() = true;
    }

    pub(crate) fn open(&self) {
        *self.is_closed.lock().unwrap() = false;
        self.opened.notify_all();
    }

    fn pass(&self) {
        drop(self.opened.wait_while(self.is_closed.lock().unwrap(), |closed| *closed).unwrap());
    }
}

/// Size of a snapshot. Each byte is the applied index.
pub(crate) const BODY_BYTES: usize = 600 << 10;

struct Body {
    bytes: Cursor<Vec<u8>>,
    control: Control,
}

impl Read for Body {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.control.gate.pass();
        if self.control.fails.load(Ordering::SeqCst) {
            return Err(io::Error::other("requested by the test"));
        }
        self.bytes.read(buffer)
    }
}

impl TestMachine {
    pub(crate) fn new(control: Control) -> TestMachine {
        TestMachine { control, ..TestMachine::default() }
    }

    fn attempt(&self, doing: &'static str) -> Result<(), MachineError> {
        if self.failing != doing {
            return Ok(());
        }
        Err(MachineError::storage(doing)(io::Error::from(io::ErrorKind::StorageFull)))
    }
}

impl Machine for TestMachine {
    fn name(&self) -> &'static str {
        "test"
    }

    fn applied(&self) -> LogId {
        self.applied
    }

    fn durable_index(&self) -> u64 {
        self.durable_index
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError> {
        self.attempt("applying")?;
        for entry in entries {
            self.applied = LogId { term: entry.header.term, index: self.applied.index + 1 };
        }
        Ok(vec![CommandResult::Skipped; entries.len()])
    }

    fn is_quick(&self) -> bool {
        self.is_quick
    }

    fn query(&self, _query: &Bytes) -> Result<CommandResult, MachineError> {
        Ok(CommandResult::Skipped)
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        self.attempt("syncing")?;
        self.durable_index = self.applied.index;
        Ok(())
    }

    fn snapshot(&self) -> Result<Box<dyn Read + Send>, MachineError> {
        let byte = u8::try_from(self.applied.index).unwrap();
        let bytes = Cursor::new(vec![byte; BODY_BYTES]);
        Ok(Box::new(Body { bytes, control: self.control.clone() }))
    }

    fn wants_snapshot(&self) -> bool {
        self.wants_snapshot
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        self.attempt("beginning a restore").map_err(RestoreFailure::CannotStore)
    }

    fn write_restore(&mut self, _bytes: &[u8]) -> Result<(), RestoreFailure> {
        Ok(())
    }

    fn finish_restore(&mut self, applied: LogId) -> Result<(), RestoreFailure> {
        self.attempt("finishing a restore")?;
        self.applied = applied;
        Ok(())
    }

    fn abandon_restore(&mut self) {
        self.abandoned += 1;
    }
}
