//! When a program starts again after a failure, and which entry breaks it.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use protocol::machine::failure::at_entries;

use super::error::ProgramError;

/// Pause after the first failure. Each further failure doubles the pause.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);
/// After this number of consecutive failures at one entry, the entry is considered the cause.
const POISON_FAILURES: u32 = 3;
/// After this time without a failure, the first pause is used again.
const STABLE: Duration = Duration::from_secs(10);

/// Failures of a program.
#[derive(Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Failures {
    /// Failures without a stable time between them.
    in_a_row: u32,
    /// Entries of the request that failed last. They are sent singly, to find the one that breaks
    /// the program.
    suspects: Option<RangeInclusive<u64>>,
    /// The entry at which the program failed last, and how often in a row.
    culprit: Option<(u64, u32)>,
    next_start: Option<Instant>,
    /// Whether `waits` has given the last reason.
    is_told: bool,
    /// Whether the last restore has failed. Its answer had no reason.
    pub(super) is_of_restore: bool,
    /// Whether the program was stopped for a rebuild, and `waits` has not said so yet.
    is_excused: bool,
    /// Whether the program has named a command as the cause of the request that has just failed.
    has_raised: bool,
    /// The same about the failure that [`Self::add`] has recorded last.
    pub(super) blames_command: bool,
    reason: String,
}

impl Failures {
    /// Records that a request with these commands has failed. Returns the reason.
    pub(super) fn of_apply(
        &mut self,
        mut error: ProgramError,
        commands: Option<RangeInclusive<u64>>,
    ) -> String {
        let culprit = if let ProgramError::Raised { entry, text } = &error {
            let named =
                Some(*entry).filter(|_| commands.as_ref().is_some_and(|it| it.contains(entry)));
            if named.is_none() {
                error = ProgramError::Reported(text.clone());
            }
            named
        } else {
            // Further attempts would take as long again.
            let hangs = matches!(error, ProgramError::Silent { .. });
            commands.as_ref().filter(|it| hangs && it.start() == it.end()).map(|it| *it.start())
        };
        self.has_raised = matches!(error, ProgramError::Raised { .. });
        if let Some(entry) = culprit {
            self.convict(entry);
            return at_entries(&error, Some(&(entry..=entry)));
        }
        let reason = at_entries(&error, commands.as_ref());
        self.blame(commands);
        reason
    }

    /// Records a failure at this entry that need not be its fault. Returns the reason.
    pub(super) fn at_entry(&mut self, reason: &str, entry: u64) -> String {
        self.blame(Some(entry..=entry));
        at_entries(&reason, Some(&(entry..=entry)))
    }

    /// Records a failure at this entry that would come again. Returns the reason.
    pub(super) fn for_good(&mut self, reason: &str, entry: u64) -> String {
        self.convict(entry);
        at_entries(&reason, Some(&(entry..=entry)))
    }

    /// Records that the program failed while it applied these entries.
    fn blame(&mut self, entries: Option<RangeInclusive<u64>>) {
        let Some(entries) = entries else { return };
        self.culprit = self.culprit.filter(|(index, _)| entries.contains(index));
        if entries.start() == entries.end() {
            let index = *entries.start();
            let before = self.culprit.filter(|(culprit, _)| *culprit == index);
            self.culprit = Some((index, before.map_or(1, |(_, times)| times + 1)));
        }
        self.suspects = Some(entries);
    }

    /// Records that this entry breaks the program, without further attempts to make sure.
    fn convict(&mut self, index: u64) {
        let times = self.culprit.filter(|(it, _)| *it == index).map_or(0, |(_, times)| times);
        self.culprit = Some((index, POISON_FAILURES.max(times + 1)));
        self.suspects = Some(index..=index);
    }

    /// Records that the next failure is a step forward, so its pause is the shortest.
    pub(super) fn excuse(&mut self) {
        (self.in_a_row, self.is_excused) = (0, true);
    }

