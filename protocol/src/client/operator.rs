//! Version 2 of [`Service::Health`]: calls for the command line, in JSON.
//!
//! A new call is a new variant of [`Request`], and a new field has a default. A node refuses a call
//! that it does not know, and keeps the connection.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::access::Change;
use super::archive::ArchiveNote;
use super::backups::BackupNote;
use crate::compat::Worded;
use crate::machine::decisions::Decision;
use crate::machine::timers::{Listing, Selection};
use crate::machine::versions::Version;
use crate::tables::lineage::{Commit, Succession};
use crate::wire::{self, Credentials, Endpoint, Hello, Service};

/// A client whose lowest version is at least this speaks [`OperatorService`].
pub const VERSION: u8 = 2;

/// Only `raft` implements it.
#[tarpc::service]
pub trait OperatorService {
    /// Takes a [`Request`] and returns its answer, both in JSON. The error is text for operators.
    async fn call(request: String) -> Worded<String>;
}

/// A call. All except `Calls`, `Describe`, `Timers`, `Brakes`, `Lineage`, `Rollout` and `History` without a limit need the rights of an operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "call", rename_all = "kebab-case")]
#[non_exhaustive]
#[allow(missing_docs, reason = "each variant explains its fields")]
pub enum Request {
    /// Says in words what the committed entries from `from` on are, except commands of clients.
    /// Returns [`Described`].
    Describe { from: u64 },
    /// Lets the leader remove a node that does not answer, also below the minimum of voters.
    Remove { node: u64 },
    /// Tells how a backup of this schedule has ended.
    NoteBackup { schedule: String, note: BackupNote },
    /// The schedule has ended.
    ForgetBackups { schedule: String },
    /// Takes a snapshot even without a leader. Returns its last index.
    StaleSnapshot,
    /// A node asks its leader for help.
    Plea { node: u64, plea: Plea },
    /// Lets the leader accept the results of a replay. Returns whether it has waited for that.
    /// With `unchecked`, the results of this version are no longer checked.
    Recompute { unchecked: bool },
    /// Lists timers and failed work, once the entry `after` is applied. Returns [`Timers`].
    Timers { selection: Selection, after: u64 },
    /// Lets the leader run this failed work again. Returns the index of the last event.
    RetryWork { ids: Vec<String> },
    /// Lets the leader drop this failed work. Returns the index of the last event.
    DropWork { ids: Vec<String> },
    /// Lets all copies of a program's tables run this statement. Returns its `rows`, `columns` and `changes`.
    WriteSql { statement: String },
    /// Returns the [`Access`](super::access::Access) that this node enforces.
    Access,
    /// Returns the names of the program's commands and queries, or `None` if the node cannot know them.
    Calls,
    /// Writes this change into the log. Returns its index.
    ChangeAccess { change: Change },
    /// Writes into the log that `user` passes this objection of a trial. Returns the index of the entry.
    ForceUpgrade { version: Version, user: String, objection: String },
    /// Returns a [`Stretch`](super::archive::Stretch) of the log, without waiting. 0 asks for its end.
    Entries { from: u64 },
    /// Returns each [`VersionFile`](super::archive::VersionFile) of this version.
    VersionFiles { version: Version },
    /// Returns a piece of such a file, as [`Base64`](super::archive::Base64).
    ReadVersion { version: Version, path: PathBuf, offset: u64 },
    /// Tells what the archive of this schedule can restore. Without a note, it only asks. Returns the
    /// note before, if there is one.
    NoteArchive { schedule: String, note: Option<ArchiveNote> },
    /// Returns how much history the store keeps. With a limit, the leader sets that first.
    History { limit_mib: Option<u64> },
    /// Returns what a rollout must wait for at this node, if anything.
    Rollout,
    /// Lets the leader write an edit of a program's tables. The edit and the answer are internal.
    Edit { edit: super::archive::Base64 },
    /// Lets this node remove from its tables and its sessions what was deleted up to this entry.
    PurgeState { entry: u64 },
    /// After that, lets this node replace its log and its snapshots by one snapshot that has this entry.
    PurgeLog { entry: u64, waits_for_archives: bool },
    /// Returns the numbers of the functions that the program of this node has run. The answer is internal.
    Functions,
    /// Returns the pauses and the versions to go back to. The answer is internal.
    Brakes,
    /// Lets the leader pause this function, or else all effects. Returns whether that is news.
    Pause { function: Option<String>, user: String },
    /// Lets the leader end such a pause. Returns whether there was one.
    Resume { function: Option<String>, user: String },
    /// Lets the leader switch to this version, or else to the previous one. The answer is internal.
    Rollback { to: Option<Version>, is_forced: bool, user: String },
    /// Starts this version beside the running one, without data. Returns what the node's tables have had, and it lacks.
    TryVersion { version: Version },
    /// Lets the leader perform this effect, although effects are held.
    ReleaseEffect { id: String },
    /// Returns the next part of the [later effects](crate::tables::later_effects::FILE) that release 0.1.22 has stored on this node, and where
    /// the part ends. `None` if it has stored none. The answer is internal.
    LaterEffects { offset: u64 },
    /// Writes into the log what `user` is about to do, unless the connection has a name of its own.
    NoteUser { user: String, what: String },
    /// Like `Entries`, for the archiver that this node has started. A leader that stops waits for that one.
    EntriesToArchive { from: u64 },
    /// Returns the fence, and the commits of the versions. The answer is internal.
    Lineage,
    /// An archiver has looked for the note of a successor, which is internal, after the node's clock had shown `began_ms`. Returns what `Lineage` returns.
    NoteSuccessor {
        note: Option<Succession>,
        #[serde(default)]
        began_ms: Option<u64>,
    },
    /// An archiver has left the successor a note in turn, for which an `Overrule` waits. Returns what `Lineage` returns.
    NoteReversal,
    /// Lets the cluster go on in spite of this note, or of a [gap](crate::tables::lineage::GAP). Returns whether that has stopped it.
    Overrule { note: String, user: String },
    /// Writes into the log where a version has come from, unless the log says so already.
    NoteCommit { version: Version, commit: Commit },
    /// Tells what is wrong with the machine of this node, if anything. `status` shows that as a warning.
    NoteHost { warning: Option<String> },
    /// Writes into the log that a version is refused, or that its refusal ends. The decision is internal.
    Decide { decision: Decision },
}

