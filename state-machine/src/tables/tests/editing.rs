//! The scripts, streamed reads and purges of operators. [`Pair`] also serves the tests of imports.

use std::fs;
use std::path::PathBuf;

use protocol::internal::{LAST_PAGE, MORE_PAGES};
use protocol::tables::edits::{Edit, Step};

use super::running_once::copy;
use super::*;
use crate::machine::EntryKind;
use crate::tables::sources::SourceError;

/// A leader, and a copy without a program that repeats all its writes.
pub(super) struct Pair {
    pub(super) leader: Node,
    pub(super) copy: Node,
    pub(super) free_bytes: Option<u64>,
    /// The import that [`Self::step`] continues, and its next step.
    pub(super) import: (i64, u32),
}

impl Pair {
    pub(super) fn with(schema: &str) -> Self {
        let [mut leader, copy] = [(); 2].map(|()| copy());
        leader.tables.limit = Duration::from_mins(1);
        leader.tables.serve(declaration(&[schema])).unwrap();
        let mut pair = Self { leader, copy, free_bytes: None, import: (1, 0) };
        pair.command(&call(json!([])));
        pair
    }

    fn entry(&mut self, mut entry: Entry) -> CommandResult {
        entry.header.time_ms = self.leader.time_ms;
        let mut given_up = Vec::new();
        let ran = loop {
            let options = RunOptions {
                rules: &Script,
                given_up: &given_up,
                budget: Duration::MAX,
                free_bytes: self.free_bytes,
                elapsed: &Duration::default,
                records_changes: false,
            };
            let mut ran =
                self.leader.tables.run_once(options, std::slice::from_ref(&entry)).unwrap().0;
            let Some(aborted_run) = ran.aborted_run.take() else { break ran };
            assert!(given_up.is_empty(), "{aborted_run:?}");
            given_up.push(aborted_run);
        };
        let (index, writes) = (ran.last_index, ran.runs[0].writes.clone());
        let writes = vec![EntryWrites { index, writes, may_differ: false }];
        let repetition = Repetition {
            first_index: index,
            last_index: index,
            last_term: 1,
            level: level::KNOWN,
            writes,
        };
        for node in [&mut self.leader, &mut self.copy] {
            assert_eq!(node.tables.repeat(&repetition).unwrap().differs_at, None);
        }
        assert_eq!(self.leader.checksum(), self.copy.checksum());
        ran.runs[0].result()
    }

    pub(super) fn command(&mut self, command: &str) -> CommandResult {
        self.entry(Entry::with_command(command.to_owned()))
    }

    /// Returns the result, or the reason of a refusal.
    pub(super) fn edit(&mut self, edit: &Edit) -> Result<Value, SourceError> {
        let mut entry = Entry::with_command(edit.encode());
        entry.header.kind = EntryKind::Skip;
        let result = self.entry(entry);
        let json: Value = serde_json::from_str(&text(&result)).unwrap();
        match result {
            CommandResult::Done(_) => Ok(json),
            CommandResult::Refused(_) | CommandResult::Skipped => {
                Err(SourceError::Refused(json["detail"].as_str().unwrap().to_owned()))
            }
        }
    }

    pub(super) fn step(&mut self, step: Step) -> Result<Value, SourceError> {
        let (id, number) = self.import;
        self.import.1 += 1;
        self.edit(&Edit::Import { id, number, step })
    }

    pub(super) fn write(&mut self, script: &str) -> Value {
        self.edit(&Edit::Sql { script: script.to_owned(), is_dry: false }).unwrap()
    }

    /// Returns the rows that the copy has, as JSON.
    pub(super) fn rows(&self, select: &str) -> String {
        let answer = self.copy.query(&format!("outrigger.sql {}", json!({ "sql": select })));
        serde_json::from_str::<Value>(&answer).unwrap().get("rows").expect(&answer).to_string()
    }

    /// Writes the body of a snapshot to a file.
    pub(super) fn save(&self, name: &str) -> PathBuf {
        let path = self.leader.directory.path().join(name);
        fs::write(&path, bytes(self.copy.tables.storage.snapshot())).unwrap();
        path
    }
}

