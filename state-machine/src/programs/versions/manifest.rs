//! Which files a kept version has, and where they lie in its copy.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::own_files::{Named, Place};
use super::package::Package;
use crate::os::files::{create_directory, sync_directory};
use crate::tables::Stray;

/// Number of directories above that of the program which a copy has, too.
const PARENTS: usize = 3;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Manifest {
    /// From `hello`, or the name of the first file.
    pub(super) name: String,
    /// The last command that has named these files.
    pub(super) command: Vec<OsString>,
    pub(super) named: Named,
    pub(super) files: BTreeSet<Place>,
    /// The end of the path of each directory, as the copy has it.
    pub(super) tails: Vec<PathBuf>,
    /// From `hello`, with that command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) package: Option<Package>,
    /// A further file in this directory makes another version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) migrations: Option<Place>,
    /// From the first `hello`. A version that an earlier release has kept has none, so a cluster can go back to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) flaw: Option<String>,
}

impl Manifest {
    /// Whether each of its numbers names a directory, or a word of the command. Those of a damaged file need not.
    pub(super) fn is_consistent(&self) -> bool {
        let Named { roots, files, package } = &self.named;
        let is_named =
            |(at, place): &(usize, Place)| *at < self.command.len() && self.files.contains(place);
        let mut places = self.files.iter().chain(package).chain(&self.migrations);
        files.iter().all(is_named)
            && places.all(|(number, _)| *number < roots.len())
            && self.tails.len() == roots.len()
    }

    /// Returns the strays beside its migrations, if its files are now where `named` says.
    pub(super) fn strays(&self, named: &Named) -> Vec<(Place, Stray)> {
        let Some((number, path)) = &self.migrations else { return Vec::new() };
        let found = named.roots.get(*number).map(|root| Stray::all_in(&root.join(path)));
        found.into_iter().flatten().map(|stray| ((*number, path.join(&stray.0)), stray)).collect()
    }

    /// Returns where the directories of the program are in a copy.
    pub(super) fn roots_in(&self, copy: &Path) -> Vec<PathBuf> {
        let tails = self.tails.iter().enumerate();
        tails.map(|(number, tail)| copy.join(number.to_string()).join(tail)).collect()
    }

    /// Returns all directories of a copy.
    pub(super) fn directories(&self) -> BTreeSet<(usize, &Path)> {
        let files = self.files.iter();
        files.flat_map(|(number, path)| path.ancestors().skip(1).map(|up| (*number, up))).collect()
    }

    /// Copies the files durably. Nothing must write to the copies.
    pub(super) fn copy(&self, from: &[PathBuf], to: &Path) -> io::Result<()> {
        let roots = self.roots_in(to);
        let directories = self.directories();
        let directories = || directories.iter().map(|(number, path)| roots[*number].join(path));
        directories().try_for_each(|directory| create_directory(&directory))?;
        for (number, path) in &self.files {
            let mut original = File::open(from[*number].join(path))?;
            let mut copy = File::create_new(roots[*number].join(path))?;
            let mode = original.metadata()?.permissions().mode() & 0o555 | 0o400;
            copy.set_permissions(fs::Permissions::from_mode(mode))?;
            io::copy(&mut original, &mut copy)?;
            copy.sync_all()?;
        }
        directories().try_for_each(|directory| sync_directory(&directory))
    }
}

/// Returns the names of an absolute directory and of its [`PARENTS`].
pub(super) fn tail(root: &Path) -> PathBuf {
    root.iter().skip(root.iter().count().saturating_sub(PARENTS + 1).max(1)).collect()
}
