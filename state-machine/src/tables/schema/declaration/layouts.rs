//! Reads a directory of migrations as the tool does that has written it.
//!
//! | layout | tools | order |
//! |---|---|---|
//! | `7_name.sql`, or `7_name.up.sql` beside `7_name.down.sql` | goose, dbmate, sqlx, golang-migrate, Drizzle | by number; by Drizzle's journal if two have the same |
//! | `V1.2__name.sql` | Flyway | by version |
//! | `DATE_name/up.sql`, `DATE_name/migration.sql` | diesel, Prisma | by name |
//! | any files of `alembic upgrade --sql` | Alembic | each revision is a migration, after its parents |
//!
//! Earlier releases have known only numbered files. A directory that they could read keeps its migrations, and the
//! files of its version. So beside numbered files, a folder is only a [stray](super::strays).

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::strays::{Stray, in_folder, is_sql, name};
use crate::tables::sql::Migration;

const JOURNAL: &str = "meta/_journal.json";
const REVISION: &str = "-- Running upgrade ";

#[derive(Debug, thiserror::Error)]
pub(crate) enum LayoutError {
    #[error("cannot read the migrations in {}: {}", .0.display(), .1)]
    Read(PathBuf, io::Error),
    #[error("{} has no migration. Add one, such as 001_tables.sql", .0.display())]
    Empty(PathBuf),
    #[error(
        "the name of the migration {0} must begin with a number that no other one has. \
             Each such file runs once, so remove those that undo or repeat a migration"
    )]
    Number(String),
    #[error(transparent)]
    Stray(Stray),
    #[error("the migration {} is not UTF-8 text. Save it in this encoding", .0.display())]
    Encoding(PathBuf),
    #[error(
        "the migrations {0} and {1} have the layouts of two tools, so they have no order. Keep to one layout"
    )]
    TwoLayouts(String, String),
    #[error(
        "the migrations {0} and {1} have the same version. Give the newer one a higher version"
    )]
    SameVersion(String, String),
    #[error(
        "{0} is a repeatable migration of Flyway, but each migration runs once. Give it a version, as in V9__name.sql"
    )]
    Repeatable(String),
    #[error("the migration {0} is missing, but {1} needs it. Put it back")]
    Gap(String, String),
    #[error("the migration {0} is not in {JOURNAL}, so it has no place. Let Drizzle generate it")]
    NotInJournal(String),
    #[error(
        "no line of {0} begins with `{REVISION}`. Save the output of Alembic unchanged, with the line end LF"
    )]
    NoLines(String),
}

type Found<T> = Result<T, LayoutError>;

/// What a directory has.
#[derive(Default)]
pub(super) struct Listing {
    pub(super) migrations: Vec<Migration>,
    /// Like those of a [`Declaration`](super::Declaration).
    pub(super) flaws: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// Returns the files that decide which migrations a directory has.
pub(super) fn files_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = sql_files(directory)?;
    let mut numbers = BTreeSet::new();
    if files.iter().any(|it| !numbers.insert(number(&name(it))))
        && directory.join(JOURNAL).is_file()
    {
        files.push(directory.join(JOURNAL));
    }
    if files.is_empty() {
        files.extend(visible(directory)?.iter().filter_map(|it| in_folder(it)));
    }
    Ok(files)
}

fn visible(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut all =
        fs::read_dir(directory)?.map(|it| Ok(it?.path())).collect::<io::Result<Vec<_>>>()?;
    all.retain(|it| !name(it).starts_with('.'));
    all.sort();
    Ok(all)
}

fn sql_files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(visible(directory)?.into_iter().filter(|it| is_sql(it)).collect())
}

