//! Exactly-once semantics: the session table, computed from the committed log (thesis §6.3).
//!
//! All nodes must reach the same [`Verdict`] on each entry. So a verdict depends only on the
//! entries before it: not on a clock, an answer of the state machine, or a limit that differs
//! between nodes. Results are kept as long as possible. A lost result changes the text of an
//! answer, but never a verdict.
//!
//! The commands of a session can arrive in any order. So a duplicate is recognised by its exact
//! number within a window, not by the highest number. Session ids are never reused. So a late retry
//! in an old session is refused, and not applied as a new command. Another command with a number
//! of the window is refused, too, by its CRC32C. Two equal commands from a client that has forked
//! still look like a retry.
//!
//! A session id cannot be guessed, so only the client that opened the session can use it. The state
//! machine gets only the [`public_session_id`].
//!
//! A session expires when it is unused for longer than its time to live. Time is *log time*: the
//! time stamp of the latest command. In an idle cluster, the leader writes an event for that.
//! Another event takes out the time that has not counted.
//!
//! Snapshots contain the table as a [`SessionTable`].

mod decisions;
mod fence;
mod proofs;
mod resolution;
mod results;
mod switches;
mod table;
#[cfg(test)]
mod tests;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use protocol::client::CommandId;
use protocol::client::access::Access;
use protocol::client::{Outcome, SubmitError};
use protocol::level::Level;
use protocol::machine::Capabilities;
use protocol::machine::versions::Version;
use protocol::tables::lineage::Restoration;
use protocol::tables::rejection::Rejection;
use ring::digest;

pub(crate) use self::proofs::Proofs;
pub(crate) use self::resolution::Resolution;
pub(crate) use self::switches::{Switch, Switches};
pub use self::table::{SessionTable, SessionTableError, SessionTableHeader};

use self::results::ResultSizes;
use self::window::{Applied, EvictionOrder, HAD_COMMANDS, Session};
use crate::command::{Command, Kind, ResultPart, Tagged};
use crate::consensus::Index;
use crate::old_levels;

/// Maximum number of sessions. At this number, a new session evicts another one.
pub const MAX_SESSIONS: usize = 10_000;
/// If more sessions than this never had a command, they are evicted first. So a client that only
/// opens sessions evicts its own.
const MAX_UNUSED_SESSIONS: usize = 1_000;
/// Maximum number of unacknowledged commands in all sessions. Beyond it, the least recently used
/// sessions are evicted.
pub const MAX_REMEMBERED_COMMANDS: usize = 1024 * 1024;
/// Maximum size of the results that are kept for duplicates. Beyond it, the oldest are dropped.
pub const MAX_RESULT_BYTES: usize = 16 * 1024 * 1024;
/// Default time to live of an unused session: one hour of log time, in milliseconds.
pub(crate) const DEFAULT_TTL_MS: u64 = 60 * 60 * 1000;
/// Maximum time to live of an unused session: one day of log time, in milliseconds.
pub const MAX_TTL_MS: u64 = 24 * DEFAULT_TTL_MS;

/// Returns the time to live of a session whose client asks for `asked_ttl_ms`; zero asks for the
/// default. All nodes return the same.
pub fn granted_ttl_ms(asked_ttl_ms: u64) -> u64 {
    if asked_ttl_ms == 0 { DEFAULT_TTL_MS } else { asked_ttl_ms.min(MAX_TTL_MS) }
}

/// Returns the id of the session that the entry `index` opens. `nonce` is the random number in that
/// entry. The index keeps the id unique if the same request is in the log twice.
pub fn session_id(nonce: u64, index: Index) -> u64 {
    // Entries of earlier versions have no nonce.
    if nonce == 0 { index.0 } else { hash(&[nonce, index.0]) }
}

/// Returns a number that identifies a session, but cannot be used as its id. Zero without a
/// session.
pub fn public_session_id(session: u64) -> u64 {
    if session == 0 {
        return 0;
    }
    hash(&[session])
}

/// Returns the number that tells a retry from another command; never zero. Snapshots contain it.
pub fn checksum(command: &[u8]) -> u32 {
    crc32c::crc32c(command).max(1)
}

fn hash(numbers: &[u64]) -> u64 {
    let mut context = digest::Context::new(&digest::SHA256);
    for number in numbers {
        context.update(&number.to_be_bytes());
    }
    let digest = context.finish();
    let first = digest.as_ref().first_chunk().expect("SHA-256 has 32 bytes");
    // Zero means no session.
    u64::from_be_bytes(*first).max(1)
}

