//! Each value is stored as the program will look for it. Trials with files of other tools have found these cases.

use super::*;

/// As the dialect writes the table of a model.
pub(super) const MODEL: &str = "CREATE TABLE users (\n\tid CHAR(32) NOT NULL, \n\tseen DATETIME, \n\twake TIME, \n\t\
                                pause DATETIME, \n\tis_active BOOLEAN, \n\ttags JSON, \n\tPRIMARY KEY (id)\n)";
pub(super) const UUID: &str = "11111111-2222-4333-8444-55555555555a";

#[test]
fn csv_of_postgresql_gets_the_spelling_of_its_table() {
    let plain = "CREATE TABLE plain (id TEXT PRIMARY KEY, seen TEXT, wake TIME, pause TEXT, is_active INTEGER, tags JSON)";
    let mut pair = Pair::with(&format!("{MODEL}; {plain}"));
    let csv = format!(
        "id,seen,wake,pause,is_active,tags\n{UUID},2024-03-02 05:00:00+01,07:00:00,1 day 00:00:01,t,\"{{a,\"\"b c\"\"}}\"\n"
    );
    for (table, flags, expected) in [
        (
            "users",
            &[][..],
            json!([
                UUID.replace('-', ""),
                "2024-03-02 04:00:00.000000",
                "07:00:00.000000",
                "1970-01-02 00:00:01.000000"
            ]),
        ),
        ("plain", &[], json!([UUID, "2024-03-02 04:00:00", "07:00:00", "1 day 00:00:01"])),
        (
            "plain",
            &["--dates=text"],
            json!([UUID, "2024-03-02 05:00:00+01", "07:00:00", "1 day 00:00:01"]),
        ),
    ] {
        assert_eq!(pair.import_csv(table, &csv, flags), "");
        let select = format!(
            "SELECT id, seen, wake, pause FROM {table} WHERE is_active = 1 AND tags ->> 1 = 'b c'"
        );
        assert_eq!(pair.rows(&select), json!([expected]).to_string());
        pair.write(&format!("DELETE FROM {table}"));
    }
    for (csv, error) in [
        (
            "id,tags\na,\"{1,2}\"\n",
            "line 2: \"{1,2}\" in the column tags is an array of PostgreSQL",
        ),
        ("id,tags\na,tea\n", "is no JSON"),
        ("id,tags\na,123456789012345678901\n", "would become a number"),
        ("id,seen\na,1706781600\n", "is no date"),
        ("id,seen\na,02:00:00\nb,2024-01-01\n", "line 2"),
        ("id,wake\na,24:00:00\n", "no time of day"),
        ("id,seen\n\"a \\\"b\\\" c\",\n", "line 2: a cell goes on after its closing quote"),
        ("id\tseen\n\"Blue\" Monday\t\n", "line 2: a cell goes on after its closing quote"),
    ] {
        let said = pair.import_csv("users", csv, &[]);
        assert!(said.contains(error), "{said}");
    }
}

#[test]
fn own_csv_and_json_lines_come_back_equal() {
    let mut pair =
        Pair::with("CREATE TABLE t (note TEXT, price TEXT COLLATE decimal, body BYTEA, n INTEGER)");
    let csv = "note,price,body,n\n''-5 off,'-1E-7,\\x00ff,9007199254740993\n,,,\n\"\",,,\n ,,,\n";
    let lines = r#"{"note":"'-5 off","price":"-1E-7","body":{"base64":"AP8="},"n":9007199254740993}
        {"note":null,"price":null,"body":null,"n":null}
        {"note":"","price":null,"body":null,"n":null}
        {"n":null,"note":" ","price":null,"body":null}"#;
    let rows = json!([
        ["'-5 off", "-0.0000001", {"base64": "AP8="}, {"int": "9007199254740993"}],
        [null, null, null, null], ["", null, null, null], [" ", null, null, null]
    ]);
    for (name, content) in [("t.csv", csv), ("t.jsonl", lines), ("t", lines)] {
        assert_eq!(pair.import(&[pair.file(name, content)], &["--apostrophes=remove"]), "");
        assert_eq!(pair.rows("SELECT * FROM t"), rows.to_string());
        pair.write("DELETE FROM t");
    }
    for (content, error) in [
        (&lines[..100], "line 2: this is no object of JSON"),
        ("{\"n\":1}\n{\"note\":\"a\"}\n", "line 2: each row needs the names of the first row"),
        ("{\"n\":9223372036854775808}\n", "must fit into 64 bits"),
    ] {
        let said = pair.import(&[pair.file("t.jsonl", content)], &[]);
        assert!(said.contains(error), "{said}");
    }
}

