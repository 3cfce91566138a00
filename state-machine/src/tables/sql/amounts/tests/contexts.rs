//! An amount keeps its rules in each place of a statement, and changes nothing else there.

use serde_json::json;

use super::{asked, rows, rows_with, with_accounts};

#[test]
fn cast_to_numeric_makes_a_parameter_an_amount() {
    with_accounts(|sql| {
        sql.db.execute_batch("DROP TABLE a").unwrap();
        let fee = "SELECT round(CAST(? AS NUMERIC) * 3 / 100, 2)";
        for (statement, value, expected) in [
            (fee, json!("50.00"), "1.50"),
            (fee, json!(50), "1.50"),
            (fee, json!("1,000.50"), "has to be a number"),
            ("SELECT CAST(? AS NUMERIC) > 0", json!("-5"), "0"),
            ("SELECT CAST(? AS NUMERIC(18, 2))", json!("33.335"), "33.34"),
            ("SELECT CAST(? AS NUMERIC(18, 2))", json!(1.005), "1.01"),
            ("SELECT CAST(? AS NUMERIC(4, 2))", json!("-99.994"), "-99.99"),
            (
                "SELECT CAST(? AS NUMERIC(4, 2))",
                json!("99.995"),
                "leaves 2 digits before the point",
            ),
        ] {
            let found = rows_with(sql, statement, &[value]);
            assert!(
                found == expected || expected.len() > 9 && found.contains(expected),
                "{statement}: {found}"
            );
        }
    });
}

#[test]
fn column_of_a_subquery_is_as_exact_as_its_expression() {
    with_accounts(|sql| {
        let store = "UPDATE a SET balance = (SELECT n * ? FROM a WHERE n = 3) WHERE n = 1 RETURNING balance";
        let insert = "INSERT INTO a (balance) SELECT ? / 100 RETURNING balance";
        let add = "SELECT balance + fee FROM (SELECT balance, n * ? AS fee FROM a WHERE n = 3)";

        assert_eq!(rows_with(sql, store, &[json!("0.1")]), "0.3");
        assert_eq!(rows_with(sql, add, &[json!("0.1")]), "2500.30");
        assert_eq!(rows_with(sql, "SELECT decimal_add('0.1', 3 * ?)", &[json!("0.1")]), "0.4");
        assert_eq!(rows_with(sql, "SELECT decimal_add('1', 3 * ?)", &[json!("2")]), "7");
        assert!(rows_with(sql, store, &[json!(0.1)]).contains("Pass a Decimal"));
        assert!(rows_with(sql, insert, &[json!("250")]).contains("no certain type"));
    });
}

#[test]
fn string_that_meets_an_amount_stays_a_text_beside_texts() {
    with_accounts(|sql| {
        for (condition, value, expected) in [
            ("balance = ?1 OR lower(name) = ?1", json!("9.1"), "1"),
            ("balance > ?1 AND name > ?1", json!("100"), "2,3"),
            ("balance = ?1 OR upper('007') = ?1", json!("7"), ""),
            ("?1 IN (name, balance)", json!("2500"), "3"),
            ("lower(name) = ?1", json!({"decimal": "7"}), ""),
            ("json_quote(name) ->> '$' = ?1", json!({"decimal": "7"}), ""),
        ] {
            let statement = format!("SELECT n FROM a WHERE {condition}");
            assert_eq!(rows_with(sql, &statement, &[value]), expected, "{condition}");
        }
    });
}

#[test]
fn number_beside_an_amount_never_silently_becomes_a_text() {
    let lesser = "SELECT min(n, ?) FROM a WHERE n < 3";
    with_accounts(|sql| {
        let union = "SELECT sum(x) FROM (SELECT n AS x FROM a UNION ALL SELECT balance FROM a)";
        assert!(asked(sql, union, &[], false)["rows"].to_string().contains("Write decimal(…)"));

        let listed = "WITH w AS (SELECT n * 2500 AS m FROM a) SELECT m FROM w, a WHERE m = 2500 AND balance IN w";
        assert_eq!(asked(sql, listed, &[], false)["rows"], json!([[2500]]));
        assert_eq!(asked(sql, lesser, &[json!({"decimal": "1.5"})], true)["amounts"], json!([0]));
        let refusal = asked(sql, lesser, &[json!({"decimal": "1.5"})], false)["rows"].to_string();
        assert!(refusal.contains("Write decimal(…)"), "{refusal}");

        let star = "SELECT *, balance * 2 FROM a, sqlite_schema";
        assert_eq!(asked(sql, star, &[], true)["amounts"], json!([8]));
    });
}

