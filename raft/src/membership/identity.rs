//! Identity of this node: the files `lock` and `identity` in the data directory.
//!
//! The first start creates the identity. Each start increments the boot counter. The cluster id is
//! set once, when the node creates or joins a cluster.
//!
//! The file is one line of JSON with a checksum. It is replaced as a whole: temporary file, sync,
//! rename, sync of the directory.

use std::fmt;
use std::io;
use std::num::{NonZeroU64, NonZeroU128};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::de::Error;
use serde::{Deserialize, Serialize};

use crate::consensus::NodeId;
use crate::wal::{Disk, REPLACE_NODE, RealDisk};

const FORMAT: u32 = 1;
/// Larger than any identity file.
const MAX_FILE_BYTES: u64 = 4096;
/// Name of the file that marks a node that has left its cluster.
const LEFT_FILE: &str = "left";

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The directory or a file in it cannot be read or written.
    #[error(
        "cannot use {path}: {source}. Check its permissions and the disk, or choose another \
         --data-dir"
    )]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// Error of the operating system.
        source: io::Error,
    },
    /// Another process uses the directory.
    #[error(
        "{path} is in use by another raft process. Stop that process, or choose another --data-dir"
    )]
    Locked {
        /// The lock file.
        path: PathBuf,
    },
    /// The identity file is damaged.
    #[error("{path} is damaged: {what}. {REPLACE_NODE}")]
    Damaged {
        /// The identity file.
        path: PathBuf,
        /// Description of the damage.
        what: String,
    },
    /// Another version of raft wrote the identity file.
    #[error(
        "{path} has format {format}, but this version of raft reads format {FORMAT}. Use the version \
         that wrote the file"
    )]
    OtherFormat {
        /// The identity file.
        path: PathBuf,
        /// Format of the file.
        format: u32,
    },
    /// There is an identity but no log, so the votes of this node are lost.
    #[error(
        "{path} exists, but the log of node {node} is missing. Without its log the node could vote \
         twice. {REPLACE_NODE}"
    )]
    LogMissing {
        /// The identity file.
        path: PathBuf,
        /// The node in that file.
        node: NodeId,
    },
    /// There is a log, but its identity is missing or was replaced by an older copy.
    #[error("{path} is missing or older than the log, which has entries or votes. {REPLACE_NODE}")]
    LogOfAnother {
        /// The identity file.
        path: PathBuf,
    },
    /// The node already belongs to another cluster.
    #[error("this node belongs to cluster {ours:032x} and cannot join cluster {theirs:032x}")]
    ForeignCluster {
        /// The cluster of this node.
        ours: u128,
        /// The cluster that it should join.
        theirs: u128,
    },
}

/// Content of the identity file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Random, never zero.
    pub node: NodeId,
    /// Number of this start, from 1.
    pub boot: u64,
    /// `None` until the node creates or joins a cluster.
    pub cluster: Option<u128>,
    /// Whether this node creates the cluster, and its log may not have the first configuration yet.
    pub founding: bool,
}

/// The locked data directory of this process. Only this type writes the identity.
pub struct DataDir {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    identity: Identity,
    _lock: Box<dyn Send>,
}

impl fmt::Debug for DataDir {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("DataDir");
        debug.field("path", &self.path).field("identity", &self.identity).finish_non_exhaustive()
    }
}

#[derive(Serialize, Deserialize)]
struct Stored {
    format: u32,
    node: String,
    boot: u64,
    cluster: Option<String>,
    founding: bool,
    checksum: String,
}

impl DataDir {
    /// Opens the directory: creates it if necessary, locks it, and reads or creates the identity.
    /// [`DataDir::begin_boot`] increments the boot counter later, when the log is open.
    ///
    /// # Errors
    /// See [`IdentityError`].
    pub fn open(path: &Path) -> Result<Self, IdentityError> {
        Self::open_on(Arc::new(RealDisk), path)
    }

