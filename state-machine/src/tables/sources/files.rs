//! The files of `outrigger import`. Their content tells their kind, and the name of a file with CSV or JSON lines tells its table.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use protocol::tables::edits::{Part, Plan, Step};
use rusqlite::Connection;

use super::amounts::Amounts;
use super::choices::{Choices, find_table};
use super::csv::Csv;
use super::database::Database;
use super::json_lines::JsonLines;
use super::text::Text;
use super::triggers::{Trigger, check_searches};
use super::{Sink, Slicer, SourceError, dump, fault, postgres, unreadable};
use crate::tables::import::shape::{self, Shape};
use crate::tables::sql::{Content, content_of, functions, has_word};

/// A file must be unchanged for so long before its rows become visible.
const QUIET: Duration = Duration::from_secs(1);
const NOT_PLAIN: &str =
    "this dump is not in the plain format. Convert it: pg_restore -f - DUMP | outrigger import -";
const OF_JSON_LINES: &[&str] = &["jsonl", "ndjson"];
const PACKED: [(&[u8], &str); 6] = [
    (b"PGDMP", NOT_PLAIN),
    (b"toc.dat\0", NOT_PLAIN),
    (b"PK\x03\x04", "this is a workbook or a ZIP file. Save each sheet as CSV"),
    (b"\xd0\xcf\x11\xe0", "this is a workbook. Save each sheet as CSV"),
    (b"\x1f\x8b", "this file is compressed. Unpack it first"),
    (b"\x28\xb5\x2f\xfd", "this file is compressed. Unpack it first"),
];

enum Source {
    Csv(Csv),
    JsonLines(JsonLines),
    Database(Database),
    Postgres(postgres::Dump),
}

fn has_extension(path: &Path, all: &[&str]) -> bool {
    path.extension().is_some_and(|it| all.iter().any(|one| it.eq_ignore_ascii_case(one)))
}

/// Returns the CSV files of a directory, or else its files with JSON lines.
fn files_in(directory: &Path) -> Result<Vec<PathBuf>, SourceError> {
    let all = fs::read_dir(directory).map_err(unreadable(directory))?.flatten();
    let shown = all.filter(|it| !it.file_name().as_encoded_bytes().starts_with(b"."));
    let mut all: Vec<_> = shown.map(|it| it.path()).collect();
    let kinds: [&[&str]; 2] = [&["csv", "tsv"], OF_JSON_LINES];
    match kinds.into_iter().find(|kind| all.iter().any(|it| has_extension(it, kind))) {
        Some(kind) => all.retain(|it| has_extension(it, kind)),
        None if directory.join("toc.dat").exists() => {
            return Err(fault(directory.display(), NOT_PLAIN));
        }
        None => all.clear(),
    }
    all.sort();
    Ok(all)
}

/// The length and the time of a file, and of its WAL.
type Stamp = [Option<(u64, SystemTime)>; 2];

fn stamp(path: &Path) -> Stamp {
    let mut wal = path.as_os_str().to_owned();
    wal.push("-wal");
    let of = |path: &Path| {
        path.metadata()
            .ok()
            .filter(|it| it.len() > 0)
            .and_then(|it| Some((it.len(), it.modified().ok()?)))
    };
    [of(path), of(wal.as_ref())]
}

/// The files of one import, ready to be sent.
#[derive(Default)]
pub struct Files {
    sources: Vec<Source>,
    stamps: Vec<(PathBuf, Stamp)>,
    /// For each column of each part.
    amounts: Vec<Vec<Option<Amounts>>>,
    /// What the user should know.
    pub notes: Vec<String>,
}

