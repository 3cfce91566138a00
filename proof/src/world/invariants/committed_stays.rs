//! Checks that committed entries never change and are the same on every node.

use protocol::client::Outcome;
use protocol::level::FLOOR;
use protocol::machine::versions::Version;
use raft::command::{Command, Kind};
use raft::consensus::{Entry, Index, LogId, Membership, Payload, RoleName, Term};
use raft::pipeline::digest_entries::EntriesActions;

use super::super::coverage::{SWITCHES, SWITCHES_BACK};
use super::super::machine::{FIRST_VERSION, UNFIT_VERSION};
use super::brakes_hold::Brakes;
use super::log_matching::{Written, digest_of};
use super::results_count::Results;
use super::{Before, World};
use crate::kv_program::refuses;
use crate::support::invariants::{Durable, check_overlap};

/// All committed entries, in log order.
#[derive(Debug, Default)]
pub struct Committed {
    entries: Vec<One>,
    newest_membership: Option<Membership>,
    /// The first entry and the version of each switch. Where two overlap, the later one counts.
    switches: Vec<(Index, Version)>,
    /// The time of the last command.
    time_ms: u64,
    /// Whether an entry has raised the level to the floor.
    has_floor: bool,
    /// The last entry that an earlier release has written.
    pub old_until: Index,
    pub results: Results,
    pub brakes: Brakes,
}

/// A committed entry.
#[derive(Clone, Debug)]
pub struct One {
    /// Term of the entry.
    pub term: Term,
    pub written: Written,
    /// Term of the leader that first committed it.
    pub committed_in: Term,
}

impl Committed {
    /// Returns the index of the last committed entry.
    pub fn last(&self) -> Index {
        Index(self.entries.len() as u64)
    }

    pub fn get(&self, index: Index) -> Option<&One> {
        self.entries.get(usize::try_from(index.0.checked_sub(1)?).ok()?)
    }

    /// Returns the newest committed configuration.
    pub fn newest_membership(&self) -> Option<&Membership> {
        self.newest_membership.as_ref()
    }

    /// Returns the number of switches.
    pub fn switches(&self) -> usize {
        self.switches.len()
    }

    /// Returns the version of the last switch.
    pub fn newest_version(&self) -> Option<Version> {
        self.switches.last().map(|(_, version)| *version)
    }

    /// Returns the version that must apply an entry.
    pub fn version_at(&self, index: Index) -> Version {
        let switch = self.switches.iter().rfind(|(from, _)| *from <= index);
        switch.map_or(FIRST_VERSION, |(_, version)| *version)
    }

    /// Returns the versions that apply the entries after `index`.
    pub fn versions_after(&self, index: Index) -> impl Iterator<Item = Version> {
        let later = self.switches.iter().filter(move |(from, _)| *from > index);
        later.map(|(_, version)| *version).chain([self.version_at(index.next())])
    }

    /// Returns whether the version of an entry refuses its command. Checks that the client's answer
    /// says the same.
    pub fn is_refused(&self, index: u64, answer: &Outcome) -> bool {
        let is_refused = refuses(self.version_at(Index(index)).0, index);
        assert!(
            *answer == Outcome::AlreadyApplied
                || matches!(answer, Outcome::Refused(_)) == is_refused,
            "entry {index} has the answer of another version: {answer:?}"
        );
        is_refused
    }

    /// Returns the last `count` entries, each with the term of the leader that first committed it.
    pub fn newest(&self, count: usize) -> impl Iterator<Item = (LogId, Term)> {
        let numbered = (1..).map(Index).zip(&self.entries);
        let newest = numbered.skip(self.entries.len().saturating_sub(count));
        newest.map(|(index, one)| (LogId::new(one.term, index), one.committed_in))
    }

    /// Checks that a snapshot ends at a committed entry.
    pub fn check_id(&self, id: LogId) {
        let known = self.get(id.index).map(|one| one.term);
        assert_eq!(known, Some(id.term), "the snapshot ends at {id}, which is not committed");
    }

    /// Checks that this entry is committed, because its early run counts.
    pub fn check_early(&self, id: LogId) {
        let known = self.get(id.index).map(|one| one.term);
        assert_eq!(known, Some(id.term), "the run of {id} counts for another command");
    }

