//! Files go into empty tables, through a leader and a copy.

mod of_postgres;
mod values;

use std::fs;
use std::path::PathBuf;

use clap::Parser;
use protocol::tables::edits::{Edit, Step};

use super::editing::Pair;
use super::*;
use crate::tables::sources::{Choices, Files, ImportTrial, SourceError};

const SHOP: &str = r#"
    CREATE TABLE customers (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL UNIQUE ON CONFLICT IGNORE, note TEXT,
        favourite REFERENCES "order lines", token DEFAULT (hex(randomblob(4))), upper_name AS (upper(name)));
    CREATE TABLE "order lines" (id INTEGER PRIMARY KEY, customer INTEGER REFERENCES customers ON DELETE CASCADE,
        price TEXT COLLATE decimal CHECK ("order lines".price >= 0), placed DATETIME, scan BLOB);
    CREATE INDEX by_day ON "order lines" (date(placed)) WHERE price > 0;
    CREATE TABLE tags (tag TEXT PRIMARY KEY) WITHOUT ROWID;
    CREATE TABLE audit (what);
    CREATE VIRTUAL TABLE names USING fts5(name, content = customers, content_rowid = id);
    CREATE VIRTUAL TABLE notes USING fts5(text);
    CREATE TRIGGER note AFTER INSERT ON customers BEGIN INSERT INTO audit VALUES (new.name); END;"#;
const CUSTOMERS: &str = "SELECT id, name, note FROM customers";

#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    choices: Choices,
}

impl Pair {
    fn file(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.leader.directory.path().join(name);
        fs::write(&path, content).unwrap();
        path
    }

    fn open(&self, paths: &[PathBuf], flags: &[&str]) -> Result<Files, SourceError> {
        let select = "SELECT sql FROM sqlite_schema JOIN pragma_table_list it USING (name) \
                      WHERE it.type <> 'shadow' AND name NOT GLOB 'outrigger_*' AND name NOT GLOB 'sqlite_*' \
                      UNION ALL SELECT sql FROM sqlite_schema WHERE type = 'trigger'";
        let creates: Vec<[String; 1]> = serde_json::from_str(&self.rows(select)).unwrap();
        let choices = Flags::parse_from([&["import"], flags].concat()).choices;
        let work = tempfile::tempdir_in(&self.leader.directory).unwrap().keep();
        Files::open(paths, creates.as_flattened(), &choices, &work)
    }

    fn steps(&self, paths: &[PathBuf]) -> Vec<Step> {
        let mut steps = Vec::new();
        let mut keep = |step, _| {
            steps.push(step);
            Ok(())
        };
        self.open(paths, &[]).unwrap().send(&mut keep).unwrap();
        steps
    }

