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
            &["--times=rfc3339"],
            json!([UUID, "2024-03-02 04:00:00.000000Z", "07:00:00", "1 day 00:00:01"]),
        ),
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
        ["'-5 off", "-1E-7", {"base64": "AP8="}, {"int": "9007199254740993"}],
        [null, null, null, null], ["", null, null, null], [" ", null, null, null]
    ]);
    for (name, content) in [("t.csv", csv), ("t.jsonl", lines), ("t", lines)] {
        assert_eq!(pair.import(&[pair.file(name, content)], &[]), "");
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
fn apostrophe_stays_in_a_file_that_another_tool_has_written() {
    let mut pair = Pair::with("CREATE TABLE t (note TEXT)");
    for (csv, flags) in
        [("note\n'-5 off\n+49 30\n", &[][..]), ("note\n'-5 off\n", &["--apostrophes=keep"])]
    {
        assert_eq!(pair.import_csv("t", csv, flags), "");
        assert_eq!(pair.rows("SELECT * FROM t LIMIT 1"), r#"[["'-5 off"]]"#);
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
