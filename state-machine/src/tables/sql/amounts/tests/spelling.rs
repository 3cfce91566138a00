//! A statement that is parsed and written again has to mean the same. SQLite is the judge: it must compile both to one program.

use rusqlite::Connection;
use rusqlite::types::Value;
use sqlite3_parser::Bump;

use super::super::{Catalog, Manner, Role, Source, parse, reader};

const TABLES: &str = r#"
    CREATE TABLE t (id INTEGER PRIMARY KEY, a, b TEXT, "odd ""name", [key]); CREATE INDEX i ON t (a);
    CREATE UNIQUE INDEX j ON t (lower(b)) WHERE a > 0; CREATE TABLE u (id, c); CREATE TABLE one (x);
    CREATE VIRTUAL TABLE search USING fts5(body)"#;

const STATEMENTS: &str = r#"
    SELECT ALL a, t.b, main.t.id, "odd ""name", [key], `a`, rowid FROM main.t ORDER BY a DESC NULLS FIRST, b COLLATE NOCASE ASC LIMIT 1, 2 -- why
    SELECT a FROM t WHERE a IN (SELECT x FROM one LIMIT (SELECT 1 LIMIT 3, 4), ?) LIMIT ? OFFSET 5;
    SELECT - -a, -(-1), - (1), -(a + 1), ~a, +a, NOT a, 1 - -1, a - (b - 1), -9223372036854775808, (1) + 2, -0x10 FROM t
    SELECT 0x1F, 1_000, 1e3, .5, 5., x'0a', X'', 'it''s', '', NULL, TRUE, false, CURRENT_TIME, current_date, CURRENT_TIMESTAMP
    SELECT a & 1 | 2 << 3 >> 4, a % 2 * 3 / 4, a || b || 'c', b -> '$.a' ->> 'b', a == 1, a != 2, a < 1 = b > 2 FROM t
    SELECT a IS NULL, a IS NOT NULL, a ISNULL, a NOTNULL, a NOT NULL, a IS TRUE, a IS NOT FALSE, a IS b, a IS NOT b FROM t
    SELECT a IS DISTINCT FROM b, a IS NOT DISTINCT FROM b, a IS NOT DISTINCT FROM NULL, NOT a = b, NOT a IS DISTINCT FROM b FROM t
    SELECT a IS NOT DISTINCT FROM NOT b FROM t
    SELECT b LIKE 'a', b NOT LIKE 'a' ESCAPE '!', b GLOB '*', b NOT GLOB '*', like('a', b), replace(b, 'a', 'b') FROM t
    SELECT a BETWEEN 1 AND 2 AND b, a NOT BETWEEN b AND 2 OR b, a IN (), a NOT IN (1, 2), a IN one, a NOT IN main.one, a IN ((SELECT x FROM one)) FROM t
    SELECT CASE a WHEN 1 THEN 2 WHEN 3 THEN 4 END, CASE WHEN a THEN 1 ELSE 2 END, iif(a, 1, 2), EXISTS (SELECT 1), NOT EXISTS (SELECT * FROM u) FROM t
    SELECT CAST(a AS INTEGER), CAST(a AS VARCHAR(3)), CAST(a AS DOUBLE PRECISION), CAST(a AS DECIMAL(+4, -2)), CAST(a AS "TEXT"), CAST(a AS) FROM t
    SELECT (a, b) = (1, 2), (a, b) IN (VALUES (1, 2), (3, 4)), (a, b) IN ((1, 2), (3, 4)), (a, b) < (SELECT id, c FROM u), (SELECT * FROM one) = 1 FROM t
    SELECT DISTINCT count(*), count(), count(DISTINCT a), group_concat(b, ',' ORDER BY a DESC), sum(a) FILTER (WHERE b) FROM t GROUP BY a, 1 + b HAVING max(a) > 1
    SELECT sum(a) OVER (), rank() OVER w, sum(a) OVER (w ROWS 1 PRECEDING), sum(a) FILTER (WHERE a) OVER v FROM t WINDOW w AS (PARTITION BY a, b ORDER BY id), v AS (w)
    SELECT sum(a) OVER (ORDER BY a RANGE BETWEEN ?1 PRECEDING AND UNBOUNDED FOLLOWING EXCLUDE TIES), sum(a) OVER (ORDER BY a GROUPS CURRENT ROW EXCLUDE GROUP), sum(a) OVER (ROWS BETWEEN UNBOUNDED PRECEDING AND 2 FOLLOWING EXCLUDE CURRENT ROW) FROM t
    SELECT * FROM t x INDEXED BY i, u NOT INDEXED CROSS JOIN one INNER JOIN u AS 'v' ON v.id = x.a LEFT OUTER JOIN u w ON w.c WHERE x.a = 1
    SELECT * FROM t NATURAL JOIN u
    SELECT *, u.* FROM t NATURAL LEFT JOIN u
    SELECT * FROM t RIGHT JOIN u USING (id) FULL OUTER JOIN one ON x = id
    SELECT * FROM t, u ON t.id = u.id
    SELECT * FROM one LEFT JOIN (t JOIN u ON t.id = u.id) ON x = a, (u) y
    SELECT j.value FROM t, json_each(t.b, '$') j, (SELECT 1), (VALUES (1), (2)) AS v
    SELECT rank FROM search('a') WHERE search MATCH 'b' ORDER BY rank
    SELECT a FROM t UNION SELECT c FROM u UNION ALL VALUES (1) EXCEPT SELECT x FROM one INTERSECT SELECT 1 ORDER BY t.a COLLATE NOCASE DESC LIMIT 1
    SELECT a AS b, b AS a FROM t UNION ALL SELECT c, id + 1 FROM u ORDER BY a, c
    WITH RECURSIVE x(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM x LIMIT 3), y AS MATERIALIZED (SELECT 1), "z z" AS NOT MATERIALIZED (SELECT 2) SELECT * FROM x, y, "z z"
    SELECT :a, @b, $c, ?, ?7, :a, ?
    INSERT INTO t DEFAULT VALUES RETURNING *
    REPLACE INTO main.t (a, "b") VALUES (1, 2), (3, (SELECT 4))
    INSERT OR IGNORE INTO t AS x (a) SELECT c FROM u WHERE 1 LIMIT 1, 2 ON CONFLICT (id) DO UPDATE SET a = excluded.a + x.a, (b, key) = (1, 2) WHERE x.a ON CONFLICT (lower(b)) WHERE a > 0 DO NOTHING ON CONFLICT DO NOTHING RETURNING a AS b, id
    WITH x AS (SELECT 1) INSERT OR FAIL INTO one WITH y AS (SELECT * FROM x) SELECT * FROM y
    UPDATE OR ROLLBACK t AS x INDEXED BY i SET (a, b) = (SELECT id, c FROM u), (key) = (1) FROM one, (SELECT 2 AS n) WHERE x.a = n RETURNING t.a
    WITH x AS (SELECT 1) DELETE FROM main.t AS y NOT INDEXED WHERE y.a IN x RETURNING a + 1
