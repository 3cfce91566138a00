//! The state machine process: the real host and key-value store, over a simulated disk. In some
//! runs, the store is a program behind the real `Program`.

mod any;
mod disk;
mod engine;
mod performer;
mod program;
mod shelf;
mod tables;
mod workflow;

use std::sync::Arc;

use bytes::Bytes;
use protocol::kv::command::{Command, decode_value};
use protocol::machine::CommandResult;
use state_machine::kv::Kv;
use state_machine::machine::attachment::Attachment;
use state_machine::machine::hosted::AnyMachine as Boxed;
use state_machine::machine::{Comparable, MachineError};
use state_machine::server::host::{Host, PinnedSnapshot};

use self::any::{AnyMachine, HostedMachine};
pub use self::disk::{MachineDisk, MachineFault};
pub use self::engine::{MachineState, Past, SharedState, WorldEngine};
pub use self::performer::{Attempts, Begun, EFFECT_FAULTS, LOST_ATTEMPTS};
use self::program::new_program;
pub use self::program::{Called, PROGRAM_FAULTS, Script, breaks_at};
pub use self::shelf::{BREAKING_VERSION, FIRST_VERSION, Shelf, UNFIT_VERSION};
pub use self::tables::is_bad_luck;

/// Identifies the receiver of an answer: start number of raft, and attachment.
pub type Ticket = (u64, u64);

pub struct MachineProcess {
    pub host: Host<HostedMachine, Ticket>,
    /// The snapshot that is being read.
    pub pinned: Option<Arc<PinnedSnapshot>>,
    view: SharedState,
    disk: MachineDisk,
}

impl MachineProcess {
    /// Starts with the data on the disk. With a script, the state machine is a program.
    ///
    /// # Errors
    /// The disk returns an error.
    pub fn start(disk: &MachineDisk, script: Option<&Script>) -> Result<Self, MachineError> {
        let view = SharedState::default();
        let setting = script.map(|script| (script.clone(), disk.clone(), view.clone()));
        let machine = match script {
            Some(script) => new_program(script, disk, &view)?,
            None => Boxed::new(Kv::new(WorldEngine::open(disk.clone(), view.clone())?)),
        };
        let host = Host::new(HostedMachine(AnyMachine(machine, setting)), Box::new(disk.clone()))?;
        Ok(Self { host, pinned: None, view, disk: disk.clone() })
    }

    pub fn state(&self) -> MachineState {
        self.view.get()
    }

    /// Returns the index of the last applied entry, and the digest of the state there.
    pub fn place(&self) -> (u64, u64) {
        (self.host.machine().applied().index, self.state().digest)
    }

    /// Returns the checksum of the rows of its tables. That takes long.
    pub fn rows(&self) -> Option<u64> {
        Comparable::checksum(self.host.machine().comparable().ok()??).ok()
    }

    /// Returns whether each timer in its tables has fired exactly once.
    pub fn has_fired_all(&self) -> bool {
        let answer = self.host.hosted().0.0.query(&tables::wrong_timers());
        matches!(answer, Ok(CommandResult::Done(rows)) if rows.starts_with(br#"{"rows":[[0]]"#))
    }

    /// Returns how many workflows are wrong or have not ended, how many are done, and how many cancelled.
    pub fn workflow_counts(&self) -> Option<[u64; 3]> {
        let Ok(CommandResult::Done(json)) =
            self.host.hosted().0.0.query(&workflow::workflow_counts())
        else {
            return None;
        };
        serde_json::from_value(
            serde_json::from_slice::<serde_json::Value>(&json).ok()?["rows"][0].take(),
        )
        .ok()
    }

    /// Returns each entry that has left its luck in the tables, and that luck.
    pub fn lucks(&self) -> Vec<(u64, u64)> {
        let Ok(CommandResult::Done(json)) = self.host.hosted().0.0.query(&tables::lucks()) else {
            panic!("the tables do not answer");
        };
        let mut answer: serde_json::Value = serde_json::from_slice(&json).expect("it is JSON");
        serde_json::from_value(answer["rows"].take()).expect("they are pairs of numbers")
    }

    /// Returns the cluster and node that own the data.
    pub fn attachment(&self) -> Option<Attachment> {
        self.disk.attachment()
    }

    pub fn value(&self, key: &str) -> Option<Bytes> {
        let get = Command::Get { key: Bytes::copy_from_slice(key.as_bytes()) };
        let query = get.encode().expect("a short key");
        match self.host.machine().query(&query) {
            Ok(CommandResult::Done(bytes)) => decode_value(&bytes).expect("an answer to GET"),
            other => panic!("no answer to GET: {other:?}"),
        }
    }
}

impl Drop for MachineProcess {
    fn drop(&mut self) {
        self.disk.cut_tables();
    }
}
