//! The copies of a program's versions, in `machine/versions`.
//!
//! | path | content |
//! |---|---|
//! | `needed` | the version that `raft` has named last |
//! | `strays` | what only looked like a migration when this node first had a directory of migrations |
//! | `VERSION/manifest.json` | command and files; written last |
//! | `VERSION/0/…`, `VERSION/1/…` | each directory of the program with its parents, and its files in their layout |
//! | `.running/N/0/…` | the same for one start of a copy, with links to everything else in these directories |
//! | `.running/N/python` | makes Python import the copy of [its package](super::package) |
//!
//! A copy runs only while the files differ from it, and in a [`Workplace`].

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, Once};
use std::time::{Duration, SystemTime};

use protocol::machine::versions::{LOADED_LINK, Version};

use super::error::VersionError;
use super::manifest::{Manifest, tail};
use super::own_files::{Named, checksum, stamp};
use super::package::{Package, importing_from};
use super::workplace::{self, Workplace, link_all};
use crate::os::files::{create_directory, replace_file, sync_directory};
use crate::os::mutex::locked;

/// Name of the version store in the directory of the state machine.
pub(crate) const DIRECTORY: &str = "versions";
const NEEDED: &str = "needed";
const STRAYS: &str = "strays";
const MANIFEST: &str = "manifest.json";
const PYTHON: &str = "python";
const UNFINISHED: &str = "new";
/// Number of copies that stay, besides the needed one.
const KEPT_VERSIONS: usize = 16;

/// What a program says about itself in `hello`.
#[derive(Debug, Default)]
pub(crate) struct Introduction {
    pub(crate) name: Option<String>,
    pub(crate) modules: Vec<PathBuf>,
    pub(crate) package: Option<Package>,
    /// The directory of the migrations of a program with tables.
    pub(crate) migrations: Option<PathBuf>,
    /// Why it must not be a new version.
    pub(crate) flaw: Option<String>,
}

/// What is known about the package that the command of this process runs.
#[derive(Debug, Default)]
enum Located {
    /// The command has not answered `hello` yet.
    #[default]
    NotYet,
    Told(Option<Package>),
}

/// The versions that a node has.
#[derive(Debug)]
pub(crate) struct VersionStore {
    directory: PathBuf,
    /// The command of this process.
    pub(super) command: Vec<OsString>,
    /// The command is a state machine in Rust. It counts wherever it is installed.
    is_executable: bool,
    located: Mutex<Located>,
    writing: Mutex<()>,
    tidied: Once,
}

impl VersionStore {
    /// `machine` is the absolute directory of the state machine.
    pub(crate) fn new(machine: &Path, command: Vec<OsString>) -> Self {
        let (directory, writing) = (machine.join(DIRECTORY), Mutex::default());
        Self {
            directory,
            command,
            is_executable: false,
            located: Mutex::default(),
            writing,
            tidied: Once::new(),
        }
    }

    pub(crate) fn of_executable(machine: &Path, file: OsString) -> Self {
        Self { is_executable: true, ..Self::new(machine, vec![file]) }
    }

    pub(super) fn named(&self) -> Named {
        if self.is_executable {
            Named::with(&self.command, |_| true, |_| 1)
        } else {
            Named::by(&self.command)
        }
    }

    /// Returns whether the command names a file of the program.
    pub(crate) fn names_files(&self) -> bool {
        !self.named().files.is_empty()
    }

    /// Records what the command of this process has said in `hello`.
    pub(super) fn locate(&self, it: &Introduction) {
        *locked(&self.located) = Located::Told(it.package.clone());
    }

    /// Returns where the files of a kept version would be now. `None` if its package is not found.
    fn originals(&self, kept: &Manifest) -> Option<(Named, Option<Package>)> {
        let Some(before) = &kept.package else { return Some((self.named(), None)) };
        let package = match &*locked(&self.located) {
            Located::NotYet => before.guess((&kept.command, &kept.named), &self.command),
            Located::Told(package) => package.clone(),
        }?;
        Some((package.named_by(&self.command)?, Some(package)))
    }

    /// Whether there is a copy of the needed version, and this command has started that.
    pub(crate) fn has_needed_of_command(&self) -> bool {
        let kept = self.needed().and_then(|needed| self.manifest(needed));
        kept.is_some_and(|kept| kept.command == self.command)
    }

