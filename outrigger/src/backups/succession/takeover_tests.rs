//! How long a restore waits for an old cluster that obeys its note, but is slow to upload.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use anyhow::Result;
use bucket::Error;
use protocol::client::archive::Point;
use protocol::tables::lineage::Succession;

use super::folders::Folders;
use super::prefix::{Files, Mark, NOTE, Prefix, STOPPED};
use super::takeover::{Request, Takeover, Until, longest_wait_ms};

const OLD: &str = "000000000000000000000000000000aa";
const FIRST: &str = "000000000000000000000000000000bb";
const SECOND: &str = "000000000000000000000000000000cc";
const ANSWERS_AT_MS: u64 = 60_000;
const ARCHIVED: u64 = 5;
const ACKNOWLEDGED: u64 = 10;
const NEVER: u64 = u64::MAX;

/// A prefix whose cluster has acknowledged more than it has archived.
#[derive(Default)]
struct Slow {
    uploads_at_ms: Cell<u64>,
    now_ms: Cell<u64>,
    notes: RefCell<BTreeMap<String, Vec<u8>>>,
    said: RefCell<String>,
}

impl Slow {
    fn uploading_at(ms: u64) -> Self {
        Self { uploads_at_ms: ms.into(), ..Self::default() }
    }

    fn end(&self) -> u64 {
        if self.now_ms >= self.uploads_at_ms { ACKNOWLEDGED } else { ARCHIVED }
    }

    /// Returns the last entry that the restore has read.
    fn restore(&self, source: Option<&str>, id: &str, until: Until) -> Result<u64> {
        let replaces: Vec<_> = Folders::below(self)?.0.into_keys().collect();
        let request = Request {
            source: source.map(|source| (self as &dyn Prefix, source)),
            target: Some(self),
            replaces: &replaces,
            until,
            earlier_id: None,
            new_id: id.to_owned(),
        };
        Takeover::check(request)?.unwrap().run("admin", || Ok(self.end()))
    }
}

impl Prefix for Slow {
    fn place(&self) -> String {
        "s3://backups/shop".to_owned()
    }

    fn clusters(&self) -> Result<Vec<String>> {
        Ok(vec![OLD.to_owned()])
    }

    fn files(&self, cluster: &str) -> Result<Files> {
        let at = |index| Point::new(index, index);
        let old = Files { spans: vec![(at(1), at(self.end()))], newest: Some(String::new()) };
        Ok(if cluster == OLD { old } else { Files::default() })
    }

    fn read(&self, cluster: &str, name: &str) -> Result<Option<Vec<u8>>, Error> {
        let note = self.notes.borrow().get(cluster).cloned();
        if name == NOTE {
            return Ok(note);
        }

        assert_eq!(name, STOPPED);
        let obeyed = note.filter(|_| cluster == OLD && self.now_ms.get() >= ANSWERS_AT_MS);
        Ok(obeyed.map(|json| {
            let note: Succession = serde_json::from_slice(&json).unwrap();
            serde_json::to_vec(&Mark { note: note.id, last: Some(ACKNOWLEDGED) }).unwrap()
        }))
    }

    fn create(&self, cluster: &str, _: &str, json: &[u8], _: Option<&str>) -> Result<bool, Error> {
        let mut notes = self.notes.borrow_mut();
        let is_new = !notes.contains_key(cluster);
        notes.entry(cluster.to_owned()).or_insert_with(|| json.to_vec());
        Ok(is_new)
    }

    fn write(&self, _: &str, name: &str, _: &[u8]) -> Result<(), Error> {
        panic!("a restore has overwritten {name}")
    }

    fn remove(&self, _: &str, name: &str) -> Result<(), Error> {
        panic!("a restore has deleted {name}")
    }

    fn steady_ms(&self) -> u64 {
        self.now_ms.get()
    }

    fn wall_ms(&self) -> u64 {
        (1 << 40) + self.now_ms.get()
    }

    fn pause(&self, ms: u64) {
        self.now_ms.update(|now_ms| now_ms + ms);
    }

    fn say(&self, line: &str) {
        self.said.borrow_mut().push_str(line);
    }
}

#[test]
fn cluster_that_has_answered_gets_further_time() {
    let prefix = Slow::uploading_at(longest_wait_ms() + 35_000);
    assert_eq!(prefix.restore(Some(OLD), FIRST, Until::End).unwrap(), ACKNOWLEDGED);
    assert_eq!(prefix.now_ms, prefix.uploads_at_ms);
}

/// Found by review: the second restore has asked only the successor, which had never started.
#[test]
fn restore_after_a_failed_one_also_waits_for_the_last_writes() {
    let prefix = Slow::uploading_at(NEVER);
    for id in [FIRST, SECOND] {
        let error = prefix.restore(Some(OLD), id, Until::End).unwrap_err().to_string();
        assert!(error.ends_with(&format!("add --until {ARCHIVED}")), "{error}");
    }

    prefix.uploads_at_ms.set(prefix.now_ms.get() + 10_000);
    let third = "d".repeat(32);
    assert_eq!(prefix.restore(Some(OLD), &third, Until::End).unwrap(), ACKNOWLEDGED);
}

/// A single backup has no `--until`, so nothing could end the refusal.
#[test]
fn restore_of_a_moment_or_a_single_backup_only_warns() {
    for (source, until) in [(Some(OLD), Until::Moment), (None, Until::End)] {
        let prefix = Slow::uploading_at(NEVER);
        assert_eq!(prefix.restore(source, FIRST, until).unwrap(), ARCHIVED);
        assert!(prefix.said.borrow().contains("warning: the cluster"), "{:?}", prefix.said);
    }
}