/// Result of a committed command in the session table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The state machine must apply the command.
    Apply,
    /// The session is open. Nothing to apply.
    Opened,
    /// The session was renewed. Nothing to apply.
    Renewed,
    /// The session is closed, or did not exist. Nothing to apply.
    Closed,
    /// Applied before.
    Duplicate {
        /// Index of the first copy.
        first: Index,
    },
    /// Every state machine must skip this earlier entry. Nothing to apply.
    Quarantined(Index),
    /// The type of the state machine is known. Nothing to apply.
    MachineRecorded,
    /// The log time was set back. Nothing to apply.
    TimeSet,
    /// The cluster has at least this level now. Nothing to apply.
    LevelRaised,
    /// The program has another version. Nothing to apply.
    Switched,
    /// An event, or the end of the hold on effects. No result is expected.
    Noted,
    /// Not applied, for this reason.
    Refused(SubmitError),
}

/// The session table. Limited by [`MAX_SESSIONS`], [`MAX_REMEMBERED_COMMANDS`] and
/// [`MAX_RESULT_BYTES`].
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Sessions {
    /// The part that snapshots contain.
    table: SessionTable,
    /// Sessions by [`Session::eviction_order`], for eviction. Each entry uses only one session.
    by_eviction_order: BTreeMap<EvictionOrder, u64>,
    /// When each session expires, in log time.
    deadlines: BTreeSet<(u64, u64)>,
    /// Unacknowledged commands in all sessions.
    remembered: usize,
    results: ResultSizes,
}

impl Sessions {
    /// Starts after the entry `last_index`, without sessions.
    pub fn after(last_index: Index) -> Self {
        let table =
            SessionTable { last_index, skips_known_after: last_index, ..SessionTable::default() };
        Self { table, ..Self::default() }
    }

    /// Restores the table of a snapshot.
    pub fn from_table(mut table: SessionTable) -> Self {
        let open = std::mem::take(&mut table.open);
        let mut sessions = Self { table, ..Self::default() };
        for (number, session) in open {
            sessions.enter(number, session);
        }
        sessions.trim_results();
        sessions
    }

    /// Copies the table for a snapshot.
    pub fn session_table(&self) -> SessionTable {
        self.table.clone()
    }

    /// Installs the table of a snapshot, unless the present table is newer.
    pub fn install(&mut self, table: SessionTable) {
        if table.last_index > self.table.last_index {
            *self = Self::from_table(table);
        }
    }

    /// Last entry in the table.
    pub fn last_index(&self) -> Index {
        self.table.last_index
    }

    /// Type of the cluster's state machine; empty until it is recorded.
    pub fn machine(&self) -> &Arc<str> {
        &self.table.machine
    }

    /// The cluster's level after the last entry.
    pub fn level(&self) -> Level {
        self.table.level()
    }

    /// The cluster's level when the entry `index` was committed.
    pub fn level_at(&self, index: Index) -> Level {
        self.table.level_at(index)
    }

    /// The version of the program that applies the entry `index`, as far as the table knows.
    pub fn version_at(&self, index: Index) -> Option<Version> {
        self.table.version_at(index)
    }

    pub(crate) fn switches(&self) -> &Switches {
        &self.table.switches
    }

    pub(crate) fn proofs(&self) -> &Proofs {
        &self.table.proofs
    }

    /// Processes a committed entry that names itself. Call it once for each, in log order.
    pub(crate) fn fold_tagged(&mut self, index: Index, entry: &Tagged) {
        self.table.proofs.fold(index, entry);
        if let Tagged::ResultsBegin {} = entry {
            self.table.resolution.get_or_insert_with(|| Resolution::begin(index));
        } else if let Tagged::Access(change) = entry {
            Arc::make_mut(&mut self.table.access).fold(index.0, change);
        } else if let Tagged::Lineage(change) = entry {
            self.table.fold_lineage(change);
        }
    }

    /// Processes a committed part of a result. Call it once for each, in log order.
    pub(crate) fn fold_result(&mut self, index: Index, part: &ResultPart) {
        let was_fit = self.resolution().is_some_and(|it| it.unfit.is_none());
        self.table.resolution.iter_mut().for_each(|it| it.fold(index, part));
        if was_fit && self.resolution().is_some_and(|it| it.unfit.is_some()) {
            self.table.refuse_newest_version();
        }
    }