#[test]
fn apostrophe_before_a_formula_needs_a_decision_unless_it_guards_a_number() {
    let mut pair = Pair::with("CREATE TABLE t (note TEXT, price TEXT COLLATE decimal)");
    for csv in ["note\n'-5 off\n", "note\n'-5 off\n+49 30\n"] {
        let said = pair.import_csv("t", csv, &[]);
        assert!(said.contains("line 2: a cell begins with an apostrophe"), "{said}");
    }
    for (csv, flags, expected) in [
        ("note\n'-5 off\n", &["--apostrophes=keep"][..], json!(["'-5 off", null])),
        ("note\n'-5 off\n", &["--apostrophes=remove"], json!(["-5 off", null])),
        ("note,price\n'tis,'-1E-7\n", &[], json!(["'tis", "-0.0000001"])),
    ] {
        assert_eq!(pair.import_csv("t", csv, flags), "");
        assert_eq!(pair.rows("SELECT * FROM t"), json!([expected]).to_string());
        pair.write("DELETE FROM t");
    }
}

#[test]
fn database_may_have_its_own_collation_but_no_value_beyond_a_row() {
    let mut pair = Pair::with("CREATE TABLE t (note)");
    let files = [pair.file("old.db", "")];
    let old = Connection::open(&files[0]).unwrap();
    old.create_collation("LOCALIZED", str::cmp).unwrap();
    let schema = "CREATE TABLE t (note, more); CREATE INDEX i ON t (note COLLATE LOCALIZED)";
    old.execute_batch(&format!("{schema}; INSERT INTO t VALUES ('a', 1), (zeroblob(9000000), 2)"))
        .unwrap();
    let said = pair.import(&files, &["--without=t.more"]);
    assert!(said.contains("table t, row 2: a row has at most 8 MiB"), "{said}");
    old.execute_batch("DELETE FROM t WHERE more = 2").unwrap();
    assert_eq!(pair.import(&files, &["--without=t.more"]), "");
}

#[test]
fn table_that_only_looks_like_that_of_a_model_needs_a_decision_on_its_spelling() {
    let mut pair = Pair::with(
        "CREATE TABLE t (\n    id INTEGER,\n    at DATETIME,\n    wake TIME,\n    PRIMARY KEY (id)\n);
         CREATE TABLE marked (id INTEGER, at /* model: DateTime */ DATETIME, wake TIME)",
    );
    for csv in ["at\n2024-03-01 23:30:00\n", "wake\n07:00:00\n"] {
        let said = pair.import_csv("t", csv, &[]);
        assert!(said.contains("line 2") && said.contains("Add --times sqlalchemy"), "{said}");
    }
    for (table, flags, digits) in [
        ("t", &["--times=sqlite"][..], ""),
        ("t", &["--times=sqlalchemy"], ".000000"),
        ("marked", &[], ".000000"),
    ] {
        assert_eq!(pair.import_csv(table, "at,wake\n2024-03-01 23:30:00,07:00:00\n", flags), "");
        let expected =
            json!([[format!("2024-03-01 23:30:00{digits}"), format!("07:00:00{digits}")]]);
        assert_eq!(pair.rows(&format!("SELECT at, wake FROM {table}")), expected.to_string());
        pair.write(&format!("DELETE FROM {table}"));
    }
    assert_eq!(pair.import_csv("t", "id,at\n1,\n", &[]), "");
}