    pub(crate) fn needed(&self) -> Option<Version> {
        Version::parse(fs::read_to_string(self.directory.join(NEEDED)).ok()?.trim())
    }

    pub(crate) fn set_needed(&self, version: Version) -> io::Result<()> {
        create_directory(&self.directory)?;
        // The version that is left counts as the newest copy, because a rollback needs it.
        if let Some(left) = self.needed() {
            self.make_newest(left);
        }
        replace_file(&self.directory.join(NEEDED), format!("{version}\n").as_bytes())
    }

    pub(crate) fn versions(&self) -> Vec<Version> {
        let items = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        items.filter_map(|item| Version::parse(item.file_name().to_str()?)).collect()
    }

    pub(crate) fn name(&self, version: Version) -> Option<String> {
        Some(self.manifest(version)?.name)
    }

    /// Whether the program's files have this version now.
    pub(crate) fn is_present(&self, version: Version) -> bool {
        self.manifest(version).is_some_and(|kept| {
            let Some((named, _)) = self.originals(&kept) else { return false };
            (kept.named.places(), &kept.named.package) == (named.places(), &named.package)
                && named
                    .listed_files(kept.migrations.as_ref())
                    .iter()
                    .all(|file| kept.files.contains(file))
                && checksum(&named.roots, &kept.files).ok() == Some(version)
        })
    }

    /// Returns the checksum of the files that the command names.
    pub(super) fn named_checksum(&self) -> Result<Version, VersionError> {
        let named = self.named();
        Ok(checksum(&named.roots, &named.with_modules(&[])?)?)
    }

    /// See [`stamp`]. It also covers the files that `version` has.
    pub(crate) fn stamp(&self, version: Option<Version>) -> u64 {
        let kept = version.and_then(|version| self.manifest(version));
        let named = kept.as_ref().and_then(|kept| self.originals(kept));
        let named = named.map_or_else(|| self.named(), |(named, _)| named);
        let strays = kept.as_ref().map_or_default(|kept| kept.strays(&named));
        let listed = named.listed_files(kept.as_ref().and_then(|it| it.migrations.as_ref()));
        let mut places = kept.map_or_default(|kept| kept.files);
        // A new migration can have a new folder.
        places.extend(
            listed.into_iter().filter(|(_, path)| {
                path.extension().is_some_and(|it| it.eq_ignore_ascii_case("sql"))
            }),
        );
        places.extend(strays.into_iter().map(|(place, _)| place));
        places.extend(named.places().into_iter().cloned());
        stamp(&named.roots, &places)
    }

    /// Copies the files of a program that has just started. `before`: [`Self::named_checksum`] from
    /// before its start.
    pub(super) fn keep(&self, before: Version, it: &Introduction) -> Result<Version, VersionError> {
        let _writing = locked(&self.writing);
        self.locate(it);
        let with_package = it.package.as_ref().and_then(|it| it.named_by(&self.command));
        let package = with_package.as_ref().and(it.package.clone());
        let named = with_package.unwrap_or_else(|| self.named());
        let outside = |directory: &Path| VersionError::MigrationsOutside(directory.to_owned());
        let place =
            |directory| named.place_of_directory(directory).ok_or_else(|| outside(directory));
        let migrations = it.migrations.as_deref().map(place).transpose()?;
        let mut files = named.with_modules(&it.modules)?;
        files.extend(named.listed_files(migrations.as_ref()));
        let first = named.places().into_iter().chain(&files).next().ok_or(VersionError::NoFiles)?;
        let name = it.name.clone().unwrap_or_else(|| first.1.to_string_lossy().into_owned());
        let version = checksum(&named.roots, &files)?;
        if self.named_checksum()? != before {
            return Err(VersionError::Changed);
        }
        let intact = self.manifest(version).filter(|_| self.is_intact(version));
        let is_new = intact.is_none();
        let flaw =
            intact.as_ref().map_or(&it.flaw, |it| &it.flaw).clone().filter(|_| it.flaw.is_some());
        let tails = intact
            .map_or_else(|| named.roots.iter().map(|root| tail(root)).collect(), |it| it.tails);
        let manifest = Manifest {
            name,
            command: self.command.clone(),
            named,
            files,
            tails,
            package,
            migrations,
            flaw,
        };
        if is_new {
            self.copy_in(version, &manifest, &manifest.named.roots)?;
        }
        self.write_manifest(version, &manifest)?;
        self.make_newest(version);
        self.remove_oldest();
        Ok(version)
    }