    /// Gives the next failure the shortest pause.
    pub(super) fn forgive(&mut self) {
        self.in_a_row = 0;
    }

    /// Records that the program has applied all entries up to this one.
    pub(super) fn passed(&mut self, index: u64) {
        if self.suspects.as_ref().is_some_and(|suspects| *suspects.end() <= index) {
            (self.suspects, self.culprit, self.in_a_row) = (None, None, 0);
        }
    }

    /// Returns whether two entries must not be sent together.
    pub(super) fn separates(&self, first: u64, second: u64) -> bool {
        let is_suspect = |index| self.suspects.as_ref().is_some_and(|range| range.contains(index));
        is_suspect(&first) || is_suspect(&second)
    }

    /// The entry that breaks the program, if it has failed often enough.
    pub(super) fn poison(&self) -> Option<u64> {
        self.culprit.filter(|(_, times)| *times >= POISON_FAILURES).map(|(index, _)| index)
    }

    /// Returns the same entry as [`poison`](Self::poison), but only when the number of failures
    /// reaches [`POISON_FAILURES`]. So the entry is logged once.
    pub(super) fn new_poison(&self) -> Option<u64> {
        self.culprit.filter(|(_, times)| *times == POISON_FAILURES).map(|(index, _)| index)
    }

    /// Records a failure of a program that was started at `started`. Returns the pause before the
    /// next start.
    pub(super) fn add(&mut self, now: Instant, started: Option<Instant>, reason: &str) -> Duration {
        if started.is_some_and(|started| now.duration_since(started) >= STABLE) {
            self.in_a_row = 0;
        }
        let pause = (FIRST_PAUSE * 2_u32.pow(self.in_a_row.min(10))).min(LONGEST_PAUSE);
        self.in_a_row += 1;
        (self.next_start, self.is_told) = (Some(now + pause), false);
        reason.clone_into(&mut self.reason);
        self.blames_command = std::mem::take(&mut self.has_raised);
        if started.is_none() {
            self.culprit = None;
        }
        pause
    }

