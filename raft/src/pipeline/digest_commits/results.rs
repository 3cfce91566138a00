//! Checks each result of a program against the [marks](ResultMark) in the log.
//!
//! A mark stands after its entries. So the first time, a result waits for its mark; in a replay, a
//! mark usually waits for its results. What a difference means depends on its [`Cause`]. The entry
//! that excuses one also stands later in the log, so it is only a *suspect* until this node has seen
//! the log that it had at its start.
//!
//! A result without a mark is *vouched for* if nothing speaks against it: it was computed beside the
//! leader's, in the same surroundings. Only then may a read or a snapshot show it. If the leader
//! fails, its successor may still mark another one. Such a mark [says so](ResultMark::is_foreign).

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use protocol::machine::CommandResult;
use protocol::machine::calls::Trace;
use protocol::machine::surroundings::Surroundings;

use super::DigestCommits;
use super::doubt::Doubt;
use super::unconfirmed::Unconfirmed;
use crate::command::{MARKS_LEVEL, ResultMark, Tagged};
use crate::consensus::{Index, LogId, NodeId, Term};
use crate::control::{Checks, Difference, Unmarked};
use crate::session::Sessions;

/// Without marks, older results are forgotten.
const MAX_UNMARKED: usize = 1 << 20;
/// There is at most one for each mark.
const MAX_SUSPECTS: usize = 1024;

#[derive(Debug, Default)]
pub(in crate::pipeline) struct Results {
    /// Of the last attached state machine, and their checksum.
    pub(super) surroundings: (Arc<Surroundings>, u32),
    pub(super) is_durable: bool,
    pub(super) has_tables: bool,
    /// The same of the state machine that attaches next.
    described: (Arc<Surroundings>, bool),
    pub(in crate::pipeline) node: Option<NodeId>,
    /// Whether this process is about to end.
    pub(in crate::pipeline) is_stopping: bool,
    /// The term in which this node leads.
    leads_in: Option<Term>,
    /// The present term.
    term: Term,
    /// Term of the last entry that was taken.
    taken_term: Term,
    /// How much of the log from the start of this process is left.
    inherited: Option<Index>,
    /// Term of the last mark, and the checksum of its leader's surroundings.
    last_mark: Option<(Term, u32)>,
    unmarked: VecDeque<Unmarked>,
    /// Marks whose results are still to come. There is at most one for each queued entry, and one more.
    expected: VecDeque<ResultMark>,
    pub(super) suspects: Vec<Suspect>,
    /// The first result with [`Cause::Unknown`].
    pub(in crate::pipeline) odd: Option<Suspect>,
    pub(super) difference: Option<Difference>,
    pub(in crate::pipeline) doubt: Doubt,
    pub(super) unconfirmed: Unconfirmed,
    /// The [traces](protocol::machine::calls::Trace) of the entries in flight.
    pub(in crate::pipeline) traces: BTreeMap<Index, Option<u32>>,
    /// The state has these entries, but their results have not arrived in this process.
    unseen: Range<Index>,
    /// Last entry of the newest snapshot of this node, also of one that is still being written.
    pub(super) captured: Index,
}

/// A result that may contradict an answer.
#[derive(Clone, Copy, Debug)]
pub(in crate::pipeline) struct Suspect {
    pub(super) entry: Index,
    /// As in its mark.
    pub(super) seen: Index,
    pub(super) cause: Cause,
    /// The snapshots up to this entry are older than the suspicion, so they may have the result.
    pub(super) captured: Index,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// It differs, and the entry may have been applied here before.
    Replay,
    /// It differs, and so do the surroundings. Or the program has tables: no released one has.
    Surroundings,
    /// It differs between running copies in the same surroundings. That stops nobody: a released
    /// program may put the name of its host into a result.
    Unknown,
    /// It is computed in other surroundings, and the mark or this copy has no checksum.
    Unprovable,
    /// A timer or an outcome is replayed in other surroundings. No result shows what it has done.
    Work,
    /// The results are equal, but the [state](super::unconfirmed) is not.
    State,
    /// An operator has accepted the results of another copy.
    Replaced,
    /// See [`Doubt`].
    Doubt,
}