    /// Refuses the files of a new version if it has a flaw, or if something was added that only looks like a migration.
    ///
    /// Strays belong to no version, and earlier releases have not looked for them. So those that a node finds
    /// at its first look count as a part of what the cluster runs.
    pub(crate) fn check_new(&self, version: Version) -> Result<(), VersionError> {
        let _writing = locked(&self.writing);
        let Some(kept) = self.manifest(version) else { return Ok(()) };
        if let Some(flaw) =
            kept.flaw.clone().filter(|_| self.needed().is_some_and(|it| it != version))
        {
            return Err(VersionError::FailedCheck(flaw));
        } else if kept.migrations.is_none() {
            return Ok(());
        }
        let found = self.originals(&kept).map(|(named, _)| kept.strays(&named));
        let mut found = found.into_iter().flatten().map(|(_, stray)| stray);
        let file = self.directory.join(STRAYS);
        let known = fs::read(&file).ok().and_then(|it| serde_json::from_slice(&it).ok());
        let known: BTreeSet<String> = if let Some(known) = known {
            known
        } else {
            let running = self.needed().and_then(|needed| self.manifest(needed));
            let has_directory = running.is_none_or(|it| it.migrations.is_some());
            let old: BTreeSet<_> = found.clone().filter(|_| has_directory).map(|it| it.0).collect();
            replace_file(&file, &serde_json::to_vec(&old).map_err(io::Error::from)?)?;
            old
        };
        found.find(|it| !known.contains(&it.0)).map_or(Ok(()), |it| Err(VersionError::Stray(it)))
    }

    /// Takes a missing version from the node that `--load` has read, if that has it.
    pub(crate) fn take_from_loaded(&self, version: Version) -> Result<(), VersionError> {
        let node = self.directory.ancestors().nth(2).unwrap_or(&self.directory);
        self.take(version, &Self::of_node(&node.join("raft").join(LOADED_LINK)))
    }

    /// Begins with the version that the loaded node has run last. Other files could otherwise
    /// create the data of a durable program in their own way, before `raft` names a version.
    pub(crate) fn begin_like(&self, node: &Path) -> Result<(), VersionError> {
        let loaded = Self::of_node(node);
        let Some(version) = loaded.needed().filter(|_| self.needed().is_none()) else {
            return Ok(());
        };
        self.take(version, &loaded)?;
        Ok(self.set_needed(version)?)
    }

    fn of_node(node: &Path) -> Self {
        Self::new(&node.join("machine"), Vec::new())
    }

    fn take(&self, version: Version, loaded: &Self) -> Result<(), VersionError> {
        let _writing = locked(&self.writing);
        let Some(kept) = loaded.manifest(version).filter(|_| !self.is_intact(version)) else {
            return Ok(());
        };
        self.copy_in(version, &kept, &kept.roots_in(&loaded.path(version)))?;
        Ok(self.write_manifest(version, &kept)?)
    }

    /// Copies the files of a version from these directories.
    fn copy_in(
        &self,
        version: Version,
        it: &Manifest,
        from: &[PathBuf],
    ) -> Result<(), VersionError> {
        let unfinished = self.directory.join(UNFINISHED);
        drop(fs::remove_dir_all(&unfinished));
        it.copy(from, &unfinished)?;
        if checksum(&it.roots_in(&unfinished), &it.files)? != version {
            return Err(VersionError::Changed);
        }
        drop(fs::remove_dir_all(self.path(version)));
        fs::rename(unfinished, self.path(version))?;
        sync_directory(&self.directory)?;
        tracing::info!(%version, files = it.files.len(), "kept a copy of the program");
        Ok(())
    }

    /// Records the present command for a version that [is present](Self::is_present).
    pub(super) fn note_command(&self, version: Version) -> io::Result<()> {
        let _writing = locked(&self.writing);
        let Some(kept) = self.manifest(version) else { return Ok(()) };
        let Some((named, package)) = self.originals(&kept) else { return Ok(()) };
        let command = self.command.clone();
        if (&kept.command, &kept.named, &kept.package) == (&command, &named, &package) {
            return Ok(());
        }
        self.write_manifest(version, &Manifest { command, named, package, ..kept })
    }