    /// `None` until results have begun.
    pub(crate) fn resolution(&self) -> Option<&Resolution> {
        self.table.resolution.as_ref()
    }

    /// Whether only the leader runs this entry, if it is a command or an event.
    pub(crate) fn runs_once(&self, index: Index) -> bool {
        self.resolution().is_some_and(|it| it.begun_at < index)
    }

    /// Whether the program runs at this entry, which has this command.
    pub(crate) fn needs_result(&self, index: Index, command: Option<&Command>) -> bool {
        command.is_some_and(|it| it.kind == Kind::Apply || it.event().is_some())
            && !self.skips(index)
    }

    pub(crate) fn access(&self) -> &Arc<Access> {
        &self.table.access
    }

    /// The entry `at` lets a program compute the results from entry `from` on again.
    fn void_marks(&mut self, from: Index, at: Index) {
        if old_levels::has_marks(self.level())
            && Capabilities::of_type(self.machine()).has_user_code()
        {
            self.table.proofs.void(from, at);
        }
    }

    /// Whether the cluster must perform no effects.
    pub fn holds_effects(&self) -> bool {
        self.table.holds_effects
    }

    pub(crate) fn table(&self) -> &SessionTable {
        &self.table
    }

    /// For a cluster that begins with this table. It holds all effects until an entry resumes them, if there can be any.
    pub(crate) fn begin_after_load(&mut self, restoration: Restoration) {
        self.table.note_restoration(restoration);
        // Otherwise its first `rollback` would count as the repetition of one in the old cluster.
        self.table.resolution.iter_mut().for_each(|it| it.brakes.is_rolled_back = false);
        self.table.holds_effects = Capabilities::of_type(&self.table.machine).has_user_code();
    }

    /// The first session expires at an entry with a later time.
    pub(crate) fn first_deadline_ms(&self) -> Option<u64> {
        self.deadlines.first().map(|(deadline_ms, _)| *deadline_ms)
    }

    /// Whether the state machine must skip the command at `index`.
    pub fn skips(&self, index: Index) -> bool {
        self.table.skipped.contains(&index)
    }

    /// Forgets the skipped commands up to `base`, because the log no longer has them.
    pub fn compacted(&mut self, base: Index) {
        self.table.skipped = self.table.skipped.split_off(&base.next());
        self.table.skips_known_after = self.table.skips_known_after.max(base);
        self.table.switches.compacted(base);
        self.table.proofs.compacted(base);
        self.table.resolution.iter_mut().for_each(|it| it.compacted(base));
    }

    /// Records that the table contains the committed entry `index`. An entry without a command has
    /// no other effect.
    pub fn advance(&mut self, index: Index) {
        self.table.last_index = index;
    }

    /// Processes a committed command. Call it once for each command, in log order.
    pub fn fold(&mut self, index: Index, command: &Command) -> Verdict {
        // The table already has the effects of all later entries, so its verdict would differ from that of the other nodes.
        assert!(index >= self.last_index(), "entry {index} is folded out of order");
        self.advance(index);

        let verdict = self.judge(index, command);
        if let Verdict::Quarantined(entry) = verdict {
            self.table.skipped.insert(entry);
        } else if command.kind == Kind::Apply && verdict != Verdict::Apply {
            self.table.skipped.insert(index);
        }

        // A node that restores this table builds both indexes anew. If ours differed, the nodes would evict or expire
        // different sessions, and then disagree on which command is a duplicate.
        let sessions = self.table.open.len();
        assert_eq!(self.by_eviction_order.len(), sessions, "each session can be evicted");
        assert_eq!(self.deadlines.len(), sessions, "each session has one deadline");

        // No node would decode a snapshot beyond these limits.
        assert!(sessions <= MAX_SESSIONS, "{sessions} sessions are open");
        assert!(self.remembered <= MAX_REMEMBERED_COMMANDS, "too many commands are remembered");
        verdict
    }

