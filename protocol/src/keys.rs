//! The cluster key: 32 random bytes that all nodes of a cluster share.
//!
//! A process that has the key can act as a node and as an operator. To open a connection, both
//! sides prove that they have the key, without sending it ([`crate::wire::Credentials`]).
//!
//! The file has one key per line, in 64 hexadecimal digits. A line that begins with `#` is a
//! comment. The first key is used, and all are accepted. So a key can be replaced while the cluster
//! runs: add the new key on all nodes, then move it to the front, then remove the old one.
//!
//! A line `#retired UNTIL KEY` names a replaced key. Until that time, in seconds since 1970, its tokens
//! for reading and writing stay valid. It opens nothing else.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, chown};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use ring::hmac;
use ring::rand::{SystemRandom, generate};
use rustix::fs::{StatVfsMountFlags, statvfs};
use tempfile::NamedTempFile;
use tokio::time::{Instant, sleep};

use crate::hex::{from_hex, to_hex};
use crate::text_file;

/// Name of the key file in the data directory of a node.
pub const KEY_FILE: &str = "cluster.key";
/// For `raft`: the file that the key file of its node follows.
#[doc(hidden)]
pub const SOURCE_VARIABLE: &str = "STARTED_WITH_OUTRIGGER_KEY_SOURCE";
/// Maximum number of keys in a file.
pub const MAX_KEYS: usize = 8;
const MAX_RETIRED: usize = 64;
const RETIRED: &str = "#retired ";
const MAX_FILE_BYTES: u64 = 16 * 1024;
/// Time between two checks for a changed file.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Time between two checks for a missing file.
const MISSING_INTERVAL: Duration = Duration::from_millis(20);
/// Delay before the warning about a missing file. Another process may be creating it.
const MISSING_GRACE: Duration = Duration::from_secs(2);

/// One cluster key.
#[derive(Clone, PartialEq, Eq)]
pub struct ClusterKey([u8; 32]);

/// The keys of a cluster, at least one. The first is used, all are accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterKeys(Arc<[ClusterKey]>, Retired);

/// Replaced keys, each with the end of its tokens.
type Retired = Arc<[(ClusterKey, u64)]>;

/// The text contains no valid keys. The error never contains the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// A line is not a key.
    #[error("line {line} is not a key: a key has 64 hexadecimal digits")]
    Malformed {
        /// Number of the line, from 1.
        line: usize,
    },
    /// There is no key.
    #[error("it contains no key")]
    Empty,
    /// There are too many keys.
    #[error("it contains {0} keys, more than the limit of {MAX_KEYS}")]
    TooMany(usize),
}

/// The key file cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot use the cluster key {}: {source}", path.display())]
pub struct KeyFileError {
    /// Path of the file.
    pub path: PathBuf,
    /// Cause.
    pub source: io::Error,
}

impl ClusterKey {
    /// Creates a new key.
    pub fn random() -> Self {
        let random = generate(&SystemRandom::new()).expect("the system has random numbers");
        Self(random.expose())
    }

    /// Derives a secret for one purpose. It does not reveal the key.
    pub fn derive(&self, purpose: &str) -> [u8; 32] {
        self.authenticate(purpose, b"")
    }

    /// Returns a code for `text` that only processes with the key can compute.
    pub fn authenticate(&self, purpose: &str, text: &[u8]) -> [u8; 32] {
        let code = hmac::sign(&self.signing_key(), &signed(purpose, text));
        code.as_ref().try_into().expect("SHA-256 has 32 bytes")
    }

    /// Whether [`authenticate`](Self::authenticate) returned this code.
    pub fn verify(&self, purpose: &str, text: &[u8], code: &[u8; 32]) -> bool {
        hmac::verify(&self.signing_key(), &signed(purpose, text), code).is_ok()
    }

    fn signing_key(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.0)
    }

    fn parse(text: &str) -> Option<Self> {
        from_hex(text)?[..].try_into().ok().map(Self)
    }
}

fn signed(purpose: &str, text: &[u8]) -> Vec<u8> {
    [purpose.as_bytes(), &[0], text].concat()
}

impl fmt::Debug for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterKey(not shown)")
    }
}

