//! [`Host`]: the part of the contract with raft that is the same for all state machines.
//!
//! It accepts only the newest boot of the owning raft, keeps batches in order, skips applied
//! entries, refuses gaps, limits the size of answers, and frames snapshots.
//!
//! It has no thread, clock or socket. Callers pass the time and a *ticket* with each batch, and get
//! the ticket back with the answer. If a method returns `Err`, the state machine is broken: the
//! process ends, and the call is not acknowledged.

mod attempts;
mod pinned;
mod reads;
mod tables;
mod transfer;
mod waiting;

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use protocol::machine::entries::Entry;
use protocol::machine::{
    AccessError, Applied, Apply, ApplyError, Attach, AttachError, Capabilities, CommandResult,
    Discard, Info, MAX_RESULT_BYTES, Notify, Validate, ValidationResult,
};

use crate::machine::attachment::{Attachment, AttachmentStore};
use crate::machine::hosted::Hosted;
use crate::machine::limits::{MAX_ANSWER_BYTES, result_bytes};
use crate::machine::{Machine, MachineError};
use attempts::Attempts;
pub use pinned::PinnedSnapshot;
pub use transfer::SNAPSHOT_IDLE;
use transfer::{Pinned, Restore};
pub use waiting::MAX_WAITING_BATCHES;
use waiting::{Batch, WaitingBatches};

/// How long a batch waits for its predecessor before it is refused.
pub(crate) const PREDECESSOR_WAIT: Duration = Duration::from_secs(1);

/// The highest index that a batch or a snapshot may name. The key-value store uses those above it as marks.
const MAX_INDEX: u64 = u64::MAX - 2;
/// The outcome of an effect whose result does not fit into an entry.
pub(crate) const RESULT_TOO_LONG: &str =
    "it was carried out, but its result is too long to be kept";

/// Answers to batches, each with the ticket of its batch.
pub type ApplyAnswers<T> = Vec<(T, Result<Applied, ApplyError>)>;

/// A state machine with the rules of the contract. `T` is the ticket of an `apply` call.
pub struct Host<M, T> {
    hosted: M,
    attachments: Box<dyn AttachmentStore>,
    attachment: Option<Attachment>,
    waiting: WaitingBatches<T>,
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

impl<M: Hosted, T> Host<M, T> {
    /// Takes an opened state machine.
    ///
    /// # Errors
    /// The attachment cannot be read, or is damaged.
    pub fn new(hosted: M, attachments: Box<dyn AttachmentStore>) -> Result<Self, MachineError> {
        Ok(Host {
            attachment: attachments.load()?,
            hosted,
            attachments,
            waiting: WaitingBatches::new(),
            snapshot: None,
            restore: None,
            attempts: Attempts::default(),
            next_transfer: 1,
            applying: None,
            suspects: None,
        })
    }

    /// The state machine, read-only.
    pub fn machine(&self) -> &dyn Machine {
        self.hosted.as_machine()
    }

    fn machine_mut(&mut self) -> &mut dyn Machine {
        self.hosted.as_machine_mut()
    }