impl Suspect {
    fn is_excused(&self, sessions: &Sessions) -> bool {
        let proofs = sessions.proofs();
        self.cause != Cause::Replaced && proofs.is_unproven(sessions.version_at(self.entry))
            || proofs.is_void(self.entry, self.seen)
    }
}

impl Results {
    /// The description holds only from now on: results of the last state machine may have been queued.
    pub(super) fn note_attached(&mut self) {
        let (it, is_durable) = &self.described;
        (self.surroundings, self.is_durable) = ((Arc::clone(it), it.checksum()), *is_durable);
    }

    /// Returns what is wrong with a result, by the mark that covers it.
    fn compare(&self, result: &Unmarked, mark: &ResultMark) -> Option<Suspect> {
        if result.repeats_work && result.surroundings != mark.surroundings {
            return Some(self.new_suspect(result.id.index, mark.seen, Cause::Work));
        }
        let is_foreign =
            result.is_foreign || mark.is_foreign || result.surroundings != mark.surroundings;
        let cause = match mark.checksum_at(result.id.index).filter(|_| result.checksum != 0) {
            Some(checksum) if checksum == result.checksum => return None,
            Some(_) if result.is_replay => Cause::Replay,
            Some(_) if is_foreign || self.has_tables => Cause::Surroundings,
            Some(_) => Cause::Unknown,
            None if is_foreign && result.has_result => Cause::Unprovable,
            None => return None,
        };
        Some(self.new_suspect(result.id.index, mark.seen, cause))
    }

    pub(super) fn new_suspect(&self, entry: Index, seen: Index, cause: Cause) -> Suspect {
        Suspect { entry, seen, cause, captured: self.captured }
    }

    /// Keeps the first suspect of a mark: what excuses it also excuses the later ones.
    pub(super) fn suspect(&mut self, suspect: Suspect) {
        if suspect.cause == Cause::Unknown {
            // A state that is wrong already explains it.
            self.odd = self.odd.or(Some(suspect).filter(|_| self.suspects.is_empty()));
        } else if self.suspects.last().is_none_or(|last| last.seen != suspect.seen) {
            self.suspects.truncate(MAX_SUSPECTS - 1);
            self.suspects.push(suspect);
        }
    }

    /// Forgets the results from this entry on, because they will be computed again.
    pub(super) fn forget_from(&mut self, entry: Index) {
        self.unmarked.truncate(self.unmarked.partition_point(|it| it.id.index < entry));
    }

    /// The state machine gets the entries after `applied`, and their marks with them.
    /// `seen` is the last entry whose result has arrived, or that a snapshot has brought.
    pub(super) fn begin(&mut self, seen: Index, applied: Index) {
        self.forget_from(applied.next());
        self.expected.clear();
        self.doubt.begin();
        if applied > seen {
            self.unseen = seen.next()..applied.next();
            // The followers wait for a mark of these entries, too.
            self.last_mark.take_if(|_| self.leads_in.is_some());
        }
    }

    /// The snapshot at `saved` replaces the state. All that spoke only against the state is gone.
    pub(super) fn forget_state(&mut self, saved: Index) {
        self.unmarked.clear();
        self.suspects.retain(|it| it.entry.max(saved) <= it.captured);
        self.difference.take_if(|_| self.suspects.is_empty());
        (self.unseen, self.captured) = (Range::default(), saved);
        self.doubt.forget_state();
        self.unconfirmed = Unconfirmed::default();
    }

    /// Whether nothing speaks against the state after this entry, and no result waits for its mark.
    pub(super) fn is_marked_up_to(&self, entry: Index) -> bool {
        self.suspects.is_empty() && self.unmarked.front().is_none_or(|it| it.id.index > entry)
    }

    /// Returns the trace of this entry, and forgets it with all earlier ones.
    fn take_trace(&mut self, entry: Index) -> Option<Trace> {
        while let Some(first) = self.traces.first_entry().filter(|it| *it.key() <= entry) {
            if let (index, writes) = first.remove_entry()
                && index == entry
            {
                return Some(Trace::new(index.0, writes));
            }
        }
        None
    }

