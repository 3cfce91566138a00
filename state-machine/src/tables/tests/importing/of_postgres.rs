//! The output of `pg_dump`. `python/tests/test_judge_import.py` compares drawn values with a real server.

use super::values::{MODEL, UUID};
use super::*;

const TABLES: &str = "CREATE TABLE orders (id INTEGER PRIMARY KEY AUTOINCREMENT, total TEXT COLLATE decimal, at TEXT, note TEXT);
                      CREATE TABLE spent (id INTEGER PRIMARY KEY AUTOINCREMENT)";
const SCHEMA: &str = r#"--
-- PostgreSQL database dump
--
\restrict key
SET standard_conforming_strings = on;
CREATE DOMAIN public.cents AS numeric(9,2) NOT NULL;
CREATE FUNCTION public.f() RETURNS void AS $_$
INSERT INTO public.orders VALUES (8, 8, NULL, 'it''s');
$_$;
CREATE PROCEDURE public.p() LANGUAGE sql BEGIN ATOMIC
 SELECT CASE WHEN true THEN E'\';' END;
 INSERT INTO public.orders VALUES (9, 9, NULL, NULL);
END;
CREATE TABLE public.orders (
    id integer NOT NULL,
    total public.cents,
    at timestamp(3) with time zone DEFAULT now(),
    note text DEFAULT 'a,b'::text,
    CONSTRAINT positive CHECK ((total > 0))
) PARTITION BY RANGE (id);
CREATE TABLE public.orders_1 (id integer, total public.cents, at timestamp with time zone, note text);
ALTER TABLE ONLY public.orders ATTACH PARTITION public.orders_1 FOR VALUES FROM (1) TO (99);
ALTER TABLE ONLY public.orders ALTER COLUMN id SET DEFAULT nextval('public."Ids"'::regclass);
CREATE TABLE public.spent (id bigint NOT NULL);
ALTER TABLE public.spent ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (SEQUENCE NAME public.spent_id_seq START WITH 1);
CREATE TABLE public.alembic_version (version_num character varying(32));
CREATE TABLE public.users (id uuid, seen timestamp without time zone, tags integer[]);
INSERT INTO public.alembic_version VALUES ('abc');
"#;
const END: &str = "SELECT pg_catalog.setval('public.\"Ids\"', 50, true);\nSELECT pg_catalog.setval('public.spent_id_seq', 8, false);\n\
                   --\n-- PostgreSQL database dump complete\n--\n\\unrestrict key\n";
const COPY: &str = "COPY public.orders_1 (id, total, at, note) FROM stdin;\n\
                    1\t9.10\t2024-03-02 05:00:00+05:30\ta'\\t\\\\N;\\nb\n2\t0.10\t\\N\t\n\\.\n";
const INSERTS: &str = "INSERT INTO public.orders_1 OVERRIDING SYSTEM VALUE VALUES\n\
                       (1, 9.10, '2024-03-02 05:00:00+05:30', 'a''\t\\N;\nb'),\n(2, 0.10, NULL, '') ON CONFLICT DO NOTHING;\n";

fn dump(rows: &str) -> String {
    format!("{SCHEMA}{rows}{END}")
}

#[test]
fn dump_fills_the_table_of_its_partitions_and_keeps_its_sequences() {
    let user = format!(
        "INSERT INTO public.users (id, seen, tags) VALUES ('{UUID}', '0001-01-01 00:00:00', '{{1,NULL}}');\n"
    );
    for content in
        [dump(&format!("{COPY}{user}")), dump(&format!("{user}{INSERTS}")).replace('\n', "\r\n")]
    {
        let mut pair = Pair::with(&format!("{TABLES}; {MODEL}"));
        assert_eq!(pair.import(&[pair.file("dump", content)], &[]), "");
        let orders =
            json!([[1, "9.10", "2024-03-01 23:30:00", "a'\t\\N;\nb"], [2, "0.10", null, ""]]);
        assert_eq!(pair.rows("SELECT * FROM orders"), orders.to_string());
        let users = json!([[UUID.replace('-', ""), "0001-01-01 00:00:00.000000", "[1,null]"]]);
        assert_eq!(pair.rows("SELECT id, seen, tags FROM users"), users.to_string());
        assert_eq!(
            pair.rows("SELECT * FROM sqlite_sequence ORDER BY name"),
            r#"[["orders",50],["spent",7]]"#
        );
    }
}

