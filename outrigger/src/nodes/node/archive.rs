//! The setting `archive`: the cluster keeps its archive in a bucket by itself.

use std::io::{self, BufRead, BufReader, PipeReader, PipeWriter};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::thread::Builder;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use bucket::{Bucket, KEY_VARIABLE, Secrets};
use clap::Args;
use protocol::large_file;
use serde::Serialize;
use tracing::{info, warn};

use super::waiting::Waiting;
use crate::backups::places::{self, CREDENTIALS_VARIABLE};
use crate::backups::save::LAST_UPLOAD;
use crate::backups::succession::folders::Folders;
use crate::backups::succession::takeover;
use crate::os::error::usage;
use crate::os::shell::{for_shell, invoked_as};
use crate::os::waiting::pause;
use crate::supervisor::this_executable;

/// The nodes keep this much of their log after a snapshot, so that the archive has no gap after an outage of its bucket.
pub(super) const TRAILING_MIB: &str = "512";
/// In the directory of the node, because the temporary directory of a service can be in memory.
const WORK: &str = "tmp";
const RETRY: Duration = Duration::from_secs(5);
const RESTART: Duration = Duration::from_millis(250);

#[derive(Args, Debug, Serialize)]
#[allow(clippy::struct_field_names, reason = "they are the names of the settings")]
pub(super) struct ArchiveArgs {
    /// Keep an encrypted archive of the cluster at `s3://BUCKET/PREFIX`. Give all nodes the same setting
    #[arg(long, value_name = "URL", env = "OUTRIGGER_ARCHIVE")]
    pub(super) archive: Option<PathBuf>,
    /// File of `outrigger new-key --archive`, or none for plain files. Also for --load
    #[arg(long, value_name = "FILE", env = KEY_VARIABLE)]
    archive_key_file: Option<PathBuf>,
    /// File with `aws_access_key_id`, `aws_secret_access_key`, and if needed `region` and `endpoint_url`. Also for --load
    #[arg(long, value_name = "FILE", env = CREDENTIALS_VARIABLE)]
    archive_credentials: Option<PathBuf>,
    /// How far back the archive must reach. Older files are deleted
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = |it: &str| humantime::parse_duration(it).map(|_| it.to_owned()))]
    archive_keep_for: String,
}

/// When it is dropped, the archiver stores its last entries, and ends.
pub(super) struct Kept {
    /// Closing them tells the archiver, and the thread that keeps it.
    wanted: Option<(PipeWriter, SyncSender<()>)>,
    ended: Receiver<()>,
}

impl Drop for Kept {
    fn drop(&mut self) {
        self.wanted = None;
        // The archiver itself says if its upload takes too long.
        let _ = self.ended.recv_timeout(LAST_UPLOAD + Duration::from_secs(1));
    }
}

/// An empty node cannot begin a cluster while its bucket is down.
fn until_listed<T>(list: impl Fn() -> Result<T>, waiting: &mut Waiting) -> T {
    let mut told = String::new();
    loop {
        match list() {
            Ok(listed) => return listed,
            Err(error) if error.to_string() == told => {}
            Err(error) => {
                told = error.to_string();
                warn!(
                    "this node is empty, and begins no cluster before it has seen that there is no archive of another one: {told}"
                );
                waiting.set(&format!("its bucket, which may have an archive: {told}"));
            }
        }
        pause(RETRY);
    }
}

impl ArchiveArgs {
    pub(super) fn use_secrets(&self) {
        places::SECRETS.get_or_init(|| Secrets {
            key_file: self.archive_key_file.clone(),
            credentials: self.archive_credentials.clone(),
        });
    }

    /// Only for the first start. Later, the node must serve although its archive fails.
    pub(super) fn check(&self) -> Result<()> {
        let Some(place) = &self.archive else { return Ok(()) };
        bucket::Address::parse(place).map_err(|error| usage(format!("archive: {error}")))?;
        ensure!(
            self.archive_credentials.is_some(),
            usage(
                "archive needs archive_credentials: a file, because the program inherits the node's variables"
            )
        );
        places::open_bucket(place)?;
        places::secrets().keys().and_then(|it| it.check()).map_err(usage)
    }

    pub(super) fn prefix(&self) -> Result<Option<Bucket>> {
        self.archive.as_deref().map(places::open_bucket).transpose()
    }

