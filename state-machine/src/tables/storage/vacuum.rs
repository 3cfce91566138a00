//! Copies the rows of one moment into a new file, which then has nothing that was deleted: for a snapshot, and for a purge.
//!
//! `VACUUM INTO` does that, and keeps the rowids. But it cannot run in a transaction that has pinned the moment. So it begins at once,
//! on a thread of its own, and is held at its first step until somebody wants the copy.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

use protocol::large_file;
use rusqlite::config::DbConfig;
use rusqlite::hooks::{AuthAction, AuthContext, Authorization};

use super::checksum;
use crate::machine::MachineError;
use crate::os::mutex::locked;
use crate::tables::reads::Database;
use crate::tables::sql::{Sql, failure, searches};

const DOING: &str = "copying the tables";
/// Begins the names of files that no later process needs.
pub(super) const TEMPORARY: &str = "copy-";
/// A large copy goes to the disk in steps. In one burst, it would hold up the syncs of the log.
pub(super) const SYNC_BYTES: u64 = 4 << 20;
const MAX_REST: Duration = Duration::from_millis(500);
/// The size of the copy is read after so many instructions of SQLite. A row takes about five.
const INSTRUCTIONS: i32 = 200;

/// Syncs one step of a copy that no command waits for, and then leaves the disk alone for as long.
#[allow(clippy::disallowed_methods, reason = "the pause is the purpose")]
pub(super) fn sync_and_rest(file: &File) -> io::Result<()> {
    let began = Instant::now();
    file.sync_data()?;
    std::thread::sleep(began.elapsed().min(MAX_REST));
    Ok(())
}

/// A new file beside the tables. Dropping it removes its name.
pub(crate) struct Temporary {
    pub(crate) path: PathBuf,
    pub(super) file: Arc<File>,
}

impl Temporary {
    pub(super) fn beside(tables: &Path) -> io::Result<Self> {
        static NUMBER: AtomicU64 = AtomicU64::new(0);
        let path =
            tables.with_file_name(format!("{TEMPORARY}{}", NUMBER.fetch_add(1, Ordering::Relaxed)));
        let file = File::options().read(true).write(true).create_new(true).open(&path)?;
        Ok(Self { path, file: Arc::new(file) })
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        let is_read = Arc::strong_count(&self.file) > 1;
        drop(if is_read { fs::remove_file(&self.path) } else { large_file::remove(&self.path) });
    }
}

pub(super) fn remove_temporary(directory: &Path) {
    for item in fs::read_dir(directory).into_iter().flatten().flatten() {
        if item.file_name().to_string_lossy().starts_with(TEMPORARY) {
            drop(large_file::remove(&item.path()));
        }
    }
}

/// Copies the rows of a file that nobody else uses.
pub(crate) fn copy_now(sql: Sql, beside: &Path) -> Result<Temporary, MachineError> {
    let schema = schema_of(&sql).map_err(failure(DOING))?;
    finish(copy_rows(sql, beside, File::sync_data)?, File::sync_data, &schema)
}

/// A copy that has its moment. Dropping it ends its thread.
pub(super) struct Vacuum {
    go: SyncSender<()>,
    thread: JoinHandle<Result<Temporary, MachineError>>,
}

impl Vacuum {
    /// Returns when the copy reads the tables as they are committed now.
    /// `sync` is called for each step of the new file.
    pub(super) fn begin(
        database: &Arc<Database>,
        sync: fn(&File) -> io::Result<()>,
    ) -> Result<Self, MachineError> {
        let (mut sql, path) =
            (database.connect(None).map_err(failure(DOING))?, database.path.clone());
        let ((reads, has_begun), (go, may_go)) = (sync_channel(1), sync_channel(1));
        let (copying, schema) =
            (Arc::clone(&database.copying), schema_of(&sql).map_err(failure(DOING))?);
        let work = move || {
            hold_at_first_step(&mut sql, reads, may_go).map_err(failure(DOING))?;
            let first = copy_rows(sql, &path, sync)?;
            drop(copying);
            finish(first, sync, &schema)
        };
        let thread = Builder::new()
            .name("vacuum".to_owned())
            .spawn(work)
            .map_err(MachineError::storage(DOING))?;
        // If the thread fails before, `finish` tells why.
        _ = has_begun.recv();
        Ok(Self { go, thread })
    }

    pub(super) fn finish(self) -> Result<Temporary, MachineError> {
        _ = self.go.send(());
        let panicked = |_| MachineError::storage(DOING)(io::Error::other("a thread has panicked"));
        self.thread.join().map_err(panicked)?
    }
}

/// SQLite creates the first table of the copy while it reads the schema, so the read has begun by then.
fn hold_at_first_step(
    sql: &mut Sql,
    reads: SyncSender<()>,
    may_go: Receiver<()>,
) -> rusqlite::Result<()> {
    let mut waiting = Some((reads, may_go));
    sql.db.authorizer(Some(move |it: AuthContext<'_>| {
        let is_first = matches!(it.action, AuthAction::CreateTable { .. });
        let is_unwanted = waiting
            .take_if(|_| is_first)
            .is_some_and(|(reads, may_go)| reads.send(()).is_err() || may_go.recv().is_err());
        if is_unwanted { Authorization::Deny } else { Authorization::Allow }
    }))
}

