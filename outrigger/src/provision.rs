//! `new-key` and `copy-self`: what a node needs before its first start.

use std::fs::{File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use clap::Args;
use protocol::keys::{ClusterKeys, KeyFile};
use tempfile::NamedTempFile;

use crate::commands::{ClusterArgs, print_line};

/// Arguments of `outrigger new-key`.
#[derive(Args, Debug)]
pub(crate) struct NewKey {
    /// Let the tokens for reading and writing of the node on this machine go on for this time, such as 2h
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    grace: Option<Duration>,
    #[command(flatten)]
    cluster: ClusterArgs,
}

pub(crate) fn new_key(NewKey { grace, cluster }: &NewKey) -> Result<ExitCode> {
    let mut keys = ClusterKeys::random();
    if let Some(grace) = grace {
        let file = KeyFile::new(&cluster.find()?.description.node(1).key_file);
        keys = keys.retiring(&file.read()?.context("the node has no key yet")?, *grace);
    }
    print_line(keys.to_text().trim_end())
}

/// A process that runs the old file goes on, and none sees half of the new one.
pub(crate) fn copy_self(file: &Path) -> Result<ExitCode> {
    let file = if file.is_dir() { &file.join("outrigger") } else { file };
    let copy = || -> io::Result<()> {
        let file = std::path::absolute(file)?;
        let mut new = NamedTempFile::new_in(file.parent().unwrap_or(&file))?;
        io::copy(&mut File::open("/proc/self/exe")?, &mut new)?;
        new.as_file().set_permissions(Permissions::from_mode(0o755))?;
        new.as_file().sync_all()?;
        Ok(new.persist(file).map(drop)?)
    };
    copy().map_err(|error| anyhow!("cannot write {}: {error}", file.display()))?;
    Ok(ExitCode::SUCCESS)
}