    /// Returns why the program must not start yet. Only this answer tells `raft` which entry breaks
    /// the program, or why it cannot load a state. So it is given once even after the pause.
    pub(super) fn waits(&mut self, now: Instant) -> Option<String> {
        let is_needed =
            std::mem::take(&mut self.is_excused) || self.is_of_restore || self.poison().is_some();
        let is_told = std::mem::replace(&mut self.is_told, true) || !is_needed;
        let is_over = is_told && self.next_start.is_none_or(|next_start| next_start <= now);
        (!is_over).then(|| self.reason.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    #[test]
    fn pauses_grow_until_the_program_is_stable() {
        let start = Instant::now();
        let mut failures = Failures::default();
        let mut pause_ms = |after: Duration| {
            let pause = failures.add(start + after, Some(start), "it ended");
            pause.as_millis()
        };
        let pauses: Vec<_> = (0..7).map(|_| pause_ms(Duration::ZERO)).collect();
        assert_eq!(pauses, [100, 200, 400, 800, 1600, 2000, 2000]);
        assert_eq!(pause_ms(STABLE), 100);
    }

    #[test]
    fn program_waits_until_the_pause_is_over() {
        let (start, mut failures) = (Instant::now(), Failures::default());
        assert_eq!(failures.waits(start), None);
        failures.add(start, None, "it ended");
        assert_eq!(failures.waits(start).unwrap(), "it ended");
        assert_eq!(failures.waits(start + FIRST_PAUSE), None);
    }

    #[test]
    fn reason_of_a_failed_restore_is_told_once_even_after_the_pause() {
        let (now, mut failures) = (Instant::now(), Failures::default());
        failures.is_of_restore = true;
        failures.add(now, Some(now), "a bug");
        let waits = [(); 2].map(|()| failures.waits(now + LONGEST_PAUSE));
        assert_eq!(waits, [Some("a bug".to_owned()), None]);
    }

    #[test]
    fn entry_that_breaks_the_program_is_found() {
        let (now, mut failures) = (Instant::now(), Failures::default());
        assert!(!failures.separates(7, 8));
        failures.blame(Some(5..=9));
        assert!(failures.separates(4, 5) && failures.separates(9, 10));
        assert!(!failures.separates(3, 4) && !failures.separates(10, 11));
        for _ in 0..POISON_FAILURES {
            assert_eq!(failures.poison(), None);
            failures.blame(Some(7..=7));
        }
        assert_eq!((failures.poison(), failures.new_poison()), (Some(7), Some(7)));
        failures.blame(Some(7..=7));
        assert_eq!((failures.poison(), failures.new_poison()), (Some(7), None));
        failures.add(now, None, "it ended");
        failures.passed(7);
        assert!(
            failures.poison().is_none() && !failures.separates(7, 8),
            "a new program applied it"
        );
        assert_eq!(failures.add(now, None, "it ended"), FIRST_PAUSE, "another cause");
    }

    #[test]
    fn named_entry_and_single_command_that_hangs_are_blamed_at_once() {
        let raised = |entry| ProgramError::Raised { entry, text: "a\nbug".to_owned() };
        let silent = || ProgramError::Silent { op: "apply", limit: Duration::from_secs(1) };
        for (error, commands, poison, reason) in [
            (raised(7), 5..=9, Some(7), "the program raised an exception: a bug (at entry 7)"),
            (raised(4), 5..=9, None, "the program reported an error: a\nbug (at entries 5 to 9)"),
            (silent(), 7..=7, Some(7), "no answer to apply within 1 s (at entry 7)"),
            (silent(), 5..=9, None, "no answer to apply within 1 s (at entries 5 to 9)"),
        ] {
            let (now, mut failures) = (Instant::now(), Failures::default());
            assert_eq!(failures.of_apply(error, Some(commands)), reason);
            failures.add(now, Some(now), reason);
            assert_eq!(failures.poison(), poison);
            let waits = [(); 2].map(|()| failures.waits(now + LONGEST_PAUSE).is_some());
            assert_eq!(waits, [poison.is_some(), false], "a slow raft must hear of it");
        }
    }

    #[test]
    fn skipped_entry_is_not_blamed_again() {
        let mut failures = Failures::default();
        (0..POISON_FAILURES).for_each(|_| failures.blame(Some(7..=7)));
        failures.blame(Some(8..=9));
        assert_eq!(failures.poison(), None);
    }

    #[test]
    fn no_entry_is_blamed_if_the_program_does_not_start() {
        let mut failures = Failures::default();
        (0..POISON_FAILURES).for_each(|_| failures.blame(Some(7..=7)));
        failures.add(Instant::now(), None, "cannot start");
        assert_eq!(failures.poison(), None);
    }

    #[test]
    fn failures_are_said_as_recorded() {
        let (program, source) = ("/no/such/program".to_owned(), rustix::io::Errno::NOENT.into());
        let cannot_start = ProgramError::CannotStart { program, source };
        assert_eq!(cannot_start.to_string(), sentence("failure/cannot-start"));
        let ended = || {
            let status = std::os::unix::process::ExitStatusExt::from_raw(3 << 8);
            ProgramError::Ended { status, last_error: "ValueError".to_owned() }
        };
        assert_eq!(ended().to_string(), sentence("failure/ended"));
        let raised = ProgramError::Raised { entry: 1, text: "KeyError".to_owned() };
        for (error, name) in [(ended(), "failure/ended-at-entries"), (raised, "failure/raised")] {
            let (mut failures, now) = (Failures::default(), Instant::now());
            let reason = failures.of_apply(error, Some(1..=2));
            failures.add(now, Some(now), &reason);
            assert_eq!(
                failures.waits(now).unwrap() + protocol::machine::failure::RESTARTS,
                sentence(name)
            );
        }
    }
}
