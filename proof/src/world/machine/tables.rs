//! The key-value store as a program with tables. The node's part is the real one, on real files.
//!
//! A command writes before it is refused or raises an exception, so the node must undo that. Some
//! commands set a timer. A later version has more migrations, and each depends on its entry.
//!
//! A run on the leader alone has *luck*, a random number. It decides whether the run fails, and shows in all that it leaves.

use std::fs;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use protocol::kv::command::{Command, decode_value};
use protocol::machine::CommandResult;
use protocol::machine::entries::{Entry, EntryKind};
use protocol::machine::versions::Version;
use protocol::tables::{Refusal, SQL_QUERY};
use serde_json::{Value, json};
use state_machine::kv::{Kv, MemoryEngine};
use state_machine::machine::Machine as _;
use tempfile::TempDir;

use super::{Called, workflow};
use crate::kv_program::refuses;

const MIGRATIONS: [&str; 3] = [
    "CREATE TABLE pairs (key TEXT PRIMARY KEY, value TEXT NOT NULL);
     CREATE TABLE timers (entry INTEGER PRIMARY KEY, key TEXT, fired INTEGER NOT NULL DEFAULT 0)",
    "ALTER TABLE pairs ADD COLUMN moved INTEGER; UPDATE pairs SET moved = entry_index()",
    "CREATE TABLE past AS SELECT key, value, random() AS luck FROM pairs",
];
/// Joins the first migration. The column `dice` must be equal on all copies.
const OF_LUCK: &str = "; CREATE TABLE lucks (entry INTEGER PRIMARY KEY, luck INTEGER, dice INTEGER DEFAULT (random()));
                       CREATE TABLE tried (id INTEGER PRIMARY KEY, times INTEGER CHECK (times >= 0));
                       CREATE TABLE imported (id INTEGER PRIMARY KEY, dice INTEGER UNIQUE DEFAULT (random()));
                       INSERT INTO tried VALUES (1, 0), (2, 0)";
const DATABASE: &str = "tables/tables.sqlite";
const WAL: &str = "tables/tables.sqlite-wal";
/// SQLite has not moved a part of a shorter WAL into the database.
const UNCHECKPOINTED_BYTES: usize = 4_000 * 4_096;

/// Returns the query that counts the timers that have not fired exactly once. One at which the program has
/// died twice must not have fired.
pub fn wrong_timers() -> Bytes {
    let failed = "SELECT args ->> 'entry' FROM outrigger_work WHERE error NOT NULL AND args ->> 'entry' NOT NULL";
    let sql = format!("SELECT count(*) FROM timers WHERE fired != (entry NOT IN ({failed}))");
    format!("{SQL_QUERY} {}", json!({ "sql": sql })).into()
}