pub(super) fn read(directory: &Path) -> Found<Listing> {
    let unreadable = |error| LayoutError::Read(directory.to_owned(), error);
    let load = |file: &PathBuf, name: String| {
        let sql = String::from_utf8(fs::read(file).map_err(unreadable)?);
        Ok(Migration { name, sql: sql.or(Err(LayoutError::Encoding(file.clone())))?, exact: None })
    };
    let plain = |migrations| Listing { migrations, ..Listing::default() };
    let mut files = sql_files(directory).map_err(unreadable)?;
    if files.is_empty() {
        let files = in_folders(directory)?;
        return files.iter().map(|it| load(it, folder_of(it))).collect::<Found<_>>().map(plain);
    }
    let names: BTreeSet<_> = files.iter().map(|it| name(it).to_lowercase()).collect();
    files.retain(|it| !undoes_one_of(&names, &name(it).to_lowercase()));
    let all = files.iter().map(|it| load(it, name(it))).collect::<Found<Vec<_>>>()?;
    // The id of a revision can begin with digits, too.
    let is_id =
        |it: &str| it.bytes().all(|it| it.is_ascii_hexdigit()) && it.parse::<u64>().is_err();
    let has_number =
        |it: &Migration| number(&it.name).is_some() && !it.name.get(..12).is_some_and(is_id);
    if !all.iter().all(has_number) && all.iter().all(|it| it.sql.contains(REVISION)) {
        by_parents(&all).map(plain)
    } else if let Some(first) =
        all.iter().find(|it| flyway(&it.name).is_some()).map(|it| it.name.clone())
    {
        by_version(all, &first).map(plain)
    } else {
        by_number(all, journal(directory))
    }
}

fn folder_of(file: &Path) -> String {
    name(file.parent().unwrap_or(file))
}

fn in_folders(directory: &Path) -> Found<Vec<PathBuf>> {
    let mut files =
        files_in(directory).map_err(|it| LayoutError::Read(directory.to_owned(), it))?;
    let Some(first) = files.first().cloned() else {
        let stray = Stray::all_in(directory).into_iter().next();
        return Err(
            stray.map_or_else(|| LayoutError::Empty(directory.to_owned()), LayoutError::Stray)
        );
    };
    if let Some(other) = files.iter().find(|it| !name(it).eq_ignore_ascii_case(&name(&first))) {
        let [first, other] = [&first, other].map(|it| format!("{}/{}", folder_of(it), name(it)));
        return Err(LayoutError::TwoLayouts(first, other));
    }
    if name(&first).eq_ignore_ascii_case("up.sql") {
        // As diesel does.
        files
            .sort_by_cached_key(|it| folder_of(it).split('_').next().map(|it| it.replace('-', "")));
    }
    Ok(files)
}

/// Takes names in lower case.
fn undoes_one_of(all: &BTreeSet<String>, name: &str) -> bool {
    let of_flyway = || {
        let undone = flyway(&format!("V{}", name.strip_prefix('u')?))?;
        all.iter().find(|it| flyway(it).as_ref() == Some(&undone))
    };
    name.strip_suffix(".down.sql").is_some_and(|it| all.contains(&format!("{it}.up.sql")))
        || of_flyway().is_some()
}

fn number(name: &str) -> Option<u64> {
    name.split(|it: char| !it.is_ascii_digit()).next()?.parse().ok()
}

/// Returns the version in a name of Flyway. `1.0` is the same as `1`.
pub(crate) fn flyway(name: &str) -> Option<Vec<u128>> {
    let rest = name.strip_prefix(['V', 'v'])?;
    let version = rest.split_once("__").or_else(|| rest.rsplit_once('.'))?.0;
    let mut parts: Vec<u128> =
        version.split(['.', '_']).map(|it| it.parse().ok()).collect::<Option<_>>()?;
    while parts.pop_if(|it| *it == 0).is_some() {}
    Some(parts)
}

fn by_version(all: Vec<Migration>, first: &str) -> Found<Vec<Migration>> {
    let mut sorted = BTreeMap::new();
    for migration in all {
        let name = migration.name.clone();
        let Some(version) = flyway(&name) else {
            return Err(if name.starts_with("R__") {
                LayoutError::Repeatable(name)
            } else {
                LayoutError::TwoLayouts(first.to_owned(), name)
            });
        };
        if let Some(other) = sorted.insert(version, migration) {
            return Err(LayoutError::SameVersion(other.name, name));
        }
    }
    Ok(sorted.into_values().collect())
}

/// Returns the files that Drizzle runs, in its order.
fn journal(directory: &Path) -> Option<Vec<String>> {
    let text = fs::read_to_string(directory.join(JOURNAL)).ok()?;
    let journal: serde_json::Value =
        serde_json::from_str(text.trim_start_matches('\u{feff}')).ok()?;
    journal["entries"]
        .as_array()?
        .iter()
        .map(|it| Some(format!("{}.sql", it["tag"].as_str()?)))
        .collect()
}