    /// Like [`DataDir::open`], on another disk.
    ///
    /// # Errors
    /// See [`IdentityError`].
    pub fn open_on(disk: Arc<dyn Disk>, path: &Path) -> Result<Self, IdentityError> {
        disk.create_dir(path).map_err(failed(path))?;
        let lock_path = path.join("lock");
        let lock = disk.lock(&lock_path).map_err(|error| {
            let is_held = error.kind() == io::ErrorKind::WouldBlock;
            if is_held {
                IdentityError::Locked { path: lock_path }
            } else {
                failed(&lock_path)(error)
            }
        })?;
        let file = path.join("identity");
        let identity = match read(&*disk, &file, MAX_FILE_BYTES) {
            Ok(bytes) => parse(&file, &bytes)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => first_identity(),
            Err(error) => return Err(failed(&file)(error)),
        };
        let data_dir = Self { disk, path: path.to_owned(), identity, _lock: lock };
        if identity.boot > 0 && !data_dir.holds_log()? {
            return Err(IdentityError::LogMissing { path: file, node: identity.node });
        }
        Ok(data_dir)
    }

    /// Path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Directory of the log.
    pub fn wal(&self) -> PathBuf {
        self.path.join("wal")
    }

    /// Directory of the snapshots.
    pub fn snapshots(&self) -> PathBuf {
        self.path.join("snapshots")
    }

    /// The current identity.
    pub fn identity(&self) -> Identity {
        self.identity
    }

    fn holds_log(&self) -> Result<bool, IdentityError> {
        // A lock file or a prepared segment is no log: both remain if an operator deletes the
        // segments.
        let is_segment = |name: &String| Path::new(name).extension().is_some_and(|e| e == "wal");
        Ok(self.list(&self.wal())?.iter().any(is_segment))
    }

    /// A missing directory has no names.
    fn list(&self, directory: &Path) -> Result<Vec<String>, IdentityError> {
        match self.disk.list(directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            names => names.map_err(failed(directory)),
        }
    }

    /// Deletes log and snapshots, which an interrupted `--load` has written.
    ///
    /// # Errors
    /// A file cannot be deleted.
    ///
    /// # Panics
    /// If the node has started before.
    pub(crate) fn clear(&self) -> Result<(), IdentityError> {
        assert_eq!(self.identity.boot, 0, "a started node may have voted");
        for directory in [self.wal(), self.snapshots()] {
            for name in self.list(&directory)? {
                let path = directory.join(name);
                remove(&*self.disk, &path).map_err(failed(&path))?;
            }
        }
        Ok(())
    }

    /// Increments the boot counter. Call it when the log is open: later starts refuse a directory
    /// without a log. `log_is_blank`: the log has neither entries nor a vote.
    ///
    /// # Errors
    /// The log belongs to another identity, or the directory cannot be written.
    pub fn begin_boot(&mut self, log_is_blank: bool) -> Result<(), IdentityError> {
        if self.identity.cluster.is_none() && !log_is_blank {
            return Err(IdentityError::LogOfAnother { path: self.path.join("identity") });
        }
        let left = self.path.join(LEFT_FILE);
        remove(&*self.disk, &left).map_err(failed(&left))?;
        self.store(Identity { boot: self.identity.boot + 1, ..self.identity })
    }

    /// Marks that the node has left its cluster. The file is for supervisors and operators. Raft
    /// does not read it, and deletes it at the next start.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn note_left(&self) -> Result<(), IdentityError> {
        let path = self.path.join(LEFT_FILE);
        match self.disk.create(&path) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(failed(&path)(error)),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Creates a new cluster with this node as its first member.
    ///
    /// # Errors
    /// The node already belongs to a cluster, or the directory cannot be written.
    pub fn bootstrap_cluster(&mut self) -> Result<u128, IdentityError> {
        self.bootstrap_cluster_as(rand::random())
    }

    /// The same, with an id that was drawn before.
    pub(crate) fn bootstrap_cluster_as(&mut self, id: NonZeroU128) -> Result<u128, IdentityError> {
        self.belong_to(id.get(), true)?;
        Ok(id.get())
    }