    /// `new-cluster` may not have seen this setting, and another restore may have followed it. `own` is the id that it has drawn.
    pub(super) fn look_before_loading(
        &self,
        directory: &Path,
        own: Option<&str>,
        waiting: &mut Waiting,
    ) -> Result<()> {
        let Some(bucket) = self.prefix()? else { return Ok(()) };
        let folders = until_listed(|| Folders::below(&bucket), waiting);

        takeover::check_is_alone(&folders, own, &bucket.address().to_string()).map_err(|error| {
            usage(format!(
                "this node begins no cluster with its restored data: {error}\nThat data may be outdated by now, so empty {}. \
                 Restore again only if this node is to replace the cluster that goes on",
                directory.display()
            ))
        })
    }

    /// A node never restores by itself, because the old machine may still be alive. But it must not begin empty, either.
    pub(super) fn look_before_founding(
        &self,
        directory: &Path,
        waiting: &mut Waiting,
    ) -> Result<()> {
        let Some(bucket) = self.prefix()? else { return Ok(()) };
        let ids = until_listed(|| places::clusters_in(&bucket), waiting);
        let address = bucket.address();
        let id = match &ids[..] {
            [] => return Ok(()),
            [id] => id,
            _ => "ID",
        };
        let files = [
            ("--archive-key-file", &self.archive_key_file),
            ("--archive-credentials", &self.archive_credentials),
        ];
        let flag = |(name, file): (&str, &Option<PathBuf>)| {
            file.as_deref().map_or_default(|file| format!(" {name} {}", for_shell(file)))
        };
        bail!(usage(format!(
            "this node is empty, but its bucket has an archive, so it begins no new cluster:\n{}\nIf the old cluster is gone for good, \
             run this once, and start the node again: {} new-cluster {} --load {address}/{id} --replaces {id}{}\nIf it still runs, --join it. For a new cluster, name another prefix",
            places::ends_of(&bucket, &ids)?,
            invoked_as(),
            for_shell(directory),
            files.map(flag).concat(),
        )))
    }

    /// Keeps an archiver running until the result is dropped.
    pub(super) fn keep(self, directory: PathBuf) -> io::Result<Option<Kept>> {
        if self.archive.is_none() {
            return Ok(None);
        }
        let ((input, open), (wanted, end), (runs, ended)) =
            (io::pipe()?, mpsc::sync_channel(0), mpsc::sync_channel(0));
        let work = move || {
            // The supervisor opens its socket during the first pause.
            let (_runs, mut next) = (runs, RESTART);
            while end.recv_timeout(next) == Err(RecvTimeoutError::Timeout) {
                let began = Instant::now();
                let has_warned = self.run_archiver(&directory, &input).unwrap_or_else(|error| {
                    warn!("cannot start the archiver: {error}");
                    true
                });
                next = if has_warned {
                    RETRY.saturating_sub(began.elapsed()).max(RESTART)
                } else {
                    RESTART
                };
            }
        };
        Builder::new().name("archive".to_owned()).spawn(work)?;
        Ok(Some(Kept { wanted: Some((open, wanted)), ended }))
    }

    /// Logs its lines until it ends. Returns whether it has warned.
    fn run_archiver(&self, directory: &Path, input: &PipeReader) -> io::Result<bool> {
        let (work, (output, lines)) = (directory.join(WORK), io::pipe()?);
        drop(large_file::remove_all(&work));
        std::fs::create_dir_all(&work)?;
        let mut command = Command::new(this_executable()?);
        command
            .args([
                "save",
                "--archive",
                "--of-node",
                "--keep-for",
                &self.archive_keep_for,
                "--data",
            ])
            .arg(directory)
            .args(&self.archive);
        command
            .env("TMPDIR", work)
            .envs(self.archive_key_file.as_ref().map(|it| (KEY_VARIABLE, it)));
        command.envs(self.archive_credentials.as_ref().map(|it| (CREDENTIALS_VARIABLE, it)));
        // It ends with its input. The supervisor reaps it, as it does every child.
        let _archiver = command
            .process_group(0)
            .stdin(input.try_clone()?)
            .stdout(lines.try_clone()?)
            .stderr(lines)
            .spawn()?;
        drop(command);
        let mut has_warned = false;
        for line in BufReader::new(output).lines() {
            let line = line?;
            let trouble = ["outrigger: ", "warning: ", "error: "]
                .iter()
                .find_map(|start| line.strip_prefix(start));
            has_warned |= trouble.is_some();
            if let Some(trouble) = trouble {
                warn!("archive: {trouble}");
            } else {
                info!("archive: {line}");
            }
        }
        Ok(has_warned)
    }
}