    /// Returns the error, or nothing. A dry run must say the same.
    fn import(&mut self, paths: &[PathBuf], flags: &[&str]) -> String {
        let mut trial = ImportTrial::open(&self.save("body")).unwrap();
        let tried = self.open(paths, flags).and_then(|it| it.send(&mut |step, _| trial.take(step)));
        self.import = (self.import.0 + 1, 0);
        let done = self
            .open(paths, flags)
            .and_then(|it| it.send(&mut |step, _| self.step(step).map(drop)));
        self.step(Step::Abandon).unwrap();
        assert_eq!(
            self.rows("SELECT name FROM sqlite_schema WHERE name GLOB '*outrigger_stage*'"),
            "[]"
        );
        assert_eq!(self.rows("PRAGMA integrity_check"), r#"[["ok"]]"#);
        let [tried, done] = [tried, done].map(|it| it.err().map_or_default(|it| it.to_string()));
        assert_eq!(tried, done);
        done
    }

    fn import_csv(&mut self, table: &str, content: impl AsRef<[u8]>, flags: &[&str]) -> String {
        self.import(&[self.file(&format!("{table}.csv"), content)], flags)
    }
}

#[test]
fn search_gets_no_row_that_its_triggers_keep_out() {
    let fill = "INSERT INTO s (rowid, body) SELECT new.id, new.body";
    let import = |content: &str, trigger: &str| {
        let mut pair = Pair::with(&format!(
            "CREATE TABLE posts (id INTEGER PRIMARY KEY, body TEXT, public INTEGER);
             CREATE VIEW shown AS SELECT * FROM posts WHERE public;
             CREATE VIRTUAL TABLE s USING fts5(body, content = {content}, content_rowid = id);
             CREATE TRIGGER learn AFTER {trigger}; END;
             CREATE TRIGGER edit AFTER UPDATE ON posts WHEN new.body <> old.body BEGIN {fill}; END"
        ));
        let said = pair.import_csv("posts", "id,body,public\n1,tea,1\n2,tea,0\n", &[]);
        (said.contains("content = THAT_VIEW"), pair.rows("SELECT rowid FROM s('tea')"))
    };

    let with_condition = format!("INSERT ON posts WHEN new.public BEGIN {fill}");
    for trigger in [
        &with_condition,
        &format!("INSERT ON main.\"Posts\" BEGIN {fill} WHERE new.public"),
        &format!("UPDATE OF public ON posts BEGIN {fill}"),
    ] {
        assert_eq!(import("posts", trigger), (true, "[]".to_owned()), "{trigger}");
    }
    assert_eq!(import("shown", &with_condition), (false, "[[1]]".to_owned()));
    assert_eq!(
        import("posts", &format!("INSERT ON posts BEGIN {fill}")),
        (false, "[[1],[2]]".to_owned())
    );
}

#[test]
fn search_that_a_trigger_fills_stays_empty_only_on_request() {
    let schema = "CREATE TABLE posts (body TEXT); CREATE TABLE other (body TEXT); CREATE VIRTUAL TABLE s USING fts5(body);
                  CREATE TRIGGER learn AFTER INSERT ON posts BEGIN INSERT INTO s VALUES (new.body); END";
    let (mut pair, rows) = (Pair::with(schema), "body\ntea\n");
    assert_eq!(pair.import_csv("other", rows, &[]), "");
    let said = pair.import_csv("posts", rows, &[]);
    assert!(said.contains("Add --without s,"), "{said}");
    assert_eq!(pair.import_csv("posts", rows, &["--without=s"]), "");

    let mut pair = Pair::with(schema);
    assert_eq!(pair.import(&[pair.file("posts.csv", rows), pair.file("s.csv", rows)], &[]), "");
}

#[test]
fn database_with_a_circle_keeps_its_values_rowids_and_counters_and_fires_no_trigger() {
    let mut pair = Pair::with(SHOP);
    let schema = "SELECT name, sql FROM sqlite_schema WHERE tbl_name NOT GLOB 'outrigger_*'";
    let (file, before) = (pair.file("old.db", ""), pair.rows(schema));
    let rows = r#"
        CREATE TABLE Customers (ID INTEGER PRIMARY KEY AUTOINCREMENT, name, favourite); CREATE TABLE audit (what); CREATE TABLE tags (tag);
        CREATE TABLE "order lines" (id, customer, price, scan); CREATE TABLE alembic_version AS SELECT 1; CREATE VIRTUAL TABLE notes USING fts5(text);
        INSERT INTO customers VALUES (1, 'ann', 7), (50, 'gone', NULL); DELETE FROM customers WHERE id = 50;
        INSERT INTO "order lines" VALUES (7, 1, '9.90', zeroblob(3000000)); INSERT INTO tags VALUES ('a');
        INSERT INTO audit (rowid, what) VALUES (9, 1.5); INSERT INTO notes (rowid, text) VALUES (4, 'green tea');"#;
    Connection::open(&file).unwrap().execute_batch(rows).unwrap();
    assert_eq!(pair.import(std::slice::from_ref(&file), &[]), "");

    let all = r#"SELECT upper_name, length(token), price, length(scan), (SELECT rowid FROM names('ann')), (SELECT rowid FROM notes('tea')),
                 (SELECT group_concat(rowid || ' ' || what) FROM audit), tag FROM customers, "order lines", tags"#;
    assert_eq!(pair.rows(all), r#"[["ANN",8,"9.90",3000000,1,4,"9 1.5","a"]]"#);
    assert_eq!(pair.rows(schema), before);
    assert_eq!(
        pair.write("INSERT INTO customers (name) VALUES ('bob') RETURNING id")["rows"],
        json!([[51]])
    );
    assert!(
        pair.import(&[file], &[])
            .contains("these have rows: audit, customers, notes, order lines, tags")
    );
}

#[test]
fn rows_are_invisible_until_the_last_step_and_a_repeated_step_changes_nothing() {
    let mut pair = Pair::with(SHOP);
    pair.write("INSERT INTO customers (id, name) VALUES (1, 'ann'), (2, 'bob')");
    let steps = pair.steps(&[pair.file("order_lines.csv", "id,customer\n1,1\n2,2\n")]);
    let count = r#"SELECT count(*) FROM "order lines""#;
    for (number, step) in (0..).zip(&steps) {
        assert_eq!(pair.rows(count), "[[0]]");
        let [first, again] = [(); 2]
            .map(|()| pair.edit(&Edit::Import { id: 1, number, step: step.clone() }).unwrap());
        assert_eq!(first, again);
        if number == 1 {
            // A cascade must not reach the rows that wait.
            pair.command(&call(json!([
                "DELETE FROM customers WHERE id = 2",
                "INSERT INTO customers (id, name) VALUES (2, 'bob')"
            ])));
        }
    }
    assert_eq!(pair.rows(count), "[[2]]");
    assert_eq!(
        pair.edit(&Edit::Import { id: 1, number: 9, step: Step::Abandon }).unwrap(),
        json!([]),
        "it has ended"
    );
}

#[test]
fn import_ends_if_a_command_fills_its_table_or_a_migration_runs_or_it_was_idle_and_another_begins()
{
    let mut pair = Pair::with(SHOP);
    let steps = pair.steps(&[pair.file("tags.csv", "tag\na\n")]);
    let begin = |pair: &mut Pair, id| {
        pair.import = (id, 0);
        steps[..2]
            .iter()
            .try_for_each(|it| pair.step(it.clone()).map(drop))
            .map_err(|it| it.to_string())
    };
    let finish = |pair: &mut Pair, id| {
        pair.edit(&Edit::Import { id, number: 2, step: Step::Finish }).map_err(|it| it.to_string())
    };
    begin(&mut pair, 1).unwrap();
    assert!(begin(&mut pair, 2).unwrap_err().contains("another import"));
    pair.leader.time_ms += import::IDLE_MS;
    begin(&mut pair, 2).unwrap();
    assert!(finish(&mut pair, 1).unwrap_err().contains("has dropped"));
    pair.write("INSERT INTO tags VALUES ('b')");
    assert!(finish(&mut pair, 2).unwrap_err().contains("these have rows: tags"));
    pair.leader
        .tables
        .serve(declaration(&[SHOP, "DELETE FROM tags; ALTER TABLE tags ADD more"]))
        .unwrap();
    assert!(finish(&mut pair, 2).unwrap_err().contains("a migration has run"));
    begin(&mut pair, 3).and_then(|()| finish(&mut pair, 3)).unwrap();
    assert_eq!(pair.rows("SELECT * FROM tags"), r#"[["a",null]]"#);
}

#[test]
fn leader_whose_last_step_does_not_count_has_its_empty_tables_again() {
    let mut pair = Pair::with(SHOP);
    let steps = pair.steps(&[pair.file("customers.csv", "name\nann\n")]);
    steps[..2].iter().for_each(|it| drop(pair.step(it.clone()).unwrap()));
    let mut entry = Entry::with_event(&Event::default(), NOON_MS);
    entry.command = Edit::Import { id: 1, number: 2, step: Step::Finish }.encode();
    let options = RunOptions {
        rules: &Script,
        given_up: &[],
        budget: Duration::MAX,
        free_bytes: None,
        elapsed: &Duration::default,
        records_changes: false,
    };
    let mut later = Entry::with_command(call(json!([
        "INSERT INTO customers (name) VALUES ('bob')",
        "SELECT count(*) FROM customers"
    ])));
    later.header.time_ms = NOON_MS;
    let ran = pair.leader.tables.run_once(options, &[entry, later]).unwrap().0;
    assert_eq!(text(&ran.runs[1].result()), "[[2]]");
    assert_eq!(text(&pair.command(&call(json!([CUSTOMERS])))), "[]");
    pair.step(Step::Finish).unwrap();
    assert_eq!(text(&pair.command(&call(json!([CUSTOMERS])))), r#"[[1,"ann",null]]"#);
}

#[test]
fn csv_as_spreadsheets_save_it_gives_the_rows_of_a_clean_file() {
    let clean = "id,name,note\n1,Zoë,\"a,\"\"b\"\"\nc\"\n2,'=1+1,\n";
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    let mut pair = Pair::with(SHOP);
    for file in [
        clean.into(),
        format!("\u{feff}{}", clean.trim_end()).into(),
        utf16(&format!("\u{feff}{clean}")),
        utf16(clean),
        "id, \"name\", note\n1, Zoë, \"a,\"\"b\"\"\nc\"\n2, =1+1, \n".into(),
        "id,name,note\r1,Zoë,\"a,\"\"b\"\"\nc\"\r2,'=1+1,\r".into(),
        "sep=;\r\nOur customers, by name;;\r\n;;\r\n ID ;NAME;Note;\r\n1;Zoë;\"a,\"\"b\"\"\nc\";\r\n\r\n;;;\r\n 2 ;=1+1;;\r\n".into(),
        "\"note\"\t\"name\"\t\"id\"\n\"a,\"\"b\"\"\nc\"\t\"Zoë\"\t\"1\"\n\"\"\t\"'=1+1\"\t\"2\"\n".into(),
    ] {
        assert_eq!(pair.import_csv("Customers", &file, &["--apostrophes=remove"]), "", "{}", String::from_utf8_lossy(&file));
        assert_eq!(pair.rows(CUSTOMERS), r#"[[1,"Zoë","a,\"b\"\nc"],[2,"=1+1",null]]"#);
        pair.write("DELETE FROM customers");
    }
    assert_eq!(
        pair.import_csv(
            "x",
            "name,note,age\n,\"\",1\nb,\\N,2\n",
            &["--table=customers", "--without=customers.age", r"--null=\N"]
        ),
        ""
    );
    assert_eq!(pair.rows(CUSTOMERS), r#"[[3,"",""],[4,"b",null]]"#);
}

/// Read as Windows-1252, this name was stored as "£ódŸ".
#[test]
fn code_page_is_named_and_never_guessed() {
    let file = b"id,name\n1,\xa3\xf3d\x9f\n";
    let mut pair = Pair::with(SHOP);

    let error = pair.import_csv("customers", file, &[]);
    assert!(error.contains("line 2") && error.contains("--encoding windows-1252"), "{error}");

    assert_eq!(pair.import_csv("customers", file, &["--encoding=windows-1250"]), "");
    assert_eq!(pair.rows(CUSTOMERS), r#"[[1,"Łódź",null]]"#);
}

/// SQLite judges: an import takes the rows that `INSERT` takes, and its check finds each of them in each index.
#[test]
fn keys_in_each_spelling_hold_although_their_indexes_are_built_last() {
    let contents = [
        "a,b\nx,1\ny,2\n",
        "a,b\nx,1\nx,2\n",
        "a,b\nx,1\nX,1\n",
        "a,b\nx,1\nx,1\n",
        "a,b\n-,1\n-,2\n",
    ];
    for definition in [
        "(a TEXT PRIMARY KEY DESC ON CONFLICT ABORT, b INT)",
        "(a TEXT CONSTRAINT \"unique\" PRIMARY /* ( */ KEY, b INT DEFAULT 'UNIQUE') STRICT",
        "(a TEXT, b INT, CONSTRAINT k PRIMARY KEY (b DESC, (a) COLLATE NOCASE)) STRICT",
        "(a TEXT COLLATE NOCASE UNIQUE REFERENCES u (a), b INT CHECK (b > 0), UNIQUE (b, a) ON CONFLICT FAIL)",
        "(a TEXT, b INTEGER PRIMARY KEY DESC, c AS (lower(a)) UNIQUE)",
        "(a TEXT, b INTEGER, PRIMARY KEY (b DESC) UNIQUE (a))",
        "(a TEXT UNIQUE, b INT, PRIMARY KEY (a DESC)) WITHOUT ROWID; CREATE UNIQUE INDEX i ON u (b)",
        "(a TEXT, b INT); CREATE UNIQUE INDEX i ON u (lower(a)); CREATE INDEX j ON u (b DESC, a)",
        "(a TEXT, b INT); CREATE UNIQUE INDEX i ON u (a) WHERE b = 1",
    ] {
        let create = format!("CREATE TABLE u {definition}");
        let mut pair = Pair::with(&create);
        for content in contents {
            let judge = Connection::open_in_memory().unwrap();
            judge.execute_batch(&create).unwrap();
            let fits = content.lines().skip(1).map(|it| it.split_once(',').unwrap()).all(|row| {
                judge.execute("INSERT INTO u (a, b) VALUES (nullif(?, '-'), ?)", row).is_ok()
            });
            let said = pair.import_csv("u", content, &["--null=-"]);
            assert_eq!(said.is_empty(), fits, "{definition} {content:?}: {said}");
            assert!(fits || said.contains("line ") || said.contains("Several rows"), "{said}");
            assert_eq!(pair.rows("SELECT count(*) FROM u"), if fits { "[[2]]" } else { "[[0]]" });
            pair.write("DELETE FROM u");
        }
    }
}

#[test]
fn bad_csv_names_its_line_and_its_cause_and_writes_nothing() {
    let mut pair = Pair::with(SHOP);
    for (table, content, error) in [
        (
            "customers",
            &b"id,name\n1,\"a\nb\"\n\n2,\"a\nb\"\n"[..],
            "UNIQUE constraint failed: customers.name. Several rows have 'a\nb'",
        ),
        (
            "customers",
            b"id,name\n1,\"a\nb\"\n\n1,c\n",
            "line 5: UNIQUE constraint failed: customers.id",
        ),
        ("customers", b"id,name\r\n1,a\r\n2,\"b", "line 3: a quote is not closed"),
        ("customers", b"id,name\n1,a\n2", "line 3: the row has 1 of 2 cells"),
        ("customers", b"id,name\n1,a,b\n", "line 2: the header has no name for cell 3"),
        ("customers", b"id,nmae\n1,a\n", "line 1: the table customers has no column \"nmae\""),
        ("customers", b"id,name,Name\n", "twice"),
        ("customers", b"1,a\n", "needs a header"),
        ("customers", b"name\n\xc3\xab\n\xc3", "line 3: this is not valid UTF-8"),
        ("customers", b"id,name\n9223372036854775807,a\n", "rowid"),
        ("customers", b"id,name\nn/a,a\n", "line 2: \"n/a\" in the column id is no number"),
        ("customers", b"name,favourite\na,7\n", "favourite = 7, but order lines has no such row"),
        ("customers", b"id,name\n1.000,a\n", "can mean two numbers"),
        ("customers", b"PK\x03\x04", "workbook"),
        ("customers", b"", "empty"),
        ("nothing", b"a\n", "Add --table"),
        ("order lines", b"price\n-1\n", "line 2: CHECK constraint failed"),
        (
            "order lines",
            b"id;price\n1;2\n2;1.234\n",
            "line 3: \"1.234\" in the column price can mean two numbers",
        ),
        (
            "order lines",
            b"placed\n01/02/2024\n",
            "line 2: \"01/02/2024\" in the column placed can mean two dates",
        ),
    ] {
        let said = pair.import_csv(table, content, &[]);
        assert!(said.contains(error), "{said}");
    }
    assert!(
        pair.import_csv("customers", "name,note\na,b\n", &["--without=customers.noet"])
            .contains("no such table")
    );
    let files = [
        pair.file("old.sql", "INSERT INTO tags VALUES ('a');"),
        pair.file("list.csv", "name\na\n"),
    ];
    assert!(pair.import(&files, &["--table=customers"]).contains("would also leave out"));
    assert_eq!(pair.rows(CUSTOMERS), "[]");
    assert!(
        pair.import_csv("order lines", "price,placed\n1,now\n", &["--dates=text"])
            .contains("line 2")
    );
    assert_eq!(
        pair.import_csv(
            "order lines",
            "price;placed;scan\n1.234;01/02/2024;\\x00ff\n",
            &["--decimal=comma", "--dates=dmy"]
        ),
        ""
    );
    assert_eq!(
        pair.rows(r#"SELECT price, placed, hex(scan) FROM "order lines""#),
        r#"[["1234","2024-02-01 00:00:00","00FF"]]"#
    );
}

#[test]
fn dump_is_imported_unless_it_is_cut_and_writes_no_other_file() {
    let mut pair = Pair::with(SHOP);
    let long = "x;\n".repeat(500_000);
    let dump = format!(
        "PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCREATE TABLE tags (tag);\nINSERT INTO tags VALUES('{long}');\nINSERT INTO audit VALUES(2);\nCOMMIT;\n"
    );
    let attached = pair.leader.directory.path().join("attached");
    for (bad, error) in [
        (dump.replace("COMMIT;", ""), "does not end with COMMIT"),
        (dump[..dump.len() / 2].to_owned(), "line 4: the dump ends within a statement"),
        (
            dump.replace("COMMIT;", "ROLLBACK; -- due to errors"),
            "line 500006: the dump has a ROLLBACK",
        ),
        (dump.replace("tags", "other"), "--without other"),
        (format!("ATTACH '{}' AS it;", attached.display()), "too many attached"),
    ] {
        let said = pair.import(&[pair.file("bad.sql", bad)], &[]);
        assert!(said.contains(error), "{said}");
    }
    assert!(!attached.exists());
    assert_eq!(pair.import(&[pair.file("dump", dump)], &[]), "");
    assert_eq!(pair.rows("SELECT length(tag), what FROM tags, audit"), "[[1500000,2]]");
}

#[test]
fn file_that_is_cut_or_still_being_written_is_refused() {
    let mut pair = Pair::with(SHOP);
    let file = pair.file("old.db", "");
    Connection::open(&file)
        .unwrap()
        .execute_batch("CREATE TABLE audit AS SELECT zeroblob(99999) AS what")
        .unwrap();
    let whole = fs::read(&file).unwrap();
    for missing in [100, 4096] {
        let said = pair.import(&[pair.file("old.db", &whole[..whole.len() - missing])], &[]);
        assert!(said.contains("cut or still being copied"), "{said}");
    }
    let files = pair.open(&[pair.file("tags.csv", "tag\na\n")], &[]).unwrap();
    pair.file("tags.csv", "tag\na\nb\n");
    let said = files.send(&mut |step, _| pair.step(step).map(drop)).unwrap_err().to_string();
    assert!(said.contains("has changed while it was read"), "{said}");
    assert_eq!(pair.rows("SELECT * FROM tags"), "[]");
}

#[test]
fn step_that_does_not_fit_on_the_disk_is_refused() {
    let indexes: Vec<_> = (0..20).map(|it| format!("CREATE INDEX i{it} ON wide (v);")).collect();
    let mut pair = Pair::with(&format!("CREATE TABLE wide (v TEXT); {}", indexes.concat()));
    let steps = pair.steps(&[pair.file("wide.csv", format!("v\n{}\n", "x".repeat(2 << 20)))]);
    pair.free_bytes = Some(0);
    let said = steps.into_iter().find_map(|it| pair.step(it).err()).unwrap().to_string();
    assert!(said.starts_with("no room"), "{said}");
}

#[test]
fn default_that_asks_the_connection_is_the_same_on_each_copy() {
    let mut pair = Pair::with("CREATE TABLE t (v, previous DEFAULT (last_insert_rowid()))");
    let steps = pair.steps(&[pair.file("t.csv", "v\n7\n8\n")]);
    for step in steps {
        pair.copy
            .tables
            .sql
            .db
            .execute_batch(
                "CREATE TEMP TABLE IF NOT EXISTS x (v); INSERT INTO x VALUES (1), (2), (3)",
            )
            .unwrap();
        pair.step(step).unwrap();
    }
    assert_eq!(pair.rows("SELECT * FROM t"), "[[7,0],[8,1]]");
}