impl ClusterKeys {
    /// Creates a set with one new key.
    pub fn random() -> Self {
        Self(Arc::new([ClusterKey::random()]), Retired::default())
    }

    /// Returns the key to use.
    pub fn first(&self) -> &ClusterKey {
        &self.0[0]
    }

    /// Returns all keys to accept, the first one included.
    pub fn iter(&self) -> impl Iterator<Item = &ClusterKey> {
        self.0.iter()
    }

    /// Returns the keys of this set, then the keys of `others`. If there are more than
    /// [`MAX_KEYS`], keys are omitted, but never the first one of this set.
    #[must_use]
    pub fn followed_by(&self, others: &Self) -> Self {
        let own = self.iter().take(MAX_KEYS - others.0.len().min(MAX_KEYS - 1));
        let retired = if self.1.is_empty() { &others.1 } else { &self.1 };
        Self(own.chain(others.iter()).take(MAX_KEYS).cloned().collect(), Arc::clone(retired))
    }

    /// Returns these keys, with which the tokens of `old` for reading and writing go on for a time.
    #[doc(hidden)]
    #[must_use]
    pub fn retiring(&self, old: &Self, grace: Duration) -> Self {
        let now_s = crate::wall_clock_ms() / 1_000;
        let until_s = now_s.saturating_add(grace.as_secs());
        let earlier = old.retired().filter(|(_, until_s)| *until_s > now_s).cloned();
        let retired = old.iter().map(|key| (key.clone(), until_s)).chain(earlier);
        Self(Arc::clone(&self.0), retired.take(MAX_RETIRED).collect())
    }

    /// Returns the retired keys, each with the end of its tokens in seconds since 1970.
    #[doc(hidden)]
    pub fn retired(&self) -> impl Iterator<Item = &(ClusterKey, u64)> {
        self.1.iter()
    }

    /// Returns the content of a key file.
    pub fn to_text(&self) -> String {
        let retired = self.retired().map(|(key, end)| format!("{RETIRED}{end} {}", to_hex(&key.0)));
        self.iter().map(|key| to_hex(&key.0)).chain(retired).map(|line| line + "\n").collect()
    }
}

impl FromStr for ClusterKeys {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Self, KeyError> {
        let keys = text_file::lines(text)
            .map(|(line, text)| ClusterKey::parse(text).ok_or(KeyError::Malformed { line }))
            .collect::<Result<Vec<_>, _>>()?;
        let retired = text.lines().filter_map(|line| {
            let (until_s, key) = line.trim().strip_prefix(RETIRED)?.split_once(' ')?;
            Some((ClusterKey::parse(key)?, until_s.parse().ok()?))
        });
        match keys.len() {
            0 => Err(KeyError::Empty),
            1..=MAX_KEYS => Ok(Self(keys.into(), retired.take(MAX_RETIRED).collect())),
            many => Err(KeyError::TooMany(many)),
        }
    }
}

/// The file with the keys of this node's cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyFile(PathBuf);

