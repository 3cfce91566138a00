//! The bucket and the clock, as a restore and an archiver see them, and the two files by which they talk to each other.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use bucket::{Bucket, Error};
use protocol::client::archive::Point;
use protocol::tables::lineage::Succession;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::backups::places;
use crate::os::output::eprint_line;

/// In the folder of a cluster that is replaced.
pub(crate) const NOTE: &str = "successor";
/// Beside it, once that cluster has obeyed. It has a [`Mark`], or nothing if the cluster runs release 0.1.22.
pub(crate) const STOPPED: &str = "stopped";

/// A cluster looks for its note at this interval, and so a restore waits for that long. Only tests may shorten it, and for both at once.
pub(crate) static LOOK_INTERVAL_MS: LazyLock<u64> = LazyLock::new(|| {
    let of_test = std::env::var("TEST_OF_OUTRIGGER_LOOK_INTERVAL_MS").ok();
    of_test.and_then(|ms| ms.parse().ok()).unwrap_or(60_000)
});

/// What the names of a cluster's files say.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Files {
    /// The first and the last moment of each span, the oldest first.
    pub(crate) spans: Vec<(Point, Point)>,
    pub(crate) newest: Option<String>,
}

/// The answer of a cluster to its note.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Mark {
    /// The id of that note.
    pub(super) note: String,
    /// The cluster does nothing after this entry. `None` while an effect still runs.
    pub(super) last: Option<u64>,
}

/// The usual advice for such a file is to trust it.
#[derive(Debug, thiserror::Error)]
#[error("unless this cluster was restored elsewhere, delete {file}: {why}")]
pub(super) struct Forged {
    file: String,
    why: &'static str,
}

/// `s3://BUCKET/PREFIX`. The simulation has its own, with its own time.
pub(crate) trait Prefix {
    fn place(&self) -> String;
    fn clusters(&self) -> Result<Vec<String>>;
    fn files(&self, cluster: &str) -> Result<Files>;
    fn read(&self, cluster: &str, name: &str) -> Result<Option<Vec<u8>>, Error>;
    /// Returns false if there is such a file, unless the provider ignores the condition. The writer of the file `model` can read it.
    fn create(
        &self,
        cluster: &str,
        name: &str,
        content: &[u8],
        model: Option<&str>,
    ) -> Result<bool, Error>;
    fn write(&self, cluster: &str, name: &str, content: &[u8]) -> Result<(), Error>;
    fn remove(&self, cluster: &str, name: &str) -> Result<(), Error>;

    fn steady_ms(&self) -> u64;
    fn wall_ms(&self) -> u64;
    fn pause(&self, ms: u64);
    fn say(&self, line: &str);
}

impl Prefix for Bucket {
    fn place(&self) -> String {
        self.address().to_string()
    }

    fn clusters(&self) -> Result<Vec<String>> {
        places::clusters_in(self)
    }

    fn files(&self, cluster: &str) -> Result<Files> {
        let files = places::catalogue_of(&self.within(cluster)?)?;
        let newest = files.entries().chain(files.backups()).max_by_key(|name| name.point().index);
        Ok(Files { spans: files.spans(), newest: newest.map(ToString::to_string) })
    }

    fn read(&self, cluster: &str, name: &str) -> Result<Option<Vec<u8>>, Error> {
        self.within(cluster)?.read_note(name)
    }

    fn create(
        &self,
        cluster: &str,
        name: &str,
        content: &[u8],
        model: Option<&str>,
    ) -> Result<bool, Error> {
        self.within(cluster)?.create(name, content, model)
    }

    fn write(&self, cluster: &str, name: &str, content: &[u8]) -> Result<(), Error> {
        self.within(cluster)?.put(name, content, content.len() as u64)
    }

    fn remove(&self, cluster: &str, name: &str) -> Result<(), Error> {
        self.within(cluster)?.delete([name.to_owned()])
    }

    fn steady_ms(&self) -> u64 {
        static BEGAN: LazyLock<Instant> = LazyLock::new(Instant::now);
        BEGAN.elapsed().as_millis().try_into().unwrap_or(u64::MAX)
    }

    fn wall_ms(&self) -> u64 {
        protocol::wall_clock_ms()
    }

