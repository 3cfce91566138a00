//! The SQL of level 10. A leader runs each statement, and a copy without a program must get the same tables.

use super::running_once::{commit, commit_on_all, copy, results, run};
use super::*;

/// It has searches, but lacks the corrections of level 13.
const OLD_LEVEL: Level = 11;
const SEARCH: &str = "
    CREATE VIRTUAL TABLE words USING fts5(v, content = t, content_rowid = id);
    CREATE TRIGGER learn AFTER INSERT ON t BEGIN INSERT INTO words (rowid, v) VALUES (new.id, new.v); END;
    CREATE TRIGGER forget AFTER DELETE ON t BEGIN INSERT INTO words (words, rowid, v) VALUES ('delete', old.id, old.v); END;
    CREATE VIRTUAL TABLE notes USING fts5(body, tokenize = porter);
    CREATE VIRTUAL TABLE bare USING fts5(body, content = '', contentless_delete = 1);
    CREATE VIRTUAL TABLE terms USING fts5vocab(notes, row);";

struct Pair {
    leader: Node,
    copy: Node,
}

impl Pair {
    fn new(migration: &str) -> Self {
        Self::at(level::KNOWN, migration)
    }

    fn at(level: Level, migration: &str) -> Self {
        let (mut leader, copy) = (Node::new(), copy());
        leader.tables.serve(declaration(&[SCHEMA, migration])).unwrap();
        leader.tables.note_level(level);
        Self { leader, copy }
    }

    fn batch(&mut self, commands: &[Value]) -> Vec<String> {
        if self.leader.tables.level < level::FLOOR {
            return self.run_on_each_copy(commands);
        }
        let ran = run(&mut self.leader, commands);
        assert!(ran.aborted_run.is_none(), "{:?}", ran.aborted_run);
        commit_on_all([&mut self.leader, &mut self.copy], &ran);
        results(&ran)
    }

    fn run_on_each_copy(&mut self, commands: &[Value]) -> Vec<String> {
        let (leader, copy) = (&self.leader.tables, &mut self.copy.tables);
        copy.limit = leader.limit;
        copy.checked_migrations = leader.checked_migrations;
        copy.note_level(leader.level);
        copy.serve(Arc::clone(&leader.declaration)).unwrap();

        let commands: Vec<_> = commands.iter().cloned().map(call).collect();
        let results = self.leader.batch(&commands).unwrap();
        assert_eq!(self.copy.batch(&commands).unwrap(), results);
        results
    }

    fn run(&mut self, asks: &[&str]) -> String {
        self.batch(&[json!(asks)]).remove(0)
    }

    fn value(&mut self, expression: &str) -> String {
        let answer = self.run(&[&format!("SELECT {expression}")]);
        answer.strip_prefix("[[").and_then(|it| it.strip_suffix("]]")).unwrap_or(&answer).to_owned()
    }
}

