//! Checks each result of a program against the [marks](ResultMark) in the log.
//!
//! A mark stands after its entries. So the first time, a result waits for its mark; in a replay, a
//! mark usually waits for its results. What a difference means depends on its [`Cause`]. The entry
//! that excuses one also stands later in the log, so it is only a *suspect* until this node has seen
//! the log that it had at its start.

mod doubt;
mod repair;
mod unconfirmed;
mod vouching;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use protocol::machine::CommandResult;
use protocol::machine::Trace;
use protocol::machine::surroundings::Surroundings;

use self::doubt::Doubt;
pub(crate) use self::repair::Repair;
use self::unconfirmed::Unconfirmed;
use super::View;
use crate::command::ResultMark;
use crate::consensus::{Index, LogId, NodeId, Term};
use crate::control::{CheckedResults, Difference, Unmarked};
use crate::session::Sessions;

/// Without marks, older results are forgotten.
const MAX_UNMARKED: usize = 1 << 20;
/// There is at most one for each mark.
const MAX_SUSPECTS: usize = 1024;

/// The results of this copy, the marks of the log, and what speaks against the state.
#[derive(Debug, Default)]
pub(crate) struct Results {
    /// Of the last attached state machine, and their checksum.
    surroundings: (Arc<Surroundings>, u32),
    is_durable: bool,
    has_tables: bool,
    /// The same of the state machine that attaches next.
    described: (Arc<Surroundings>, bool),
    pub(crate) node: Option<NodeId>,
    /// Whether this process is about to end.
    pub(crate) is_stopping: bool,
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
    /// The last entry that a mark covers. A leader has applied it, or has skipped it.
    pub(crate) highest_marked: Index,
    unmarked: VecDeque<Unmarked>,
    /// Marks whose results are still to come. There is at most one for each queued entry, and one more.
    expected: VecDeque<ResultMark>,
    suspects: Vec<Suspect>,
    /// The first result with [`Cause::Unknown`].
    odd: Option<Suspect>,
    difference: Option<Difference>,
    pub(crate) doubt: Doubt,
    pub(super) unconfirmed: Unconfirmed,
    /// The [traces](Trace) of the entries in flight.
    traces: BTreeMap<Index, Option<u32>>,
    /// The state has these entries, but their results have not arrived in this process.
    unseen: Range<Index>,
    /// Last entry of the newest snapshot of this node, also of one that is still being written.
    captured: Index,
}

/// What the stage must do after a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub(crate) enum Verdict {
    /// Nothing new speaks against the copy. It may be stopped already.
    Continue,
    /// The copy is stopped. No retry of a client may get a result from this entry on.
    Stop(Index),
}

/// A result that may contradict an answer.
#[derive(Clone, Copy, Debug)]
struct Suspect {
    entry: Index,
    /// As in its mark.
    seen: Index,
    cause: Cause,
    /// The snapshots up to this entry are older than the suspicion, so they may have the result.
    captured: Index,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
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
    /// The results are equal, but the [state](unconfirmed) is not.
    State,
    /// An operator has accepted the results of another copy.
    Replaced,
    /// See [`Doubt`].
    Doubt,
    /// The writes in its result entry do something else here than on the leader. They were undone.
    Writes,
}

impl Suspect {
    fn is_excused(&self, sessions: &Sessions) -> bool {
        let proofs = sessions.proofs();
        !matches!(self.cause, Cause::Replaced | Cause::Writes)
            && proofs.is_unproven(sessions.version_at(self.entry))
            || proofs.is_void(self.entry, self.seen)
    }
}

impl Results {
    /// Records what the link knows about the state machine that attaches next.
    pub(crate) fn describe_machine(&mut self, it: Arc<Surroundings>, is_durable: bool) {
        self.described = (it, is_durable);
    }

    /// The description holds only from now on: results of the last state machine may have been queued.
    pub(crate) fn note_attached(&mut self, has_tables: bool) {
        let (it, is_durable) = &self.described;
        (self.surroundings, self.is_durable) = ((Arc::clone(it), it.checksum()), *is_durable);
        self.has_tables = has_tables;
    }