    /// Removes the links of earlier processes. Call it before each start of the program.
    pub(super) fn tidy(&self) {
        self.tidied.call_once(|| workplace::remove_all(&self.directory));
    }

    /// Returns the command that runs a version from its copy, and the directory that it needs.
    pub(super) fn command_of_copy(
        &self,
        version: Version,
    ) -> Result<(Vec<OsString>, Workplace), VersionError> {
        let kept = self.manifest(version).filter(|_| self.is_intact(version));
        let kept = kept.ok_or(VersionError::Missing(version))?;
        let mut place = Workplace::new(&self.directory)?;
        let copies = kept.roots_in(&self.path(version));
        let (roots, mut command) = (kept.roots_in(place.path()), kept.command.clone());
        place.migrations = kept.migrations.as_ref().map(|(number, path)| roots[*number].join(path));
        for (number, path) in &kept.files {
            workplace::share(&copies[*number].join(path), &roots[*number].join(path))?;
        }
        // What the package and the migrations have got since then belongs to another version.
        let newer = kept.named.listed_files(kept.migrations.as_ref());
        let newer = newer.iter().flat_map(|(number, path)| {
            path.ancestors().map(|path| kept.named.roots[*number].join(path))
        });
        let newer: BTreeSet<_> = newer.collect();
        for (number, path) in kept.directories() {
            link_all(&kept.named.roots[number].join(path), &roots[number].join(path), &newer);
        }
        for ((original, copy), tail) in kept.named.roots.iter().zip(&roots).zip(&kept.tails) {
            let parents = original.ancestors().zip(copy.ancestors()).take(tail.iter().count());
            parents.skip(1).for_each(|(original, copy)| link_all(original, copy, &newer));
        }
        for (position, (number, path)) in &kept.named.files {
            command[*position] = roots[*number].join(path).into();
        }
        if let (Some(Package::Python(_)), Some((number, _))) = (&kept.package, &kept.named.package)
        {
            command = importing_from(&roots[*number], &place.path().join(PYTHON), command)?;
        }
        Ok((command, place))
    }

    /// Checks that a copy has not loaded changed files from their old place, as a wrapper script
    /// makes it do.
    pub(super) fn check_copy(
        &self,
        version: Version,
        place: &Workplace,
        it: &Introduction,
    ) -> Result<(), VersionError> {
        let kept = self.manifest(version).ok_or(VersionError::Missing(version))?;
        let copies = kept.roots_in(&self.path(version));
        let differs = |module: &&PathBuf| {
            let place = kept.named.place_of(module).filter(|place| kept.files.contains(place));
            let place = place.into_iter().collect();
            checksum(&kept.named.roots, &place).ok() != checksum(&copies, &place).ok()
        };
        // Python has not run the finder.
        let original = match (&kept.package, &it.package) {
            (Some(Package::Python(_)), Some(Package::Python(loaded))) => {
                let copy = place.path().canonicalize()?;
                let is_copy = loaded.canonicalize().is_ok_and(|it| it.starts_with(copy));
                (!is_copy && !self.is_present(version)).then_some(loaded)
            }
            _ => None,
        };
        let file = it.modules.iter().find(differs).or(original);
        file.map_or(Ok(()), |file| Err(VersionError::Mixed { version, file: file.clone() }))
    }

    pub(crate) fn is_intact(&self, version: Version) -> bool {
        self.manifest(version).is_some_and(|kept| {
            checksum(&kept.roots_in(&self.path(version)), &kept.files).ok() == Some(version)
        })
    }

    fn path(&self, version: Version) -> PathBuf {
        self.directory.join(version.to_string())
    }

    fn manifest(&self, version: Version) -> Option<Manifest> {
        let kept = fs::read(self.path(version).join(MANIFEST)).ok()?;
        let kept: Manifest = serde_json::from_slice(&kept).ok()?;
        kept.is_consistent().then_some(kept)
    }