    /// What holds the state machine, read-only.
    pub fn hosted(&self) -> &M {
        &self.hosted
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
        let Attach { cluster, node, boot, keeps_tables } = *request;
        let attachment = Attachment { cluster, node, boot };
        if let Err(refused) = self.check_attach(request) {
            return Ok((Err(refused), Vec::new()));
        }
        if let Err(error) = self.hosted.start_for(&attachment, keeps_tables) {
            let reason = error.to_string();
            self.recover(error)?;
            return Ok((Err(AttachError::NotRunning(self.hosted.failure(reason))), Vec::new()));
        }
        let applied_index = self.machine().applied().index;
        if self.attachment.is_none() && applied_index > 0 {
            // All files of tables are the node's own, so the node can set them aside, and rebuild them.
            if self.hosted.tables().is_some() {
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

    /// Accepts a further connection of the raft process that is attached.
    ///
    /// # Errors
    /// It belongs to any other process.
    pub fn attach_beside(&self, request: &Attach) -> Result<(), AccessError> {
        let is_of_owner = self
            .attachment
            .is_some_and(|it| (it.cluster, it.node) == (request.cluster, request.node));
        if is_of_owner { self.check_boot(request.boot) } else { Err(AccessError::NotAttached) }
    }

    fn check_attach(&self, request: &Attach) -> Result<(), AttachError> {
        let Attach { cluster, node, boot, .. } = *request;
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
        self.machine_mut().recover(error)?;
        self.abandon_transfers();
        drop(self.waiting.drain());
        Ok(())
    }

    /// Checks the state machine while it is idle. Returns when to check again.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn check(&mut self) -> Result<Option<Duration>, MachineError> {
        self.machine_mut().check()
    }

    fn info(&self) -> Info {
        let machine = self.machine();
        let can = Capabilities {
            program: machine.program_version(),
            has_agenda: machine.agenda().is_some(),
            keeps_failed_work: machine.has_timers(),
            has_tables: self.hosted.tables().is_some(),
            ..Capabilities::of_type(machine.name())
        };
        Info {
            name: machine.name().to_owned(),
            version: machine.version().to_owned(),
            applied_term: machine.applied().term,
            applied_index: machine.applied().index,
            durable_index: machine.durable_index(),
            is_durable: machine.is_durable(),
            digest: machine.digest(),
            wants_snapshot: machine.wants_snapshot(),
            validate_from_bytes: machine.validate_from_bytes(),
            program: self.hosted.program_info(),
            can,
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
        let batch = Batch {
            first_index: request.first_index,
            entries,
            keeps_failed_work: request.entries.keeps_failed_work(),
            level: request.entries.level(),
            callers: request.entries.callers(request.first_index).collect(),
            ticket,
        };
        let expected = self.machine().applied().index + 1;
        if batch.first_index > expected {
            if !self.machine().is_running() {
                // It has followed one that has failed. Nobody would get its results.
                return Ok(vec![(batch.ticket, Err(AccessError::Stopping.into()))]);
            }
            let refused = self.waiting.push(now + PREDECESSOR_WAIT, batch).err();
            return Ok(refused.map(|batch| batch.refuse_gap(expected)).into_iter().collect());
        }
        let mut answers = vec![self.apply_batch(batch)?];
        while let Some(next) = self.waiting.pop_ready(self.machine().applied().index + 1) {
            answers.push(self.apply_batch(next)?);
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
    fn apply_batch(
        &mut self,
        batch: Batch<T>,
    ) -> Result<(T, Result<Applied, ApplyError>), MachineError> {
        let Batch { first_index, entries, keeps_failed_work, level, callers, ticket } = batch;
        let known = usize::try_from(self.machine().applied().index + 1 - first_index)
            .unwrap_or(usize::MAX)
            .min(entries.len());
        let mut results = vec![CommandResult::Skipped; known];
        let new = &entries[known..];
        if let Some(last) = new.last() {
            self.machine_mut().follow_level(level);
            self.machine_mut().follow_callers(&callers);
            let keeps = keeps_failed_work && self.machine().has_timers();
            self.machine_mut().keep_failed_work(keeps);
            self.apply_new(new, &mut results)?;

            let last_index = first_index + entries.len() as u64 - 1;
            assert_eq!(results.len(), entries.len(), "apply returns one result for each entry");
            assert_eq!(self.machine().applied().index, last_index, "applied is the last entry");
            assert_eq!(
                self.machine().applied().term,
                last.header.term,
                "applied has the last term"
            );
        }
        drop_excess(&mut results);

        let machine = self.machine();
        let applied = Applied {
            first_index,
            results,
            durable_index: machine.durable_index(),
            wants_snapshot: machine.wants_snapshot(),
            agenda: machine.agenda().map(|agenda| (machine.applied().index, agenda)),
            traces: machine.take_traces(),
        };
        Ok((ticket, Ok(applied)))
    }

    /// Applies the next entries; one by one, if there is a suspect among them.
    fn apply_new(
        &mut self,
        entries: &[Entry],
        results: &mut Vec<CommandResult>,
    ) -> Result<(), MachineError> {
        let first = self.machine().applied().index + 1;
        let has_suspect = (first..).take(entries.len()).any(|index| self.is_suspect(index));
        let size = if has_suspect { 1 } else { entries.len() };
        for (part, first) in entries.chunks(size).zip(first..) {
            self.applying = Some(first..=first + (size as u64 - 1));
            let applied = self.machine_mut().apply(part);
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
        let expected = self.machine().applied().index + 1;
        self.waiting.expired(now).map(|batch| batch.refuse_gap(expected)).collect()
    }

    /// Returns when [`Host::expire`] has to be called next.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        [self.waiting.next_expiry(), self.snapshot_expiry()].into_iter().flatten().min()
    }

    /// Makes all applied entries durable, if the state machine has storage.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn sync(&mut self) -> Result<(), MachineError> {
        self.machine_mut().sync()
    }

    /// Like [`Host::sync`], but it may end later.
    pub(crate) fn begin_sync(&mut self) -> Result<(), MachineError> {
        self.machine_mut().begin_sync()
    }

    /// Passes a notice to the state machine.
    ///
    /// # Errors
    /// The state machine is broken.
    pub fn notify(&mut self, request: &Notify) -> Result<Result<(), AccessError>, MachineError> {
        if let Err(refused) = self.check_boot(request.boot) {
            return Ok(Err(refused));
        }
        self.machine_mut().notify(&request.notice).map(Ok)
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
        self.machine().validate(&request.command).map(Ok)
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

/// Replaces the results that are too large by [`CommandResult::Skipped`].
fn drop_excess(results: &mut [CommandResult]) {
    let mut total_bytes = 0;
    for result in results {
        let bytes = result_bytes(result);
        if bytes <= MAX_RESULT_BYTES && total_bytes + bytes <= MAX_ANSWER_BYTES {
            total_bytes += bytes;
        } else {
            *result = CommandResult::Skipped;
        }
    }
}

#[cfg(test)]
mod pin_tests;
#[cfg(test)]
mod tests;