#[test]
fn value_of_csv_or_json_lines_keeps_its_digits_and_its_type_or_is_refused() {
    let mut pair = Pair::with("CREATE TABLE t (n REAL, code LABEL, note TEXT, doc JSON)");
    for (name, content, error) in [
        ("t.csv", "n\n12345678901234567.89\n", "would lose digits"),
        ("t.csv", "n\n9007199254740993\n", "would lose digits"),
        ("t.jsonl", r#"{"n":9007199254740993}"#, "would lose digits"),
        ("t.csv", "note\na\n\nb\n", "line 3: in a file with one column"),
        ("t.csv", "note\na\n\n", "line 3: in a file with one column"),
        ("t.csv", "n\n1e999\n", "would lose digits"),
        ("t.csv", "n\n1e-999\n", "would lose digits"),
        ("t.csv", "code\n007\n", "would become a number"),
        ("t.csv", "note\n\"a\" \"b\"\n", "goes on after its closing quote"),
        ("t.jsonl", r#"{"n":12345678901234567.89}"#, "would lose digits"),
        ("t.jsonl", r#"{"doc":"tea"}"#, "is no JSON"),
    ] {
        let said = pair.import(&[pair.file(name, content)], &[]);
        assert!(said.contains(error), "{content}: {said}");
    }
    for (name, content) in [
        ("t.csv", "n,code,note,doc\n0.10000000000000001,7,1.10,true\n"),
        ("t.jsonl", r#"{"n":0.100,"code":7,"note":1.10,"doc":true}"#),
    ] {
        assert_eq!(pair.import(&[pair.file(name, content)], &[]), "");
        assert_eq!(pair.rows("SELECT * FROM t"), r#"[[0.1,7,"1.10","true"]]"#);
        pair.write("DELETE FROM t");
    }
}

#[test]
fn amount_of_any_file_gets_the_scale_of_its_column_and_must_be_a_number() {
    let mut pair = Pair::with(
        "CREATE TABLE fees (id INTEGER PRIMARY KEY, net NUMERIC(8, 2), rate NUMERIC DEFAULT 0.190,
                            tax NUMERIC(8, 2) AS (net * rate) STORED CHECK (tax <= net / 2)) STRICT;
         CREATE INDEX by_gross ON fees (net + tax) WHERE net * 2 > 0.1",
    );
    for (name, content, expected) in [
        ("fees.csv", "id,net\n1,1.005\n", r#"[["1.01","0.190","0.19"]]"#),
        ("fees.jsonl", r#"{"id": 1, "net": 5, "rate": "1e-1"}"#, r#"[["5.00","0.1","0.50"]]"#),
        (
            "fees.sql",
            "CREATE TABLE fees (id, net REAL, rate REAL); INSERT INTO fees VALUES (1, 19.99, 0.1 + 0.2);",
            r#"[["19.99","0.3","6.00"]]"#,
        ),
    ] {
        assert_eq!(pair.import(&[pair.file(name, content)], &[]), "", "{name}");
        assert_eq!(pair.rows("SELECT net, rate, tax FROM fees WHERE net + tax > 0"), expected);
        pair.write("DELETE FROM fees");
    }

    let word = pair.import(&[pair.file("fees.jsonl", r#"{"id": 1, "net": "1,000.50"}"#)], &[]);
    assert!(word.contains(r#"line 1: "1,000.50" in the column net is no amount"#), "{word}");
    let check = pair.import(&[pair.file("fees.csv", "id,net,rate\n1,1,0.6\n")], &[]);
    assert!(check.contains("tax <= net / 2"), "{check}");
}