    /// Records the term, whether this node leads in it, and the end of its log: now, and at the start.
    pub(crate) fn follow_core(&mut self, term: Term, leads: bool, last: Index, inherited: Index) {
        (self.term, self.leads_in) = (term, leads.then_some(term));
        self.inherited = Some(self.inherited.unwrap_or(inherited).min(last));
        if leads {
            self.unconfirmed.note_leading();
        }
    }

    /// Call it for each entry that the stage takes.
    pub(crate) fn note_taken(&mut self, term: Term) {
        self.taken_term = term;
    }

    /// Call it for each entry at which the program will run, before the entry is queued.
    pub(crate) fn note_queued(&mut self, view: &View<'_>, entry: Index) {
        if view.is_checked(entry) && self.is_foreign(view, entry) {
            self.doubt.add_risk(entry);
        }
    }

    /// The traces must come before the results of their entries.
    pub(crate) fn note_traces(&mut self, traces: Vec<Trace>) {
        self.traces.extend(traces.into_iter().map(|it| (Index(it.index), it.writes)));
    }

    /// A snapshot of this node has, or will have, the state after this entry.
    pub(crate) fn note_captured(&mut self, last: Index) {
        self.captured = self.captured.max(last);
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

    fn new_suspect(&self, entry: Index, seen: Index, cause: Cause) -> Suspect {
        Suspect { entry, seen, cause, captured: self.captured }
    }

    /// Keeps the first suspect of a mark: what excuses it also excuses the later ones.
    fn suspect(&mut self, suspect: Suspect) {
        if suspect.cause == Cause::Unknown {
            // A state that is wrong already explains it.
            self.odd = self.odd.or(Some(suspect).filter(|_| self.suspects.is_empty()));
        } else if self.suspects.last().is_none_or(|last| last.seen != suspect.seen) {
            self.suspects.truncate(MAX_SUSPECTS - 1);
            self.suspects.push(suspect);
        }
    }

    /// The tables cannot repeat the writes of this entry.
    pub(crate) fn note_unrepeated(&mut self, view: &View<'_>, entry: Index) -> Verdict {
        self.suspects.insert(0, self.new_suspect(entry, view.sessions.last_index(), Cause::Writes));
        self.judge(view)
    }

    /// Forgets the results from this entry on, because they will be computed again.
    pub(crate) fn forget_from(&mut self, entry: Index) {
        self.unmarked.truncate(self.unmarked.partition_point(|it| it.id.index < entry));
    }

    /// The state machine gets the entries after `applied`, and their marks with them.
    /// `seen` is the last entry whose result has arrived, or that a snapshot has brought.
    pub(crate) fn begin(&mut self, seen: Index, applied: Index) {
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

    /// Forgets the result that differs from the leader's for an unknown reason.
    pub(crate) fn forget_odd(&mut self) {
        self.odd = None;
    }

    /// Whether the state machine has other surroundings than the log names for this entry.
    fn is_foreign(&self, view: &View<'_>, entry: Index) -> bool {
        let (version, own) = (view.sessions.version_at(entry), self.surroundings.1);
        view.sessions.proofs().had_others(entry, version, own)
    }

    /// Returns the first entry of the mark at `at` that this copy has vouched for, and cannot compare.
    fn first_unseen(
        &self,
        view: &View<'_>,
        at: Index,
        mark: &ResultMark,
        is_new: bool,
    ) -> Option<Index> {
        let Self { unmarked, unseen, captured, .. } = self;
        // A session table or a state that has passed the mark was checked against it.
        let is_next = view.copy.is_attached && at > view.copy.applied.index;
        let has = |entry: &Index| is_new && entry <= captured || is_next && unseen.contains(entry);
        let lacks_result =
            |entry: &_| unmarked.binary_search_by_key(entry, |it| it.id.index).is_err();
        mark.is_foreign.then(|| mark.entries().filter(has).filter(lacks_result).last())?
    }

    /// Call it for each mark that is taken, before its entry is queued. `is_new`: the session table did
    /// not have it before.
    pub(crate) fn take_mark(
        &mut self,
        view: &View<'_>,
        id: LogId,
        mark: ResultMark,
        is_new: bool,
    ) -> Verdict {
        let copy = &view.copy;
        // After a switch, the state machine gets no further entries.
        let awaited = self.expected.back().map_or(copy.applied.index, |last| last.last);
        let is_fed = copy.is_attached && !copy.has_withheld;
        let is_awaited = (is_fed || copy.last_given > awaited) && copy.applied.index < mark.last;
        let unseen = self.first_unseen(view, id.index, &mark, is_new);
        self.last_mark = Some((id.term, mark.surroundings));
        self.highest_marked = self.highest_marked.max(mark.last);
        if let Some(entry) = unseen {
            self.suspect(self.new_suspect(entry, mark.seen, Cause::Unprovable));
        }
        while let Some(result) = self.unmarked.pop_front_if(|it| it.id.index <= mark.last) {
            if let Some(suspect) = self.compare(&result, &mark) {
                self.suspect(suspect);
            }
        }
        for result in &mut self.unmarked {
            result.is_foreign |= result.surroundings != mark.surroundings;
        }
        if is_awaited {
            if mark.is_foreign {
                self.doubt.add_risk(id.index);
            }
            self.expected.push_back(mark);
        }
        self.judge(view)
    }

    /// Returns the trace of an applied entry, and forgets it with all earlier ones.
    pub(super) fn note_applied(&mut self, entry: Index) -> Option<Trace> {
        while self.expected.pop_front_if(|mark| mark.last < entry).is_some() {}
        self.doubt.note_applied(entry);
        while let Some(first) = self.traces.first_entry().filter(|it| *it.key() <= entry) {
            if let (index, writes) = first.remove_entry()
                && index == entry
            {
                return Some(Trace::new(index.0, writes));
            }
        }
        None
    }

    /// Whether this node may have applied its last applied entry before.
    fn is_replay(&self, view: &View<'_>) -> bool {
        let entry = view.copy.applied.index;
        entry <= view.copy.highest_applied || Some(entry) <= self.inherited
    }

    /// The program has run at the last applied entry. Returns whether that leaves the state [`unconfirmed`].
    pub(super) fn note_run(&mut self, view: &View<'_>, trace: Option<Trace>) -> bool {
        let (entry, is_replay) = (view.copy.applied.index, self.is_replay(view));
        // Without versions, the copies also differ during a rolling upgrade.
        let is_unconfirmed = self.is_foreign(view, entry)
            && trace.and_then(|it| it.writes).is_none()
            && (is_replay || view.sessions.version_at(entry).is_some() && self.leads_in.is_none());
        if is_unconfirmed {
            self.unconfirmed.add(entry, is_replay);
        }
        is_unconfirmed
    }

    /// Checks the last applied entry, at which the program has run.
    pub(super) fn check_run(
        &mut self,
        view: &View<'_>,
        result: Option<&CommandResult>,
        trace: Option<Trace>,
    ) -> Verdict {
        let (id, is_replay) = (view.copy.applied, self.is_replay(view));
        let (is_foreign, writes) =
            (self.is_foreign(view, id.index), trace.and_then(|it| it.writes));
        let has_worked = trace.is_some() && writes.is_none();
        let checksum = ResultMark::checksum_with(result, writes).unwrap_or(0);
        if checksum == 0 && !is_foreign && !has_worked {
            return Verdict::Continue;
        }
        let result = Unmarked {
            id,
            checksum,
            surroundings: self.surroundings.1,
            is_replay,
            is_foreign,
            has_result: result.is_some() || writes.is_some(),
            repeats_work: has_worked && (is_replay || id.term < self.term),
        };
        let suspect = if let Some(mark) = self.expected.front() {
            let Some(suspect) = self.compare(&result, mark) else { return Verdict::Continue };
            Some(suspect)
        } else {
            self.unmarked.drain(..self.unmarked.len().saturating_sub(MAX_UNMARKED - 1));
            self.unmarked.push_back(result);
            let is_known = has_worked && id.index <= view.copy.highest_applied && is_foreign;
            is_known.then(|| self.new_suspect(id.index, id.index, Cause::Work))
        };
        if let Some(suspect) = suspect {
            self.suspect(suspect);
        }
        let is_in_question = suspect.is_some() || is_replay && is_foreign;
        if is_in_question { self.judge(view) } else { Verdict::Continue }
    }

    /// Whether the stage has taken all that it knows to be in the log.
    fn has_seen_all(&self, view: &View<'_>) -> bool {
        view.copy.next > view.sessions.last_index() && self.has_seen_inherited(view)
    }

    fn has_seen_inherited(&self, view: &View<'_>) -> bool {
        Some(view.sessions.last_index()) >= self.inherited
    }

    /// Whether no other node will write another mark for the entries so far.
    fn writes_marks(&self, view: &View<'_>) -> bool {
        self.leads_in == Some(self.taken_term) && self.has_seen_all(view)
    }

    fn may_mark(&self, view: &View<'_>) -> bool {
        self.writes_marks(view) && self.suspects.is_empty()
    }

    pub(crate) fn has_some_to_mark(&self, view: &View<'_>) -> bool {
        self.may_mark(view) && !self.unmarked.is_empty()
    }

    /// Whether a node that stops must wait for a mark. Otherwise its durable state would be doubted.
    pub(crate) fn awaits_mark(&self, view: &View<'_>) -> bool {
        self.is_fed_no_more(view)
            && view.copy.has_other_leader
            && (!self.unmarked.is_empty() || view.copy.has_batch_in_flight)
    }

    fn is_fed_no_more(&self, view: &View<'_>) -> bool {
        self.is_stopping
            && self.leads_in.is_none()
            && view.copy.is_attached
            && self.is_foreign(view, view.copy.applied.index.next())
    }

    /// Returns the first entry that the state machine must not get, because its result could be lost.
    pub(super) fn first_held(&mut self, view: &View<'_>) -> Option<Index> {
        if !self.is_fed_no_more(view) {
            return self.doubt.held();
        }
        if !view.copy.has_batch_in_flight {
            self.doubt.begin();
        }
        Some(Index(0))
    }

    /// Drops the suspects that the log has excused, and stops the copy for any other one.
    pub(crate) fn judge(&mut self, view: &View<'_>) -> Verdict {
        if self.unmarked.front().is_some_and(|it| !view.is_checked(it.id.index)) {
            self.unmarked.clear();
        }
        let mut replayed = self.unmarked.iter().take_while(|it| it.is_replay && it.is_foreign);
        if self.writes_marks(view)
            && let Some(entry) = replayed.find(|it| it.has_result).map(|it| it.id.index)
        {
            self.suspect(self.new_suspect(entry, entry, Cause::Unprovable));
        }
        let replaced_at = self.node.and_then(|node| view.sessions.proofs().replaced_at(node));
        if let Some(at) = replaced_at.filter(|at| *at > view.copy.saved) {
            let (entry, cause) = (at.prev(), Cause::Replaced);
            self.suspect(Suspect { entry, seen: at, cause, captured: entry });
        }
        self.suspects.retain(|it| !it.is_excused(view.sessions));
        self.odd.take_if(|it| it.is_excused(view.sessions));
        match self.suspects.first().copied() {
            None => self.difference = None,
            // Without a stop, the same writes would come again at once.
            Some(first) if self.has_seen_inherited(view) || first.cause == Cause::Writes => {
                return self.stop_copy(view, first);
            }
            Some(_) => {}
        }
        Verdict::Continue
    }

    pub(super) fn summary(
        &self,
        view: &View<'_>,
        is_awaited: bool,
        unconfirmed: Option<(Index, u64)>,
    ) -> CheckedResults<'_> {
        CheckedResults {
            is_checked: view.is_next_checked(),
            is_durable: self.is_durable,
            may_mark: self.may_mark(view),
            is_current: view.copy.is_attached && self.leads_past_replay(view),
            unmarked: &self.unmarked,
            surroundings: (&self.surroundings.0, self.surroundings.1),
            last_mark: self.last_mark,
            is_awaited,
            odd: self.odd.map(|it| it.entry),
            needs_comparison: self.needs_comparison(view),
            unconfirmed,
            difference: self.difference.as_ref(),
            is_doubtful: self.is_doubtful(),
        }
    }
}