    /// Records that the first configuration is durable in the log.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn finish_bootstrap(&mut self) -> Result<(), IdentityError> {
        self.store(Identity { founding: false, ..self.identity })
    }

    /// Joins the cluster of a leader that has added this node. Does nothing if the node already
    /// belongs to it.
    ///
    /// # Errors
    /// The node belongs to another cluster, or the directory cannot be written.
    pub fn adopt_cluster(&mut self, cluster: u128) -> Result<(), IdentityError> {
        self.belong_to(cluster, false)
    }

    fn belong_to(&mut self, cluster: u128, founding: bool) -> Result<(), IdentityError> {
        match self.identity.cluster {
            Some(ours) if ours == cluster => Ok(()),
            Some(ours) => Err(IdentityError::ForeignCluster { ours, theirs: cluster }),
            None => self.store(Identity { cluster: Some(cluster), founding, ..self.identity }),
        }
    }

    fn store(&mut self, identity: Identity) -> Result<(), IdentityError> {
        self.replace_file("identity", print(&identity).as_bytes())?;
        self.identity = identity;
        Ok(())
    }

    /// Replaces a file in this directory, atomically and durably.
    pub(crate) fn replace_file(&self, name: &str, content: &[u8]) -> Result<(), IdentityError> {
        let file = self.path.join(name);
        let temporary = file.with_extension("new");
        let write = || -> io::Result<()> {
            remove(&*self.disk, &temporary)?;
            let out = self.disk.create(&temporary)?;
            out.write_at(content, 0)?;
            out.sync_data()?;
            self.disk.rename(&temporary, &file)?;
            self.disk.sync_dir(&self.path)
        };
        write().map_err(failed(&file))
    }

    /// Reads the beginning of a file in this directory; `None` if it does not exist.
    pub(super) fn read_file(
        &self,
        name: &str,
        max_bytes: u64,
    ) -> Result<Option<Vec<u8>>, IdentityError> {
        let file = self.path.join(name);
        match read(&*self.disk, &file, max_bytes) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            bytes => bytes.map(Some).map_err(failed(&file)),
        }
    }
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> IdentityError + use<> {
    let path = path.to_owned();
    move |source| IdentityError::Io { path, source }
}

/// Whether this directory belongs to a node that has started before.
pub fn exists(directory: &Path) -> bool {
    directory.join("identity").exists()
}

/// Whether the node in this directory has finished a start. Until then, `--load` begins again.
pub fn has_started(directory: &Path) -> bool {
    let file = directory.join("identity");
    let bytes = read(&RealDisk, &file, MAX_FILE_BYTES);
    bytes.is_ok_and(|bytes| !parse(&file, &bytes).is_ok_and(|identity| identity.boot == 0))
}

/// Whether the node in this directory has started in a cluster. A damaged identity counts as that.
pub fn has_cluster(directory: &Path) -> bool {
    has_started(directory) && !waits_for_cluster(directory)
}

/// Returns the cluster of the node in this directory, which may run.
///
/// # Errors
/// Its identity is damaged.
pub fn cluster_of(directory: &Path) -> Result<Option<u128>, IdentityError> {
    let file = directory.join("identity");
    read(&RealDisk, &file, MAX_FILE_BYTES)
        .map_or(Ok(None), |bytes| Ok(parse(&file, &bytes)?.cluster))
}

/// Whether the node in this directory has started before, but belongs to no cluster.
pub(crate) fn waits_for_cluster(directory: &Path) -> bool {
    let file = directory.join("identity");
    let bytes = read(&RealDisk, &file, MAX_FILE_BYTES).unwrap_or_default();
    parse(&file, &bytes).is_ok_and(|identity| identity.cluster.is_none())
}

fn read(disk: &dyn Disk, path: &Path, max_bytes: u64) -> io::Result<Vec<u8>> {
    let file = disk.open_to_read(path)?;
    // A part of a longer file is enough to detect the damage.
    let bytes = file.size_bytes()?.min(max_bytes);
    let mut buffer = vec![0; usize::try_from(bytes).unwrap_or(usize::MAX)];
    file.read_at(&mut buffer, 0)?;
    Ok(buffer)
}

