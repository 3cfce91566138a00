//! What the state machine reported about itself when it was last attached.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use protocol::client::SubmitError;
use protocol::compat::{Capabilities, MachineRequest, Worded};
use protocol::internal::orders::{Answer, Order, Piece};
use protocol::machine::agenda::Agenda;
use protocol::machine::calls::Call;
use protocol::machine::surroundings::Surroundings;
use protocol::machine::timers::{Listing, Selection};
use protocol::machine::{
    CommandResult, Info, StateMachineServiceClient, Validate, ValidationResult,
};
use protocol::wire::MAX_DEADLINE;

use crate::consensus::Index;
use crate::deadline;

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
    /// What its program runs on. Empty if it reports nothing.
    pub(crate) surroundings: Arc<Surroundings>,
    /// The state survives a restart of the program. If a state machine does not say so, this is
    /// false until it has reported a durable entry.
    pub(crate) is_durable: bool,
    /// Why the program does not run, if its tables are attached without it.
    pub(crate) lacks_program: Option<Arc<str>>,
    /// What an operator must do, if its tables were not admitted at that time.
    pub(super) not_admitted: Option<Arc<str>>,
    /// Only the leader needs the agenda.
    pub(crate) is_agenda_wanted: Arc<AtomicBool>,
    /// From the last answer to a batch: an entry, and the agenda after it.
    pub(crate) agenda: Option<(Index, Agenda)>,
    /// The newest connection, and the boot number for its calls.
    pub(super) connection: Option<(StateMachineServiceClient, u64)>,
}

impl KnownMachine {
    pub(super) fn new(info: &Info, client: &StateMachineServiceClient, boot: u64) -> KnownMachine {
        KnownMachine {
            name: Some(info.name.clone()),
            wants_snapshot: info.wants_snapshot,
            validate_from_bytes: Some(info.validate_from_bytes),
            can: Capabilities::of(&info.name, &info.version),
            is_durable: info.durable_index > 0,
            connection: Some((client.clone(), boot)),
            ..KnownMachine::default()
        }
    }

    /// Whether the answer to the next batch shall have the agenda, and the traces. That
    /// costs a copy of the batch.
    pub(super) fn tells_agenda(&self) -> bool {
        self.can.takes_apply_call
            && self.can.has_agenda
            && (self.is_agenda_wanted.load(Ordering::Relaxed)
                || self.can.has_tables
                || self.surroundings.parts().next().is_some())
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
        let request = MachineRequest::Call(Call::Timers(*boot, selection)).into_query();
        let invalid = || "its answer is invalid".to_owned();
        Some(match client.query(deadline(limit), request).await.ok()?.ok()? {
            CommandResult::Done(bytes) => Listing::from_bytes(bytes).ok_or_else(invalid),
            CommandResult::Refused(why) => Err(String::from_utf8_lossy(&why).into_owned()),
            CommandResult::Skipped => Err(invalid()),
        })
    }

    /// Makes a call that its tables answer beside the commands. `None` if it has no tables, or does not answer now.
    pub(crate) async fn observe(&self, call: Call, limit: Duration) -> Option<Bytes> {
        let takes_it = self.can.has_tables && self.can.takes_observing_calls;
        let (client, _) = self.connection.as_ref().filter(|_| takes_it)?;
        match client.query(deadline(limit), MachineRequest::Call(call).into_query()).await {
            Ok(Ok(CommandResult::Done(answer))) => Some(answer),
            Ok(_) | Err(_) => None,
        }
    }

    /// Lets its tables end the attempts at effects that have limits. Waits at most for `limit`.
    pub(crate) async fn interrupt_effects(&self, limit: Duration) {
        let takes_it = self.can.has_tables;
        if let Some((client, boot)) = self.connection.as_ref().filter(|_| takes_it) {
            let piece = Piece::of(&Order::InterruptEffects(true).into_bytes(), 0, *boot);
            drop(
                client
                    .query(deadline(limit), MachineRequest::Call(Call::Order(piece)).into_query())
                    .await,
            );
        }
    }

    /// Lets its tables write a new file, or only asks whether they still have it. Returns why they are not purged.
    pub(crate) async fn purge(&self, writes: bool) -> Option<String> {
        let Some((client, boot)) = &self.connection else {
            return Some("the state machine is not attached".to_owned());
        };
        let request = MachineRequest::Call(Call::Order(Piece::of(
            &Order::Purge(writes).into_bytes(),
            0,
            *boot,
        )))
        .into_query();
        let answer = match client.query(deadline(MAX_DEADLINE), request).await {
            Ok(Ok(CommandResult::Done(piece))) => Piece::decode(piece).ok().map(|it| it.bytes),
            Ok(_) | Err(_) => None,
        };
        match answer.as_ref().and_then(|it| Answer::from_bytes(it.clone())) {
            Some(Answer::NotPurged(why)) => Some(why),
            _ if answer.is_some_and(|it| it.is_empty()) => None,
            Some(_) | None => Some("its state machine has ended, or does not answer".to_owned()),
        }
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