/// What a node whose results differ asks of the leader. It repeats that as long as it is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
#[allow(missing_docs, reason = "each variant explains its fields")]
pub enum Plea {
    /// Send me a snapshot that contains this entry.
    Snapshot { from: u64 },
    /// Note that the results of this entry's version prove nothing.
    Unproven { entry: u64 },
    /// Make the marks up to this entry void: their leader was outvoted.
    Void { entry: u64 },
    /// Its program runs in other surroundings, so it must be compared before it takes over.
    Foreign,
}

/// The answer to [`Request::Timers`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Timers {
    /// From the copy of this node.
    pub listing: Listing,
    /// Always true. The command of release 0.1.22 cannot read an answer without it.
    pub keeps_failed_work: bool,
}

impl Timers {
    /// Returns the answer with this listing.
    pub fn new(listing: Listing) -> Self {
        Self { listing, keeps_failed_work: true }
    }
}

/// The answer to [`Request::Describe`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Described {
    /// Index and description of each entry.
    pub entries: Vec<(u64, String)>,
    /// The first entry that the node has not looked at.
    pub next: u64,
    /// Index and caller of each entry that has one.
    #[serde(default)]
    pub callers: Vec<(u64, String)>,
}

/// Why a call has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// The call may have been executed.
    #[error("{0}")]
    NoAnswer(String),
    /// The node says why it has failed.
    #[error("{0}")]
    Failed(String),
}

/// A connection to a node.
#[derive(Clone, Debug)]
pub struct Operator(OperatorServiceClient);

impl Operator {
    /// Connects within `limit`. `cluster` 0 accepts any cluster.
    ///
    /// # Errors
    /// The node cannot be reached, or rejects the connection.
    pub async fn connect(
        endpoint: &Endpoint,
        credentials: Option<&Credentials>,
        cluster: u128,
        limit: Duration,
    ) -> Result<Self, CallError> {
        let versions = (VERSION, VERSION);
        let hello = Hello { versions, ..Hello::new(Service::Health, cluster, 0, 0) };
        let connecting =
            wire::connect(endpoint, credentials, hello, limit, OperatorServiceClient::new);
        let connection =
            connecting.await.map_err(|error| CallError::NoAnswer(error.to_string()))?;
        Ok(Self(connection.client))
    }

    /// Waits for the answer at most for `limit`.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn call<T: DeserializeOwned>(
        &self,
        request: &Request,
        limit: Duration,
    ) -> Result<T, CallError> {
        let mut context = tarpc::context::current();
        context.deadline = Instant::now() + limit;
        let answer = self.0.call(context, json_of(request)).await;
        let answer = answer.map_err(|error| CallError::NoAnswer(error.to_string()))?;
        serde_json::from_str(&answer.map_err(CallError::Failed)?)
            .map_err(|error| CallError::NoAnswer(format!("invalid answer: {error}")))
    }
}

/// It is not generic, so it is optimised also where its caller is not.
fn json_of(request: &Request) -> String {
    serde_json::json!(request).to_string()
}