/// Removes a file if it exists.
fn remove(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    match disk.remove(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

fn first_identity() -> Identity {
    let node = NodeId(rand::random::<NonZeroU64>().get());
    Identity { node, boot: 0, cluster: None, founding: false }
}

fn checksum(identity: &Identity) -> String {
    let Identity { node, boot, cluster, founding } = identity;
    format!(
        "{:08x}",
        crc32c::crc32c(format!("{FORMAT} {node} {boot} {cluster:?} {founding}").as_bytes())
    )
}

fn print(identity: &Identity) -> String {
    let stored = Stored {
        format: FORMAT,
        node: identity.node.to_string(),
        boot: identity.boot,
        cluster: identity.cluster.map(|cluster| format!("{cluster:032x}")),
        founding: identity.founding,
        checksum: checksum(identity),
    };
    serde_json::to_string(&stored).expect("strings and numbers are valid JSON") + "\n"
}

/// Reads the identity file. A file of another format is damaged only if the rest of it is valid.
fn parse(path: &Path, bytes: &[u8]) -> Result<Identity, IdentityError> {
    #[derive(Deserialize)]
    struct Version {
        format: u32,
    }
    let damaged = |what: &dyn fmt::Display| IdentityError::Damaged {
        path: path.to_owned(),
        what: what.to_string(),
    };
    let Version { format } = serde_json::from_slice(bytes).map_err(|error| damaged(&error))?;
    match parse_content(bytes) {
        Ok(_) if format != FORMAT => Err(damaged(&"its format number is wrong")),
        Err(_) if format != FORMAT => {
            Err(IdentityError::OtherFormat { path: path.to_owned(), format })
        }
        identity => identity.map_err(|error| damaged(&error)),
    }
}

fn parse_content(bytes: &[u8]) -> serde_json::Result<Identity> {
    let Stored { node, boot, cluster, founding, checksum: stored, .. } =
        serde_json::from_slice(bytes)?;
    let node = NodeId(u64::from_str_radix(&node, 16).map_err(Error::custom)?);
    let cluster =
        cluster.map(|hex| u128::from_str_radix(&hex, 16)).transpose().map_err(Error::custom)?;
    let identity = Identity { node, boot, cluster, founding };
    if checksum(&identity) != stored || node.0 == 0 {
        return Err(Error::custom("its checksum does not match"));
    }
    Ok(identity)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::wal::DiskFile;

    #[test]
    fn file_of_another_version_is_not_damaged() {
        let newer = br#"{"format": 2, "id": "7"}"#;
        let error = parse(Path::new("identity"), newer).unwrap_err().to_string();
        assert!(error.contains("format 2") && !error.contains("Delete"), "{error}");
        let flipped = print(&first_identity()).replace("\"format\":1", "\"format\":3");
        let error = parse(Path::new("identity"), flipped.as_bytes()).unwrap_err().to_string();
        assert!(error.contains("damaged"), "{error}");
    }

    fn with_log(dir: &Path) {
        fs::create_dir_all(dir.join("wal")).unwrap();
        fs::write(dir.join("wal/00000001.wal"), "").unwrap();
    }

    #[test]
    fn long_identity_file_is_not_read_whole() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(1 << 40).unwrap();
        assert_eq!(
            read(&RealDisk, file.path(), MAX_FILE_BYTES).unwrap().len() as u64,
            MAX_FILE_BYTES
        );
    }

    #[test]
    fn restart_keeps_identity_and_increments_boot() {
        let dir = tempfile::tempdir().unwrap();
        with_log(dir.path());
        let mut first = DataDir::open(dir.path()).unwrap();
        first.begin_boot(true).unwrap();
        let cluster = first.bootstrap_cluster().unwrap();
        first.finish_bootstrap().unwrap();
        let node = first.identity().node;
        drop(first);
        let mut second = DataDir::open(dir.path()).unwrap();
        second.begin_boot(false).unwrap();
        let expected = Identity { node, boot: 2, cluster: Some(cluster), founding: false };
        assert_eq!(second.identity(), expected);
    }

    /// Only the permissions of the directory matter, because the file is replaced as a whole. Root
    /// can write to any file, so the test checks how the file is opened.
    #[test]
    fn identity_file_can_be_read_only() {
        let dir = tempfile::tempdir().unwrap();
        with_log(dir.path());
        DataDir::open(dir.path()).unwrap().begin_boot(true).unwrap();
        let file = dir.path().join("identity");
        let opened = RealDisk.open_to_read(&file).unwrap();
        assert!(opened.write_at(b"{", 0).is_err(), "the file is opened for reading only");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o400)).unwrap();
        let mut again = DataDir::open_on(Arc::new(NoWriting), dir.path()).unwrap();
        again.begin_boot(true).unwrap();
        assert_eq!(again.identity().boot, 2);
    }

    /// The advice for a missing log is to replace the node.
    #[test]
    fn log_that_cannot_be_listed_is_not_missing() {
        let dir = tempfile::tempdir().unwrap();
        DataDir::open(dir.path()).unwrap().begin_boot(true).unwrap();
        std::os::unix::fs::symlink("wal", dir.path().join("wal")).unwrap();
        let error = DataDir::open(dir.path()).unwrap_err();
        assert!(matches!(error, IdentityError::Io { .. }), "{error}");
    }

    /// Refuses to open files for writing, like read-only permissions.
    struct NoWriting;

    impl Disk for NoWriting {
        fn create_dir(&self, dir: &Path) -> io::Result<()> {
            RealDisk.create_dir(dir)
        }

        fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
            RealDisk.list(dir)
        }

        fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
            RealDisk.create(path)
        }

        fn open(&self, _: &Path) -> io::Result<Box<dyn DiskFile>> {
            Err(io::ErrorKind::PermissionDenied.into())
        }

        fn open_to_read(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
            RealDisk.open_to_read(path)
        }

        fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
            RealDisk.rename(from, to)
        }

        fn remove(&self, path: &Path) -> io::Result<()> {
            RealDisk.remove(path)
        }

        fn sync_dir(&self, dir: &Path) -> io::Result<()> {
            RealDisk.sync_dir(dir)
        }

        fn lock(&self, path: &Path) -> io::Result<Box<dyn Send>> {
            RealDisk.lock(path)
        }
    }

    #[test]
    fn data_directory_is_locked_by_one_process() {
        let dir = tempfile::tempdir().unwrap();
        let _first = DataDir::open(dir.path()).unwrap();
        assert!(matches!(DataDir::open(dir.path()), Err(IdentityError::Locked { .. })));
    }

    #[test]
    fn node_and_cluster_ids_are_unique() {
        let mut seen = BTreeSet::new();
        for _ in 0..50 {
            let dir = tempfile::tempdir().unwrap();
            let mut data_dir = DataDir::open(dir.path()).unwrap();
            let node = data_dir.identity().node.0;
            assert!(node != 0 && seen.insert(u128::from(node)), "{node} is repeated");
            assert!(seen.insert(data_dir.bootstrap_cluster().unwrap()));
        }
        let highest = seen.iter().fold(0, |bits, id| bits | id);
        assert_eq!(highest, u128::MAX, "every bit is random");
    }

    #[test]
    fn node_joins_only_one_cluster() {
        let dir = tempfile::tempdir().unwrap();
        let mut data_dir = DataDir::open(dir.path()).unwrap();
        data_dir.adopt_cluster(5).unwrap();
        data_dir.adopt_cluster(5).unwrap();
        let refused = data_dir.adopt_cluster(6);
        assert!(matches!(refused, Err(IdentityError::ForeignCluster { ours: 5, theirs: 6 })));
        assert!(data_dir.bootstrap_cluster().is_err());
    }

    #[test]
    fn identity_without_log_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        DataDir::open(dir.path()).unwrap().begin_boot(true).unwrap();
        fs::create_dir(dir.path().join("wal")).unwrap();
        for file in ["wal/lock", "wal/next-3.tmp"] {
            assert!(matches!(DataDir::open(dir.path()), Err(IdentityError::LogMissing { .. })));
            fs::write(dir.path().join(file), "").unwrap();
        }
        assert!(matches!(DataDir::open(dir.path()), Err(IdentityError::LogMissing { .. })));
    }

    #[test]
    fn flipped_bits_in_identity_are_detected() {
        let dir = tempfile::tempdir().unwrap();
        with_log(dir.path());
        let mut data_dir = DataDir::open(dir.path()).unwrap();
        data_dir.begin_boot(true).unwrap();
        data_dir.adopt_cluster(u128::MAX / 3).unwrap();
        let identity = data_dir.identity();
        let whole = print(&identity).into_bytes();
        for bit in 0..whole.len() * 8 {
            let mut damaged = whole.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            if let Ok(read) = parse(Path::new("identity"), &damaged) {
                assert_eq!(read, identity, "bit {bit}");
            }
        }
    }
}
