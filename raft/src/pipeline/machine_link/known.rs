//! What the state machine reported about itself when it was last attached.

use std::time::Duration;

use bytes::Bytes;
use protocol::client::SubmitError;
use protocol::compat::Worded;
use protocol::machine::timers::{Listing, Selection};
use protocol::machine::{
    Capabilities, Info, QuestionError, StateMachineServiceClient, TablesError, Validate,
    ValidationResult,
};
use protocol::tables::functions::Functions;
use protocol::tables::live::Written;
use protocol::wire::{Json, MAX_DEADLINE};

use crate::deadline;
use crate::pipeline::digest_commits::MachineEvent;

/// Time for the check of a command.
const VALIDATE_TIMEOUT: Duration = Duration::from_secs(2);

/// The state machine of this node. Before the first attach, nothing is known.
#[derive(Clone, Debug, Default)]
pub struct KnownMachine {
    /// Type, for example `kv`.
    pub name: Option<String>,
    /// Whether the state machine asks for a snapshot.
    pub wants_snapshot: bool,
    /// Commands of at least this length must be validated.
    pub(crate) validate_from_bytes: Option<u64>,
    pub(crate) can: Capabilities,
    /// The state survives a restart of the program. A state machine in Rust may show that only after its first sync.
    pub(crate) is_durable: bool,
    /// The newest connection beside that for commands, and the boot number for its calls.
    pub(super) connection: Option<(StateMachineServiceClient, u64)>,
}

impl KnownMachine {
    pub(super) fn new(info: &Info, client: &StateMachineServiceClient, boot: u64) -> KnownMachine {
        KnownMachine {
            name: Some(info.name.clone()),
            wants_snapshot: info.wants_snapshot,
            validate_from_bytes: Some(info.validate_from_bytes),
            can: info.can,
            is_durable: info.is_durable,
            connection: Some((client.clone(), boot)),
        }
    }

    /// Takes what an answer says about the state machine.
    pub(super) fn follow(&mut self, event: &MachineEvent) {
        if let MachineEvent::Applied(applied) = event {
            self.wants_snapshot = applied.wants_snapshot;
            self.is_durable |= applied.durable_index > 0;
        } else if let MachineEvent::Repeated(repeated) = event {
            self.wants_snapshot = repeated.wants_snapshot;
        }
    }

    /// Refuses requests for the key-value store if this is another state machine. `cluster`: type
    /// of the cluster's state machine; empty until it is recorded.
    ///
    /// # Errors
    /// The reason, for the client.
    pub(crate) fn check_type(&self, for_kv: bool, cluster: &str) -> Worded<()> {
        let name = if cluster.is_empty() { self.name.as_deref() } else { Some(cluster) };
        match name {
            Some(name) if for_kv && !Capabilities::of_type(name).has_keys() => Err(format!(
                "the cluster runs the state machine \"{name}\", not the key-value store; use submit \
                 and query"
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// Whether this is another state machine than that of the cluster (empty if unknown).
    pub(crate) fn is_of_another_type(&self, cluster: &str) -> bool {
        !cluster.is_empty() && self.name.as_ref().is_some_and(|ours| ours != cluster)
    }

    /// Returns whether the state machine must check this command before it is proposed.
    pub(crate) fn validates(&self, command: &Bytes) -> bool {
        self.validate_from_bytes.is_some_and(|from_bytes| command.len() as u64 >= from_bytes)
    }

    /// Lists its timers and failed work. `None` if it does not answer now.
    pub(crate) async fn timers(
        &self,
        selection: Selection,
        limit: Duration,
    ) -> Option<Worded<Listing>> {
        let (client, boot) = self.connection.as_ref()?;
        match client.timers(deadline(limit), *boot, Json(selection)).await.ok()? {
            Ok(Json(listing)) => Some(Ok(listing)),
            Err(QuestionError::Declined(reason)) => Some(Err(reason)),
            Err(QuestionError::Access(_)) => None,
        }
    }

    fn tables(&self) -> Option<&(StateMachineServiceClient, u64)> {
        self.connection.as_ref().filter(|_| self.can.has_tables)
    }

    /// Returns the numbers of the functions of its program. `None` if it has no tables, or does not answer now.
    pub(crate) async fn functions(&self, with_queues: bool, limit: Duration) -> Option<Functions> {
        let (client, _) = self.tables()?;
        Some(client.functions(deadline(limit), with_queues).await.ok()?.ok()?.0)
    }

    /// Waits a while for writes beyond this count. `None` if it has no tables, or does not answer now.
    pub(crate) async fn await_writes(&self, count: u64, limit: Duration) -> Option<Written> {
        let (client, _) = self.tables()?;
        client.await_writes(deadline(limit), count).await.ok()?.ok()
    }

    /// Lets its tables end the attempts at effects that have limits. Waits at most for `limit`.
    pub(crate) async fn interrupt_effects(&self, limit: Duration) {
        if let Some((client, boot)) = self.tables() {
            drop(client.interrupt_effects(deadline(limit), *boot).await);
        }
    }

    /// Lets its tables write a new file, or only asks whether they still have it. Returns why they are not purged.
    pub(crate) async fn purge(&self, writes: bool) -> Option<String> {
        let Some((client, boot)) = &self.connection else {
            return Some("the state machine is not attached".to_owned());
        };
        let is_purged = if writes {
            client.purge(deadline(MAX_DEADLINE), *boot).await.map(|answer| answer.map(|()| true))
        } else {
            client.is_purged(deadline(MAX_DEADLINE), *boot).await
        };

        let reason = match is_purged {
            Ok(Ok(true)) => return None,
            Ok(Ok(false)) => "its state machine has restarted, or was restored, during the purge",
            Ok(Err(TablesError::Storage(reason))) => return Some(reason),
            Ok(Err(_)) | Err(_) => "its state machine has ended, or does not answer",
        };
        Some(reason.to_owned())
    }

    /// Lets the state machine check a command.
    ///
    /// # Errors
    /// Refused, or busy if the state machine does not answer. The command is not applied.
    pub async fn validate(&self, command: Bytes) -> Result<(), SubmitError> {
        let Some((client, boot)) = &self.connection else { return Ok(()) };
        let request = Validate { boot: *boot, command };
        match client.validate(deadline(VALIDATE_TIMEOUT), request).await {
            Ok(Ok(ValidationResult::Accepted)) => Ok(()),
            Ok(Ok(ValidationResult::Refused(reason))) => Err(SubmitError::Refused { reason }),
            Ok(Err(_)) | Err(_) => Err(SubmitError::Busy),
        }
    }
}
