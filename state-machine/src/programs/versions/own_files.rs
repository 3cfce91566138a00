//! The program's own files: those that its command names, its package, and its modules below their
//! directories.
//!
//! Their checksum is the version. It does not depend on where the directories are, on the rest of
//! the command, or on what else is installed, so that it is the same on all machines.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use protocol::machine::versions::Version;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use crate::os::executable;
use crate::tables::Declaration;

const MAX_FILES: usize = 10_000;
const MAX_TOTAL_BYTES: u64 = 1 << 30;
/// Files below these directories are installed, except for those in [`LOCAL`].
const SYSTEM: [&str; 9] =
    ["/usr", "/bin", "/sbin", "/lib", "/nix", "/snap", "/dev", "/proc", "/sys"];
const LOCAL: [&str; 2] = ["/usr/local", "/usr/src"];
/// Directories of installed packages.
const PACKAGES: [&str; 3] = ["node_modules", "site-packages", "dist-packages"];
/// These are installed wherever they are. A number can follow the name.
const INTERPRETERS: [&str; 24] = [
    "bash", "bun", "cargo", "deno", "dotnet", "elixir", "go", "java", "julia", "lua", "luajit",
    "node", "npm", "npx", "perl", "php", "poetry", "pypy", "python", "ruby", "sh", "tsx", "uv",
    "zsh",
];

/// The number of a directory of the program, and a path below it.
pub(super) type Place = (usize, PathBuf);

/// The files that a command names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Named {
    /// Their directories, in the order of the command.
    pub(super) roots: Vec<PathBuf>,
    /// Each with its position in the command.
    pub(super) files: Vec<(usize, Place)>,
    /// A package whose files count, loaded or not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) package: Option<Place>,
}

impl Named {
    pub(super) fn by(command: &[OsString]) -> Self {
        Self::with(command, |file| !is_installed(file), |_| 1)
    }

    /// Takes the files that `count`. The directory of each is `depth` levels above it.
    pub(super) fn with(
        command: &[OsString],
        counts: impl Fn(&Path) -> bool,
        depth: impl Fn(&Path) -> usize,
    ) -> Self {
        let mut named = Self::default();
        for (position, word) in command.iter().map(Path::new).enumerate() {
            let file = if position == 0 { executable::find(word) } else { Some(word.to_owned()) };
            let Some(file) = file.filter(|file| counts(file)) else { continue };
            // Interpreters look for modules beside the target of a link.
            let Some(file) = file.canonicalize().ok().filter(|file| file.is_file()) else {
                continue;
            };
            let Some(root) = file.ancestors().nth(depth(&file)) else { continue };
            let place = (named.number_of(root), file.iter().skip(root.iter().count()).collect());
            named.files.push((position, place));
        }
        named
    }

    /// Returns the number of a directory, which is added if it is new.
    pub(super) fn number_of(&mut self, root: &Path) -> usize {
        self.roots.iter().position(|known| known == root).unwrap_or_else(|| {
            self.roots.push(root.to_owned());
            self.roots.len() - 1
        })
    }

    /// Returns all files of an installed package. Of another one, only the modules of Python.
    pub(super) fn package_files(&self) -> Vec<Place> {
        let Some((number, top)) = &self.package else { return Vec::new() };
        let root = &self.roots[*number];
        let (is_whole, mut unread, mut files) =
            (is_in_package(root), vec![top.clone()], Vec::new());
        while let Some(path) = unread.pop().filter(|_| files.len() <= MAX_FILES) {
            if root.join(&path).is_file() {
                files.push((*number, path));
                continue;
            }
            for item in fs::read_dir(root.join(&path)).into_iter().flatten().flatten() {
                let Ok(name) = item.file_name().into_string() else { continue };
                let counts = if item.file_type().is_ok_and(|it| it.is_dir()) {
                    !["__pycache__", "node_modules"].contains(&&*name)
                        && (is_whole || is_identifier(&name))
                } else {
                    let kind = Path::new(&name).extension().unwrap_or_default();
                    item.path().is_file()
                        && (kind == "py" || kind == "so" || is_whole && kind != "pyc")
                };
                if counts && !name.starts_with('.') {
                    unread.push(path.join(name));
                }
            }
        }
        files
    }

    /// Returns the files that count because of where they are: the package, and the migrations.
    pub(super) fn listed_files(&self, migrations: Option<&Place>) -> Vec<Place> {
        let mut files = self.package_files();
        if let Some((number, path)) = migrations
            && let Some(root) = self.roots.get(*number)
        {
            let found = Declaration::files_in(&root.join(path)).unwrap_or_default();
            files.extend(
                found
                    .iter()
                    .filter_map(|it| Some((*number, it.strip_prefix(root).ok()?.to_owned()))),
            );
        }
        files
    }

    pub(super) fn place_of_directory(&self, directory: &Path) -> Option<Place> {
        let directory = directory.canonicalize().ok()?;
        let below = |(number, root)| Some((number, directory.strip_prefix(root).ok()?.to_owned()));
        self.roots.iter().enumerate().find_map(below)
    }

    /// The named files, without the rest of the command.
    pub(super) fn places(&self) -> Vec<&Place> {
        self.files.iter().map(|(_, place)| place).collect()
    }