    fn judge(&mut self, index: Index, command: &Command) -> Verdict {
        let level = self.level();
        if let Some(until_ms) = command.counted_until_ms().filter(|_| old_levels::has_pauses(level))
        {
            let pause_ms = command.time_ms.saturating_sub(until_ms.max(self.table.time_ms));
            self.move_deadlines(|used_ms| used_ms.saturating_add(pause_ms));
        }
        self.pass_time(command.time_ms);
        match command.kind {
            Kind::OpenSession => {
                self.open_at(index, command);
                Verdict::Opened
            }
            Kind::RenewSession if self.touch(index, command.session).is_some() => Verdict::Renewed,
            Kind::RenewSession => expired(command.session),
            Kind::CloseSession => {
                self.remove(command.session);
                Verdict::Closed
            }
            Kind::Quarantine => self.quarantine(index, command.quarantined()),
            Kind::Machine => {
                if self.table.machine.is_empty() {
                    self.table.machine = str::from_utf8(&command.body).unwrap_or_default().into();
                }
                Verdict::MachineRecorded
            }
            Kind::SetTime => {
                self.set_time(command.time_ms);
                Verdict::TimeSet
            }
            Kind::Level => {
                self.table.raises.resize(command.level().max(self.level()).into(), index);
                Verdict::LevelRaised
            }
            Kind::Switch if let Some(resolution) = &mut self.table.resolution => {
                let has_brakes = old_levels::has_rollbacks(level);
                let version = match self.table.switches.newest().filter(|_| has_brakes) {
                    Some(present) => resolution.note_versions(present.version, command),
                    None => command.switch().0,
                };
                self.table.switches.add(Switch { from: resolution.switch(index), version });
                Verdict::Switched
            }
            Kind::Switch => {
                let (version, from) = command.switch();
                let from = from.filter(|from| *from <= index).unwrap_or(index.next());
                if from <= index && self.table.switches.newest().is_some() {
                    self.void_marks(from, index);
                }
                self.table.switches.add(Switch { from, version });
                Verdict::Switched
            }
            Kind::Event => {
                self.table.resolution.iter_mut().for_each(|it| it.note_event(index, command));
                Verdict::Noted
            }
            Kind::Resume => {
                self.table.holds_effects = false;
                Verdict::Noted
            }
            Kind::Apply if let Some(refusal) = self.table.refusal_of_fence(command) => {
                Verdict::Refused(refusal)
            }
            Kind::Apply if command.session == 0 => Verdict::Apply,
            Kind::Apply => self.fold_numbered(index, command),
        }
    }

    /// Whether this session is open.
    pub fn is_open(&self, session: u64) -> bool {
        self.table.open.contains_key(&session)
    }

    /// Returns the index of a command, unless it is unknown or acknowledged.
    pub fn place(&self, command_id: CommandId) -> Option<Index> {
        self.applied(command_id).map(|applied| applied.index)
    }

    /// Like [`Sessions::place`], but refuses a command whose number was used for another one.
    pub(crate) fn first_copy(
        &self,
        command_id: CommandId,
        checksum: u32,
    ) -> Option<Result<Index, SubmitError>> {
        self.applied(command_id).map(|applied| applied.retried(command_id.sequence, checksum))
    }

    /// Keeps the result of the command at `index`, for its duplicates.
    pub fn keep_result(&mut self, command_id: CommandId, index: Index, outcome: &Outcome) {
        // `AlreadyApplied` is not a result. It means that the state machine has no result for this
        // command.
        if *outcome == Outcome::AlreadyApplied {
            return;
        }
        let applied = self.applied_mut(command_id).filter(|applied| applied.index == index);
        let Some(applied) = applied else { return };
        if let Some(earlier) = applied.result.replace(outcome.clone()) {
            self.results.forget(index, &earlier);
        }
        self.results.add(index, command_id, outcome);
        self.trim_results();
    }

    /// Returns the kept result of the command at `index`.
    pub fn result(&self, command_id: CommandId, index: Index) -> Option<&Outcome> {
        self.applied(command_id).filter(|applied| applied.index == index)?.result.as_ref()
    }

    /// Replaces the result of an earlier entry, for its duplicates.
    fn quarantine(&mut self, index: Index, entry: Index) -> Verdict {
        if entry == Index(0) || entry >= index {
            let reason = format!("entry {entry} is not before entry {index}");
            return Verdict::Refused(SubmitError::Refused { reason });
        }
        match &mut self.table.resolution {
            Some(resolution) if entry <= resolution.resolved => {
                let reason = format!("entry {entry} has its result, and an answer never changes");
                return Verdict::Refused(SubmitError::Refused { reason });
            }
            Some(resolution) => resolution.claim(index),
            None if self.table.skipped.contains(&entry) => {}
            None => self.void_marks(entry, index),
        }
        if !self.skips(entry) {
            self.replace_result(entry, &skipped_outcome(self, entry));
        }
        Verdict::Quarantined(entry)
    }