#[test]
fn using_joins_as_on_does() {
    with_accounts(|sql| {
        sql.db.execute_batch("CREATE TABLE whole (balance INTEGER)").unwrap();
        for (statement, expected) in [
            ("SELECT n FROM (SELECT 9.1 AS balance) JOIN a USING (balance)", "1"),
            ("WITH w(balance) AS (VALUES ('2500')) SELECT n FROM w NATURAL JOIN a", "3"),
            (
                "SELECT balance * 3 FROM (SELECT n AS balance FROM a) RIGHT JOIN a USING (balance) WHERE n = 1",
                "27.30",
            ),
        ] {
            assert_eq!(rows(sql, statement), expected, "{statement}");
        }
        assert!(
            rows(sql, "SELECT balance FROM whole FULL JOIN a USING (balance)").contains("with ON")
        );
    });
}

#[test]
fn cast_to_an_integer_cuts_what_a_decimal_function_has_made() {
    with_accounts(|sql| {
        sql.db
            .execute_batch(
                "CREATE TABLE b (decimal_price TEXT COLLATE decimal); INSERT INTO b VALUES ('0.6')",
            )
            .unwrap();
        for (statement, expected) in [
            ("SELECT CAST(coalesce(decimal_sum(balance), 0) AS INTEGER) FROM a", "2588"),
            ("SELECT CAST((SELECT decimal_sum(balance) FROM a) AS INTEGER)", "2588"),
            ("SELECT CAST(decimal_price AS INTEGER) FROM b", "1"),
        ] {
            assert_eq!(rows(sql, statement), expected, "{statement}");
        }
    });
}

#[test]
fn texts_keep_their_collation_and_columns_their_names() {
    with_accounts(|sql| {
        sql.db
            .execute_batch("CREATE TABLE p (who TEXT COLLATE nocase); INSERT INTO p VALUES ('BOB')")
            .unwrap();
        for condition in [
            "CASE WHEN balance + 0 > 5 THEN name END = 'BOB' COLLATE nocase",
            "CASE WHEN balance + 0 > 5 THEN name END = who",
            "iif(balance + 0 > 5, name COLLATE nocase, 'b') = 'BOB'",
        ] {
            assert_eq!(
                rows(sql, &format!("SELECT n FROM a, p WHERE {condition}")),
                "2",
                "{condition}"
            );
        }

        let counts = "SELECT (SELECT count( * ) FROM p), count(*) FROM a WHERE balance + 1 > 2";
        assert_eq!(asked(sql, counts, &[], true)["columns"][1], "count(*)");
        assert!(rows(sql, "SELECT name || ': ' || balance * 2 FROM a").contains("Write brackets"));
        assert_eq!(rows(sql, "SELECT name || (balance * 2) FROM a WHERE n = 1"), "ann18.20");
    });
}

/// So the rules may leave such a literal as it is, and a partial index still fits.
#[test]
fn sqlite_gives_a_short_fraction_its_digits() {
    with_accounts(|sql| {
        let mut select =
            sql.db.prepare("SELECT CAST(CAST(?1 AS REAL) AS TEXT) = ?1 COLLATE decimal").unwrap();
        for whole in [0, 1, 7, 49, 1_234, 99_999, 8_388_607, 999_999_999] {
            for fraction in 0..10_000 {
                let text = format!("{whole}.{fraction:04}");
                assert!(select.query_one([&text], |row| row.get::<_, bool>(0)).unwrap(), "{text}");
            }
        }
    });
}
