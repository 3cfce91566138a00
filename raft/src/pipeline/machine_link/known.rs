//! What the state machine reported about itself when it was last attached.

use std::time::Duration;

use bytes::Bytes;
use protocol::client::SubmitError;
use protocol::machine::{Info, KV_TYPE, StateMachineServiceClient, Validate, ValidationResult};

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
    /// The newest connection, and the boot number for its calls.
    pub(super) connection: Option<(StateMachineServiceClient, u64)>,
}

impl KnownMachine {
    pub(super) fn new(info: &Info, client: &StateMachineServiceClient, boot: u64) -> KnownMachine {
        KnownMachine {
            name: Some(info.name.clone()),
            wants_snapshot: info.wants_snapshot,
            validate_from_bytes: Some(info.validate_from_bytes),
            connection: Some((client.clone(), boot)),
        }
    }

    /// Refuses requests for the key-value store if this is another state machine. `cluster`: type
    /// of the cluster's state machine; empty until it is recorded.
    ///
    /// # Errors
    /// The reason, for the client.
    pub fn check_type(&self, for_kv: bool, cluster: &str) -> Result<(), String> {
        let name = if cluster.is_empty() { self.name.as_deref() } else { Some(cluster) };
        match name {
            Some(name) if for_kv && name != KV_TYPE => Err(format!(
                "the cluster runs the state machine \"{name}\", not the key-value store; use submit \
                 and query"
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// Whether this is another state machine than that of the cluster (empty if unknown).
    pub fn is_of_another_type(&self, cluster: &str) -> bool {
        !cluster.is_empty() && self.name.as_ref().is_some_and(|ours| ours != cluster)
    }

    /// Returns whether the state machine must check this command before it is proposed.
    pub fn validates(&self, command: &Bytes) -> bool {
        self.validate_from_bytes.is_some_and(|from_bytes| command.len() as u64 >= from_bytes)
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