fn by_number(mut all: Vec<Migration>, journal: Option<Vec<String>>) -> Found<Listing> {
    all.sort_by_cached_key(|it| number(&it.name));
    let numbers: Vec<_> = all.iter().map(|it| number(&it.name)).collect();
    let unordered = (0..all.len())
        .find(|at| numbers[*at].is_none() || *at > 0 && numbers[at - 1] == numbers[*at]);
    let mut listing = Listing::default();
    if let Some(journal) = journal {
        let place =
            |it: &Migration| journal.iter().position(|name| name.eq_ignore_ascii_case(&it.name));
        let unlisted = all.iter().find(|it| place(it).is_none());
        let unlisted = unlisted.map(|it| LayoutError::NotInJournal(it.name.clone()));
        // The copy of an older version sees the journal of the newest, so files may be missing at its end.
        let places: BTreeSet<_> = all.iter().filter_map(place).collect();
        let gap = (0..).zip(&places).find(|(expected, place)| expected != *place);
        let gap = gap.map(|(missing, next)| {
            LayoutError::Gap(journal[missing].clone(), journal[*next].clone())
        });
        if unordered.is_some() {
            unlisted.or(gap).map_or(Ok(()), Err)?;
            all.sort_by_cached_key(place);
        } else {
            listing.warnings.extend(unlisted.map(|it| it.to_string()));
            listing.flaws.extend(gap.map(|it| it.to_string()));
            if !all.iter().filter_map(place).is_sorted() {
                listing.flaws.push(format!("the migrations run by their numbers, but {JOURNAL} has another order. Renumber the new ones"));
            }
        }
    } else if let Some(at) = unordered {
        return Err(LayoutError::Number(all.swap_remove(at).name));
    } else {
        // Tools allow gaps, and dates have nothing else. So it is only suspicious among numbers that mostly count.
        let steps: Vec<_> =
            numbers.windows(2).map(|it| it[1].unwrap_or(0) - it[0].unwrap_or(0)).collect();
        let counts = 2 * steps.iter().filter(|it| **it == 1).count() >= steps.len();
        listing.warnings.extend(steps.iter().rposition(|it| counts && (2..10).contains(it)).map(|at| {
            let (before, after) = (&all[at].name, &all[at + 1].name);
            format!("a number is missing between the migrations {before} and {after}. Once {after} has run, nothing can run before it")
        }));
    }
    Ok(Listing { migrations: all, ..listing })
}

/// Divides the output of Alembic at each line such as `-- Running upgrade ae10 -> 27c6`.
fn by_parents(files: &[Migration]) -> Found<Vec<Migration>> {
    let mut waiting: Vec<(Vec<&str>, Migration)> = Vec::new();
    for file in files {
        let mut sql = String::new();
        let first = waiting.len();
        for line in file.sql.split_inclusive('\n') {
            let revision = line
                .trim_start_matches('\u{feff}')
                .strip_prefix(REVISION)
                .and_then(|it| it.split_once("->"));
            if let Some((parents, name)) = revision {
                if let Some((_, earlier)) = waiting[first..].last_mut() {
                    earlier.sql = without_end(&std::mem::take(&mut sql));
                }
                let parents =
                    parents.split(',').map(str::trim).filter(|it| !it.is_empty()).collect();
                waiting.push((
                    parents,
                    Migration { name: name.trim().to_owned(), sql: String::new(), exact: None },
                ));
            }
            sql.push_str(line);
        }
        waiting[first..].last_mut().ok_or_else(|| LayoutError::NoLines(file.name.clone()))?.1.sql =
            without_end(&sql);
    }
    let (mut sorted, mut done) = (Vec::new(), BTreeSet::<String>::new());
    while let Some((parents, first)) = waiting.first() {
        let Some(next) =
            waiting.iter().position(|(parents, _)| parents.iter().all(|it| done.contains(*it)))
        else {
            let is_known =
                |name: &&str| done.contains(*name) || waiting.iter().any(|it| it.1.name == *name);
            let gap = waiting
                .iter()
                .find_map(|(all, it)| Some((*all.iter().find(|it| !is_known(it))?, it)));
            let (missing, later) = gap.unwrap_or((parents[0], first));
            return Err(LayoutError::Gap(missing.to_owned(), later.name.clone()));
        };
        let (_, migration) = waiting.remove(next);
        if !done.insert(migration.name.clone()) {
            return Err(LayoutError::SameVersion(migration.name.clone(), migration.name));
        }
        sorted.push(migration);
    }
    Ok(sorted)
}

/// The end of a transaction moves when a revision is added, and that must not look like an edit.
fn without_end(sql: &str) -> String {
    let without = |sql: &str, end: &str| sql.trim_end().trim_end_matches(end).to_owned();
    without(&without(sql, "\nBEGIN;"), "\nCOMMIT;")
}