    fn is_beside_leader(&self, term: Term) -> bool {
        self.last_mark == Some((term, self.surroundings.1))
    }
}

impl DigestCommits {
    /// Records what the link knows about the state machine that attaches next.
    pub(in crate::pipeline) fn describe_machine(
        &mut self,
        it: Arc<Surroundings>,
        is_durable: bool,
    ) {
        self.results.described = (it, is_durable);
    }

    /// Records the term, whether this node leads in it, and the end of its log.
    pub(in crate::pipeline) fn follow_core(&mut self, term: Term, leads: bool, last: Index) {
        self.results.term = term;
        let leads_in = leads.then_some(term);
        let inherited = self.results.inherited.unwrap_or(self.inherited);
        (self.results.leads_in, self.results.inherited) = (leads_in, Some(inherited.min(last)));
        if leads {
            self.results.unconfirmed.note_leading();
        }
    }

    /// Whether results of this entry are marked and checked.
    pub(super) fn is_checked(&self, entry: Index) -> bool {
        self.can.has_user_code()
            && self.sessions.level_at(entry) >= MARKS_LEVEL
            && !self.sessions.proofs().is_unproven(self.sessions.version_at(entry))
    }

    /// Whether the state machine has other surroundings than the log names for this entry.
    pub(super) fn is_foreign(&self, entry: Index) -> bool {
        let (version, own) = (self.sessions.version_at(entry), self.results.surroundings.1);
        self.sessions.proofs().had_others(entry, version, own)
    }

    /// Returns the first entry of the mark at `at` that this copy has vouched for, and cannot compare.
    fn first_unseen(&self, at: Index, mark: &ResultMark, is_new: bool) -> Option<Index> {
        let Results { unmarked, unseen, captured, .. } = &self.results;
        // A session table or a state that has passed the mark was checked against it.
        let is_next = self.is_attached() && at > self.applied.index;
        let has = |entry: &Index| is_new && entry <= captured || is_next && unseen.contains(entry);
        let lacks_result =
            |entry: &_| unmarked.binary_search_by_key(entry, |it| it.id.index).is_err();
        mark.is_foreign.then(|| mark.entries().filter(has).filter(lacks_result).last())?
    }

    /// Call it for each entry that is taken, before it is queued. `is_new`: the session table did not
    /// have it before.
    pub(super) fn take_marks(&mut self, id: LogId, tagged: Option<Tagged>, is_new: bool) {
        self.results.taken_term = id.term;
        let Some(Tagged::Results(mark)) = tagged else { return };
        // After a switch, the state machine gets no further entries.
        let awaited = self.results.expected.back().map_or(self.applied.index, |last| last.last);
        let is_fed = self.is_attached() && !self.switching.has_withheld;
        let is_awaited = (is_fed || self.last_given() > awaited) && self.applied.index < mark.last;
        let (unseen, results) = (self.first_unseen(id.index, &mark, is_new), &mut self.results);
        results.last_mark = Some((id.term, mark.surroundings));
        if let Some(entry) = unseen {
            results.suspect(results.new_suspect(entry, mark.seen, Cause::Unprovable));
        }
        while let Some(result) = results.unmarked.pop_front_if(|it| it.id.index <= mark.last) {
            if let Some(suspect) = results.compare(&result, &mark) {
                results.suspect(suspect);
            }
        }
        for result in &mut results.unmarked {
            result.is_foreign |= result.surroundings != mark.surroundings;
        }
        if is_awaited {
            if mark.is_foreign {
                results.doubt.add_risk(id.index);
            }
            results.expected.push_back(mark);
        }
        self.judge_results();
    }

