//! The backups of each schedule, so that one that works cannot hide one that does not.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::archive::ArchiveNote;
use super::backups::{BackupNote, Backups};
use crate::compat::Worded;
use crate::kv::purpose;

/// Most schedules that a node remembers.
pub(crate) const MAX_SCHEDULES: usize = 64;
/// The schedule of single backups, and of releases that name none.
pub const UNNAMED: &str = "";
const MAX_NAME_BYTES: usize = 200;
/// A warning has this much of a reason. `status` and the page show all of it in another place.
const WARNING_BYTES: usize = 200;

/// What a node knows about backups and archives, by the name of the schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub struct Schedules(BTreeMap<String, Backups>, BTreeMap<String, ArchiveNote>);

/// Earlier releases read and write only `all`.
#[derive(Serialize, Deserialize)]
struct Stored {
    #[serde(flatten)]
    all: Backups,
    schedules: Option<BTreeMap<String, Backups>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    archives: BTreeMap<String, ArchiveNote>,
}

impl From<Stored> for Schedules {
    fn from(Stored { all, schedules, archives }: Stored) -> Self {
        let unnamed = (all != Backups::default()).then(|| (UNNAMED.to_owned(), all));
        Self(schedules.unwrap_or_else(|| unnamed.into_iter().collect()), archives)
    }
}

impl From<Schedules> for Stored {
    fn from(schedules: Schedules) -> Self {
        Self { all: schedules.summary(), schedules: Some(schedules.0), archives: schedules.1 }
    }
}

/// Returns a name that is the same in a terminal, between quotes and in the label of a metric.
pub fn safe_name(text: &str) -> String {
    let name = text.replace(|it: char| it.is_control() || "\"'\\".contains(it), "_");
    name[name.ceil_char_boundary(name.len().saturating_sub(MAX_NAME_BYTES))..].to_owned()
}

impl Schedules {
    /// Adds a backup that has ended now.
    ///
    /// # Errors
    /// There are too many schedules.
    pub fn note(&mut self, name: &str, note: BackupNote, now_ms: u64) -> Worded<()> {
        let name = safe_name(name);
        if !self.0.contains_key(&name) {
            if self.0.len() >= MAX_SCHEDULES {
                return Err(too_many());
            }
            // It is the schedule of an earlier release, which has got a name by its upgrade. In doubt,
            // a warning stays.
            let is_same =
                |old: &Backups| old.every_s == note.every_s && old.warning(now_ms).is_none();
            if note.every_s.is_some()
                && note.outcome.is_ok()
                && self.0.get(UNNAMED).is_some_and(is_same)
            {
                self.0.remove(UNNAMED);
            }
        }
        self.0.entry(name).or_default().note(note, now_ms);
        Ok(())
    }

    /// Replaces what is known about the archive of a schedule.
    ///
    /// # Errors
    /// There are too many schedules.
    pub fn note_archive(&mut self, name: &str, note: ArchiveNote) -> Worded<()> {
        let name = safe_name(name);
        if !self.1.contains_key(&name) && self.1.len() >= MAX_SCHEDULES {
            return Err(too_many());
        }
        self.1.insert(name, note);
        Ok(())
    }

    /// Returns each name that has an archive, with that.
    pub fn archives(&self) -> impl Iterator<Item = (&str, &ArchiveNote)> {
        self.1.iter().map(|(name, note)| (&**name, note))
    }

    /// Returns a sentence about each archive.
    pub fn archive_lines(&self, now_ms: u64) -> Vec<String> {
        self.archives().map(|(name, note)| prefix(name) + &note.line(now_ms)).collect()
    }

    /// Returns whether the schedule was known.
    pub fn forget(&mut self, name: &str) -> bool {
        self.0.remove(&safe_name(name)).is_some() | self.1.remove(&safe_name(name)).is_some()
    }

    /// Takes what another node knows, if that is newer.
    pub fn merge(&mut self, other: Self) {
        for (name, backups) in other.0 {
            self.0.entry(name).or_default().merge(backups);
        }
        for (name, note) in other.1 {
            if self.1.get(&name).is_none_or(|own| own.noted_ms < note.noted_ms) {
                self.1.insert(name, note);
            }
        }
    }

    /// Returns each name with its backups.
    pub fn each(&self) -> impl Iterator<Item = (&str, &Backups)> {
        self.0.iter().map(|(name, backups)| (&**name, backups))
    }