    /// Keeps another result for the command at `index`.
    pub(crate) fn replace_result(&mut self, index: Index, outcome: &Outcome) {
        if let Some(command_id) = self.command_id_at(index) {
            self.keep_result(command_id, index, outcome);
        }
    }

    /// Drops the kept results from this entry on, because they may be wrong.
    pub(crate) fn forget_results_from(&mut self, entry: Index) {
        let is_wrong = |index| index >= entry && !self.skips(index);
        let wrong = self.table.results().filter(|(_, index, _)| is_wrong(*index));
        for command_id in wrong.map(|(command_id, ..)| command_id).collect::<Vec<_>>() {
            self.forget_result(command_id);
        }
    }

    /// Drops the kept results up to this entry, for a purge.
    pub(crate) fn forget_results_up_to(&mut self, entry: Index) {
        let old = self.table.results().filter(|(_, index, _)| *index <= entry);
        for command_id in old.map(|(command_id, ..)| command_id).collect::<Vec<_>>() {
            self.forget_result(command_id);
        }
    }

    /// Keeps the results of another node's table.
    pub(crate) fn adopt_results(&mut self, other: &SessionTable) {
        other.results().for_each(|(command_id, index, it)| self.keep_result(command_id, index, it));
    }

    /// Finds the unacknowledged command at `index`. This is slow, but rarely needed.
    fn command_id_at(&self, index: Index) -> Option<CommandId> {
        self.table.open.iter().find_map(|(number, session)| {
            let mut applied = session.applied.iter();
            let (sequence, _) = applied.find(|(_, applied)| applied.index == index)?;
            Some(CommandId { session: *number, sequence: *sequence })
        })
    }

    fn applied(&self, command_id: CommandId) -> Option<&Applied> {
        self.table.open.get(&command_id.session)?.applied.get(command_id.sequence)
    }

    fn applied_mut(&mut self, command_id: CommandId) -> Option<&mut Applied> {
        Arc::make_mut(self.table.open.get_mut(&command_id.session)?)
            .applied
            .get_mut(command_id.sequence)
    }

    fn forget_result(&mut self, command_id: CommandId) {
        let is_kept = self.applied(command_id).is_some_and(|applied| applied.result.is_some());
        if is_kept
            && let Some(applied) = self.applied_mut(command_id)
            && let Some(outcome) = applied.result.take()
        {
            let index = applied.index;
            self.results.forget(index, &outcome);
        }
    }

    fn trim_results(&mut self) {
        while let Some(oldest) = self.results.oldest_beyond(MAX_RESULT_BYTES) {
            self.forget_result(oldest);
        }
    }

    fn pass_time(&mut self, time_ms: u64) {
        self.table.time_ms = self.table.time_ms.max(time_ms);
        while let Some((deadline_ms, session)) = self.deadlines.first().copied()
            && deadline_ms < self.table.time_ms
        {
            self.remove(session);
        }
    }

    /// Sets the log time back. The deadlines of the sessions move with it.
    fn set_time(&mut self, time_ms: u64) {
        let back_ms = std::mem::replace(&mut self.table.time_ms, time_ms) - time_ms;
        self.move_deadlines(|used_ms| used_ms.saturating_sub(back_ms));
    }

    fn move_deadlines(&mut self, moved: impl Fn(u64) -> u64) {
        self.deadlines.clear();
        for (number, session) in &mut self.table.open {
            let session = Arc::make_mut(session);
            session.last_used_ms = moved(session.last_used_ms);
            self.deadlines.insert((session.deadline_ms(), *number));
        }
    }

    fn open_at(&mut self, index: Index, command: &Command) {
        if self.table.open.len() == MAX_SESSIONS {
            self.evict();
        }
        let ttl_ms = granted_ttl_ms(command.asked_ttl_ms());
        let number = session_id(command.session, index);
        // An entry without a nonce has its index as the id, and a snapshot can claim any id.
        self.remove(number);
        self.enter(number, Arc::new(Session::open(index, self.table.time_ms, ttl_ms)));
    }

