//! [`Host`]: the part of the contract with raft that is the same for all state machines.
//!
//! It accepts only the newest boot of the owning raft, keeps batches in order, skips applied
//! entries, refuses gaps, limits the size of answers, and frames snapshots.
//!
//! It has no thread, clock or socket. Callers pass the time and a *ticket* with each batch, and get
//! the ticket back with the answer. If a method returns `Err`, the state machine is broken: the
//! process ends, and the call is not acknowledged.

pub(crate) mod attempts;
pub mod orders;
mod pinned;
mod results;
mod transfer;
mod waiting;

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use protocol::compat::Capabilities;
use protocol::kv;
use protocol::machine::entries::Entry;
use protocol::machine::failure::one_line;
use protocol::machine::queries::{Answers, Queries};
use protocol::machine::timers::{MAX_LISTED, Selection};
use protocol::machine::{
    AccessError, Applied, Apply, ApplyError, Attach, AttachError, CONTRACT_VERSION, CommandResult,
    Discard, Info, MAX_RESULT_BYTES, Notify, Query, QueryError, Validate, ValidationResult,
};

use crate::machine::attachment::{Attachment, AttachmentStore};
use crate::machine::limits::result_bytes;
use crate::machine::{Machine, MachineError};
use attempts::Attempts;
pub use pinned::PinnedSnapshot;
use results::KeptResults;
pub use transfer::SNAPSHOT_IDLE;
use transfer::{Pinned, Restore};
pub use waiting::MAX_WAITING_BATCHES;
use waiting::{Batch, WaitingBatches};

/// How long a batch waits for its predecessor before it is refused.
pub(crate) const PREDECESSOR_WAIT: Duration = Duration::from_secs(1);

/// When the results of many reads have this size, the other reads wait for the next call.
const FULL_ANSWERS_BYTES: usize = 256 << 10;
/// The highest index that a batch or a snapshot may name. The key-value store uses those above it as marks.
const MAX_INDEX: u64 = u64::MAX - 2;
/// The outcome of an effect whose result does not fit into an entry.
pub(crate) const RESULT_TOO_LONG: &str =
    "it was carried out, but its result is too long to be kept";

/// Answers to batches, each with the ticket of its batch.
pub type ApplyAnswers<T> = Vec<(T, Result<Applied, ApplyError>)>;

/// A state machine with the rules of the contract. `T` is the ticket of an `apply` call.
pub struct Host<M, T> {
    machine: M,
    attachments: Box<dyn AttachmentStore>,
    attachment: Option<Attachment>,
    waiting: WaitingBatches<T>,
    kept: KeptResults,
    snapshot: Option<Pinned>,
    restore: Option<Restore>,
    attempts: Attempts,
    /// Id of the next snapshot or restore.
    next_transfer: u64,
    /// Entries that the state machine is applying. A panic leaves them here.
    pub(crate) applying: Option<RangeInclusive<u64>>,
    /// Entries of which one has caused a panic before.
    pub(crate) suspects: Option<RangeInclusive<u64>>,
}

impl<M: Machine, T> Host<M, T> {
    /// Takes an opened state machine.
    ///
    /// # Errors
    /// The attachment cannot be read, or is damaged.
    pub fn new(machine: M, attachments: Box<dyn AttachmentStore>) -> Result<Self, MachineError> {
        Ok(Host {
            attachment: attachments.load()?,
            machine,
            attachments,
            waiting: WaitingBatches::new(),
            kept: KeptResults::default(),
            snapshot: None,
            restore: None,
            attempts: Attempts::default(),
            next_transfer: 1,
            applying: None,
            suspects: None,
        })
    }

    /// The state machine, read-only.
    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// Attaches a raft process, or refuses it. A newer boot fences the older boot: the snapshot and
    /// the restore of the older boot are dropped, and its waiting batches are refused.
    ///
    /// # Errors
    /// The state machine is broken, or the attachment could not be made durable.
    pub fn attach(
        &mut self,
        request: &Attach,
    ) -> Result<(Result<Info, AttachError>, ApplyAnswers<T>), MachineError> {
        let Attach { cluster, node, boot, .. } = *request;
        let attachment = Attachment { cluster, node, boot };
        if let Err(refused) = self.check_attach(request) {
            return Ok((Err(refused), Vec::new()));
        }
        if let Err(error) = self.machine.start(&attachment) {
            let reason = error.to_string();
            self.recover(error)?;
            let poison = self.machine.poison();
            return Ok((Err(AttachError::NotRunning { reason, poison }), Vec::new()));
        }
        let applied_index = self.machine.applied().index;
        if self.attachment.is_none() && applied_index > 0 {
            // All files of tables are the node's own, so the node can set them aside, and rebuild them.
            if self.machine.has_tables() {
                let what = "they were discarded, or do not name their cluster".to_owned();
                return Err(MachineError::Damaged { doing: "attaching the tables", what });
            }
            return Ok((Err(AttachError::NoRecord { applied_index }), Vec::new()));
        }
        let mut fenced = Vec::new();
        if self.attachment != Some(attachment) {
            self.attachments.store(&attachment)?;
            self.attachment = Some(attachment);
            self.abandon_transfers();
            let error = ApplyError::Access(AccessError::Fenced { newest: boot });
            fenced.extend(self.waiting.drain().map(|ticket| (ticket, Err(error.clone()))));
        }
        Ok((Ok(self.info()), fenced))
    }