impl KeyFile {
    /// Uses this file. It may not exist yet.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    /// Returns the path.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Reads the keys; `None` if there is no file.
    ///
    /// # Errors
    /// The file cannot be read, or contains no valid keys.
    pub fn read(&self) -> Result<Option<ClusterKeys>, KeyFileError> {
        let text = match text_file::read(&self.0, MAX_FILE_BYTES) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            text => text.map_err(|source| self.error(source))?,
        };
        // Nobody can change the mode of a mounted secret.
        let is_fixed =
            || statvfs(&self.0).is_ok_and(|it| it.f_flag.contains(StatVfsMountFlags::RDONLY));
        if fs::metadata(&self.0).is_ok_and(|file| file.mode() & 0o077 != 0) && !is_fixed() {
            let path = self.0.display();
            tracing::warn!(%path, "other users can read the cluster key: run `chmod 600` on the file");
        }
        text.parse().map(Some).map_err(|error: KeyError| self.error(io::Error::other(error)))
    }

    /// Creates the file with a new key, if there is no file. Returns the keys in the file.
    ///
    /// # Errors
    /// The file cannot be read or written.
    pub fn create(&self) -> Result<ClusterKeys, KeyFileError> {
        if let Some(keys) = self.read()? {
            return Ok(keys);
        }
        // Several processes can do this at the same time. The first one wins.
        let created = self.prepare(&ClusterKeys::random()).and_then(|new| {
            new.persist_noclobber(&self.0)?;
            self.sync_directory()
        });
        match created {
            Ok(()) => tracing::info!(path = %self.0.display(), "created the cluster key"),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(source) => return Err(self.error(source)),
        }
        self.read()?.ok_or_else(|| self.error(io::ErrorKind::NotFound.into()))
    }

    /// Replaces the content of the file. Its owner stays.
    ///
    /// # Errors
    /// The file cannot be written. The old content stays.
    pub fn write(&self, keys: &ClusterKeys) -> Result<(), KeyFileError> {
        if self.read().is_ok_and(|present| present.as_ref() == Some(keys)) {
            return Ok(());
        }
        let written = self.prepare(keys).and_then(|new| {
            if let Ok(old) = fs::metadata(&self.0) {
                chown(new.path(), Some(old.uid()), Some(old.gid()))?;
            }
            new.persist(&self.0)?;
            self.sync_directory()
        });
        written.map_err(|source| self.error(source))
    }

    /// Waits until the file contains valid keys. Another program may still be writing it.
    pub async fn wait(&self) -> ClusterKeys {
        let (started, mut is_reported) = (Instant::now(), false);
        loop {
            let error = match self.read() {
                Ok(Some(keys)) => return keys,
                Ok(None) => None,
                Err(error) => Some(error.to_string()),
            };
            if !is_reported && started.elapsed() > MISSING_GRACE {
                is_reported = true;
                tracing::warn!(
                    path = %self.0.display(),
                    error,
                    "waiting for the cluster key. Copy the file from another node, or start raft \
                     with OUTRIGGER_JOIN_TOKEN set to a join token (outrigger token join)"
                );
            }
            sleep(MISSING_INTERVAL).await;
        }
    }

    /// Calls `on_change` whenever the keys in the file change. Never ends. While the file is
    /// missing or damaged, the previous keys stay in use.
    pub async fn follow(self, mut present: ClusterKeys, mut on_change: impl FnMut(ClusterKeys)) {
        let mut seen = None;
        loop {
            sleep(CHECK_INTERVAL).await;
            let version = self.version();
            if version == seen {
                continue;
            }
            seen = version;
            match self.read() {
                Ok(Some(read)) if read == present => {}
                Ok(Some(read)) => {
                    tracing::info!(keys = read.0.len(), "the cluster key has changed");
                    present = read.clone();
                    on_change(read);
                }
                Ok(None) => tracing::error!(
                    path = %self.0.display(),
                    "the key file was deleted; restore it before the next restart"
                ),
                Err(error) if crate::shortage::is_cause_of(&error.source) => {
                    tracing::warn!(%error, "cannot read the key file; retrying");
                    seen = None;
                }
                Err(error) => {
                    tracing::error!(%error, "cannot read the changed key file; using the previous key");
                }
            }
        }
    }

    /// Returns a value that changes with the file.
    fn version(&self) -> Option<(u64, i64, i64)> {
        let metadata = fs::metadata(&self.0).ok()?;
        Some((metadata.ino(), metadata.mtime(), metadata.mtime_nsec()))
    }

    /// Writes the keys into a temporary file beside this one. Only its owner can read it.
    fn prepare(&self, keys: &ClusterKeys) -> io::Result<NamedTempFile> {
        fs::create_dir_all(self.directory())?;
        // The constructors of `NamedTempFile` would hide whether an error is a shortage.
        let create =
            |path: &Path| File::options().write(true).create_new(true).mode(0o600).open(path);
        let mut new =
            tempfile::Builder::new().prefix(".cluster.key.").make_in(self.directory(), create)?;
        new.write_all(keys.to_text().as_bytes())?;
        new.as_file().sync_all()?;
        Ok(new)
    }

    fn directory(&self) -> &Path {
        let parent = self.0.parent().filter(|parent| !parent.as_os_str().is_empty());
        parent.unwrap_or(Path::new("."))
    }

    fn sync_directory(&self) -> io::Result<()> {
        File::open(self.directory())?.sync_all()
    }

    fn error(&self, source: io::Error) -> KeyFileError {
        KeyFileError { path: self.0.clone(), source }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::pin::pin;

    use futures_util::future::poll_immediate;
    use tokio::sync::mpsc;

    use super::*;

    #[test]
    fn keys_are_read_from_text() {
        let keys =
            ClusterKeys(Arc::new([ClusterKey::random(), ClusterKey::random()]), Retired::default());
        let text = format!("# first\n{}\n", keys.to_text());
        assert_eq!(text.parse(), Ok(keys));
        let key = "ab".repeat(32);
        for (text, error) in [
            (String::new(), KeyError::Empty),
            ("# only this\n".to_owned(), KeyError::Empty),
            (format!("{key}\n{}", &key[1..]), KeyError::Malformed { line: 2 }),
            (format!("é{}", &key[2..]), KeyError::Malformed { line: 1 }),
            (format!("{key}\n").repeat(9), KeyError::TooMany(9)),
        ] {
            assert_eq!(text.parse::<ClusterKeys>(), Err(error), "{text}");
        }
    }

    #[test]
    fn derived_secrets_depend_on_key_and_purpose() {
        let (one, other) = (ClusterKey::random(), ClusterKey::random());
        assert_eq!(one.derive("a"), one.clone().derive("a"));
        assert_ne!(one.derive("a"), one.derive("b"));
        assert_ne!(one.derive("a"), other.derive("a"));
        assert_ne!(one.authenticate("a", b"b"), one.authenticate("ab", b""));
    }

    #[test]
    fn key_file_is_created_once_and_only_readable_by_its_owner() {
        let directory = tempfile::tempdir().unwrap();
        let file = KeyFile::new(directory.path().join("new/cluster.key"));
        assert_eq!(file.read().unwrap(), None);
        let keys = file.create().unwrap();
        assert_eq!(file.create().unwrap(), keys);
        assert_eq!(fs::metadata(file.path()).unwrap().permissions().mode() & 0o777, 0o600);
        let other = ClusterKeys::random();
        file.write(&other).unwrap();
        assert_eq!(file.read().unwrap(), Some(other));
        assert_eq!(fs::read_dir(directory.path().join("new")).unwrap().count(), 1, "no leftovers");
    }

    #[test]
    fn key_file_can_be_created_by_several_at_once() {
        for _ in 0..50 {
            let directory = tempfile::tempdir().unwrap();
            let file = KeyFile::new(directory.path().join("cluster.key"));
            let create = || file.create().unwrap();
            let all: Vec<_> = std::thread::scope(|scope| {
                let threads: Vec<_> = (0..4).map(|_| scope.spawn(create)).collect();
                threads.into_iter().map(|thread| thread.join().unwrap()).collect()
            });
            assert!(all.iter().all(|keys| *keys == all[0]));
        }
    }

    #[test]
    fn error_names_the_file_but_not_its_content() {
        let directory = tempfile::tempdir().unwrap();
        let file = KeyFile::new(directory.path().join("cluster.key"));
        fs::write(file.path(), "5ecret").unwrap();
        let error = file.read().unwrap_err().to_string();
        assert!(error.contains("cluster.key") && error.contains("line 1"), "{error}");
        assert!(!error.contains("5ecret"), "{error}");
    }

    #[tokio::test]
    async fn changed_file_is_noticed() {
        let directory = tempfile::tempdir().unwrap();
        let file = KeyFile::new(directory.path().join("cluster.key"));
        let present = file.create().unwrap();
        let (sender, mut changes) = mpsc::channel(1);
        let on_change = move |keys| drop(sender.try_send(keys));
        let mut following = pin!(file.clone().follow(present, on_change));
        assert!(poll_immediate(&mut following).await.is_none());
        let new = ClusterKeys::random();
        file.write(&new).unwrap();
        tokio::select! {
            () = following => panic!("it never ends"),
            keys = changes.recv() => assert_eq!(keys, Some(new)),
        }
    }
}