    fn write_manifest(&self, version: Version, manifest: &Manifest) -> io::Result<()> {
        replace_file(&self.path(version).join(MANIFEST), &serde_json::to_vec(manifest)?)
    }

    fn kept_at(&self, version: Version) -> Option<SystemTime> {
        self.path(version).join(MANIFEST).metadata().and_then(|found| found.modified()).ok()
    }

    /// The clock may have been ahead when the others were kept. A file system may know only whole seconds.
    fn make_newest(&self, version: Version) {
        let others = self.versions().into_iter().filter(|other| *other != version);
        let newest = others.filter_map(|other| self.kept_at(other)).max();
        let time = newest.map(|newest| (newest + Duration::from_secs(1)).max(SystemTime::now()));
        if let (Some(time), Ok(manifest)) = (time, File::open(self.path(version).join(MANIFEST))) {
            drop(manifest.set_modified(time));
        }
    }

    fn remove_oldest(&self) {
        let (mut versions, needed) = (self.versions(), self.needed());
        versions.retain(|version| Some(*version) != needed);
        versions.sort_by_cached_key(|version| self.kept_at(*version));
        for version in versions.iter().rev().skip(KEPT_VERSIONS) {
            // The next copy tries again.
            drop(fs::remove_dir_all(self.path(*version)));
        }
    }
}

