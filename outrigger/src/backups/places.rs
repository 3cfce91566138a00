//! Where an archive or a backup is read from: a path, or `s3://bucket/prefix`.
//!
//! In a bucket, each cluster has a folder below the prefix, which its id names.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Instant;

use anyhow::{Result, anyhow, bail};
use bucket::{Address, Bucket, Download, KEY_VARIABLE, Secrets, is_sealed, unseal};
use protocol::client::overview::size_text;
use protocol::large_file::Paced;
use protocol::settings::environment;
use raft::archive::{Archive, ArchiveError, Catalogue, Shelf};
use tempfile::NamedTempFile;

use crate::os::error::usage;
use crate::os::output::eprint_line;
use crate::os::sweeper;
use crate::supervisor::create_directory;

pub(crate) const CREDENTIALS_VARIABLE: &str = "OUTRIGGER_ARCHIVE_CREDENTIALS";
/// So many files are asked for at a time, because most are small.
const FILES_AHEAD: usize = 16;
const PROGRESS_S: u64 = 5;

/// A node sets them from its settings. Other commands take the variables.
pub(crate) static SECRETS: OnceLock<Secrets> = OnceLock::new();

pub(crate) fn secrets() -> &'static Secrets {
    let file = |name| environment::value(name).map(PathBuf::from);
    SECRETS.get_or_init(|| Secrets {
        key_file: file(KEY_VARIABLE),
        credentials: file(CREDENTIALS_VARIABLE),
    })
}

pub(crate) fn open_bucket(place: &Path) -> Result<Bucket> {
    Address::parse(place).and_then(|it| Bucket::open(it, secrets().clone())).map_err(usage)
}

/// Returns the folder of a file in a bucket, and its name.
pub(crate) fn open_folder_of(file: &Path) -> Result<(Bucket, String)> {
    let address = Address::parse(file).map_err(usage)?;
    let (folder, name) =
        address.split().ok_or_else(|| usage(format!("name a file: {address}/NAME")))?;
    Ok((Bucket::open(folder, secrets().clone()).map_err(usage)?, name.to_owned()))
}

pub(crate) fn is_id(name: &str) -> bool {
    name.len() == 32 && name.bytes().all(|it| it.is_ascii_hexdigit())
}

fn unlisted(bucket: &Bucket) -> impl FnOnce(bucket::Error) -> anyhow::Error {
    move |error| anyhow!("cannot list {}: {error}", bucket.address())
}

/// Returns the ids of the clusters that have an archive here.
pub(crate) fn clusters_in(bucket: &Bucket) -> Result<Vec<String>> {
    Ok(bucket
        .folders_and_files()
        .map_err(unlisted(bucket))?
        .0
        .into_iter()
        .filter(|it| is_id(it))
        .collect())
}

pub(crate) fn catalogue_of(bucket: &Bucket) -> Result<Catalogue> {
    let mut files = Catalogue::default();
    bucket.each_file(|name| files.add_named(name)).map_err(unlisted(bucket))?;
    Ok(files.of_one_cluster()?)
}

pub(crate) fn archive_in(bucket: Bucket, files: Catalogue) -> Result<Archive> {
    let place = PathBuf::from(bucket.address().to_string());
    Ok(Archive::on(Box::new(InBucket { bucket, asked: Mutex::default() }), &place, files)?)
}

/// Returns `None` if this is no archive. It may be a backup.
pub(crate) fn find_archive(place: &Path) -> Result<Option<Archive>> {
    if !Address::is_meant(place) {
        return Archive::is_at(place).then(|| open_archive(place)).transpose();
    }
    let mut bucket = open_bucket(place)?;
    if !bucket.address().split().is_some_and(|(_, name)| is_id(name)) {
        match &clusters_in(&bucket)?[..] {
            // A pipe may have put its files there.
            [] => {}
            [id] => bucket = bucket.within(id)?,
            all => bail!(usage(format!(
                "{} has the archives of several clusters. Name one:\n{}",
                bucket.address(),
                ends_of(&bucket, all)?
            ))),
        }
    }
    let files = catalogue_of(&bucket)?;
    (!files.is_empty()).then(|| archive_in(bucket, files)).transpose()
}