    /// Call it for each applied entry, with its result if it is a command, before anybody gets that.
    /// Returns whether the result may be used.
    pub(super) fn check_result(&mut self, id: LogId, result: Option<&CommandResult>) -> bool {
        if !self.can.has_user_code() {
            return true;
        }
        while self.results.expected.pop_front_if(|mark| mark.last < id.index).is_some() {}
        self.results.doubt.note_applied(id.index);
        let version = self.sessions.version_at(id.index);
        // Otherwise the state is about to be rebuilt.
        let is_current = self.applied_quarantined(id.index).is_none()
            && self.switching.running.zip(version).is_none_or(|(runs, named)| runs == named);
        let trace = self.results.take_trace(id.index);
        if is_current
            && (result.is_some() || trace.is_some())
            && self.results.difference.is_none()
            && self.is_checked(id.index)
        {
            self.check_run(id, result, trace);
        }
        self.results.difference.is_none()
    }

    /// Checks an entry at which the program has run.
    fn check_run(&mut self, id: LogId, result: Option<&CommandResult>, trace: Option<Trace>) {
        let (is_foreign, writes) = (self.is_foreign(id.index), trace.and_then(|it| it.writes));
        let has_versions = self.sessions.version_at(id.index).is_some();
        let (results, was_applied) = (&mut self.results, id.index <= self.highest_applied);
        let is_replay = was_applied || Some(id.index) <= results.inherited;
        // Without versions, the copies also differ during a rolling upgrade.
        if is_foreign
            && writes.is_none()
            && (is_replay || has_versions && results.leads_in.is_none())
        {
            results.unconfirmed.add(id.index, is_replay);
            self.checksums.foreign = id.index;
        }
        let has_worked = trace.is_some() && writes.is_none();
        let checksum = ResultMark::checksum_with(result, writes).unwrap_or(0);
        if checksum == 0 && !is_foreign && !has_worked {
            return;
        }
        let result = Unmarked {
            id,
            checksum,
            surroundings: results.surroundings.1,
            is_replay,
            is_foreign,
            has_result: result.is_some() || writes.is_some(),
            repeats_work: has_worked && (is_replay || id.term < results.term),
        };
        let suspect = if let Some(mark) = results.expected.front() {
            let Some(suspect) = results.compare(&result, mark) else { return };
            Some(suspect)
        } else {
            results.unmarked.drain(..results.unmarked.len().saturating_sub(MAX_UNMARKED - 1));
            results.unmarked.push_back(result);
            let is_known = has_worked && was_applied && is_foreign;
            is_known.then(|| results.new_suspect(id.index, id.index, Cause::Work))
        };
        if let Some(suspect) = suspect {
            results.suspect(suspect);
        }
        if suspect.is_some() || is_replay && is_foreign {
            self.judge_results();
        }
    }

    /// Whether this stage has taken all that it knows to be in the log.
    fn has_seen_all(&self) -> bool {
        self.next > self.sessions.last_index() && self.has_seen_inherited()
    }

    fn has_seen_inherited(&self) -> bool {
        Some(self.sessions.last_index()) >= self.results.inherited
    }

    /// Whether no other node will write another mark for the entries so far.
    fn writes_marks(&self) -> bool {
        self.results.leads_in == Some(self.results.taken_term) && self.has_seen_all()
    }

    /// Whether the leader writes marks for its results.
    pub(in crate::pipeline) fn marks_results(&self) -> bool {
        self.is_attached() && !self.health.is_broken() && self.is_checked(self.applied.index.next())
    }

    /// Whether a node that stops must wait for a mark. Otherwise its durable state would be doubted.
    pub(in crate::pipeline) fn awaits_mark(&self) -> bool {
        self.is_fed_no_more()
            && self.other_leader.is_some()
            && (!self.results.unmarked.is_empty() || !self.batches.nothing_in_flight())
    }

    pub(super) fn is_fed_no_more(&self) -> bool {
        self.results.is_stopping
            && self.results.leads_in.is_none()
            && self.is_attached()
            && self.is_foreign(self.applied.index.next())
    }

    pub(in crate::pipeline) fn has_results_to_mark(&self) -> bool {
        self.checks().may_mark && !self.results.unmarked.is_empty()
    }