fn copy_rows(
    sql: Sql,
    beside: &Path,
    sync: fn(&File) -> io::Result<()>,
) -> Result<Temporary, MachineError> {
    let copy = Temporary::beside(beside).map_err(MachineError::storage(DOING))?;
    in_steps(sql, &checked_pages::new_file(&copy.path), Arc::clone(&copy.file), sync).map(|()| copy)
}

/// Like [`into`]. `file` is the file with this URI, and `sync` is called for each step of it.
pub(crate) fn in_steps(
    mut sql: Sql,
    uri: &str,
    file: Arc<File>,
    sync: fn(&File) -> io::Result<()>,
) -> Result<(), MachineError> {
    let (lost, mut synced) = (Arc::new(Mutex::new(None)), 0);
    let noted = Arc::clone(&lost);
    let pace = move || {
        let steps = file.metadata().map_or(0, |it| it.len() / SYNC_BYTES);
        let error =
            (std::mem::replace(&mut synced, steps) < steps).then(|| sync(&file).err()).flatten();
        error.map(|it| *locked(&noted) = Some(it)).is_some()
    };
    let copied = sql.db.progress_handler(INSTRUCTIONS, Some(pace)).and_then(|()| into(&sql, uri));
    drop(sql);
    locked(&lost).take().map_or(Ok(()), Err).map_err(MachineError::storage(DOING))?;
    copied.map_err(failure(DOING))
}

/// Writes the rows to the empty file with this URI.
fn into(sql: &Sql, uri: &str) -> rusqlite::Result<()> {
    // A migration can have written a text in double quotes.
    sql.db.set_db_config(DbConfig::SQLITE_DBCONFIG_DQS_DDL, true)?;
    // Without `secure_delete`, SQLite need not write a page that is free.
    sql.db.execute_batch("PRAGMA secure_delete = ON; PRAGMA synchronous = OFF")?;
    sql.db.execute("VACUUM INTO ?", [uri]).map(drop)
}

/// The rowid, the type and the name of a row of `sqlite_schema`.
type Listed = (i64, String, String);

fn schema_of(sql: &Sql) -> rusqlite::Result<Vec<Listed>> {
    sql.own("SELECT rowid, type, name FROM sqlite_schema")?
        .query_map([], |row| row.try_into())?
        .collect()
}

/// `VACUUM` sorts the schema by its types. But a statement that writes can read the schema, and must get the same on each copy.
fn keep_schema(copy: &Sql, schema: &[Listed]) -> rusqlite::Result<()> {
    keep_counters(copy, schema.iter().any(|it| it.2 == "sqlite_sequence"))?;
    let now: BTreeMap<_, _> =
        schema_of(copy)?.into_iter().map(|(rowid, kind, name)| ((kind, name), rowid)).collect();
    copy.db.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, false)?;
    copy.db.execute_batch(
        "BEGIN; PRAGMA writable_schema = ON; UPDATE sqlite_schema SET rowid = -rowid",
    )?;
    for (rowid, kind, name) in schema {
        let now =
            now.get(&(kind.clone(), name.clone())).ok_or(rusqlite::Error::QueryReturnedNoRows)?;
        copy.own("UPDATE sqlite_schema SET rowid = ? WHERE rowid = ?")?.execute([*rowid, -now])?;
    }
    copy.db.execute_batch("COMMIT; PRAGMA writable_schema = RESET")
}

fn has_counters(sql: &Sql) -> rusqlite::Result<bool> {
    sql.own("SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'")?.exists([])
}

/// `VACUUM` leaves out the table of AUTOINCREMENT if no other table needs it any more. But a comparison would miss it.
fn keep_counters(copy: &Sql, had_counters: bool) -> rusqlite::Result<()> {
    if !had_counters || has_counters(copy)? {
        return Ok(());
    }
    copy.db.execute_batch("CREATE TABLE outrigger_counted (id INTEGER PRIMARY KEY AUTOINCREMENT); DROP TABLE outrigger_counted")
}

/// Removes the words of deleted rows from the searches, and checks the copy: damage must not spread to the other nodes.
fn finish(
    first: Temporary,
    sync: fn(&File) -> io::Result<()>,
    schema: &[Listed],
) -> Result<Temporary, MachineError> {
    let open = |path: &Path| {
        let sql = Sql::existing(path)?;
        sql.db.execute_batch("PRAGMA synchronous = OFF; PRAGMA secure_delete = ON").map(|()| sql)
    };
    let sql = open(&first.path).map_err(failure(DOING))?;
    let (sql, copy) = if searches::forget_deleted(&sql).map_err(failure(DOING))? {
        let second = copy_rows(sql, &first.path, sync)?;
        (open(&second.path).map_err(failure(DOING))?, second)
    } else {
        (sql, first)
    };
    keep_schema(&sql, schema).map_err(failure(DOING))?;
    checksum::check_structure(&sql.db, "quick_check").map_err(failure(DOING))?;
    Ok(copy)
}
