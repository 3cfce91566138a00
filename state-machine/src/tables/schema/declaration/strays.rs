//! Finds what looks like a migration in their directory, but never runs: a folder, or another kind of file.
//!
//! A stray is no part of a version. Otherwise a version that a cluster runs would get another checksum.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

/// Notes and data, which can have the number of the migration to which they belong.
const HARMLESS: [&str; 10] =
    ["md", "rst", "adoc", "csv", "tsv", "png", "jpg", "svg", "pdf", "html"];
/// Levels of folders in which migrations are looked for.
const DEPTH: usize = 2;

/// The name of such a file or folder.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "{0} looks like a migration, but does not run: it has another layout than the other migrations, or it is \
     no SQL. Write its SQL as they do, or move it out of that directory. Code of the application belongs into a timer"
)]
pub(crate) struct Stray(pub(crate) String);

impl Stray {
    /// Returns those of a directory, in the order of their names.
    pub(crate) fn all_in(directory: &Path) -> Vec<Self> {
        let (migrations, others): (Vec<_>, Vec<_>) = visible(directory).partition(|it| is_sql(it));
        let is_stray = |path: &&PathBuf| {
            if migrations.is_empty() && in_folder(path).is_some() {
                return false;
            } else if path.is_dir() {
                return has_number(path) && visible(path).next().is_some()
                    || has_migrations(path, DEPTH);
            }
            let name = name(path);
            // Editors and merges leave such copies, as does a file with the checksum of a migration.
            let is_copy = name.ends_with(['~', '#'])
                || migrations.iter().any(|it| name.starts_with(&format!("{}.", self::name(it))));
            let says_sql = name.split('.').skip(1).any(|it| it.trim().eq_ignore_ascii_case("sql"));
            (has_number(path) || says_sql) && !is_copy && !has_extension(path, &HARMLESS)
        };
        let mut names: Vec<_> = others.iter().filter(is_stray).map(|it| name(it)).collect();
        names.sort();
        names.into_iter().map(Self).collect()
    }
}

/// The copy of a version has links to what is beside its files. Such a link can outlive its target.
fn visible(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let all = fs::read_dir(directory).into_iter().flatten().flatten().map(|item| item.path());
    all.filter(|path| !name(path).starts_with('.') && path.exists())
}

/// Returns the file with the SQL, if this is the folder of one migration.
pub(super) fn in_folder(folder: &Path) -> Option<PathBuf> {
    let is_known = |file: &PathBuf| {
        ["up.sql", "migration.sql"].iter().any(|it| name(file).eq_ignore_ascii_case(it))
    };
    visible(folder).filter(is_known).min()
}

fn has_migrations(folder: &Path, depth: usize) -> bool {
    visible(folder).any(|path| match (path.is_dir(), has_number(&path)) {
        (true, true) => visible(&path).any(|file| is_sql(&file)),
        (true, false) => depth > 1 && has_migrations(&path, depth - 1),
        (false, has_number) => has_number && is_sql(&path),
    })
}

pub(super) fn name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// Flyway and others write a letter before it.
fn has_number(path: &Path) -> bool {
    let name = name(path);
    let rest = name.strip_prefix(['V', 'v', 'm']).unwrap_or(&name);
    rest.starts_with(|it: char| it.is_ascii_digit())
}

pub(super) fn is_sql(path: &Path) -> bool {
    has_extension(path, &["sql"])
}

fn has_extension(path: &Path, all: &[&str]) -> bool {
    let is_known = |found: &OsStr| all.iter().any(|it| found.eq_ignore_ascii_case(it));
    path.extension().is_some_and(is_known)
}