#[test]
fn table_that_would_give_out_ids_again_is_filled_only_on_request() {
    let mut pair = Pair::with(&TABLES.replacen(" AUTOINCREMENT", "", 1));
    let files = [pair.file("dump", dump(COPY))];
    let said = pair.import(&files, &[]);
    assert!(said.contains("after 2 again") && said.ends_with("--without public.Ids"), "{said}");
    assert_eq!(pair.import(&files, &["--without=public.Ids"]), "");

    pair.write("DELETE FROM orders");
    assert_eq!(
        pair.import(&[pair.file("dump", dump(COPY).replace(", 50, true", ", 2, true"))], &[]),
        ""
    );
}

#[test]
fn only_a_text_of_fixed_length_loses_the_spaces_at_its_end() {
    let mut pair = Pair::with(&format!("{TABLES}; CREATE TABLE codes (a TEXT, b TEXT, c TEXT)"));
    let codes =
        "CREATE TABLE public.codes (a character(4), b character varying(4), c character(3)[]);
                 INSERT INTO public.codes VALUES (' DE ', 'DE ', '{\"DE \"}');\n";
    assert_eq!(pair.import(&[pair.file("dump", dump(codes))], &[]), "");
    assert_eq!(pair.rows("SELECT * FROM codes"), json!([[" DE", "DE ", r#"["DE"]"#]]).to_string());
}

#[test]
fn import_names_the_triggers_and_the_rules_of_sequences_that_it_leaves_behind() {
    let pair = Pair::with(&format!("{TABLES}; {MODEL}"));
    let notes = |content: String, flags| {
        pair.open(&[pair.file("dump", content)], flags).unwrap().notes.join("\n")
    };
    let more = "CREATE SEQUENCE public.\"Ids\" AS integer START WITH 1 INCREMENT BY 10 NO MINVALUE;
        ALTER TABLE ONLY public.spent ALTER COLUMN id SET DEFAULT nextval('public.\"Ids\"'::regclass);
        CREATE CONSTRAINT TRIGGER balanced AFTER INSERT OR UPDATE OF id ON public.spent DEFERRABLE FOR EACH ROW EXECUTE FUNCTION public.f();\n";
    let expected = [
        "has numbered orders and spent",
        "has INCREMENT BY 10",
        "the trigger balanced of public.spent",
    ];
    let found = |notes: String| expected.map(|words| notes.contains(words));

    assert_eq!(found(notes(dump(COPY), &[])), [false; 3]);
    assert_eq!(found(notes(dump(&format!("{COPY}{more}")), &[])), [true; 3]);
    assert_eq!(
        found(notes(dump(&format!("{COPY}{more}")), &["--without", "spent"])),
        [false, true, false]
    );
}

#[test]
fn bad_dump_names_its_line_and_its_cause_and_writes_nothing() {
    let mut pair = Pair::with(&format!("{TABLES}; {MODEL}"));
    let (good, audit) = (dump(COPY), "CREATE TABLE audit.orders (id integer);\n");
    for (content, error) in [
        (good.replace("9.10", "NaN"), "line 30: \"NaN\" in the column orders.total is no number"),
        (good.replace("2024-03-02 05:00:00+05:30", "infinity"), "within the years 1 to 9999"),
        (good.replace("2024-03-02", "0001-01-01"), "within the years 1 to 9999"),
        (good.replace("total public.cents", "total money"), "has the type money"),
        (good.replace("\t0.10", ""), "line 31: the row has 3 of 4 values"),
        (good.replace("CREATE TABLE public.orders_1", "CREATE VIEW v"), "without --data-only"),
        (
            good.replace("note text);", "note text GENERATED ALWAYS AS (1) STORED);"),
            "generated column",
        ),
        (good.replace("alembic_version", "other"), "--without other"),
        (dump(&format!("{audit}{COPY}")), "--without audit.orders"),
        (dump("SELECT pg_catalog.lo_create('7');\n"), "large objects"),
        (dump("COPY cron.job (id) FROM stdin;\n1\n\\.\n"), "--without cron.job"),
        (dump("DELETE FROM public.orders;\n"), "would not run it"),
        (dump(&INSERTS.replace("NULL", "now()")), "does not write rows in this way"),
        (good.replace("database dump\n", "database cluster dump\n"), "all databases"),
        ("PGDMP\x01".to_owned(), "pg_restore -f -"),
    ] {
        let said = pair.import(&[pair.file("dump", content)], &[]);
        assert!(said.contains(error), "{error}: {said}");
    }
    assert_eq!(pair.rows("SELECT * FROM orders"), "[]");
    let file =
        pair.file("dump", dump(&format!("{audit}INSERT INTO audit.orders VALUES (5);\n{COPY}")));
    assert_eq!(pair.import(&[file], &["--without=audit.orders"]), "");
    assert_eq!(pair.rows("SELECT id FROM orders"), "[[1],[2]]");
}

#[test]
fn dump_that_is_cut_anywhere_is_refused() {
    let pair = Pair::with(TABLES);
    let whole = dump(&format!("{COPY}{INSERTS}"));
    for end in (SCHEMA.len() - 20..whole.rfind("complete").unwrap()).step_by(7) {
        let said = pair.open(&[pair.file("dump", &whole[..end])], &[]).err().unwrap().to_string();
        assert!(said.contains("the dump is cut here"), "{end}: {said}");
    }
}

#[test]
fn values_reach_neither_another_column_nor_a_table_with_a_similar_name() {
    let mut pair = Pair::with(TABLES);
    let heir = "CREATE TABLE public.heir (more text) INHERITS (public.spent);\nINSERT INTO public.heir VALUES (1, 'a');\n";
    let said = pair.import(&[pair.file("dump", dump(heir))], &[]);
    assert!(said.contains("with --column-inserts"), "{said}");
    let similar = "CREATE TABLE _spent (id bigint);\nINSERT INTO _spent VALUES (1);\nINSERT INTO spent VALUES (2);\n";
    let of_postgres =
        dump(&similar.replace(" _spent", " public._spent").replace(" spent", " public.spent"));
    let of_sqlite = format!("CREATE TABLE spent (id bigint);\n{similar}");
    for content in [of_postgres, of_sqlite] {
        let files = [pair.file("dump", content)];
        let said = pair.import(&files, &[]);
        assert!(said.contains("would fill the table spent"), "{said}");
        assert_eq!(pair.import(&files, &["--without=_spent"]), "");
        assert_eq!(pair.rows("SELECT id FROM spent"), "[[2]]");
        pair.write("DELETE FROM spent");
    }
}

#[test]
fn composite_type_with_an_array_is_no_array() {
    let mut pair = Pair::with(TABLES);
    let content = dump("INSERT INTO public.orders_1 VALUES (1, NULL, NULL, '(1,{a})');\n")
        .replace("note text);", "note public.pair);")
        .replace(
            "CREATE DOMAIN",
            "CREATE TYPE public.pair AS (n integer, tags text[]);\nCREATE DOMAIN",
        );
    assert_eq!(pair.import(&[pair.file("dump", content)], &[]), "");
    assert_eq!(pair.rows("SELECT note FROM orders"), r#"[["(1,{a})"]]"#);
}
