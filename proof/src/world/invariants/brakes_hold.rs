//! Checks pauses and rollbacks by the committed log, and by the calls that the programs have got.
//!
//! A run that counts calls no function whose pause its leader has seen, and has the newest version. No effect starts
//! after its pause is acknowledged. Only an operator brings back a version that was rolled back.

use std::collections::BTreeMap;

use protocol::machine::CommandResult;
use protocol::machine::versions::Version;
use protocol::tables::brakes::subject;
use protocol::tables::edits::Edit;
use protocol::tables::execution::Run;
use protocol::tables::rejection::Rejection;
use raft::command::Command;
use raft::consensus::{Index, LogId, Term};

use super::super::machine::Called;
use super::super::trace::digest;

/// A function, or else all effects.
pub type Subject = Option<String>;

#[derive(Debug, Default)]
pub struct Brakes {
    pub pauses: BTreeMap<Subject, Pause>,
    /// The last entry that has ended a pause of the clients' command.
    resumed_at: Index,
    /// The versions that were rolled back, and whether the operator has since asked for them again.
    pub barred: BTreeMap<Version, bool>,
    /// The calls behind each run that has no result yet, by its [`key`].
    calls: BTreeMap<(u64, u64, u64), Vec<Called>>,
}

#[derive(Clone, Copy, Debug)]
pub struct Pause {
    pub entry: LogId,
    pub since_ms: u64,
    /// Whether a leader would have answered the operator.
    pub is_acknowledged: bool,
}

/// Tells the runs of one entry apart.
fn key(run: &Run) -> (u64, u64, u64) {
    let result = match run.result() {
        CommandResult::Done(bytes) | CommandResult::Refused(bytes) => digest(&bytes),
        CommandResult::Skipped => 0,
    };
    (run.index, result, digest(&run.writes))
}

impl Brakes {
    /// Follows a committed entry.
    pub(super) fn follow(&mut self, entry: LogId, command: &Command) {
        match command.event().and_then(|it| Edit::decode(&it)) {
            Some(Edit::Pause { function, .. }) => {
                let pause = Pause { entry, since_ms: command.time_ms, is_acknowledged: false };
                self.pauses.entry(function).or_insert(pause);
            }
            Some(Edit::Resume { function, .. }) => {
                let has_ended = self.pauses.remove(&function).is_some();
                if has_ended && function.as_deref() == Some("kv") {
                    self.resumed_at = entry.index;
                }
            }
            Some(_) | None => {}
        }
    }

    /// Follows a committed switch. Returns the version after it.
    pub(super) fn follow_switch(&mut self, present: Option<Version>, switch: &Command) -> Version {
        let new = switch.switch().0;
        match (switch.rolled_back(), present) {
            (Some(bad), Some(present)) if bad != present => return present,
            (Some(bad), _) => _ = self.barred.insert(bad, false),
            (None, _) => assert!(
                self.barred.get(&new) != Some(&false),
                "version {new} was rolled back, and comes back without an operator"
            ),
        }
        self.barred.remove(&new);
        new
    }

    /// Notes which calls a leader's program has got for these runs.
    pub fn note_calls(&mut self, runs: &[Run], calls: &[Called]) {
        for run in runs {
            let its = calls.iter().filter(|call| call.entry == run.index);
            self.calls.insert(key(run), its.cloned().collect());
        }
    }

    /// Checks a run that counts. Its leader had seen the log up to `seen`.
    pub(super) fn check_run(&mut self, run: &Run, seen: Index, newest: Option<Version>) {
        for Called { entry, name, version } in self.calls.remove(&key(run)).unwrap_or_default() {
            let pause = self.pauses.get(&Some(name.clone())).map(|it| it.entry.index);
            assert!(
                pause.is_none_or(|at| at > seen),
                "entry {entry} calls {name}, which is paused since {pause:?}"
            );
            assert!(
                newest.is_none_or(|it| it == version),
                "version {version} runs entry {entry} after the switch to {newest:?}"
            );
        }
        if matches!(run.result(), CommandResult::Refused(why) if matches!(Rejection::decode(&why), Some(Rejection::Paused(_))))
        {
            assert!(
                self.pauses.contains_key(&Some("kv".to_owned())) || self.resumed_at.0 > run.index,
                "entry {} is refused as paused after the resume",
                run.index
            );
        }
    }

    /// Returns what the leader of this term must not start. A deposed leader cannot know of later pauses.
    pub fn acknowledged(&self, term: Term) -> Vec<Subject> {
        let binding =
            self.pauses.iter().filter(|(_, it)| it.is_acknowledged && it.entry.term <= term);
        binding.map(|(subject, _)| subject.clone()).collect()
    }
}

/// Checks an effect that begins. `paused` was acknowledged when its leader decided that.
pub fn check_effect(slot: usize, name: &str, paused: &[Subject]) {
    if let Some(pause) = paused.iter().find(|it| it.as_deref().is_none_or(|it| it == name)) {
        panic!("slot {slot} performs {name} during the pause of {}", subject(pause.as_deref()));
    }
}