fn has(bytes: &[u8], word: &str) -> bool {
    bytes.windows(word.len()).any(|it| it == word.as_bytes())
}

#[test]
fn script_is_one_transaction_and_a_dry_run_changes_nothing() {
    let mut pair = Pair::with(SCHEMA);
    let script = "\u{feff}BEGIN;\r\nINSERT INTO t (v) VALUES ('a;'), (2) RETURNING id;\r\n-- ;\r\nINSERT INTO child VALUES (1);\r\nCOMMIT;\r\n";
    let result = pair.write(script);
    assert_eq!((&result["changes"], &result["rows"]), (&json!(3), &json!([[1], [2]])));
    let mut edit = |script: &str, is_dry| {
        pair.edit(&Edit::Sql { script: script.to_owned(), is_dry }).map_err(|it| it.to_string())
    };
    let tried = edit("DELETE FROM t", true).unwrap();
    assert_eq!((&tried["changes"], &tried["tables"]), (&json!(2), &json!(["child", "t"])));
    for (script, error) in [
        ("DELETE FROM child;\n\nINSERT INTO t (v) VALUES (2)", "line 3: UNIQUE"),
        ("INSERT INTO child VALUES (9)", "FOREIGN KEY"),
        ("BEGIN; DELETE FROM t;", "may be cut"),
        ("DELETE FROM t; ROLLBACK", "one transaction"),
        ("DELETE FROM t\0 WHERE id = 1", "NUL"),
        ("-- nothing", "no statement"),
    ] {
        for is_dry in [false, true] {
            assert!(edit(script, is_dry).unwrap_err().contains(error), "{script}");
        }
    }
    assert_eq!(pair.rows("SELECT count(*), (SELECT count(*) FROM child) FROM t"), "[[2,1]]");
}

#[test]
fn client_cannot_send_an_edit_as_a_command() {
    let mut pair = Pair::with(SCHEMA);
    let edit =
        Edit::Sql { script: "INSERT INTO t (v) VALUES (1)".to_owned(), is_dry: false }.encode();
    assert!(matches!(pair.entry(Entry::with_command(edit)), CommandResult::Refused(_)));
    assert_eq!(pair.rows("SELECT count(*) FROM t"), "[[0]]");
}

