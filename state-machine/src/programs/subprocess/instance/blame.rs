//! What a state machine reports about its entries and restores. These reports decide which entry counts
//! as poison, how long the next start waits, and whether a version can run.

use std::ops::RangeInclusive;

use super::Instance;
use crate::programs::subprocess::{Launcher, ProgramError};
use crate::programs::versions::choice::Choice;

impl<L: Launcher> Instance<L> {
    /// Records that the state has passed all entries up to this one.
    pub(crate) fn passed(&mut self, index: u64) {
        self.failures.passed(index);
    }

    /// Records that a request with these commands has failed. Returns the reason.
    pub(crate) fn blame(
        &mut self,
        error: ProgramError,
        commands: Option<RangeInclusive<u64>>,
    ) -> String {
        self.failures.of_apply(error, commands)
    }

    /// Records a failure at this entry that need not be its fault. Returns the reason.
    pub(crate) fn suspect(&mut self, reason: &str, entry: u64) -> String {
        self.failures.at_entry(reason, entry)
    }

    /// Records that the migrations of this version fail at this entry each time. Returns the reason.
    pub(crate) fn cannot_migrate(&mut self, reason: &str, entry: u64) -> String {
        let reason = self.failures.for_good(reason, entry);
        if self.failures.new_poison().is_some() {
            self.versions.iter().for_each(Choice::cannot_migrate);
        }
        reason
    }

    pub(crate) fn can_go_back(&self) -> bool {
        self.versions.as_ref().is_some_and(Choice::can_go_back)
    }

    /// Records that the migrations of this version have failed on the leader.
    pub(crate) fn go_back(&self, reason: &str) {
        // `outrigger upgrade` takes the reason from here, because the cluster has soon gone back.
        tracing::warn!(target: super::LOG_TARGET, reason, pause_ms = 0, "program failed");
        self.versions.iter().for_each(Choice::cannot_migrate);
    }

    /// Records that the next failure is a step forward, so its pause is the shortest.
    pub(crate) fn excuse(&mut self) {
        self.failures.excuse();
    }

    /// Gives the next failure the shortest pause, and tells `raft` nothing about it.
    pub(crate) fn forgive(&mut self) {
        self.failures.forgive();
    }

    /// Records whether the program has made the last restore fail, so that `raft` is told why.
    pub(crate) fn blame_for_restore(&mut self, is_to_blame: bool) {
        self.failures.is_of_restore = is_to_blame;
    }

    /// Counts a restore for the needed version. A version that fails several in a row cannot run.
    pub(crate) fn count_restore(&self, has_worked: bool) {
        self.versions.iter().for_each(|choice| choice.restored(has_worked));
    }

    /// Begins the pause that follows a failure, but leaves the process running.
    pub(crate) fn pause(&mut self, reason: &str) {
        let now = self.launcher.now();
        self.failures.add(now, Some(now), reason);
    }

    /// Returns the reason of the last failure, while its pause lasts.
    pub(crate) fn waits(&mut self) -> Option<String> {
        self.failures.waits(self.launcher.now())
    }

    /// Returns whether two entries must not be sent together, because one of them is a suspect.
    pub(crate) fn separates(&self, first: u64, second: u64) -> bool {
        self.failures.separates(first, second)
    }

    /// Returns whether the program has named a command as the cause of its last failure.
    pub(crate) fn blames_command(&self) -> bool {
        self.failures.blames_command
    }

    /// Returns the entry that breaks the program each time.
    pub(crate) fn poison(&self) -> Option<u64> {
        self.failures.poison()
    }
}