    /// Drops the suspects that the log has excused, and stops the copy for any other one.
    pub(super) fn judge_results(&mut self) {
        if self.results.unmarked.front().is_some_and(|it| !self.is_checked(it.id.index)) {
            self.results.unmarked.clear();
        }
        let mut replayed =
            self.results.unmarked.iter().take_while(|it| it.is_replay && it.is_foreign);
        if self.writes_marks()
            && let Some(entry) = replayed.find(|it| it.has_result).map(|it| it.id.index)
        {
            self.results.suspect(self.results.new_suspect(entry, entry, Cause::Unprovable));
        }
        let replaced_at =
            self.results.node.and_then(|node| self.sessions.proofs().replaced_at(node));
        if let Some(at) = replaced_at.filter(|at| *at > self.switching.saved) {
            let (entry, cause) = (at.prev(), Cause::Replaced);
            self.results.suspect(Suspect { entry, seen: at, cause, captured: entry });
        }
        let Results { suspects, odd, .. } = &mut self.results;
        suspects.retain(|it| !it.is_excused(&self.sessions));
        odd.take_if(|it| it.is_excused(&self.sessions));
        match suspects.first().copied() {
            None => self.results.difference = None,
            Some(first) if self.has_seen_inherited() => self.stop_copy(first),
            Some(_) => {}
        }
    }

    fn is_vouched_for(&self, result: &Unmarked) -> bool {
        // Without a leader, no mark will come.
        let is_last_word = self.other_leader.is_none()
            && self.has_seen_all()
            // The log may not name the surroundings of a new version yet.
            && self.sessions.proofs().newest_surroundings().is_none_or(|it| it == result.surroundings);
        !result.is_foreign
            && (is_last_word || !result.is_replay && self.results.is_beside_leader(result.id.term))
    }

    /// Whether the state after this applied entry may be shown.
    pub(super) fn is_checked_up_to(&self, entry: Index) -> bool {
        let Results { unmarked, suspects, doubt, .. } = &self.results;
        let count = unmarked.partition_point(|it| it.id.index <= entry);
        // Each objection holds for the first ones, or for the last ones.
        let mut ends = count.checked_sub(1).into_iter().flat_map(|last| [0, last]);
        !doubt.is_doubted
            && suspects.is_empty()
            && ends.all(|at| self.is_vouched_for(&unmarked[at]))
    }

    /// Whether this node leads, and its copy has passed all that was applied before.
    fn leads_past_replay(&self) -> bool {
        self.results.leads_in == Some(self.applied.term)
            && self.applied.index >= self.highest_applied
    }

    /// Whether a query may be asked now. It sees the batches in flight, too.
    pub(super) fn may_show_state(&self) -> bool {
        let results = &self.results;
        if !self.is_checked(self.applied.index.next()) {
            return true;
        }
        // A linearizable read waits for the first entry of this term, and so for all checks.
        if self.leads_past_replay() {
            return results.suspects.is_empty();
        }
        let is_new = self.applied.index >= self.highest_applied
            && Some(self.applied.index) >= results.inherited;
        (self.batches.nothing_in_flight() || is_new && results.is_beside_leader(results.taken_term))
            && self.is_checked_up_to(self.applied.index)
    }

    /// Whether the state must not be used after a restart of this process, which loses the results.
    fn is_doubtful(&self) -> bool {
        let Results { unmarked, suspects, doubt, .. } = &self.results;
        let is_foreign =
            unmarked.front().into_iter().chain(unmarked.back()).any(|it| it.is_foreign);
        doubt.is_open() || is_foreign || !suspects.is_empty()
    }

    pub(super) fn checks(&self) -> Checks<'_> {
        let results = &self.results;
        Checks {
            is_checked: self.is_checked(self.applied.index.next()),
            is_durable: results.is_durable,
            may_mark: self.writes_marks() && results.suspects.is_empty(),
            is_current: self.is_attached() && self.leads_past_replay(),
            unmarked: &results.unmarked,
            surroundings: (&results.surroundings.0, results.surroundings.1),
            last_mark: results.last_mark,
            is_awaited: self.captures.is_waiting() || self.withholds_checksum(),
            odd: results.odd.map(|it| it.entry),
            needs_comparison: self.needs_comparison(),
            unconfirmed: self.unconfirmed_checksum(),
            difference: results.difference.as_ref(),
            is_doubtful: self.is_doubtful(),
        }
    }
}