impl Files {
    /// Reads the files once, and matches them with the tables and triggers that these statements of the cluster have made. A
    /// directory stands for its CSV files, and `-` for standard input. `work` is a directory for temporary files.
    ///
    /// # Errors
    /// A file cannot be read, or fits no table.
    pub fn open(
        paths: &[PathBuf],
        creates: &[String],
        choices: &Choices,
        work: &Path,
    ) -> Result<Self, SourceError> {
        let (schema, mut files) = (Connection::open_in_memory()?, Self::default());
        functions::add_pure(&schema)?;
        let mut triggers = Vec::new();
        for create in creates {
            match Trigger::read(create) {
                Some(trigger) => triggers.push(trigger),
                None => schema.execute(create, []).map(drop)?,
            }
        }

        for path in paths {
            if !path.is_dir() {
                files.add(path, &schema, choices, work)?;
                continue;
            }
            files_in(path)?.iter().try_for_each(|it| files.add(it, &schema, choices, work))?;
        }
        let filled = files.parts().filter(|(_, rows)| *rows > 0).map(|(part, _)| &*part.table);
        check_searches(&schema, &triggers, &filled.collect(), choices)?;

        let has_database =
            files.sources.iter().any(|it| matches!(it, Source::Database(_) | Source::Postgres(_)));
        if let Some(name) = choices.unmet() {
            return Err(SourceError::Refused(format!(
                "--without {name}: the files have no such table, and no such TABLE.COLUMN"
            )));
        } else if choices.table.is_some() && has_database && files.sources.len() > 1 {
            let why = "--table would also leave out the other tables of the SQLite file or the dump. Name each CSV file after its table";
            return Err(SourceError::Refused(why.to_owned()));
        } else if files.parts().next().is_none() {
            return Err(SourceError::Refused(
                "the files have no rows for a table of the program".to_owned(),
            ));
        }
        let amounts =
            files.parts().map(|(part, _)| Amounts::among(&schema, &part.table, &part.columns));
        files.amounts = amounts.collect::<Result<_, _>>()?;
        files.note_what_is_missing(&schema)?;
        let mut said = BTreeSet::new();
        files.notes.retain(|it| said.insert(it.clone()));
        Ok(files)
    }

    fn add(
        &mut self,
        path: &Path,
        schema: &Connection,
        choices: &Choices,
        work: &Path,
    ) -> Result<(), SourceError> {
        let (is_input, temporary) =
            (path == "-", |end| work.join(format!("{}.{end}", self.sources.len())));
        let name = if is_input { "standard input".to_owned() } else { path.display().to_string() };
        let (mut file, loaded) = (path.to_owned(), temporary("sqlite"));
        if path.is_file() && !is_input {
            self.stamps.push((path.to_owned(), stamp(path)));
        } else {
            // A pipe cannot be read twice.
            let mut pipe: Box<dyn Read> = if is_input {
                Box::new(io::stdin())
            } else {
                Box::new(File::open(path).map_err(unreadable(path))?)
            };
            file = temporary("input");
            File::create(&file)
                .and_then(|mut it| io::copy(&mut pipe, &mut it))
                .map_err(unreadable(path))?;
        }
        let mut head = Vec::new();
        File::open(&file)
            .and_then(|it| it.take(16).read_to_end(&mut head))
            .map_err(unreadable(path))?;
        if let Some((_, what)) = PACKED.iter().find(|it| head.starts_with(it.0)) {
            return Err(fault(name, what));
        } else if head.is_empty() && has_extension(path, OF_JSON_LINES) {
            // JSON lines have no header, so this is a table without rows.
            return Ok(());
        } else if head.is_empty() {
            return Err(fault(name, "it is empty"));
        } else if head != b"SQLite format 3\0" {
            let text = Text::open(&file, &name, choices.encoding.as_deref())?;
            if postgres::is_dump(&text)? {
                let dump = postgres::Dump::open(text, schema, choices, &mut self.notes)?;
                self.sources.push(Source::Postgres(dump));
                return Ok(());
            } else if !has_extension(path, &["sql"]) && !dump::is_dump(&text)? {
                return self.add_table(text, path, schema, choices);
            }
            dump::load(&text, schema, &loaded)?;
            file = loaded;
        }
        self.sources.push(Source::Database(Database::open(
            &file,
            &name,
            schema,
            choices,
            &mut self.notes,
        )?));
        Ok(())
    }