    fn pause(&self, ms: u64) {
        crate::os::waiting::pause(Duration::from_millis(ms));
    }

    fn say(&self, line: &str) {
        eprint_line(line);
    }
}

impl dyn Prefix + '_ {
    fn file(&self, cluster: &str, name: &str) -> String {
        format!("{}/{cluster}/{name}", self.place())
    }

    fn forged(&self, cluster: &str, name: &str, why: &'static str) -> anyhow::Error {
        Forged { file: self.file(cluster, name), why }.into()
    }

    fn read_json<T: DeserializeOwned>(&self, cluster: &str, name: &str) -> Result<Option<T>> {
        let json = self.read(cluster, name).map_err(|error| {
            if matches!(
                error,
                Error::Plain | Error::Changed | Error::Swapped(_) | Error::OtherKey(_)
            ) {
                self.forged(cluster, name, "no key of this archive has sealed it")
            } else {
                anyhow!("cannot look for {}: {error}", self.file(cluster, name))
            }
        })?;
        let read = json.map(|json| serde_json::from_slice(&json)).transpose();
        read.map_err(|_invalid| self.forged(cluster, name, "it is no note of a restore"))
    }

    pub(super) fn note_of(&self, cluster: &str) -> Result<Option<Succession>> {
        let note: Option<Succession> = self.read_json(cluster, NOTE)?;
        let is_own = note.as_ref().is_none_or(|note| note.cluster == cluster);
        ensure!(is_own, self.forged(cluster, NOTE, "it was written for another cluster"));
        Ok(note)
    }

    pub(super) fn mark_of(&self, cluster: &str) -> Result<Option<Mark>> {
        unless_forged(self.read_json(cluster, STOPPED))
    }

    /// Returns whether the provider has taken it.
    pub(super) fn create_note(&self, note: &Succession, files: &Files) -> Result<bool> {
        let json = serde_json::to_vec(note)?;
        let created = self.create(&note.cluster, NOTE, &json, files.newest.as_deref());
        created.map_err(|error| anyhow!("cannot write {}: {error}", self.file(&note.cluster, NOTE)))
    }

    /// Leaves this note, unless the cluster has one. Returns the note that it has then, if that names the same successor.
    pub(super) fn claim(&self, note: &Succession, files: &Files) -> Result<Succession> {
        // The first read is for a provider that would overwrite a note.
        if self.note_of(&note.cluster)?.is_none() {
            self.create_note(note, files)?;
        }
        self.confirm(note)
    }

    /// Returns the cluster's present note, if that names the same successor.
    pub(super) fn confirm(&self, note: &Succession) -> Result<Succession> {
        let Succession { cluster, successor, .. } = note;
        match self.note_of(cluster)? {
            Some(found) if found.successor == *successor => Ok(found),
            Some(found) => Err(anyhow!(
                "another restore, by {}, has replaced the cluster {cluster} meanwhile",
                protocol::tables::lineage::safe(&found.user)
            )),
            None => Err(anyhow!("an admin has let the cluster {cluster} go on meanwhile")),
        }
    }

    /// `None` deletes it.
    pub(super) fn set_mark(&self, cluster: &str, mark: Option<&Mark>) -> Result<()> {
        let changed = match mark {
            Some(mark) => self.write(cluster, STOPPED, &serde_json::to_vec(mark)?),
            None => self.remove(cluster, STOPPED),
        };
        changed.map_err(|error| anyhow!("cannot change {}: {error}", self.file(cluster, STOPPED)))
    }

    /// Returns a new note. Its id is short, because an admin types it.
    pub(super) fn new_note(&self, cluster: &str, successor: &str, user: &str) -> Succession {
        Succession {
            id: format!("{:08x}", rand::random::<u32>()),
            cluster: cluster.to_owned(),
            user: user.to_owned(),
            time_ms: self.wall_ms(),
            successor: Some(successor.to_owned()),
            is_reversal: false,
        }
    }
}

/// A file that nobody can read says nothing.
pub(super) fn unless_forged<T>(read: Result<Option<T>>) -> Result<Option<T>> {
    read.or_else(|error| if error.is::<Forged>() { Ok(None) } else { Err(error) })
}