    /// Returns the named files, the package, and those of `modules` that are below their directories.
    pub(super) fn with_modules(&self, modules: &[PathBuf]) -> io::Result<BTreeSet<Place>> {
        let own = modules.iter().filter_map(|module| self.place_of(module));
        let own = own.chain(self.package_files());
        let all: BTreeSet<_> = own.chain(self.places().into_iter().cloned()).collect();
        if all.len() > MAX_FILES {
            return Err(io::Error::other(format!("it has more than {MAX_FILES} files")));
        }
        Ok(all)
    }

    pub(super) fn place_of(&self, module: &Path) -> Option<Place> {
        let module = module.parent()?.canonicalize().ok()?.join(module.file_name()?);
        self.roots.iter().enumerate().find_map(|(number, root)| {
            let path = module.strip_prefix(root).ok()?;
            (module.is_file() && !is_in_package(path)).then(|| (number, path.to_owned()))
        })
    }
}

fn is_identifier(name: &str) -> bool {
    !name.starts_with(char::is_numeric) && name.chars().all(|it| it == '_' || it.is_alphanumeric())
}

pub(super) fn is_installed(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let name = name.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
    let real = file.canonicalize().unwrap_or_default();
    let is_below = |directories: &[&str]| directories.iter().any(|top| real.starts_with(top));
    INTERPRETERS.contains(&name) || is_in_package(&real) || is_below(&SYSTEM) && !is_below(&LOCAL)
}

pub(super) fn is_in_package(path: &Path) -> bool {
    path.iter().any(|part| PACKAGES.map(OsStr::new).contains(&part))
}

/// Returns the checksum of the files at these places.
pub(super) fn checksum(roots: &[PathBuf], places: &BTreeSet<Place>) -> io::Result<Version> {
    let (mut sum, mut total_bytes, mut buffer) = (Xxh3::new(), 0, vec![0; 64 << 10]);
    for (number, path) in places {
        let root = roots.get(*number).ok_or(io::ErrorKind::NotFound)?;
        let mut file = File::open(root.join(path))?;
        let (name, bytes) = (path.as_os_str().as_bytes(), file.metadata()?.len());
        total_bytes += bytes;
        if total_bytes > MAX_TOTAL_BYTES {
            return Err(io::Error::other("its files have more than 1 GiB"));
        }
        for length in [*number as u64, name.len() as u64, bytes] {
            sum.update(&length.to_le_bytes());
        }
        sum.update(name);
        while let read @ 1.. = file.read(&mut buffer)? {
            sum.update(&buffer[..read]);
        }
    }
    Ok(Version(sum.digest()))
}

/// Returns a number that changes when one of these files is saved, or one beside it with the same
/// extension. The program may not have got as far as to list that one. Reads no file.
pub(super) fn stamp(roots: &[PathBuf], places: &BTreeSet<Place>) -> u64 {
    let own = places.iter().filter_map(|(number, path)| Some(roots.get(*number)?.join(path)));
    let mut files: BTreeSet<_> = own.collect();
    let kinds = files.iter().filter_map(|file| file.parent().zip(file.extension()));
    let kinds: BTreeSet<_> = kinds.map(|(dir, kind)| (dir.to_owned(), kind.to_owned())).collect();
    for (directory, kind) in kinds {
        let beside = fs::read_dir(directory).into_iter().flatten().flatten().take(MAX_FILES);
        files.extend(beside.map(|it| it.path()).filter(|file| file.extension() == Some(&kind)));
    }
    let mut sum = Xxh3::new();
    for found in files.iter().filter_map(|file| file.metadata().ok()) {
        let changed = [found.ctime(), found.ctime_nsec()].map(i64::cast_unsigned);
        for number in [found.ino(), found.len(), changed[0], changed[1]] {
            sum.update(&number.to_le_bytes());
        }
    }
    sum.digest()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the version of a program in a new directory.
    fn version(files: &[(&str, &str)], words: &[&str], modules: &[&str]) -> Version {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        for (name, text) in files {
            fs::create_dir_all(path(name).parent().unwrap()).unwrap();
            fs::write(path(name), text).unwrap();
        }
        let word = |word: &&str| if path(word).exists() { path(word).into() } else { word.into() };
        let named = Named::by(&words.iter().map(word).collect::<Vec<OsString>>());
        let modules: Vec<_> = modules.iter().map(|name| path(name)).collect();
        checksum(&named.roots, &named.with_modules(&modules).unwrap()).unwrap()
    }

    #[test]
    fn only_own_files_count() {
        let (main, rules) = (("app/main.py", "a"), ("app/lib/rules.py", "b"));
        let first = version(&[main, rules], &["python3", main.0], &[rules.0]);
        let (python, package) = (("venv/bin/python3.12", "c"), ("app/site-packages/x.py", "d"));
        let (outside, unused) = (("other/y.py", "e"), ("app/unused.py", "f"));
        let same = version(
            &[main, rules, python, package, outside, unused],
            &["/usr/bin/env", python.0, "-u", main.0, "--port", "7"],
            &[package.0, outside.0, main.0, rules.0, "app/gone.py"],
        );
        assert_eq!(first, same);
        for changed in
            [[(main.0, "A"), rules], [main, (rules.0, "B")], [(main.0, "ab"), (rules.0, "")]]
        {
            assert_ne!(version(&changed, &["python3", main.0], &[rules.0]), first, "{changed:?}");
        }
    }
}