/// Returns the query for each entry with its luck.
pub fn lucks() -> Bytes {
    format!(r#"{SQL_QUERY} {{"sql": "SELECT entry, luck FROM lucks ORDER BY entry"}}"#).into()
}

/// Whether a command has got this refusal by its luck, or by a fault of its program.
pub fn is_bad_luck(refusal: &[u8]) -> bool {
    Refusal::parse(refusal).is_none_or(|it| it.error == "ConstraintFailed")
}

/// Wraps a command or a query of the store.
pub fn invocation(command: &Bytes) -> Bytes {
    format!(r#"kv {{"command": "{}"}}"#, BASE64_STANDARD.encode(command)).into()
}

/// Wraps the commands among these entries.
pub fn invocations(entries: &[Entry]) -> Vec<Entry> {
    let wrap = |entry: &Entry| match entry.header.kind {
        EntryKind::Command => Entry { command: invocation(&entry.command), ..entry.clone() },
        EntryKind::Skip => entry.clone(),
    };
    entries.iter().map(wrap).collect()
}

/// Returns the answer of the store. The result of an edit stays as it is.
pub fn unwrapped(result: CommandResult) -> CommandResult {
    let CommandResult::Done(json) = result else { return result };
    let value: Value = serde_json::from_slice(&json).expect("a result is JSON");
    CommandResult::Done(if value.is_string() { decoded(&value) } else { json })
}

fn decoded(text: &Value) -> Bytes {
    BASE64_STANDARD.decode(text.as_str().expect("it is text")).expect("it is Base64").into()
}

/// The program. It runs from the beginning for each reply, and stops at the first open request.
pub struct TablesProgram {
    version: Version,
    run: Value,
    replies: Vec<Value>,
    /// Whether it has the tables for luck, and the luck of this run.
    runs_once: bool,
    luck: Option<u64>,
}

impl TablesProgram {
    pub fn new(version: Version, runs_once: bool) -> Self {
        Self { version, run: Value::Null, replies: Vec::new(), runs_once, luck: None }
    }

    /// Takes a message of the node. If it begins a run, that has this luck.
    pub fn hear(&mut self, line: &[u8], luck: Option<u64>) {
        let message: Value = serde_json::from_slice(line).expect("the node sends JSON");
        if message["op"].is_null() {
            let is_meant = self.luck.is_some()
                && message["error"]["detail"].as_str().is_some_and(|it| it.contains("times"))
                || message["error"]["kind"] == "NoWorkflow";
            assert!(message["error"].is_null() || is_meant, "a statement fails: {message}");
            self.replies.push(message);
        } else {
            (self.run, self.replies, self.luck) = (message, Vec::new(), luck);
        }
    }

    /// Returns the entry of the running command.
    pub fn command(&self) -> Option<u64> {
        self.run["index"].as_u64().filter(|_| self.run["kind"] == "command")
    }

    /// Returns the call that has just begun. The replay of a workflow is none, because a proof replays paused ones too.
    pub fn called(&self) -> Option<Called> {
        (self.replies.is_empty() && self.run["kind"] != "workflow").then_some(())?;
        let (entry, name) = (self.run["index"].as_u64()?, self.run["name"].as_str()?.to_owned());
        Some(Called { entry, name, version: self.version })
    }

    pub fn answer(&self) -> Value {
        if self.run["op"] != "hello" {
            return self.rules().unwrap_or_else(|ask| json!({ "ask": ask }));
        }
        let known = (1..=self.version.0).zip(MIGRATIONS);
        let more = |name| {
            if name == 1 && self.runs_once {
                format!("{OF_LUCK}; {}", workflow::TABLE)
            } else {
                String::new()
            }
        };
        let migration = |(name, sql): (u64, &str)| json!({"name": name.to_string(), "sql": sql.to_owned() + &more(name)});
        let migrations: Vec<_> = known.map(migration).collect();
        let tables =
            json!({"migrations": migrations, "commands": {"kv": {}}, "queries": {"kv": {}}});
        json!({"name": "kv", "can": ["tables"], "tables": tables})
    }

    /// The error is the next request.
    fn rules(&self) -> Result<Value, Value> {
        let (mut replies, args) = (self.replies.iter(), &self.run["args"]);
        let mut ask = |request: Value| replies.next().ok_or(request);
        let sql = |text: &str, values: Value| json!({"sql": text, "values": values});
        if self.run["kind"] == "timer" {
            ask(sql(
                "UPDATE timers SET fired = fired + 1 WHERE entry = ?",
                json!([args["entry"]]),
            ))?;
            return Ok(json!({ "value": null }));
        }
        if self.run["kind"] == "workflow" {
            return Ok(json!({ "value": workflow::replay(&self.run) }));
        }
        if let Some(column) = self.run["name"].as_str().filter(|_| self.run["kind"] == "step") {
            ask(sql(
                &format!("UPDATE flows SET {column} = {column} + 1 WHERE entry = ?"),
                json!([args["entry"]]),
            ))?;
            return Ok(json!({ "value": null }));
        }
        if self.run["kind"] == "outcome" {
            ask(sql("UPDATE lucks SET dice = random() WHERE entry = ?", json!([args["entry"]])))?;
            return Ok(json!({ "value": null }));
        }
        let command = decoded(&args["command"]);
        let key = key_of(&command);
        let name = String::from_utf8_lossy(&key);
        let stored =
            &ask(sql("SELECT value FROM pairs WHERE key = ?", json!([name])))?["rows"][0][0];
        let mut store = Kv::new(MemoryEngine::new());
        if !stored.is_null() {
            execute(
                &mut store,
                encoded(&Command::Put { key: key.clone(), value: decoded(stored) }),
            );
        }
        let get = encoded(&Command::Get { key: key.clone() });
        let read = |store: &Kv<MemoryEngine>| done(store.query(&get).expect("memory can be read"));
        let Some(entry) = self.command() else {
            return Ok(json!({ "value": BASE64_STANDARD.encode(read(&store)) }));
        };
        let mut result = execute(&mut store, command).to_vec();
        ask(match decode_value(&read(&store)).expect("an answer to GET") {
            Some(value) => sql(
                "REPLACE INTO pairs (key, value) VALUES (?, ?)",
                json!([name, BASE64_STANDARD.encode(value)]),
            ),
            None => sql("DELETE FROM pairs WHERE key = ?", json!([name])),
        })?;
        if entry % 11 == 0 {
            ask(sql("INSERT INTO timers (entry, key) VALUES (?, ?)", json!([entry, name])))?;
            ask(json!({"timer": "tick", "after_ms": entry % 3_000, "args": {"entry": entry}}))?;
        }
        if let Some(luck) = self.luck {
            ask(sql("INSERT INTO lucks (entry, luck) VALUES (?, ?)", json!([entry, luck])))?;
            result.extend(luck.to_be_bytes());
            let fails = "SET times = iif(id = 1, times + 1, -1)";
            match luck % 40 {
                0 => return Ok(json!({ "error": "KeyError" })),
                // The first ends the transaction of the whole batch, and the second keeps a row.
                1 => ask(sql(&format!("UPDATE OR ROLLBACK tried {fails}"), json!([]))).map(drop)?,
                2 => ask(sql(&format!("UPDATE OR FAIL tried {fails}"), json!([]))).map(drop)?,
                3..=6 => ask(json!({"effect": "mail", "args": {"entry": entry, "luck": luck}, "then": "sent"})).map(drop)?,
                7 if luck % 4_000 < 40 => {
                    let long = json!(["x".repeat(1_100_000)]);
                    ask(sql("UPDATE tried SET times = times + length(?) WHERE id = 1", long))?;
                }
                8..=10 => {
                    ask(sql("INSERT INTO flows (entry) VALUES (?)", json!([entry])))?;
                    ask(json!({"start": "order", "id": entry.to_string(), "args": {"entry": entry, "luck": luck}}))?;
                }
                choice @ 11..=14 => {
                    let id = ask(sql("SELECT max(entry) FROM flows", json!([])))?["rows"][0][0].to_string();
                    ask(if choice < 13 { json!({"send": "Paid", "to": id}) } else { json!({ "cancel_workflow": id }) })?;
                }
                _ => {}
            }
        }
        Ok(if refuses(self.version.0, entry) {
            json!({ "refused": "by the rule" })
        } else {
            json!({ "value": BASE64_STANDARD.encode(result) })
        })
    }
}

#[allow(clippy::wildcard_enum_match_arm, reason = "the clients send only these")]
fn key_of(command: &Bytes) -> Bytes {
    use Command::{Append, Cas, Del, Get, Incr, Put};
    match Command::decode(command) {
        Ok(
            Put { key, .. }
            | Append { key, .. }
            | Incr { key, .. }
            | Cas { key, .. }
            | Del { key }
            | Get { key },
        ) => key,
        other => panic!("a client has sent {other:?}"),
    }
}

fn encoded(command: &Command) -> Bytes {
    command.encode().expect("keys and values are short")
}

fn execute(store: &mut Kv<MemoryEngine>, command: Bytes) -> Bytes {
    done(store.apply(&[Entry::with_command(command)]).expect("memory can be written").remove(0))
}

fn done(result: CommandResult) -> Bytes {
    let CommandResult::Done(bytes) = result else { panic!("the store answers {result:?}") };
    bytes
}

/// The directory of the tables of a machine.
pub struct TableFiles {
    directory: TempDir,
    /// This much of the WAL is durable.
    synced_bytes: usize,
}

impl TableFiles {
    /// In memory, if the system allows: real syncs would only cost time.
    pub fn new() -> Self {
        let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
        Self { directory: directory.expect("a temporary directory"), synced_bytes: 0 }
    }

    pub fn path(&self) -> PathBuf {
        self.directory.path().to_owned()
    }

    pub fn note_synced(&mut self) {
        self.synced_bytes = self
            .path()
            .join(WAL)
            .metadata()
            .map_or(0, |it| it.len().try_into().unwrap_or(usize::MAX));
    }

    /// Returns what a power cut leaves of the open files. `kept`: the share of the unsynced bytes.
    pub fn after_power_cut(&self, kept_percent: usize) -> Self {
        let (mut left, read) = (Self::new(), |name| fs::read(self.path().join(name)));
        let write = |path: &Path, bytes| fs::write(path, bytes).expect("a temporary file");
        fs::create_dir(left.path().join("tables")).expect("a temporary directory");
        if let Ok(database) = read(DATABASE) {
            write(&left.path().join(DATABASE), database);
        }
        if let Ok(mut wal) = read(WAL) {
            if wal.len() < UNCHECKPOINTED_BYTES {
                wal.truncate(
                    self.synced_bytes
                        + wal.len().saturating_sub(self.synced_bytes) * kept_percent / 100,
                );
            }
            write(&left.path().join(WAL), wal);
        }
        left.note_synced();
        left
    }
}