    fn push(&mut self, one: One) {
        let command = one.written.payload.as_ref().and_then(Command::decode);
        let is_raise =
            command.as_ref().is_some_and(|it| it.kind == Kind::Level && it.level() == FLOOR);
        self.has_floor |= is_raise;
        let index = self.last().next();
        assert!(
            self.has_floor || index <= self.old_until || one.written.payload.is_none(),
            "entry {index} is written below the floor"
        );
        // The raise has no stamp.
        if let Some(command) = command.as_ref().filter(|_| !is_raise) {
            let back_ms = self.time_ms.saturating_sub(command.time_ms);
            let may_go_back = command.kind == Kind::SetTime;
            assert!(back_ms == 0 || may_go_back, "the time goes back by {back_ms} ms at {index}");
            self.time_ms = command.time_ms;
            self.brakes.follow(LogId::new(one.term, index), command);
        }
        if let Some(membership) = &one.written.membership {
            if let Some(before) = &self.newest_membership {
                check_overlap(before, membership);
            }
            self.newest_membership = Some((**membership).clone());
        }
        if let Some(((_, from), switch)) = one.written.switch.zip(command) {
            let version = self.brakes.follow_switch(self.newest_version(), &switch);
            assert_ne!(version, UNFIT_VERSION, "the cluster switches without a trial");
            // It claims all entries that lack a result.
            let from = self.results.resolved.map(Index::next).or(from);
            self.switches.push((from.unwrap_or(self.last().next().next()), version));
        }
        if let Some(payload) = &one.written.payload
            && let Some((runs, seen)) = self.results.follow(self.last().next(), payload)
        {
            for run in &runs {
                self.brakes.check_run(run, seen, self.newest_version());
            }
        }
        self.entries.push(one);
    }
}

impl World {
    /// Checks that this node commits the same entries as all others, and that a leader commits
    /// first.
    pub(super) fn check_committed(&mut self, slot: usize, before: &Before) {
        let Some(raft) = &self.slots[slot].raft else { return };
        let (core, mut events) = (raft.entries.raft(), Vec::new());
        let (commit, first_new) = (core.commit_index(), self.invariants.committed.last().next());
        let before = &before.core;
        let led = before.role == RoleName::Leader;
        let committed_in = if led { before.hard_state.term } else { core.hard_state().term };
        for index in (before.commit_index.0 + 1..=commit.0).map(Index) {
            let Some(term) = core.term_at(index) else { continue };
            let id = LogId::new(term, index);
            if let Some(known) = self.invariants.committed.get(index) {
                assert_eq!(known.term, term, "slot {slot} commits another entry at {index}");
                continue;
            }
            let knew = core.role() == RoleName::Leader || led;
            assert!(knew, "slot {slot} commits {id} before a leader does");
            let written =
                self.invariants.logs.get(id).expect("a node has written the entry").clone();
            let earlier = &self.invariants.committed.switches;
            if let Some((version, from)) = written.switch.filter(|_| !earlier.is_empty()) {
                let goes_back = earlier.iter().any(|(_, known)| *known == version);
                self.coverage.fault(if goes_back { SWITCHES_BACK } else { SWITCHES });
                if from.is_some() {
                    self.coverage.count("switches at an entry that breaks the program");
                }
            }
            events.extend(written.event.clone().map(|event| (term, event)));
            self.invariants.committed.push(One { term, written, committed_in });
        }
        for (term, event) in events {
            self.check_event(term, &event);
        }
        if self.plan.has_features() {
            (first_new.0..=self.invariants.committed.last().0).for_each(|at| self.follow_entry(at));
        }
        if let Some(membership) = self.invariants.committed.newest_membership() {
            let places = &self.places;
            self.atlas.clear_if_removed(membership, |node| places.contains_key(&node));
        }
    }

    /// Checks that entries for the second stage are committed, and durable on this node's disk.
    pub(super) fn check_handed_on(&self, slot: usize, actions: &EntriesActions) {
        for Entry { id, payload } in &actions.taken {
            let known = self.invariants.committed.get(id.index);
            let known = known.map(|one| (one.term, one.written.digest));
            assert_eq!(
                known,
                Some((id.term, digest_of(payload))),
                "slot {slot} applies another entry {id}"
            );
            let durable = self.slots[slot].holds(*id);
            assert!(durable, "slot {slot} applies {id} before it is durable there");
        }
    }

    /// Returns the digest of a command's payload; `None` for other entries.
    pub(super) fn command(payload: &Payload) -> Option<u64> {
        match payload {
            Payload::Command(bytes) => {
                bytes.get(raft::command::HEADER_BYTES..).map(super::super::trace::digest)
            }
            Payload::Noop | Payload::Membership(_) => None,
        }
    }
}