#[test]
fn cursor_reads_one_moment_while_commands_go_on_and_repeats_its_last_page() {
    let mut pair = Pair::with(SCHEMA);
    pair.write("WITH n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT 3000) INSERT INTO t SELECT i, printf('%01000d', i) FROM n");
    let page = |pair: &Pair, cursor: &str, sql: &str, page: Option<u64>| {
        pair.copy.query(&format!(
            "outrigger.sql {}",
            json!({ "sql": sql, "cursor": cursor, "page": page })
        ))
    };
    let mut pages =
        vec![page(&pair, "a", "SELECT * FROM t; SELECT count(*) FROM t; SELECT x", Some(0))];
    pair.write("DELETE FROM t");
    while pages[pages.len() - 1].as_bytes()[0] == MORE_PAGES {
        let [first, again] = [(); 2].map(|()| page(&pair, "a", "", Some(pages.len() as u64)));
        assert_eq!(first, again);
        pages.push(first);
    }
    let all: String = pages.iter().map(|it| &it[1..]).collect();
    let lines: Vec<_> = all.lines().collect();
    assert_eq!((lines.len(), lines[3002]), (3004, "[3000]"));
    assert!(lines[3003].starts_with(r#"{"error":"line 1: no such column: x"#), "{}", lines[3003]);
    assert!(page(&pair, "a", "", Some(1)).contains("has ended this read"));
    assert!(page(&pair, "unknown", "", Some(1)).contains("has ended this read"));
    for sql in [
        "DELETE FROM t",
        "SELECT result FROM outrigger_keys",
        "COMMIT",
        "VACUUM INTO 'x'",
        "ATTACH 'x' AS y",
    ] {
        let answer = page(&pair, "b", sql, Some(0));
        assert!(
            answer.as_bytes()[0] == LAST_PAGE && answer.contains(r#"{"error":"#),
            "{sql}: {answer}"
        );
    }
}

const SEARCHES: &str = r#"
    CREATE TABLE people (name TEXT PRIMARY KEY CHECK (name <> "nobody"), note);
    CREATE TABLE loose (v);
    CREATE TABLE counted (id INTEGER PRIMARY KEY AUTOINCREMENT); DROP TABLE counted;
    CREATE VIRTUAL TABLE own USING fts5(name);
    CREATE VIRTUAL TABLE outer_ USING fts5(name, content = people);
    CREATE VIRTUAL TABLE bare USING fts5(name, content = '', contentless_delete = 1);
    CREATE TRIGGER learn AFTER INSERT ON people BEGIN
        INSERT INTO own (rowid, name) VALUES (new.rowid, new.name);
        INSERT INTO outer_ (rowid, name) VALUES (new.rowid, new.name);
        INSERT INTO bare (rowid, name) VALUES (new.rowid, new.name);
    END;
    CREATE TRIGGER forget AFTER DELETE ON people BEGIN
        DELETE FROM own WHERE rowid = old.rowid;
        INSERT INTO outer_ (outer_, rowid, name) VALUES ('delete', old.rowid, old.name);
        DELETE FROM bare WHERE rowid = old.rowid;
    END;
    INSERT INTO loose VALUES ('zzseed'), (2);"#;

fn with_erased_person() -> Pair {
    let mut pair = Pair::with(SEARCHES);
    pair.write("INSERT INTO people VALUES ('zzsecret', printf('%.99999c', 'x') || 'zznote')");
    pair.write("INSERT INTO people VALUES ('ann', 1)");
    pair.write("DELETE FROM people WHERE name <> 'ann'; DELETE FROM loose WHERE v <> 2");
    pair
}

const FOUND: &str = "SELECT rowid FROM own('ann') UNION ALL SELECT rowid FROM outer_('ann') UNION ALL SELECT rowid FROM bare('ann') \
                     UNION ALL SELECT rowid FROM loose";

#[test]
fn snapshot_has_its_moment_with_all_rowids_and_nothing_deleted() {
    let mut pair = with_erased_person();
    let (before, snapshot) = (pair.copy.checksum(), pair.copy.tables.storage.snapshot());
    drop(pair.copy.tables.storage.snapshot());
    pair.write("INSERT INTO people VALUES ('zzlater', 1)");
    let snapshot = bytes(snapshot);
    for gone in ["zzsecret", "zznote", "zzlater", "xxxxxxxx"] {
        assert!(!has(&snapshot, gone), "{gone}");
    }
    pair.copy.restore(&snapshot).unwrap();
    assert_eq!((pair.copy.checksum(), &*pair.rows(FOUND)), (before, "[[2],[2],[2],[2]]"));
}

#[test]
fn purge_leaves_no_deleted_value_and_a_command_with_a_key_still_runs_once() {
    let mut pair = with_erased_person();
    let keyed = |asks, key: &str| format!("{} {}", call(asks), json!({ "key": key }));
    let done = keyed(json!(["INSERT INTO loose VALUES (3) RETURNING 'zzanswer'"]), "zzkey");
    let refused = keyed(json!(["SELECT zzcolumn"]), "other");
    assert!(
        text(&pair.command(&done)).contains("zzanswer")
            && text(&pair.command(&refused)).contains("zzcolumn")
    );
    fs::write(pair.copy.directory.path().join("differed.sqlite"), "zzaside").unwrap();

    assert_eq!(pair.edit(&Edit::Purge { rest: None }).unwrap(), Value::Null);
    pair.copy.tables.purge().unwrap().unwrap();
    for file in fs::read_dir(pair.copy.directory.path()).unwrap().map(|it| it.unwrap().path()) {
        let bytes = fs::read(&file).unwrap();
        for gone in ["zzsecret", "zznote", "zzanswer", "zzkey", "zzcolumn", "zzseed", "zzaside"] {
            assert!(!has(&bytes, gone), "{gone} in {}", file.display());
        }
    }
    // A second purge must not hash the hashes.
    pair.edit(&Edit::Purge { rest: None }).unwrap();
    assert_eq!(pair.command(&done), CommandResult::Skipped);
    assert_eq!(
        text(&pair.command(&refused)),
        r#"{"detail":"an operator has purged the reason","error":"SqlError"}"#
    );
    assert!(text(&pair.command(&keyed(json!([]), "zzkey"))).contains("KeyReused"));
    assert_eq!(pair.rows(FOUND), "[[2],[2],[2],[2],[3]]");
    pair.leader.tables.serve(declaration(&[SEARCHES])).unwrap();
}

/// Found by a review: FTS5 drops the marks of deleted words only when it merges into its highest level.
#[test]
fn search_without_content_loses_its_deleted_words_after_earlier_purges() {
    let mut pair = Pair::with("CREATE VIRTUAL TABLE bare USING fts5(text, content = '')");
    let add = |rows: u32| {
        format!(
            "WITH n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT {rows}) INSERT INTO bare SELECT 'w' || i FROM n"
        )
    };
    for rows in [1, 1, 1, 2000, 2, 5000, 1] {
        pair.write(&add(rows));
        pair.write("INSERT INTO bare (rowid, text) VALUES (0, 'zzsecret')");
        pair.write("INSERT INTO bare (bare, rowid, text) VALUES ('delete', 0, 'zzsecret')");
        pair.copy.tables.purge().unwrap().unwrap();
        assert!(!has(&bytes(pair.copy.tables.storage.snapshot()), "zzsecret"), "{rows}");
    }
    assert_eq!(pair.rows("SELECT count(*) FROM bare('w1')"), "[[7]]");
    pair.write("INSERT INTO bare (bare) VALUES ('integrity-check')");
}

/// Found by a review: `VACUUM` moves the indexes behind the tables.
#[test]
fn purged_copy_lists_the_schema_in_the_order_of_the_leader() {
    let mut pair = Pair::with(
        "CREATE TABLE a (v); CREATE INDEX i ON a (v); CREATE VIEW w AS SELECT 1; CREATE TABLE b (v)",
    );
    pair.copy.tables.purge().unwrap().unwrap();
    pair.write("INSERT INTO b SELECT group_concat(name) FROM sqlite_schema WHERE length(name) = 1");
    assert_eq!(pair.rows("SELECT v FROM b"), r#"[["a,i,w,b"]]"#);
}

#[test]
fn restore_takes_back_that_the_tables_are_purged() {
    let mut pair = Pair::with(SCHEMA);
    let old = bytes(pair.copy.tables.storage.snapshot());
    assert!(!pair.copy.tables.storage.is_purged);
    pair.copy.tables.purge().unwrap().unwrap();
    assert!(pair.copy.tables.storage.is_purged);
    pair.copy.restore(&old).unwrap();
    assert!(!pair.copy.tables.storage.is_purged);
}

/// Found by a review: these searches have stopped all snapshots, or a purge has indexed further rows.
#[test]
fn search_of_a_view_that_fails_or_with_a_short_option_is_copied_as_it_is() {
    let mut pair = Pair::with(
        "CREATE TABLE docs (a); INSERT INTO docs VALUES ('tea'), ('tea'); CREATE TABLE sizes (n);
         CREATE VIEW some AS SELECT rowid AS id, a FROM docs LIMIT (SELECT n FROM sizes);
         CREATE VIRTUAL TABLE failing USING fts5(a, content = some, content_rowid = id);
         CREATE VIRTUAL TABLE bare USING fts5(a, cont = ''); CREATE VIRTUAL TABLE part USING fts5(a, CONTEN = docs);",
    );
    let all = ["failing", "bare", "part"];
    pair.write(&all.map(|it| format!("INSERT INTO {it} (rowid, a) VALUES (1, 'tea');")).concat());
    pair.copy.tables.purge().unwrap().unwrap();
    assert_eq!(all.map(|it| pair.rows(&format!("SELECT rowid FROM {it}('tea')"))), ["[[1]]"; 3]);
}
