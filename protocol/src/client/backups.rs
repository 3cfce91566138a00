//! What `outrigger save` tells the nodes about its backups, so that they can warn.

use serde::{Deserialize, Serialize};

use crate::compat::Worded;

/// A schedule is overdue after this many of its intervals.
const OVERDUE_INTERVALS: u64 = 2;

/// What a node knows about backups. Times are milliseconds since 1970, by the clock of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Backups {
    /// Time and description of the last one that a program has loaded on trial.
    pub good: Option<(u64, String)>,
    /// Time and reason of the last failure.
    pub failed: Option<(u64, String)>,
    /// Time between two backups, if there is a schedule.
    pub every_s: Option<u64>,
}

/// The end of one backup with a trial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupNote {
    /// What was saved where, or why not.
    pub outcome: Worded<String>,
    /// Sets [`Backups::every_s`]; 0 ends the schedule. `None` leaves it as it is.
    pub every_s: Option<u64>,
}

impl Backups {
    /// Adds a backup that has ended now.
    pub fn note(&mut self, BackupNote { outcome, every_s }: BackupNote, now_ms: u64) {
        self.every_s = every_s.or(self.every_s).filter(|seconds| *seconds > 0);
        match outcome {
            Ok(what) => (self.good, self.failed) = (Some((now_ms, what)), None),
            Err(reason) => self.failed = Some((now_ms, reason)),
        }
    }

    /// Takes what another node knows, if that is newer.
    pub fn merge(&mut self, other: Self) {
        let newest = |it: &Self| it.good.iter().chain(&it.failed).map(|(at_ms, _)| *at_ms).max();
        if newest(&other) > newest(self) {
            self.every_s = other.every_s;
        }
        self.good = self.good.take().max(other.good);
        self.failed =
            self.failed.take().max(other.failed).filter(|failed| Some(failed) > self.good.as_ref());
    }

    /// Returns a sentence about the last good backup.
    pub fn line(&self, now_ms: u64) -> String {
        self.good.as_ref().map_or_else(
            || "none is known to work".to_owned(),
            |(at_ms, what)| format!("{} ago, {what}", age_text(now_ms.saturating_sub(*at_ms))),
        )
    }

    /// Returns a sentence if the last backup has failed, or the next one is long overdue.
    pub fn warning(&self, now_ms: u64) -> Option<String> {
        if let Some((_, reason)) = &self.failed {
            return Some(format!("the last backup failed: {reason}"));
        }
        let (age_ms, every_ms) =
            (now_ms.saturating_sub(self.good.as_ref()?.0), self.every_s?.saturating_mul(1_000));
        (age_ms / OVERDUE_INTERVALS > every_ms).then(|| {
            let every = age_text(every_ms);
            format!("backups are overdue: one is due every {every}. Check that `outrigger save --every` runs, and its token")
        })
    }
}

/// Returns a duration for people, such as `3 h`.
pub fn age_text(ms: u64) -> String {
    match ms / 1_000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ 120..7_200 => format!("{} min", seconds / 60),
        seconds @ 7_200..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schedule_warns_when_it_fails_or_stays_away() {
        let mut backups = Backups::default();
        let good = |every_s| BackupNote { outcome: Ok("entry 7".to_owned()), every_s };
        backups.note(good(Some(60)), 1_000);
        assert_eq!(
            (backups.warning(121_000), &*backups.line(121_000)),
            (None, "2 min ago, entry 7")
        );
        assert!(backups.warning(122_000).unwrap().contains("overdue"));
        backups.note(BackupNote { outcome: Err("no".to_owned()), every_s: None }, 2_000);
        assert_eq!(backups.warning(2_000).unwrap(), "the last backup failed: no");
        let mut replaced_node = Backups { failed: backups.failed.clone(), ..Backups::default() };
        backups.note(good(None), 3_000);
        replaced_node.merge(backups.clone());
        assert_eq!(replaced_node, backups);
        assert!(backups.warning(3_000).is_none() && backups.warning(900_000).is_some());
        backups.note(good(Some(0)), 4_000);
        assert_eq!(backups.warning(900_000), None);
    }
}