    fn check_attach(&self, request: &Attach) -> Result<(), AttachError> {
        let Attach { contract, cluster, node, boot } = *request;
        if contract != CONTRACT_VERSION {
            return Err(AttachError::Contract { ours: CONTRACT_VERSION, theirs: contract });
        }
        if node == 0 {
            return Err(AttachError::NoNode);
        }
        match self.attachment {
            Some(ours) if ours.cluster != cluster => {
                Err(AttachError::ForeignCluster { ours: ours.cluster, theirs: cluster })
            }
            Some(ours) if ours.node != node => {
                Err(AttachError::ForeignNode { ours: ours.node, theirs: node })
            }
            Some(ours) if ours.boot > boot => {
                Err(AttachError::Fenced { newest: ours.boot, theirs: boot })
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Handles an error of the state machine. Returns `Ok` if the next `attach` can start it again.
    /// Waiting batches then get no answer.
    ///
    /// # Errors
    /// The same error: the state machine is broken.
    pub fn recover(&mut self, error: MachineError) -> Result<(), MachineError> {
        self.fail_snapshot(&error);
        self.machine.recover(error)?;
        self.abandon_transfers();
        drop(self.waiting.drain());
        Ok(())
    }

    /// Checks the state machine while it is idle. Returns when to check again.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn check(&mut self) -> Result<Option<Duration>, MachineError> {
        self.machine.check()
    }

    fn info(&self) -> Info {
        let (applied, name) = (self.machine.applied(), self.machine.name());
        let (has_agenda, program) =
            (self.machine.agenda().is_some(), self.machine.program_version());
        let mut version = Capabilities::announce(name, self.machine.version(), has_agenda, program);
        if self.machine.has_timers() {
            Capabilities::announce_timers(&mut version);
        }
        if self.machine.has_tables() {
            Capabilities::announce_tables(&mut version);
        }
        if Capabilities::of_type(name).has_user_code() {
            Capabilities::announce_callers(&mut version);
        }
        Info {
            name: name.to_owned(),
            version,
            contract: CONTRACT_VERSION,
            applied_term: applied.term,
            applied_index: applied.index,
            durable_index: self.machine.durable_index(),
            digest: self.machine.digest(),
            wants_snapshot: self.machine.wants_snapshot(),
            validate_from_bytes: self.machine.validate_from_bytes(),
        }
    }

    /// Accepts only the newest boot that attached.
    fn check_boot(&self, boot: u64) -> Result<(), AccessError> {
        match self.attachment {
            Some(ours) if ours.boot == boot => Ok(()),
            Some(ours) if ours.boot > boot => Err(AccessError::Fenced { newest: ours.boot }),
            Some(_) | None => Err(AccessError::NotAttached),
        }
    }

    /// Applies a batch, and then the batches that waited for it. If its predecessor is missing, the
    /// batch waits. The answer to an empty batch contains the durable index.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn apply(
        &mut self,
        now: Instant,
        request: &Apply,
        ticket: T,
    ) -> Result<ApplyAnswers<T>, MachineError> {
        let entries = match self.check_batch(request) {
            Ok(entries) => entries,
            Err(refused) => return Ok(vec![(ticket, Err(refused))]),
        };
        let before_keeping =
            if self.machine.has_timers() { request.entries.unmarked() } else { entries.len() };
        let level = request.entries.level();
        let first_index = request.first_index;
        let callers =
            request.entries.callers().map(|(at, name)| (first_index + at as u64, name)).collect();
        let batch = Batch { first_index, entries, before_keeping, level, callers, ticket };
        let expected = self.machine.applied().index + 1;
        if batch.first_index > expected {
            if !self.machine.is_running() {
                // It has followed one that has failed. Nobody would get its results.
                return Ok(vec![(batch.ticket, Err(AccessError::Stopping.into()))]);
            }
            let refused = self.waiting.push(now + PREDECESSOR_WAIT, batch).err();
            return Ok(refused.map(|batch| batch.refuse_gap(expected)).into_iter().collect());
        }
        let mut answers = vec![self.run(now, batch)?];
        while let Some(next) = self.waiting.pop_ready(self.machine.applied().index + 1) {
            answers.push(self.run(now, next)?);
        }
        Ok(answers)
    }

    fn check_batch(&self, request: &Apply) -> Result<Vec<Entry>, ApplyError> {
        self.check_boot(request.boot)?;
        let entries = request.entries.decode()?;
        let first_index = request.first_index;
        let last_index = first_index.saturating_sub(1).saturating_add(entries.len() as u64);
        let mut floors = entries.iter().filter_map(|entry| entry.header.index_floor());
        if first_index == 0 || last_index > MAX_INDEX || floors.any(|floor| floor > MAX_INDEX) {
            return Err(ApplyError::BadIndex { first_index, entries: entries.len() as u64 });
        }
        Ok(entries)
    }

    /// Applies the entries of a batch that are not applied yet. The batch must not start after the
    /// next entry.
    fn run(
        &mut self,
        now: Instant,
        batch: Batch<T>,
    ) -> Result<(T, Result<Applied, ApplyError>), MachineError> {
        let Batch { first_index, entries, before_keeping, level, callers, ticket } = batch;
        let known = usize::try_from(self.machine.applied().index + 1 - first_index)
            .unwrap_or(usize::MAX)
            .min(entries.len());
        let mut results: Vec<_> =
            (first_index..).take(known).map(|it| self.kept.take(it)).collect();
        let new = &entries[known..];
        if let Some(last) = new.last() {
            self.machine.follow_level(level);
            self.machine.follow_callers(&callers);
            let (dropping, keeping) = new.split_at(before_keeping.saturating_sub(known));
            for (part, keeps) in [(dropping, false), (keeping, true)] {
                if !part.is_empty() {
                    self.machine.keep_failed_work(keeps);
                    self.apply_new(part, &mut results)?;
                }
            }
            let last_index = first_index + entries.len() as u64 - 1;
            assert_eq!(results.len(), entries.len(), "apply returns one result for each entry");
            assert_eq!(self.machine.applied().index, last_index, "applied is the last entry");
            assert_eq!(self.machine.applied().term, last.header.term, "applied has the last term");
        }
        self.kept.bound(now, first_index, &mut results);
        let applied = Applied {
            first_index,
            results,
            durable_index: self.machine.durable_index(),
            wants_snapshot: self.machine.wants_snapshot(),
        };
        Ok((ticket, Ok(applied)))
    }

    /// Applies the next entries; one by one, if there is a suspect among them.
    fn apply_new(
        &mut self,
        entries: &[Entry],
        results: &mut Vec<CommandResult>,
    ) -> Result<(), MachineError> {
        let first = self.machine.applied().index + 1;
        let has_suspect = (first..).take(entries.len()).any(|index| self.is_suspect(index));
        let size = if has_suspect { 1 } else { entries.len() };
        for (part, first) in entries.chunks(size).zip(first..) {
            self.applying = Some(first..=first + (size as u64 - 1));
            let applied = self.machine.apply(part);
            self.applying = None;
            results.extend(applied?);
        }
        Ok(())
    }

    pub(crate) fn is_suspect(&self, index: u64) -> bool {
        self.suspects.as_ref().is_some_and(|suspects| suspects.contains(&index))
    }

    /// Refuses batches that waited too long for their predecessor. Releases a snapshot that is no
    /// longer read.
    pub fn expire(&mut self, now: Instant) -> ApplyAnswers<T> {
        if self.snapshot_expiry().is_some_and(|expiry| expiry <= now) {
            self.release_snapshot();
        }
        self.kept.expire(now);
        let expected = self.machine.applied().index + 1;
        self.waiting.expired(now).map(|batch| batch.refuse_gap(expected)).collect()
    }

    /// Returns when [`Host::expire`] has to be called next.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        [self.waiting.next_expiry(), self.snapshot_expiry(), self.kept.next_expiry()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Makes all applied entries durable, if the state machine has storage.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn sync(&mut self) -> Result<(), MachineError> {
        self.machine.sync()
    }