    /// Adds a session with its commands.
    fn enter(&mut self, number: u64, session: Arc<Session>) {
        self.by_eviction_order.insert(session.eviction_order(), number);
        self.deadlines.insert((session.deadline_ms(), number));
        self.remembered += session.applied.len();
        for (sequence, applied) in session.applied.iter() {
            if let Some(outcome) = &applied.result {
                let command_id = CommandId { session: number, sequence: *sequence };
                self.results.add(applied.index, command_id, outcome);
            }
        }
        self.table.open.insert(number, session);
    }

    /// Makes room for a new session.
    fn evict(&mut self) {
        let mut unused = self.by_eviction_order.range(..HAD_COMMANDS).map(|(_, number)| *number);
        let oldest = unused.next();
        if let (Some(oldest), Some(_)) = (oldest, unused.nth(MAX_UNUSED_SESSIONS - 1)) {
            self.remove(oldest);
        } else {
            self.evict_least_recently_used();
        }
    }

    fn evict_least_recently_used(&mut self) {
        let unused = self.by_eviction_order.range(..HAD_COMMANDS).next();
        let used = self.by_eviction_order.range(HAD_COMMANDS..).next();
        let least = unused.into_iter().chain(used).min_by_key(|((_, last_used), _)| *last_used);
        if let Some(number) = least.map(|(_, number)| *number) {
            self.remove(number);
        }
    }

    fn remove(&mut self, number: u64) {
        let Some(session) = self.table.open.remove(&number) else { return };
        self.by_eviction_order.remove(&session.eviction_order());
        self.deadlines.remove(&(session.deadline_ms(), number));
        self.forget(session.applied.values());
    }

    fn forget<'a>(&mut self, commands: impl IntoIterator<Item = &'a Applied>) {
        for Applied { index, result, .. } in commands {
            self.remembered -= 1;
            if let Some(outcome) = result {
                self.results.forget(*index, outcome);
            }
        }
    }

    /// Records that the entry `index` uses a session. Returns `None` if the session is not open.
    fn touch(&mut self, index: Index, number: u64) -> Option<&mut Session> {
        let session = Arc::make_mut(self.table.open.get_mut(&number)?);
        self.by_eviction_order.remove(&session.eviction_order());
        session.last_used = index;
        self.by_eviction_order.insert(session.eviction_order(), number);
        if session.last_used_ms != self.table.time_ms {
            self.deadlines.remove(&(session.deadline_ms(), number));
            session.last_used_ms = self.table.time_ms;
            self.deadlines.insert((session.deadline_ms(), number));
        }
        Some(session)
    }

    fn fold_numbered(&mut self, index: Index, command: &Command) -> Verdict {
        let Some(session) = self.touch(index, command.session) else {
            return expired(command.session);
        };
        let before = session.eviction_order();
        let acknowledged = session.acknowledge(command.acked_below);
        let verdict = session.judge(index, command.sequence, checksum(&command.body));
        let after = session.eviction_order();
        if after != before {
            self.by_eviction_order.remove(&before);
            self.by_eviction_order.insert(after, command.session);
        }
        self.forget(&acknowledged);
        if verdict == Verdict::Apply {
            self.remembered += 1;
            // One eviction may not be enough: the session may have no commands. The session of this
            // command stays, because it was used last.
            while self.remembered > MAX_REMEMBERED_COMMANDS {
                self.evict_least_recently_used();
            }

            // Otherwise a retry would be applied again, or would get the answer of another entry.
            let command_id = CommandId { session: command.session, sequence: command.sequence };
            assert_eq!(self.place(command_id), Some(index), "an applied command is remembered");
        }
        verdict
    }
}

/// Outcome for the callers of a quarantined entry.
pub fn quarantined_outcome(entry: Index) -> Outcome {
    let reason = format!("not applied: entry {entry} broke the state machine, and was quarantined");
    Outcome::Refused(reason.into())
}

/// Like [`quarantined_outcome`]. An entry that runs once need not have broken anything: a restore skips
/// those whose result its archive lacks.
pub(crate) fn skipped_outcome(sessions: &Sessions, entry: Index) -> Outcome {
    if !sessions.runs_once(entry) {
        return quarantined_outcome(entry);
    }
    Outcome::Refused(
        Rejection::Failed(format!("entry {entry} was skipped before it had a result").into())
            .encode(),
    )
}

fn expired(session: u64) -> Verdict {
    Verdict::Refused(SubmitError::SessionExpired { session })
}