    /// Returns the newest good backup, the newest failure that lasts, and the shortest interval.
    pub fn summary(&self) -> Backups {
        let all = || self.0.values();
        Backups {
            good: all().filter_map(|it| it.good.clone()).max(),
            failed: all().filter_map(|it| it.failed.clone()).max(),
            every_s: all().filter_map(|it| it.every_s).min(),
        }
    }

    /// Returns a sentence about the last good backup of each schedule, and about its failure.
    pub fn lines(&self, now_ms: u64) -> Vec<String> {
        let line = |(name, backups): (&str, &Backups)| {
            let failed =
                backups.failed.iter().map(|(_, why)| format!("; the last one failed: {why}"));
            format!("{}{}{}", prefix(name), backups.line(now_ms), failed.collect::<String>())
        };
        self.each().map(line).collect()
    }

    /// Returns a sentence for each schedule that fails, or is long overdue.
    pub fn warnings(&self, now_ms: u64) -> impl Iterator<Item = String> {
        let backups =
            self.each().map(move |(name, it)| (name, it.warning(now_ms), it.every_s.is_some()));
        let archives = self.archives().map(move |(name, it)| (name, it.warning(now_ms), true));
        let rivals = self.archives().flat_map(|(name, note)| {
            note.rivals.iter().map(move |rival| prefix(name) + &rival_warning(rival))
        });
        let failures = backups.chain(archives).filter_map(|(name, warning, is_repeated)| {
            let mut warning = purpose::text(warning?.as_bytes());
            if warning.len() > WARNING_BYTES {
                warning.truncate(warning.floor_char_boundary(WARNING_BYTES));
                warning.push('…');
            }
            let end = format!(". If it has ended: outrigger save --forget '{name}'");
            Some(prefix(name) + &warning + if is_repeated || name != UNNAMED { &end } else { "" })
        });
        rivals.chain(failures)
    }
}

fn rival_warning(rival: &str) -> String {
    format!(
        "the cluster {} has written there within the last day, too. If one was restored from the other, both take writes and \
         perform effects: stop one. To end this warning, move the folder of the stopped one away",
        safe_name(rival)
    )
}

fn too_many() -> String {
    format!(
        "it knows {MAX_SCHEDULES} schedules already. End one with `outrigger save --forget NAME`"
    )
}

fn prefix(name: &str) -> String {
    if name == UNNAMED { String::new() } else { format!("{name}: ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn good(every_s: u64) -> BackupNote {
        BackupNote { outcome: Ok("entry 7".to_owned()), every_s: Some(every_s) }
    }

    #[test]
    fn working_schedule_hides_no_other_that_fails_or_stays_away() {
        let mut schedules = Schedules::default();
        let failure = BackupNote { outcome: Err("x".repeat(1_000)), every_s: Some(60) };
        schedules.note("away", good(60), 0).unwrap();
        schedules.note("fails", failure, 0).unwrap();
        schedules.note("works", good(60), 200_000).unwrap();
        let warnings: Vec<_> = schedules.warnings(200_000).collect();
        let [away, fails] = &warnings[..] else { panic!("{warnings:?}") };
        assert!(away.starts_with("away: backups are overdue") && away.ends_with("--forget 'away'"));
        assert!(fails.starts_with("fails: the last backup failed") && fails.len() < 300);
        assert!(schedules.forget("away") && schedules.forget("fails") && !schedules.forget("no"));
        assert_eq!(schedules.warnings(200_000).count(), 0);
    }

    #[test]
    fn record_of_an_earlier_release_is_read_written_and_taken_over() {
        let mut old = Backups::default();
        old.note(good(60), 1_000);
        let mut schedules: Schedules = serde_json::from_value(serde_json::json!(old)).unwrap();
        assert_eq!(schedules.warnings(900_000).count(), 1);
        let mut late = schedules.clone();
        late.note("another", good(60), 900_000).unwrap();
        assert_eq!(late.warnings(900_000).count(), 1);
        schedules.note("a\"\n", good(60), 60_000).unwrap();
        assert_eq!(schedules.lines(60_000), ["a__: 0 s ago, entry 7"]);
        let json = serde_json::json!(schedules);
        assert_eq!(serde_json::from_value::<Backups>(json.clone()).unwrap(), schedules.summary());
        assert_eq!(serde_json::from_value::<Schedules>(json).unwrap(), schedules);
    }
}