    /// Like [`Host::sync`], but it may end later.
    pub(crate) fn begin_sync(&mut self) -> Result<(), MachineError> {
        self.machine.begin_sync()
    }

    /// Answers a read.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn query(
        &self,
        request: &Query,
    ) -> Result<Result<CommandResult, QueryError>, MachineError> {
        self.query_at(request, None)
    }

    /// Like [`Host::query`], with the cluster's time if raft has sent it.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn query_at(
        &self,
        request: &Query,
        time_ms: Option<u64>,
    ) -> Result<Result<CommandResult, QueryError>, MachineError> {
        if let Err(refused) = self.check_query(request) {
            return Ok(Err(refused));
        }
        let answer = match time_ms {
            Some(time_ms) => self.machine.query_at(&request.query, time_ms)?,
            None => self.machine.query(&request.query)?,
        };
        let bytes = result_bytes(&answer);
        let is_store = || self.machine.name() == protocol::machine::KV_TYPE;
        if bytes > MAX_RESULT_BYTES && (bytes > kv::command::MAX_ANSWER_BYTES || !is_store()) {
            return Ok(Err(QueryError::TooLarge { bytes: bytes as u64 }));
        }
        Ok(Ok(answer))
    }

    /// Answers the first reads, until the results are large or the caller no longer `has_time`.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn queries(
        &self,
        request: Queries,
        mut has_time: impl FnMut() -> bool,
    ) -> Result<Result<Answers, QueryError>, MachineError> {
        let Queries { boot, min_applied_index, queries } = request;
        let (mut results, mut bytes) = (Vec::with_capacity(queries.len()), 0);
        for query in queries {
            let result = match self.query(&Query { boot, min_applied_index, query })? {
                Ok(result) => result,
                Err(too_large @ QueryError::TooLarge { .. }) => {
                    CommandResult::Refused(too_large.to_string().into())
                }
                Err(refused) => return Ok(Err(refused)),
            };
            bytes += result_bytes(&result);
            results.push(result);
            if bytes >= FULL_ANSWERS_BYTES || !has_time() {
                break;
            }
        }
        Ok(Ok(Answers(results)))
    }

    pub(crate) fn check_query(&self, request: &Query) -> Result<(), QueryError> {
        self.check_boot(request.boot)?;
        let bytes = request.query.len() as u64;
        if request.query.len() > MAX_RESULT_BYTES {
            return Err(QueryError::TooLarge { bytes });
        }
        let applied_index = self.machine.applied().index;
        let min_applied_index = request.min_applied_index;
        if applied_index < min_applied_index {
            return Err(QueryError::Behind { applied_index, min_applied_index });
        }
        Ok(())
    }

    /// Lists timers and failed work, or says why it cannot.
    pub(crate) fn timers(
        &self,
        mut selection: Selection,
    ) -> Result<Result<CommandResult, AccessError>, MachineError> {
        if !self.machine.is_running() {
            return Ok(Err(AccessError::Stopping));
        }
        if !self.machine.has_timers() {
            return Ok(Ok(CommandResult::Refused("this program cannot list its timers".into())));
        }
        selection.waiting = selection.waiting.min(MAX_LISTED);
        selection.failed = selection.failed.min(MAX_LISTED);
        Ok(Ok(match self.machine.timers(&selection)? {
            Ok(mut listing) => {
                listing.applied_index = self.machine.applied().index;
                listing.waiting.truncate(selection.waiting as usize);
                listing.failed.truncate(selection.failed as usize);
                CommandResult::Done(listing.to_bytes())
            }
            Err(reason) => CommandResult::Refused(one_line(&reason).into()),
        }))
    }

    /// Passes a notice to the state machine.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn notify(&mut self, request: &Notify) -> Result<Result<(), AccessError>, MachineError> {
        if let Err(refused) = self.check_boot(request.boot) {
            return Ok(Err(refused));
        }
        self.machine.notify(&request.notice).map(Ok)
    }

    /// Checks a command before it is replicated.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn validate(
        &self,
        request: &Validate,
    ) -> Result<Result<ValidationResult, AccessError>, MachineError> {
        if let Err(refused) = self.check_boot(request.boot) {
            return Ok(Err(refused));
        }
        self.machine.validate(&request.command).map(Ok)
    }

    /// Discards the state, because it differs from the state of the other nodes. A program without
    /// storage starts again empty. Any other state machine is refused until its directory is empty.
    ///
    /// # Errors
    /// The state machine cannot start again in this process, or the storage failed.
    pub fn discard(&mut self, request: &Discard) -> Result<Result<(), AccessError>, MachineError> {
        if let Err(refused) = self.check_boot(request.boot) {
            return Ok(Err(refused));
        }
        self.attachments.remove()?;
        self.attachment = None;
        self.recover(MachineError::Program(request.reason.clone()))?;
        Ok(Ok(()))
    }
}

#[cfg(test)]
mod pin_tests;
#[cfg(test)]
mod tests;