/// Returns a line for each of these archives, the newest first.
pub(crate) fn ends_of(bucket: &Bucket, ids: &[String]) -> Result<String> {
    let mut all = Vec::new();
    for id in ids {
        let folder = bucket.within(id)?;
        let end = catalogue_of(&folder)?.spans().pop().map(|(_, last)| last);
        let words =
            end.map_or_else(|| "has no backup".to_owned(), |end| format!("ends at about {end}"));
        all.push((end.map(|it| it.time_ms), format!("  {}  {words}", folder.address())));
    }
    all.sort();
    Ok(all.into_iter().rev().map(|it| it.1).collect::<Vec<_>>().join("\n"))
}

pub(crate) fn open_archive(place: &Path) -> Result<Archive> {
    if Address::is_meant(place) {
        return find_archive(place)?.ok_or_else(|| ArchiveError::Empty(place.to_owned()).into());
    }
    Ok(Archive::on(Box::new(InDirectory(place.to_owned())), place, Catalogue::of(place)?)?)
}

/// Returns the file of a backup. One from a bucket, or one that is encrypted, is written to `copy`.
pub(crate) fn backup_file(place: &Path, copy: &Path) -> Result<PathBuf> {
    let content = if Address::is_meant(place) {
        let (folder, name) = open_folder_of(place)?;
        match folder.get(&name).and_then(Download::open) {
            Err(bucket::Error::Missing) => {
                bail!(usage(format!("{} has neither an archive nor a backup", place.display())))
            }
            content => content.map_err(io::Error::from),
        }
    } else if is_sealed(place) {
        // It was copied out of a bucket.
        let name = place.file_name().unwrap_or_default().to_string_lossy();
        InDirectory(place.with_file_name("")).open(&name)
    } else {
        return Ok(place.to_owned());
    };

    let fetch = || {
        let content = content?;
        let directory = copy.parent().unwrap_or(".".as_ref());
        create_directory(directory)?;
        // A part is of no use, and is no longer encrypted.
        let part = NamedTempFile::new_in(directory)?;
        sweeper::remove_at_exit(part.path());
        Paced::copy(Counted(content), part.as_file())?;
        part.persist(copy).map_err(io::Error::from)
    };
    fetch().map_err(|error| anyhow!("cannot fetch {}: {error}", place.display()))?;
    Ok(copy.to_owned())
}

/// Its files may have been copied out of a bucket.
struct InDirectory(PathBuf);

impl Shelf for InDirectory {
    fn open(&self, name: &str) -> io::Result<Box<dyn Read + Send>> {
        Ok(unseal(File::open(self.0.join(name))?, (name, true), || secrets().keys())?)
    }
}

struct InBucket {
    bucket: Bucket,
    asked: Mutex<BTreeMap<String, Download>>,
}

impl Shelf for InBucket {
    fn open(&self, name: &str) -> io::Result<Box<dyn Read + Send>> {
        let asked = self.asked.lock().unwrap_or_else(PoisonError::into_inner).remove(name);
        Ok(Box::new(Counted(asked.map_or_else(|| self.bucket.get(name), Ok)?.open()?)))
    }

    fn expect(&self, names: &mut dyn Iterator<Item = String>) {
        let mut asked = self.asked.lock().unwrap_or_else(PoisonError::into_inner);
        let next = names.take(FILES_AHEAD).filter_map(|name| {
            let download = asked.remove(&name).or_else(|| self.bucket.get(&name).ok())?;
            Some((name, download))
        });
        *asked = next.collect();
    }
}

/// Tells now and then how much this process has fetched.
struct Counted(Box<dyn Read + Send>);

impl Read for Counted {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        static BEGAN: OnceLock<Instant> = OnceLock::new();
        static BYTES: AtomicU64 = AtomicU64::new(0);
        static TOLD_S: AtomicU64 = AtomicU64::new(0);
        let (seconds, read) =
            (BEGAN.get_or_init(Instant::now).elapsed().as_secs(), self.0.read(buffer)?);
        let bytes = BYTES.fetch_add(read as u64, Ordering::Relaxed);
        if seconds >= TOLD_S.load(Ordering::Relaxed) + PROGRESS_S
            && !IS_QUIET.get().is_some_and(|it| *it)
        {
            TOLD_S.store(seconds, Ordering::Relaxed);
            eprint_line(&format!("Fetched {} in {seconds} s…", size_text(bytes)));
        }
        Ok(read)
    }
}

/// Nobody waits for the test restores of an archive.
pub(crate) static IS_QUIET: OnceLock<bool> = OnceLock::new();
