//! The releases of a host. A directory gets its name only when it is complete, and never changes afterwards.

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use ignore::WalkBuilder;

use super::run;
use crate::deploy::messages::{Entry, Tree};
use crate::deploy::release::{NPMRC, named_by};
use crate::deploy::setup::{AGENTS, CURRENT, DATA, LIBRARIES, RELEASES, SCRIPT};
use crate::deploy::sum_of;
use crate::os::files;

const UNFINISHED: &str = "new";

/// The tree that is arriving.
#[derive(Default)]
pub(super) struct Incoming(Option<Tree>);

pub(super) fn path_of(name: &str) -> PathBuf {
    Path::new(RELEASES).join(name)
}

impl Incoming {
    pub(super) fn begin(&mut self, tree: Tree) -> Result<Vec<String>> {
        let mut missing = Vec::new();
        self.0 = None;
        if path_of(&tree.name).exists() {
            return Ok(missing);
        }
        drop(fs::remove_dir_all(path_of(UNFINISHED)));
        for (path, entry) in &tree.files {
            match fs::read(Path::new(CURRENT).join(path)) {
                Ok(content) if sum_of([&content]) == entry.sum => add(path, entry, &content)?,
                Ok(_) | Err(_) => missing.push(path.clone()),
            }
        }
        self.0 = Some(tree);
        Ok(missing)
    }

    pub(super) fn add(&self, files: Vec<(String, String)>) -> Result<()> {
        for (path, content) in files {
            let entry = self
                .0
                .as_ref()
                .and_then(|it| it.files.get(&path))
                .context("no tree has that file")?;
            let content = BASE64_STANDARD.decode(content)?;
            ensure!(
                sum_of([&content]) == entry.sum,
                "{path} has changed while it was sent. Deploy again"
            );
            add(&path, entry, &content)?;
        }
        Ok(())
    }

    pub(super) fn seal(&mut self) -> Result<()> {
        let Some(tree) = self.0.take() else { return Ok(()) };
        sync_disk(&path_of(UNFINISHED))?;
        fs::rename(path_of(UNFINISHED), path_of(&tree.name))?;
        Ok(File::open(RELEASES)?.sync_all()?)
    }
}

fn add(path: &str, entry: &Entry, content: &[u8]) -> Result<()> {
    let (file, mode) =
        (path_of(UNFINISHED).join(path), if entry.is_executable { 0o755 } else { 0o644 });
    write(&file, content)?;
    Ok(fs::set_permissions(file, Permissions::from_mode(if path == NPMRC { 0o600 } else { mode }))?)
}

/// Writes a file with its directories, not durably.
pub(super) fn write(file: &Path, content: &[u8]) -> Result<()> {
    let written =
        fs::create_dir_all(file.parent().unwrap_or(file)).and_then(|()| fs::write(file, content));
    written.map_err(|error| anyhow!("cannot write {}: {error}", file.display()))
}

/// Replaces a file at once and durably, unless it has this content. Returns whether it has changed.
pub(super) fn replace(file: &Path, content: &[u8], mode: u32, group: u32) -> Result<bool> {
    if fs::read(file).is_ok_and(|it| it == content) {
        return Ok(false);
    }
    fs::create_dir_all(file.parent().unwrap_or(file))
        .and_then(|()| files::replace(file, content, Permissions::from_mode(mode), Some(group)))
        .map_err(|error| anyhow!("cannot write {}: {error}", file.display()))?;
    Ok(true)
}

/// One sync for thousands of files.
pub(super) fn sync_disk(of: &Path) -> Result<()> {
    run(super::command("sync", &["-f"]).arg(of)).map(drop)
}

/// Makes this release the one that the node offers.
pub(super) fn point_at(release: &Path) -> Result<()> {
    let new = Path::new(CURRENT).with_extension(UNFINISHED);
    ensure!(release.exists(), "{} is missing", release.display());
    drop(fs::remove_file(&new));
    symlink(release, &new)?;
    fs::rename(&new, CURRENT)?;
    Ok(File::open(new.parent().unwrap_or(&new))?.sync_all()?)
}

/// Returns the release and the libraries of each version that the node keeps. With a name: only of that version.
pub(super) fn of_versions(name: &str) -> impl Iterator<Item = (String, String)> {
    let directory = Path::new(DATA).join("machine/versions").join(name);
    let files = WalkBuilder::new(directory).standard_filters(false).build().flatten();
    files.filter(|it| it.file_name() == SCRIPT).filter_map(|it| named_by(it.path()))
}

pub(super) fn release_of(version: &str) -> Option<String> {
    of_versions(version).next().map(|(release, _)| release)
}

/// Returns the cluster's version, as far as this node has applied the log.
pub(super) fn needed_version() -> Option<String> {
    let text = fs::read_to_string(Path::new(DATA).join("machine/versions/needed")).ok()?;
    Some(text.trim().to_owned()).filter(|version| !version.is_empty())
}

pub(super) fn current() -> Option<(String, String)> {
    named_by(&Path::new(CURRENT).join(SCRIPT))
}

pub(super) fn tidy() {
    // If the node's copies cannot be read, nobody knows what it needs.
    let kept: Vec<_> = of_versions("").collect();
    if kept.is_empty() {
        return;
    }
    let mut needed: BTreeSet<_> =
        kept.into_iter().chain(current()).flat_map(<[String; 2]>::from).collect();
    needed.extend(
        std::env::current_exe().ok().and_then(|it| Some(it.file_name()?.to_str()?.to_owned())),
    );
    for item in [RELEASES, LIBRARIES, AGENTS].iter().flat_map(fs::read_dir).flatten().flatten() {
        if !item.file_name().to_str().is_some_and(|it| needed.contains(it)) {
            // Half a directory must not keep its name. The next deployment tries again.
            let gone = item.path().with_extension("old");
            drop(
                fs::rename(item.path(), &gone)
                    .and_then(|()| fs::remove_file(&gone).or_else(|_| fs::remove_dir_all(&gone))),
            );
        }
    }
}