    fn add_table(
        &mut self,
        text: Text,
        path: &Path,
        schema: &Connection,
        choices: &Choices,
    ) -> Result<(), SourceError> {
        let stem = path.file_stem().unwrap_or_default().to_string_lossy();
        let name = choices.table.as_deref().unwrap_or(&stem);
        if choices.leaves_out(name) {
            return Ok(());
        }
        let mut first = text.lines()?;
        first.glance()?;
        let is_json = has_extension(path, OF_JSON_LINES) || first.line.starts_with("{\"");
        drop(first);
        let Some(table) = find_table(schema, name)? else {
            let what = format!(
                "this is taken for {}, but the program has no table {name}. Add --table with one of: {}",
                if is_json { "JSON lines" } else { "CSV" },
                shape::names(schema)?.join(", ")
            );
            return Err(fault(&text.name, what));
        };
        if table.is_search && content_of(&table.create) != Content::Own {
            return Err(fault(
                &text.name,
                format!(
                    "the search {} keeps no texts. Import the table that it indexes",
                    table.name
                ),
            ));
        }
        let (target, notes) = ((schema, &table), &mut self.notes);
        let source = if is_json {
            Source::JsonLines(JsonLines::open(text, target, choices, notes)?)
        } else {
            Source::Csv(Csv::open(text, target, choices, notes)?)
        };
        self.sources.push(source);
        if table.counts_ids() {
            self.notes.push(format!(
                "{0} counts on after its highest id, because the file has no counter. If higher ids were given out before: outrigger sql --write \"UPDATE sqlite_sequence SET seq = … WHERE name = '{0}'\"",
                table.name
            ));
        }
        Ok(())
    }

    fn note_what_is_missing(&mut self, schema: &Connection) -> rusqlite::Result<()> {
        let mut notes = Vec::new();
        for table in shape::names(schema)?.iter().map(|it| Shape::of(schema, it)) {
            let Some(table) = table? else { continue };
            let mut parts = self.parts().filter(|it| it.0.table == table.name).peekable();
            let is_rebuilt = matches!(content_of(&table.create), Content::External(_))
                || has_word(&table.create, "fts5vocab");
            if table.is_search && !is_rebuilt && parts.peek().is_none() {
                notes.push(format!(
                    "the search {0} gets no rows, because an import fires no trigger. To fill it: outrigger sql --write 'INSERT INTO {0} … SELECT …'",
                    table.name
                ));
            }
            for (part, _) in parts {
                let missing: Vec<_> = table
                    .column_names()
                    .into_iter()
                    .filter(|it| !part.columns.contains(it))
                    .collect();
                if !missing.is_empty() {
                    notes.push(format!(
                        "these columns of {} get their defaults: {}",
                        table.name,
                        missing.join(", ")
                    ));
                }
            }
        }
        self.notes.append(&mut notes);
        Ok(())
    }

    /// Returns each part with the number of its rows.
    pub fn parts(&self) -> impl Iterator<Item = (&Part, u64)> {
        self.sources.iter().flat_map(|source| match source {
            Source::Csv(csv) => vec![(&csv.part, csv.rows)],
            Source::JsonLines(it) => vec![(&it.part, it.rows)],
            Source::Postgres(it) => it.parts().collect(),
            Source::Database(it) => {
                it.parts.iter().map(|it| &it.0).zip(it.rows.iter().copied()).collect()
            }
        })
    }

    /// Gives all steps of the import to the sink.
    ///
    /// # Errors
    /// A row cannot be read, a file has changed meanwhile, or the sink fails.
    #[allow(clippy::disallowed_methods, reason = "only time can show that nobody writes")]
    pub fn send(&self, sink: &mut Sink<'_>) -> Result<(), SourceError> {
        sink(
            Step::Begin(Plan { parts: self.parts().map(|it| it.0.clone()).collect(), merge: None }),
            0,
        )?;
        let mut slicer = Slicer { amounts: &self.amounts, ..Slicer::new(sink) };
        let sent = self.sources.iter().try_for_each(|source| match source {
            Source::Csv(csv) => csv.send(&mut slicer),
            Source::JsonLines(lines) => lines.send(&mut slicer),
            Source::Postgres(dump) => dump.send(&mut slicer),
            Source::Database(database) => database.send(&mut slicer),
        });
        let (count, ages) = (
            slicer.count,
            self.stamps.iter().flat_map(|it| it.1).flatten().filter_map(|it| it.1.elapsed().ok()),
        );
        std::thread::sleep(
            QUIET.saturating_sub(
                ages.min().filter(|_| sent.is_ok() && !cfg!(test)).unwrap_or(QUIET),
            ),
        );
        if let Some((path, _)) = self.stamps.iter().find(|(path, before)| stamp(path) != *before) {
            return Err(fault(
                path.display(),
                "the file has changed while it was read. Wait until it is written, or stop the program that uses it",
            ));
        }
        sent.and_then(|()| sink(Step::Finish, count))
    }
}