"#;

/// The names of the columns, and the instructions.
fn program(db: &Connection, statement: &str) -> (Vec<String>, Vec<Vec<Value>>) {
    let prepared = db.prepare(statement).unwrap_or_else(|error| panic!("{statement}: {error}"));
    let names = prepared.column_names().map(str::to_owned).collect();

    let mut explain = db.prepare(&format!("EXPLAIN {statement}")).unwrap();
    let rows = explain.raw_query().mapped(|row| (1..5).map(|at| row.get(at)).collect());
    (names, rows.map(Result::unwrap).collect())
}

#[test]
fn statement_that_is_written_again_compiles_to_the_same_program() {
    let db = Connection::open_in_memory().unwrap();
    db.execute_batch(TABLES).unwrap();

    let mut different = Vec::new();
    for statement in STATEMENTS.trim().lines().map(str::trim) {
        let arena = Bump::new();
        let source = Source::new(statement);
        let tree = parse(&arena, source.text()).unwrap_or_else(|| panic!("{statement}"));
        let again = reader::read(
            &tree,
            &source,
            &Catalog::default(),
            &[],
            &Role::Statement,
            Manner::AsWritten,
        )
        .unwrap()
        .sql;
        if program(&db, &again) != program(&db, statement) {
            different.push(again);
        }
    }
    assert_eq!(different, [""; 0]);
}
