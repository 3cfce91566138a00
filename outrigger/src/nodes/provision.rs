//! `new-key` and `copy-self`: what a node needs before its first start.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use bucket::Keys;
use clap::Args;
use protocol::keys::{ClusterKeys, KeyFile};

use crate::os::error::usage;
use crate::os::files::{real_path, replace_with};
use crate::os::git;
use crate::os::output::succeed_with;
use crate::supervisor::commands::ClusterArgs;

/// Arguments of `outrigger new-key`.
#[derive(Args, Debug)]
pub(crate) struct NewKey {
    /// Let the tokens for reading and writing of the node on this machine go on for this time, such as 2h
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    grace: Option<Duration>,
    /// Make a key for an archive in a bucket, in this file. If the file exists, its older keys stay, for the older files
    #[arg(long, value_name = "FILE", conflicts_with = "grace")]
    archive: Option<PathBuf>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

pub(crate) fn new_key(NewKey { grace, archive, cluster }: &NewKey) -> Result<ExitCode> {
    if let Some(file) = archive {
        return new_archive_key(file);
    }
    let mut keys = ClusterKeys::random();
    if let Some(grace) = grace {
        let file = KeyFile::new(&cluster.find()?.description.node(1).key_file);
        keys = keys.retiring(&file.read()?.context("the node has no key yet")?, *grace);
    }
    succeed_with(keys.to_text().trim_end())
}

fn new_archive_key(file: &Path) -> Result<ExitCode> {
    let old = file.metadata().ok();
    let older = old.as_ref().map(|_| {
        Keys::read(Some(&Path::new(".").join(file)))
            .map_err(usage)
            .and_then(|_| Ok(fs::read_to_string(file)?))
    });
    let text = format!(
        "{}\n{}",
        Keys::new_line()?,
        older.transpose()?.unwrap_or_default().trim_start_matches('\u{feff}')
    );
    let write = || {
        replace_with(&real_path(file)?, |new| {
            new.write_all(text.as_bytes())?;
            // The node must still be able to read it.
            let Some(old) = &old else { return Ok(()) };
            fchown(&*new, Some(old.uid()), Some(old.gid()))?;
            new.set_permissions(old.permissions())
        })
    };
    write().map_err(|error| anyhow!("cannot write {}: {error}", file.display()))?;
    git::keep_out(file);
    let others = if old.is_some() {
        " Its older keys stay, for the older files. Give it to all nodes."
    } else {
        ""
    };
    succeed_with(&format!(
        "Wrote a new key to {}.{others}\nKeep a copy of this file away from the machines, such as in a password manager. \
         Without it, nobody can restore the archive.",
        file.display()
    ))
}

/// A process that runs the old file goes on, and none sees half of the new one.
pub(crate) fn copy_self(file: &Path) -> Result<ExitCode> {
    let file = if file.is_dir() { &file.join("outrigger") } else { file };
    let copied = replace_with(file, |new| {
        io::copy(&mut File::open(protocol::internal::system::own_file()?)?, new)?;
        new.set_permissions(Permissions::from_mode(0o755))
    });
    copied.map_err(|error| anyhow!("cannot write {}: {error}", file.display()))?;
    Ok(ExitCode::SUCCESS)
}