/// Returns the command that has started the version which the node in this directory needs.
pub fn needed_command(data_dir: &Path) -> Option<Vec<OsString>> {
    let store = VersionStore::of_node(data_dir);
    Some(store.manifest(store.needed()?)?.command)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    #[test]
    fn copy_has_the_old_files_and_finds_everything_else() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        fs::create_dir_all(path("app/lib")).unwrap();
        for file in ["app/main.sh", "app/lib/rules.sh", "app/lib/prices", "package.json"] {
            fs::write(path(file), "old").unwrap();
        }
        let command = vec!["sh".into(), path("app/main.sh").into(), "-x".into()];
        let store = VersionStore::new(&path("machine"), command);
        let hello =
            Introduction { modules: vec![path("app/lib/rules.sh")], ..Introduction::default() };
        let keep = || store.keep(store.named_checksum().unwrap(), &hello).unwrap();
        let old = keep();
        let empty = Workplace::new(&store.directory).unwrap();
        assert!(store.is_present(old) && store.check_copy(old, &empty, &hello).is_ok());

        for file in ["app/lib/rules.sh", "app/lib/prices"] {
            fs::write(path(file), "new").unwrap();
        }
        assert!(!store.is_present(old));
        assert!(matches!(store.check_copy(old, &empty, &hello), Err(VersionError::Mixed { .. })));
        let (command, _place) = store.command_of_copy(old).unwrap();
        assert_eq!((&command[0], &command[2]), (&"sh".into(), &"-x".into()));
        let beside = |name| Path::new(&command[1]).with_file_name("lib").join(name);
        let read = |name| fs::read_to_string(beside(name)).unwrap();
        assert_eq!([read("rules.sh"), read("prices")], ["old", "new"]);
        assert_eq!([read("../../package.json"), read("../../app/lib/rules.sh")], ["old", "old"]);

        let copy = store.manifest(old).unwrap().roots_in(&store.path(old)).remove(0);
        fs::remove_file(copy.join("lib/rules.sh")).unwrap();
        assert!(matches!(store.command_of_copy(old), Err(VersionError::Missing(_))));
        let before = store.named_checksum().unwrap();
        fs::write(path("app/main.sh"), "saved during the start").unwrap();
        assert!(matches!(store.keep(before, &hello), Err(VersionError::Changed)));

        let needed = keep();
        store.set_needed(needed).unwrap();
        for edit in 0..2 * KEPT_VERSIONS {
            fs::write(path("app/main.sh"), edit.to_string()).unwrap();
            keep();
        }
        assert_eq!(store.versions().len(), KEPT_VERSIONS + 1);
        assert!(store.is_intact(needed) && path("app/lib/prices").exists());

        // The clock was a year ahead, and is right again.
        for version in store.versions() {
            let manifest = File::open(store.path(version).join(MANIFEST)).unwrap();
            manifest.set_modified(SystemTime::now() + Duration::from_hours(9_000)).unwrap();
        }
        let newer = ["one", "two"].map(|text| {
            fs::write(path("app/main.sh"), text).unwrap();
            keep()
        });
        assert!(newer.iter().all(|version| store.is_intact(*version)));
    }

    #[test]
    fn package_is_present_only_where_the_command_finds_it_and_without_new_files() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let write = |name: &str, text| {
            fs::create_dir_all(path(name).parent().unwrap()).unwrap();
            fs::write(path(name), text).unwrap();
        };
        let start = |python: &str| VersionStore::new(&path("machine"), vec![python.into()]);
        let hello = |at| Introduction {
            package: Some(Package::Python(path(at))),
            ..Introduction::default()
        };
        let keep = |store: &VersionStore, it| store.keep(store.named_checksum().unwrap(), &it);
        write("a/site-packages/shop/late.py", "old");
        write("a/site-packages/shop/__pycache__/late.pyc", "");
        write("b/site-packages/shop/late.py", "new");
        write("src/shop/late.py", "old");
        write("src/shop/notes.txt", "");
        let store = start("python3");
        assert!(matches!(keep(&store, Introduction::default()), Err(VersionError::NoFiles)));
        let old = keep(&store, hello("src/shop")).unwrap();
        assert_eq!(keep(&store, hello("a/site-packages/shop")).unwrap(), old);

        assert!(start("python3").is_present(old) && !start("b/python3").is_present(old));
        let moved = hello("b/site-packages/shop");
        store.locate(&moved);
        assert!(!store.is_present(old));
        let empty = Workplace::new(&store.directory).unwrap();
        assert!(matches!(store.check_copy(old, &empty, &moved), Err(VersionError::Mixed { .. })));

        write("a/site-packages/shop/added/prices", "");
        assert!(!start("python3").is_present(old));
        let (_, place) = store.command_of_copy(old).unwrap();
        let copy = store.manifest(old).unwrap().roots_in(place.path()).remove(0);
        assert!(copy.join("shop/late.py").exists() && !copy.join("shop/added").exists());
    }

    /// Returns the symbolic links below a directory.
    fn links_in(directory: &Path) -> Vec<PathBuf> {
        let below = |path: PathBuf| match (path.is_symlink(), path.is_dir()) {
            (true, _) => vec![path],
            (false, true) => links_in(&path),
            (false, false) => Vec::new(),
        };
        fs::read_dir(directory).unwrap().flat_map(|it| below(it.unwrap().path())).collect()
    }

    /// Found by a user whose pytest went through the data directory into other projects.
    #[test]
    fn links_are_hidden_and_last_only_while_a_copy_runs() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        fs::create_dir_all(path("shop/tests")).unwrap();
        fs::write(path("shop/main.sh"), "old").unwrap();
        let command = vec!["sh".into(), path("shop/main.sh").into()];
        let start = || VersionStore::new(&path("shop/data/machine"), command.clone());
        let (store, links) = (start(), || links_in(&path("shop/data")));
        let old = store.keep(store.named_checksum().unwrap(), &Introduction::default()).unwrap();
        fs::write(path("shop/main.sh"), "new").unwrap();

        let [(_, first), (second, place)] = [(); 2].map(|()| store.command_of_copy(old).unwrap());
        assert!(links().iter().all(|it| it.starts_with(store.directory.join(".running"))));
        drop(first);
        assert!(Path::new(&second[1]).with_file_name("tests").is_dir(), "the other one still runs");
        drop(place);
        assert_eq!(links(), Vec::<PathBuf>::new());

        // As a kill leaves them, and as 0.1.12 has made them.
        std::mem::forget(store.command_of_copy(old).unwrap());
        let copy = store.manifest(old).unwrap().roots_in(&store.path(old)).remove(0);
        link_all(&path("shop"), &copy, &BTreeSet::new());
        start().tidy();
        assert_eq!(links(), Vec::<PathBuf>::new());
        assert!(store.is_intact(old) && path("shop/tests").is_dir());
    }

    #[test]
    fn version_that_cannot_run_is_said_as_recorded() {
        let (version, file) = (Version(2), "rules.py".into());
        assert_eq!(VersionError::Missing(version).to_string(), sentence("failure/no-copy"));
        assert_eq!(
            VersionError::Mixed { version, file }.to_string(),
            sentence("failure/changed-file")
        );
    }
}