/// The values are those of the shell `sqlite3`.
#[test]
fn functions_give_what_those_of_sqlite_give() {
    let mut pair = Pair::new("");
    for (call, expected) in [
        (
            "floor(-2.5), ceil(2.1), trunc(-2.9), floor(7), ceiling(' 7 '), floor('2.5')",
            "-3.0,3.0,-2.0,7,7,2.0",
        ),
        (
            "floor(NULL), floor('x'), floor('2x'), sqrt('inf'), floor(x'31')",
            "null,null,null,null,null",
        ),
        (
            "sqrt(16), pow(2, 10), mod(7, 3), mod(-7.5, 2), exp(0), sin(0), degrees(pi())",
            "4.0,1024.0,1.0,-1.5,1.0,0.0,180.0",
        ),
        ("ln(1), log(1000), log2(8), log(2, 8), atan2(0, 1)", "0.0,3.0,3.0,3.0,0.0"),
        ("sqrt(-1), ln(0), log(1, 5), acos(2), mod(1, 0)", "null,null,null,null,null"),
        (
            "'abc' REGEXP '^a.c$', 'abc' REGEXP 'B', 'Ärger' REGEXP '(?i)^ä\\w+\\b', 12 REGEXP '\\d{2}', NULL REGEXP 'a'",
            "1,0,1,1,null",
        ),
        (
            "decimal_sub('119.10', '119.00'), decimal_add('0.1', 0.2), decimal_add('-1.5', 1), decimal_add(1, NULL)",
            r#""0.10","0.3","-0.5",null"#,
        ),
        (
            "decimal_mul('19.99', 3), decimal_mul('1.50', '2.00'), decimal_mul('-0.01', '0.1'), decimal_mul(0, '1.5')",
            r#""59.97","3.00","-0.001","0""#,
        ),
        ("decimal_cmp('9.99', 100), decimal_cmp('1.0', '1'), decimal_cmp('-1', '-2')", "-1,0,1"),
        (
            "decimal('1E+2'), decimal(' -007.50'), decimal('12e-4'), decimal(0.125), decimal('2.345', 3), decimal('-99.5', 2)",
            r#""100","-7.50","0.0012","0.125","2.350","-100.0""#,
        ),
        ("decimal(0.1)", r#""0.1""#),
        (
            "decimal_exp('123.40'), decimal_exp(0), decimal_exp('-0.05'), decimal_pow2(-2)",
            r#""+1.234e+02","+0.0e+00","-5.0e-02","+2.5e-01""#,
        ),
        (
            "decimal_sum(value), count(*) FROM json_each('[\"0.10\", \"0.20\", null, 1]')",
            r#""1.30",4"#,
        ),
        ("decimal_sum(v) FROM t", "null"),
        (
            "group_concat(s) FROM (SELECT decimal_sum(value) OVER (ROWS 1 PRECEDING) AS s FROM json_each('[0.1, 0.2, 0.4]'))",
            r#""0.1,0.3,0.6""#,
        ),
        (
            "'9.99' < '100' COLLATE decimal, '1.50' = '1.5' COLLATE decimal, '-0' = '0.0' COLLATE decimal",
            "1,1,1",
        ),
    ] {
        assert_eq!(pair.value(call), expected, "{call}");
    }
}

#[test]
fn argument_that_would_take_for_ever_or_is_no_number_is_an_error() {
    let mut pair = Pair::new("");
    assert_eq!(pair.value("hex(zeroblob(100000)) || '!' REGEXP '^(0+)+$'"), "0");
    for (call, error) in [
        ("'a' REGEXP '('", "unclosed group"),
        ("'a' REGEXP '(a)\\1'", "backreferences"),
        ("'a' REGEXP '((a{100}){100}){100}'", "too large"),
        ("hex(zeroblob(1e6)) REGEXP '0.{2000}1'", "too long"),
        ("decimal_add('12,50', 1)", "no number"),
        ("decimal_sum('')", "no number"),
        ("decimal('1e999999999999999999999')", "at most 25000 digits"),
    ] {
        assert!(pair.value(call).contains(error), "{call}: {}", pair.value(call));
    }
}

#[test]
fn what_reads_may_use_what_differs_between_copies_and_what_writes_may_not() {
    let mut pair = Pair::new(SEARCH);
    for varying in [
        "sqlite_version()",
        "total_changes()",
        "datetime(0, 'unixepoch', 'localtime')",
        "(SELECT max(rootpage) FROM sqlite_schema)",
        "(SELECT count(*) FROM dbstat)",
        "(SELECT page_count FROM pragma_page_count)",
        "(SELECT data_version FROM pragma_data_version)",
        "(SELECT count(*) FROM notes_data)",
        "(SELECT max(origin) FROM bare_docsize)",
    ] {
        assert!(!pair.value(varying).contains("error"), "{varying}: {}", pair.value(varying));
        let query = pair.leader.query(&call(json!([format!("SELECT {varying}")])));
        assert!(query.starts_with("[["), "{varying}: {query}");
        // The second time, the cache of statements must not let it pass.
        for _ in 0..2 {
            let told = pair.run(&[&format!("INSERT INTO t (v) VALUES ({varying})")]);
            assert!(told.contains("writes"), "{varying}: {told}");
        }
    }
    for (read, expected) in [
        ("PRAGMA table_info(child)", r#"[[0,"parent","",0,null,0]]"#),
        ("PRAGMA foreign_keys", "[[1]]"),
        ("EXPLAIN QUERY PLAN DELETE FROM child WHERE rowid = 1", "SEARCH child"),
        ("INSERT INTO t (v) SELECT name FROM pragma_table_info('child') RETURNING v", "parent"),
        (&format!("SELECT length('{}')", ";".repeat(101)), "[[101]]"),
    ] {
        assert!(pair.run(&[read]).contains(expected), "{read}: {}", pair.run(&[read]));
    }
}

#[test]
fn what_stays_refused_says_what_to_write() {
    let mut pair = Pair::new(SEARCH);
    for (sql, advice) in [
        ("COMMIT", "SAVEPOINT"),
        ("ANALYZE", "INDEXED BY"),
        ("VACUUM", "free pages"),
        ("PRAGMA foreign_keys = OFF", "DEFERRABLE"),
        ("CREATE TEMP TABLE x (a)", "Write WITH"),
        ("CREATE VIRTUAL TABLE x USING fts5(a)", "only a migration"),
        ("DELETE FROM notes_content", "may not be modified"),
        ("SELECT \"typo\"", "single-quotes"),
        ("SELECT now()", "CURRENT_TIMESTAMP"),
        ("SELECT v::text FROM t", "CAST"),
        ("SELECT 1 FROM t WHERE v ILIKE 'a'", "LIKE unicode_lower(y)"),
        ("SELECT 1 FROM t WHERE id = 1 FOR UPDATE", "without its lock"),
        ("SELECT slug(v) FROM t", "code of an application"),
    ] {
        assert!(pair.run(&[sql]).contains(advice), "{sql}: {}", pair.run(&[sql]));
    }
}

#[test]
fn savepoint_undoes_rows_timers_and_effects_and_leaves_no_write() {
    let mut pair = Pair::new("");
    let asks = json!([
        "INSERT INTO t (v) VALUES (1)",
        "SAVEPOINT run",
        "INSERT INTO t (v) VALUES (2)",
        "savepoint \"inner\";",
        {"effect": "mail"},
        {"timer": "run", "after_ms": 5},
        "INSERT INTO child VALUES (77)",
        "ROLLBACK TRANSACTION TO SAVEPOINT RUN",
        "INSERT INTO t (v) VALUES (3)",
        "RELEASE run",
        "SELECT group_concat(v) FROM t",
    ]);
    // The first entry also has the writes that prepare the tables.
    let ran = run(&mut pair.leader, &[json!([]), asks]);
    let writes = describe_writes(&ran.runs[1].writes).unwrap();
    assert_eq!(writes["statements"].as_array().unwrap().len(), 2, "{writes}");
    commit_on_all([&mut pair.leader, &mut pair.copy], &ran);
    assert_eq!(results(&ran)[1], r#"[["1,3"]]"#);
    let agenda = pair.leader.tables.agenda();
    assert_eq!((agenda.effects, agenda.wake_at_ms), (0, None));
}

#[test]
fn wrong_savepoint_is_an_error_and_changes_nothing() {
    let mut pair = Pair::new("");
    let too_many = ["SAVEPOINT a"; 1001];
    for (asks, error) in [
        (&["SAVEPOINT a"][..], "savepoint a was never released"),
        (&["SAVEPOINT a", "ROLLBACK TO a"], "never released"),
        (&["RELEASE run"], "no such savepoint"),
        (&["ROLLBACK TO run"], "no such savepoint"),
        (&["SAVEPOINT a", "RELEASE program"], "no such savepoint"),
        (&["SAVEPOINT outrigger_a"], "belong to the node"),
        (&["RELEASE 'r''un'"], "plain name"),
        (&["SAVEPOINT a", "INSERT OR ROLLBACK INTO t (v) VALUES (1)"], "UNIQUE"),
        (&too_many, "at most 1000"),
    ] {
        let asks = [&["INSERT INTO t (v) VALUES (1)"], asks].concat();
        let told = pair.batch(&[json!(asks), json!(["SELECT count(*) FROM t"])]);
        assert!(told[0].contains(error) && told[1] == "[[0]]", "{error}: {told:?}");
    }
}

#[test]
fn last_rowid_and_changes_are_those_of_the_same_run() {
    let mut pair = Pair::new(
        "CREATE TABLE a (id INTEGER PRIMARY KEY AUTOINCREMENT, seen);
         WITH n(i) AS (VALUES (40), (41)) INSERT INTO t SELECT i, i FROM n; INSERT INTO a VALUES (1, last_insert_rowid() || ' ' || changes())",
    );
    let (both, note) = (
        "SELECT last_insert_rowid(), changes()",
        "INSERT INTO a (seen) VALUES (last_insert_rowid() || ' ' || changes()) RETURNING seen",
    );
    assert_eq!(pair.value("seen FROM a"), r#""41 2""#);
    let told = pair.batch(&[
        json!(["INSERT INTO t VALUES (7, 7)"]),
        json!([both]),
        json!(["INSERT INTO t VALUES (8, 8)", {"effect": "mail"}, "UPDATE t SET v = -v", note]),
        // The copy has not run what the savepoint has undone.
        json!(["SAVEPOINT s", "INSERT INTO t VALUES (9, 9)", "ROLLBACK TO s", "RELEASE s", note]),
        json!(["INSERT INTO t VALUES (5, 5)"]),
        // SQLite's own value does not change here.
        json!(["INSERT INTO child (rowid) VALUES (5)", "DELETE FROM child WHERE 0", both]),
        json!([
            "DELETE FROM a",
            "DELETE FROM sqlite_sequence",
            "INSERT INTO a (seen) VALUES (0) RETURNING id"
        ]),
    ]);
    assert_eq!(told[1..], ["[[0,0]]", r#"[["8 4"]]"#, r#"[["9 1"]]"#, "[]", "[[5,0]]", "[[1]]"]);

    let mut pair = Pair::new(
        "CREATE TABLE log (seen);
         CREATE TRIGGER g AFTER INSERT ON t BEGIN
             INSERT INTO child (rowid) VALUES (70), (71); INSERT INTO log VALUES (last_insert_rowid() || ' ' || changes());
         END",
    );
    let told =
        pair.run(&["INSERT INTO t VALUES (3, 3)", "SELECT seen, last_insert_rowid() FROM log"]);
    assert_eq!(told, r#"[["71 2",3]]"#);
}

#[test]
fn index_and_generated_column_can_use_dates_but_never_the_clock() {
    let schema =
        "CREATE TABLE d (id PRIMARY KEY, at, doc, day AS (date(doc ->> 'at'))) WITHOUT ROWID;
                  CREATE INDEX months ON d (strftime('%Y-%m', at)) WHERE date(at) > '2000';";
    let mut pair = Pair::new(schema);
    assert_eq!(pair.run(&["INSERT INTO d VALUES (1, datetime('now'), json_object('at', date('now'))) RETURNING day"]), r#"[["2026-01-01"]]"#);
    let plan = "EXPLAIN QUERY PLAN SELECT 1 FROM d WHERE strftime('%Y-%m', at) = '2026-01' AND date(at) > '2000'";
    assert!(pair.run(&[plan]).contains("months"));
    let snapshot = bytes(pair.leader.tables.storage.snapshot());
    for node in [&mut pair.leader, &mut pair.copy] {
        node.restore(&snapshot).unwrap();
    }
    for bad in [
        "INSERT INTO d VALUES (2, 'NOW', NULL)",
        "UPDATE OR FAIL d SET doc = '{\"at\": \"subsec\"}'",
    ] {
        assert!(pair.run(&[bad]).contains("present time"), "{bad}");
        assert_eq!(pair.run(&["catch", bad, "SELECT day FROM d"]), r#"[["2026-01-01"]]"#);
    }
    for (more, error) in [
        ("CREATE INDEX i ON t (date('now', v))", "present time"),
        ("INSERT INTO d VALUES (1, 'now', NULL)", "present time"),
        ("CREATE INDEX i ON t (v) WHERE v > CURRENT_DATE", "non-deterministic"),
        ("CREATE INDEX i ON t (v + entry_index())", "non-deterministic"),
    ] {
        let told = Node::new().tables.serve(declaration(&[SCHEMA, schema, more])).unwrap_err();
        assert!(told.to_string().contains(error), "{more}: {told}");
    }
}

/// Found by review: the node computed a date that SQLite would have skipped.
#[test]
fn date_counts_only_for_the_rows_that_reach_it() {
    let mut pair = Pair::new(
        "CREATE TABLE d (at, day AS (CASE WHEN at GLOB '[0-9]*' THEN date(at) END));
         CREATE INDEX i ON d (at, date(at ->> 'at') COLLATE nocase DESC) WHERE json_valid(at) -- Of documents",
    );
    assert_eq!(pair.run(&["INSERT INTO d VALUES ('plain text'), ('now')"]), "[]");
    assert!(
        pair.run(&["INSERT INTO d VALUES (json_object('at', 'now'))"]).contains("present time")
    );
}

/// Found by review: it had the count of the leader's last statement, so each copy differed.
#[test]
fn statement_on_the_schema_that_does_nothing_changes_no_rows() {
    let undone = ["SAVEPOINT s", "INSERT INTO t (v) VALUES (1), (2)", "ROLLBACK TO s", "RELEASE s"];
    assert_eq!(Pair::new("").run(&[&undone[..], &["DROP TABLE IF EXISTS missing"]].concat()), "[]");
}

#[test]
fn snapshot_and_comparison_take_a_schema_with_the_new_functions() {
    let mut pair = Pair::new(
        "CREATE TABLE m (price TEXT COLLATE decimal UNIQUE CHECK (price REGEXP '^[0-9.]+$'),
                         gross NOT NULL AS (decimal_mul(price, '1.19')), root NOT NULL AS (sqrt(CAST(price AS REAL))))",
    );
    pair.run(&["INSERT INTO m VALUES ('100'), ('9.99'), ('20.5')"]);
    assert!(pair.run(&["INSERT INTO m VALUES ('100.00')"]).contains("UNIQUE"));
    assert_eq!(
        pair.value("group_concat(price) FROM (SELECT price FROM m ORDER BY price)"),
        r#""9.99,20.5,100""#
    );
    let mut new = copy();
    new.restore(&bytes(pair.leader.tables.storage.snapshot())).unwrap();
    assert_eq!(new.checksum(), pair.leader.checksum());
}

#[test]
fn search_finds_its_rows_and_a_comparison_finds_a_changed_one() {
    let mut pair = Pair::new(SEARCH);
    pair.run(&[
        "INSERT INTO notes VALUES ('green teas'), ('black coffee')",
        "INSERT INTO t (v) VALUES ('red wine')",
    ]);
    let find =
        "SELECT highlight(notes, 0, '[', ']') FROM notes WHERE notes MATCH 'tea' ORDER BY rank";
    assert_eq!(pair.leader.query(&call(json!([find]))), r#"[["green [teas]"]]"#);
    assert_eq!(pair.value("v FROM words('wine')"), r#""red wine""#);
    assert_eq!(pair.value("count(*) FROM terms"), "4");
    assert!(pair.value("1 FROM notes('\"')").contains("SqlError"));

    let db = &pair.copy.tables.sql.db;
    db.set_db_config(rusqlite::config::DbConfig::SQLITE_DBCONFIG_DEFENSIVE, false).unwrap();
    db.execute("UPDATE notes_content SET c0 = 'green peas' WHERE id = 1", []).unwrap();
    assert_ne!(pair.copy.checksum(), pair.leader.checksum());
}

/// SQLite calls that damage. A node that believed it would rebuild its copy, and fail again.
#[test]
fn search_that_does_not_fit_its_content_is_an_error_of_the_statement() {
    let mut pair = Pair::new(SEARCH);
    pair.run(&["INSERT INTO words (rowid, v) VALUES (9, 'ghost')"]);
    assert!(pair.value("v FROM words('ghost')").contains("'rebuild'"));
    assert!(
        pair.leader.query(&call(json!(["SELECT v FROM words('ghost')"]))).contains("'rebuild'")
    );
    pair.run(&["INSERT INTO words (words, rowid, v) VALUES ('delete', 9, 'other')"]);
    copy().restore(&bytes(pair.leader.tables.storage.snapshot())).unwrap();
    pair.leader.tables.storage.check().unwrap();
    assert_eq!(
        pair.run(&["INSERT INTO words (words) VALUES ('rebuild')", "SELECT v FROM words('ghost')"]),
        "[]"
    );
}

/// As an operator, because a copy has no program.
fn read(node: &Node, sql: &str) -> String {
    node.query(&format!("outrigger.sql {}", json!({"sql": sql})))
}

/// The same in the way of `outrigger sql`.
fn read_by_cursor(node: &Node, sql: &str) -> String {
    node.query(&format!("outrigger.sql {}", json!({"sql": sql, "cursor": "c", "page": 0})))
}

/// Found from outside: all clusters gave the same numbers.
#[test]
fn reads_draw_new_random_numbers() {
    let mut pair = Pair::new("");
    pair.run(&[]);
    let as_query = |node: &Node, sql: &str| node.query(&call(json!([sql])));
    for way in [read, read_by_cursor, as_query] {
        for sql in ["SELECT random()", "SELECT hex(randomblob(8))"] {
            assert_ne!(way(&pair.leader, sql), way(&pair.leader, sql));
        }
    }
}

/// Found from outside: the rows of such a join told whether an answer has a given value.
#[test]
fn no_join_compares_the_stored_answers() {
    let mut pair = Pair::new("");
    pair.run(&[]);
    for way in [read, read_by_cursor] {
        for (from, is_refused) in [
            ("(SELECT 1 AS result) JOIN outrigger_keys USING (result)", true),
            ("(SELECT 1 AS result) natural JOIN main.'Outrigger_Keys'", true),
            ("(SELECT 1 AS result) NATURAL JOIN outrigger_keys\u{a0}", true),
            ("(SELECT 1 AS r) JOIN outrigger_keys ON r = result", true),
            ("(SELECT 1 AS k) JOIN outrigger_keys ON k = key", false),
            ("t JOIN t AS u USING (id)", false),
        ] {
            let told = way(&pair.leader, &format!("SELECT count(*) FROM {from}"));
            assert_eq!(told.contains("can be secret"), is_refused, "{from}: {told}");
        }
    }
}

/// Found by review: the guard took this table for a part of the virtual table `terms`.
#[test]
fn reader_cannot_write_a_table_that_is_named_like_a_part_of_a_search() {
    let mut pair = Pair::new(&format!("{SEARCH} CREATE TABLE terms_data (v)"));
    pair.run(&[]);
    let insert = "INSERT INTO terms_data VALUES (1)";
    assert!(pair.leader.query(&call(json!([insert]))).contains("a query cannot write"));
    assert!(read(&pair.leader, insert).contains("--write"));
}

#[test]
fn copy_repeats_exact_arithmetic_on_amounts() {
    let table = "CREATE TABLE m (x TEXT COLLATE decimal); INSERT INTO m VALUES ('0.10'), ('0.20')";
    let mut pair = Pair::new(table);
    let update =
        "UPDATE m SET x = (SELECT avg(x) FROM m) * 2 WHERE x - 0.1 > 0 RETURNING round(x, 2)";
    assert_eq!(pair.run(&[update]), r#"[["0.30"]]"#);
}

/// Found from outside: no table took a row.
#[test]
fn first_id_in_quotes_is_a_number_from_level_13_on() {
    let counted = "CREATE TABLE a (id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO sqlite_sequence VALUES ('a', '1000')";
    let (mut pair, other) = (Pair::at(OLD_LEVEL, counted), "INSERT INTO t (v) VALUES (1)");
    assert!(pair.run(&[other]).contains("rowid"));
    pair.leader.tables.note_level(level::KNOWN);
    assert_eq!(pair.run(&[other, "INSERT INTO a DEFAULT VALUES RETURNING id"]), "[[1001]]");
    assert!(
        pair.run(&["UPDATE sqlite_sequence SET seq = '9223372036854775807'"]).contains("rowid")
    );
}

const LOCAL: &str = "CREATE VIRTUAL TABLE local USING fts5(body, locale = 1); INSERT INTO local VALUES ('tea');
                     CREATE TABLE best (rank); CREATE VIEW scores AS SELECT rank AS score FROM local('tea');";

fn denial_of(migration: &str) -> String {
    let served = Node::new().tables.serve(declaration(&[SCHEMA, migration]));
    served.err().map_or_default(|it| it.to_string())
}

/// Found from outside: copies stored different values.
#[test]
fn what_writes_uses_no_rank_and_gives_a_locale_only_to_a_search() {
    let (mut pair, ranked) =
        (Pair::at(OLD_LEVEL, LOCAL), "INSERT INTO best SELECT rank FROM local('tea')");
    assert_eq!(pair.run(&[ranked]), "[]");
    pair.leader.tables.note_level(level::KNOWN);
    for (sql, error) in [
        (ranked, "processors"),
        ("INSERT INTO best SELECT BM25(local) FROM local('tea')", "processors"),
        ("INSERT INTO best SELECT * FROM scores", "processors"),
        (
            "DELETE FROM t WHERE id IN (SELECT rowid FROM local('tea') ORDER BY RANK LIMIT 1)",
            "processors",
        ),
        ("INSERT INTO best VALUES (FTS5_LOCALE('de', 'Tee'))", "two columns"),
        (
            "WITH c AS (SELECT fts5_locale('de', 'Tee')) INSERT INTO best SELECT * FROM c",
            "two columns",
        ),
    ] {
        assert!(pair.run(&[sql]).contains(error), "{sql}: {}", pair.run(&[sql]));
        assert!(denial_of(&[LOCAL, sql].concat()).contains(error), "{sql}");
    }
    for sql in [
        "SELECT rank, fts5_locale('de', 'Tee') IS NULL FROM local('tea') ORDER BY rank",
        "INSERT INTO local VALUES (fts5_locale('de', 'Tee'))",
        "UPDATE local SET body = fts5_locale('de', c.v) FROM (SELECT 'tea' AS v) AS c",
        "INSERT INTO local (local, rank) VALUES ('integrity-check', 1)",
        "UPDATE best SET rank = rank + 1",
        "DELETE FROM local",
    ] {
        assert!(pair.run(&[sql]).starts_with('['), "{sql}: {}", pair.run(&[sql]));
    }
}

#[test]
fn trigger_that_uses_a_rank_goes_on_working_and_a_new_one_is_refused() {
    let trigger = |event, body| format!("{LOCAL} CREATE TRIGGER g {event} BEGIN {body}; END");
    let ranked = "INSERT INTO best SELECT rank FROM local('tea') ORDER BY rank";
    let mut pair = Pair::at(OLD_LEVEL, "");
    pair.leader.tables.checked_migrations = CheckedMigrations::ByLevel;
    pair.leader
        .tables
        .serve(declaration(&[SCHEMA, &trigger("AFTER INSERT ON t", ranked)]))
        .unwrap();
    pair.run(&[]);
    pair.leader.tables.note_level(level::KNOWN);
    assert_eq!(pair.run(&["INSERT INTO t (v) VALUES (1)", "SELECT count(*) FROM best"]), "[[1]]");
    for (event, body, is_refused) in [
        ("AFTER INSERT ON t", ranked, true),
        ("BEFORE UPDATE OF v ON t", "INSERT INTO best SELECT * FROM scores", true),
        ("INSTEAD OF DELETE ON scores", "INSERT INTO best VALUES (fts5_locale('de', 'Tee'))", true),
        ("AFTER INSERT ON best", "INSERT INTO local VALUES (fts5_locale('de', new.rank))", false),
    ] {
        let reason = denial_of(&trigger(event, body));
        assert_eq!(reason.contains("in a trigger of"), is_refused, "{body}: {reason}");
    }
}

/// Found from outside: the snapshot had also counted the rows that the program had left out.
#[test]
fn restored_search_has_the_same_ranks() {
    for (options, more) in [
        (", columnsize = 0", "INSERT INTO t (v) VALUES (NULL), (NULL)"),
        ("", "INSERT INTO s (rowid, v) VALUES (8, NULL), (9, '')"),
        (", columnsize = 0", ""),
    ] {
        let mut pair = Pair::new(&format!(
            "CREATE VIRTUAL TABLE s USING fts5(v, content = t, content_rowid = id{options});
             INSERT INTO t (v) VALUES ('green tea'), ('milk'), ('water'), ('wine'); INSERT INTO s (s) VALUES ('rebuild'); {more}"
        ));
        pair.run(&[]);
        let (mut restored, ranks) = (copy(), "SELECT rowid, rank FROM s('milk')");
        restored.restore(&bytes(pair.leader.tables.storage.snapshot())).unwrap();
        assert_eq!(read(&restored, ranks), read(&pair.leader, ranks), "{options}: {more}");
    }
}

/// The snapshot failed, and the tables then counted as damaged.
#[test]
fn search_that_has_forgotten_more_than_it_has_learned_gets_into_a_snapshot() {
    let mut pair = Pair::new(SEARCH);
    let forget = "INSERT INTO words (words, rowid, v) VALUES ('delete', 1, 'tea milk')";
    pair.batch(&[json!(["catch", forget, {"effect": "mail"}])]);

    for node in [&pair.leader, &pair.copy] {
        let mut restored = copy();
        restored.restore(&bytes(node.tables.storage.snapshot())).unwrap();
        assert_eq!(restored.checksum(), node.checksum());
    }
}

fn any_ask() -> impl Strategy<Value = Vec<Value>> {
    let asks = [
        "INSERT INTO t (v) VALUES ('a# b@')",
        "DELETE FROM t WHERE id = #",
        "INSERT INTO notes VALUES ('a# b@'), ('c@') RETURNING rowid",
        "REPLACE INTO notes (rowid, body) VALUES (#, 'd@ ' || last_insert_rowid() || ' ' || changes())",
        "UPDATE notes SET body = body || ' e' WHERE notes MATCH 'b@'",
        "DELETE FROM notes WHERE rowid = #",
        "REPLACE INTO bare (rowid, body) VALUES (#, 'a@')",
        "DELETE FROM bare WHERE rowid = #",
        "INSERT INTO words (words, rowid, v) VALUES ('delete', #, 'a# b@')",
        "INSERT INTO words (rowid, v) VALUES (#, 'b@')",
        "INSERT INTO words (words) VALUES ('rebuild')",
        "INSERT INTO notes (notes) VALUES ('optimize')",
        "INSERT OR IGNORE INTO t (v) SELECT 'row ' || rowid FROM notes('a# OR c@')",
        "UPDATE child SET parent = NULL WHERE (SELECT count(*) FROM words('b@')) > 0",
        "SELECT count(*) FROM notes('b@')",
    ];
    (prop::sample::select(asks.to_vec()), 1..5_u8, 1..4_u8, 0..10_u8).prop_map(
        |(ask, id, word, way)| {
            let ask = json!(ask.replace('#', &id.to_string()).replace('@', &word.to_string()));
            match way {
                0 => vec![json!("SAVEPOINT s"), ask, json!("ROLLBACK TO s"), json!("RELEASE s")],
                1 => vec![ask, json!({"effect": "mail"})],
                2 => vec![ask, json!("raise")],
                _ => vec![ask],
            }
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// The leader has a savepoint for each run, and the copy has none. So FTS5 writes at other moments.
    #[test]
    fn copies_of_a_search_stay_equal(batches in prop::collection::vec(prop::collection::vec(prop::collection::vec(any_ask(), 1..5), 1..6), 1..6)) {
        let mut pair = Pair::new(SEARCH);
        for batch in batches {
            let commands: Vec<_> = batch.iter().map(|it| json!([vec![json!("catch")], it.concat()].concat())).collect();
            let ran = run(&mut pair.leader, &commands);
            prop_assert_eq!((commit(&mut pair.leader, &ran), commit(&mut pair.copy, &ran)), (None, None));
            prop_assert_eq!(pair.leader.checksum(), pair.copy.checksum());
            let ranks = "SELECT rowid, rank FROM notes('a1 OR c2')";
            prop_assert_eq!(read(&pair.leader, ranks), read(&pair.copy, ranks));
        }
        copy().restore(&bytes(pair.copy.tables.storage.snapshot())).unwrap();
    }

    #[test]
    fn collation_and_arithmetic_agree_with_integers(all in prop::collection::vec((-2000..2000_i64, 0..4_u32, any::<bool>()), 2..12)) {
        let db = Connection::open_in_memory().unwrap();
        functions::add_pure(&db).unwrap();
        let number = |&(units, scale, has_exponent): &(i64, u32, bool)| {
            let (sign, size, step) = (if units < 0 { "-" } else { "" }, units.abs(), 10_i64.pow(scale));
            let plain = format!("{sign}{}.{:0width$}", size / step, size % step, width = scale as usize);
            (if has_exponent { format!("{units}e-{scale}") } else { plain }, units * 1000 / step)
        };
        for pair in all.windows(2) {
            let ((x, i), (y, j)) = (number(&pair[0]), number(&pair[1]));
            let select = "SELECT (?1 > ?2 COLLATE decimal) - (?1 < ?2 COLLATE decimal), decimal_cmp(?1, ?2), \
                          CAST(decimal_mul(decimal_sub(?1, ?2), 1000) AS INTEGER), CAST(decimal_mul(decimal_mul(?1, ?2), '1e6') AS INTEGER)";
            let found: (i64, i64, i64, i64) = db.query_one(select, [x, y], |row| row.try_into()).unwrap();
            prop_assert_eq!(found, ((i - j).signum(), (i - j).signum(), i - j, i * j));
        }
    }
}
