mod contexts;
mod spelling;

use proptest::prelude::*;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};
use xxhash_rust::xxh3::Xxh3;

use super::*;
use crate::tables::sql::Asked;

const ACCOUNTS: &str = "
    CREATE TABLE a (name TEXT, balance TEXT COLLATE decimal, n INTEGER);
    INSERT INTO a VALUES ('ann', '9.10', 1), ('bob', '100.10', 2), ('cy', '2500.00', 3), ('di', '-20.5', 4);";

fn with_accounts(test: impl FnOnce(&Sql)) {
    let directory = tempfile::tempdir().unwrap();
    let sql = Sql::writer(&directory.path().join("tables")).unwrap();
    sql.db.execute_batch(ACCOUNTS).unwrap();
    test(&sql);
}

fn asked(sql: &Sql, text: &str, values: &[Value], takes_amounts: bool) -> Value {
    let values: Vec<_> = values.iter().map(|value| to_raw_value(value).unwrap()).collect();
    let values: Vec<&RawValue> = values.iter().map(|value| &**value).collect();
    let asked = Asked { text, values: &values, takes_amounts };
    match sql.asked_statement(Mode::Command, asked, &mut Xxh3::new()) {
        Ok(members) => serde_json::from_slice(&[b"{", &members[..], b"}"].concat()).unwrap(),
        Err(Failure::Rejected { kind, detail, .. }) => json!({ "rows": detail, "kind": kind }),
        Err(Failure::TimeIsOver | Failure::Machine(_)) => panic!("{text}"),
    }
}

fn answer(sql: &Sql, statement: &str) -> Value {
    asked(sql, statement, &[], true)
}

fn rows_with(sql: &Sql, statement: &str, values: &[Value]) -> String {
    asked(sql, statement, values, true)["rows"].to_string().replace(['[', ']', '"'], "")
}

/// `SUB` stands for the balance less 20.
fn rows(sql: &Sql, statement: &str) -> String {
    let statement = statement.replace("SUB", "decimal_sub(balance, 20)");
    rows_with(sql, &statement, &[])
}

#[test]
fn amount_compares_and_sorts_as_a_number_in_each_place() {
    with_accounts(|sql| {
        for (statement, expected) in [
            ("SELECT name FROM a WHERE SUB >= 0", "bob,cy"),
            ("SELECT name FROM a WHERE 100 < (SUB)", "cy"),
            ("SELECT name FROM a WHERE SUB = 2480 OR SUB IN ('80.1', -10.9)", "ann,bob,cy"),
            ("SELECT name FROM a WHERE SUB NOT BETWEEN -11 AND 90", "cy,di"),
            ("SELECT name FROM a WHERE 9 BETWEEN SUB AND decimal_add(balance, 1)", "ann"),
            ("SELECT name FROM a WHERE SUB COLLATE decimal > -11.5 AND n < 3", "ann,bob"),
            ("SELECT name FROM a WHERE SUB IS NOT DISTINCT FROM 2480", "cy"),
            ("SELECT name FROM a WHERE (SUB, n) > (90, 0)", "cy"),
            ("SELECT name FROM a GROUP BY name HAVING \"Decimal_Sum\"(balance) > 1000", "cy"),
            (
                "SELECT name FROM a GROUP BY name HAVING coalesce(decimal_sum(balance) FILTER (WHERE n > 2), 0) < 1",
                "ann,bob,di",
            ),
            ("SELECT name FROM a ORDER BY SUB DESC", "cy,bob,ann,di"),
            (
                "SELECT name FROM a WINDOW w AS (ORDER BY n) ORDER BY decimal_sum(balance) OVER w",
                "ann,bob,di,cy",
            ),
            ("SELECT SUB FROM a ORDER BY 1", "-40.5,-10.90,80.10,2480.00"),
            ("SELECT SUB rest FROM a WHERE rest > 0 ORDER BY rest", "80.10,2480.00"),
            ("SELECT name FROM (SELECT name, SUB AS rest FROM a) WHERE rest > 100", "cy"),
            ("WITH b(rest) AS (SELECT SUB FROM a) SELECT max(rest) FROM b", "2480.00"),
            (
                "SELECT name FROM a b WHERE (SELECT decimal_sum(balance) FROM a WHERE n <= b.n) > 1000",
                "cy,di",
            ),
            (
                "SELECT name FROM a, (SELECT SUB AS rest FROM a WHERE n = 2) WHERE rest > n * 30",
                "ann,bob",
            ),
            ("SELECT name FROM a WHERE n * 1240 IN (SELECT SUB FROM a)", "bob"),
            ("SELECT max(SUB, 0), min(100, SUB) FROM a WHERE n IN (1, 3)", "0,-10.90,2480.00,100"),
            (
                "SELECT min(SUB), max(SUB), count(DISTINCT decimal_round(1, n)) FROM a",
                "-40.5,2480.00,1",
            ),
            ("SELECT name FROM a WHERE CASE WHEN n > 1 THEN SUB ELSE 5 END < 10", "ann,di"),
            ("SELECT CASE SUB WHEN 2480 THEN 'yes' END FROM a WHERE n = 3", "yes"),
            (
                "UPDATE a SET balance = SUB WHERE n < 3 AND SUB >= 0 RETURNING name, SUB > 0",
                "bob,1",
            ),
            (
                "SELECT name FROM (SELECT *, 0 AS conflict FROM a) WHERE conflict = 0 AND SUB > 99",
                "cy",
            ),
            ("SELECT name FROM a WHERE (SUB COLLATE decimal) >= 99 AND decimal_exp(n) < 10", "cy"),
            ("SELECT SUB COLLATE decimal AS rest FROM a WHERE rest > 1000", "2480.00"),
            ("SELECT max(SUB COLLATE decimal, 0) FROM a WHERE n = 4", "0"),
            ("SELECT coalesce(decimal_sum(balance), 0) COLLATE decimal = 0 FROM a WHERE 0", "1"),
            (
                "SELECT name FROM a WHERE coalesce((SELECT t.rest FROM (SELECT SUB rest) t), 0) > 99",
                "cy",
            ),
            (
                "WITH t AS (SELECT SUB rest FROM a) SELECT max(t.rest) > 9000, min(coalesce(rest, 0)) FROM t",
                "0,-40.5",
            ),
            ("SELECT (SELECT decimal_sum(balance) total FROM a) > 9000", "0"),
            ("SELECT lag(SUB) OVER (ORDER BY n) > 50 FROM a", "null,0,1,1"),
            (
                "SELECT SUB FROM a WHERE n > 2 UNION ALL SELECT '5' ORDER BY SUB COLLATE decimal",
                "-40.5,5,2480.00",
            ),
        ] {
            assert_eq!(rows(sql, statement), expected, "{statement}");
        }
    });
}

#[test]
fn column_of_amounts_keeps_its_order_within_an_expression() {
    with_accounts(|sql| {
        assert_eq!(rows(sql, "SELECT count(*) FROM a"), "4");
        sql.db
            .execute_batch(
                "CREATE VIEW v AS SELECT name, balance AS rest FROM a; CREATE VIEW broken AS SELECT * FROM missing;
                 CREATE TABLE limits (most, balance INTEGER); INSERT INTO limits VALUES (100, 7);
                 CREATE UNIQUE INDEX by_name ON a (name)",
            )
            .unwrap();
        for (statement, expected) in [
            ("SELECT name FROM a GROUP BY name HAVING max(balance) > 100", "bob,cy"),
            ("SELECT name FROM a WHERE coalesce(a.balance, 0) < 10", "ann,di"),
            ("SELECT name FROM v AS x ORDER BY ifnull(x.rest, 0)", "di,ann,bob,cy"),
            ("SELECT max(balance, 0), min(balance) FROM a WHERE n = 4", "0,-20.5"),
            ("SELECT (SELECT balance FROM a WHERE n = 1) < 10", "1"),
            ("SELECT name FROM a WHERE CASE WHEN n > 1 THEN balance END > 99", "bob,cy"),
            ("SELECT name FROM a WHERE 2480 IN (SUB) OR 9.1 IN (0, balance)", "ann,cy"),
            ("SELECT name FROM a, limits l WHERE a.balance > l.most", "bob,cy"),
            ("SELECT name FROM a, json_each('[100]') WHERE SUB < value", "ann,bob,di"),
            ("SELECT name FROM a WHERE balance IN (SELECT value FROM json_each('[2500]'))", "cy"),
            ("SELECT balance FROM a WHERE n > 2 UNION ALL SELECT 5 ORDER BY 1", "-20.5,5,2500.00"),
            (
                "SELECT n FROM (SELECT n FROM a WHERE n < 2 UNION ALL SELECT SUB FROM a) WHERE n < 90",
                "1,-10.90,80.10,-40.5",
            ),
            (
                "SELECT max(l.balance, 0) + 1, typeof(max(l.balance, 0)) FROM a, limits l LIMIT 1",
                "8,integer",
            ),
            ("SELECT * FROM broken", "no such table: main.missing"),
            (
                "UPDATE a SET n = n WHERE n IN (1, 4) RETURNING balance > 0, balance < '10'",
                "1,1,0,1",
            ),
            (
                "INSERT INTO a VALUES ('ann', '-1', 9) ON CONFLICT DO UPDATE SET n = 9 WHERE excluded.balance > 0 RETURNING n",
                "",
            ),
        ] {
            assert_eq!(rows(sql, statement), expected, "{statement}");
        }
        for (statement, expected) in [
            ("SELECT sum(balance) FROM a", "2588.70"),
            ("SELECT sum(balance) FROM limits", "7"),
            ("SELECT CAST(balance AS REAL) * 2 AS balance FROM a WHERE n = 4", "-41.0"),
            ("SELECT (SELECT max(balance) > 9 FROM limits) FROM a", "0,0,0,0"),
            ("SELECT (SELECT balance > 9 FROM limits) FROM a LIMIT 1", "0"),
        ] {
            assert_eq!(rows(sql, statement), expected, "{statement}");
        }
    });
}

#[test]
fn other_values_stay_as_they_are() {
    with_accounts(|sql| {
        for (statement, expected) in [
            (
                "SELECT CASE WHEN SUB > 0 THEN 'plus' ELSE 'minus' END, count(*) FROM a GROUP BY 1",
                "minus,2,plus,2",
            ),
            ("SELECT DISTINCT iif(SUB > 0, '007', '7') FROM a", "7,007"),
            ("SELECT name || SUB FROM a ORDER BY name || SUB DESC LIMIT 1", "di-40.5"),
            (
                "SELECT decimal_sum(balance) FROM a UNION SELECT 'none' UNION SELECT 'open'",
                "2588.70,none,open",
            ),
            ("SELECT name FROM a WHERE (balance, n) = (SELECT decimal_add('9.10', 0), 1)", "ann"),
            ("SELECT SUB over FROM a ORDER BY 1 LIMIT 1", "-40.5"),
            ("SELECT CASE SELECT decimal(1) END", "near \\SELECT\\: syntax error"),
        ] {
            assert_eq!(rows(sql, statement), expected, "{statement}");
        }
        let select =
            "SELECT coalesce(decimal_sum(balance), 0), decimal_sum(balance) > 1 FROM a WHERE 0";
        let found = answer(sql, select);
        assert_eq!(found["rows"], json!([[0, null]]));
        assert_eq!(
            found["columns"],
            json!(["coalesce(decimal_sum(balance), 0)", "decimal_sum(balance) > 1"])
        );
    });
}

#[test]
fn indexes_on_expressions_are_still_used() {
    with_accounts(|sql| {
        sql.db
            .execute_batch(
                "CREATE UNIQUE INDEX plain ON a (decimal(name)) WHERE 0;
             CREATE UNIQUE INDEX twice ON a (decimal_mul(balance, 2));
             CREATE INDEX collated ON a (decimal_mul(balance, n) COLLATE decimal);
             CREATE INDEX whole ON a (CAST(decimal_add(balance, n) AS TEXT) COLLATE decimal);
             CREATE INDEX of_column ON a (balance)",
            )
            .unwrap();
        for (condition, index) in [
            ("decimal_mul(balance, n) COLLATE decimal > 100", "collated"),
            ("decimal_add(balance, n) > 100", "whole"),
            ("balance > decimal_add(1, 2)", "of_column"),
            ("decimal_mul(balance, n) COLLATE decimal BETWEEN '1' AND '5'", "collated"),
            ("balance = (SELECT decimal_add(1, 2))", "of_column"),
            ("balance > coalesce(decimal_add(1, 2), 0)", "of_column"),
        ] {
            let plan =
                rows(sql, &format!("EXPLAIN QUERY PLAN SELECT name FROM a WHERE {condition}"));
            assert!(plan.contains(&format!("SEARCH a USING INDEX {index}")), "{condition}: {plan}");
        }
        let upsert = "INSERT INTO a VALUES ('ed', '9.10', 1) ON CONFLICT (decimal_mul(balance, 2)) DO UPDATE SET n = 7 WHERE SUB < 0 RETURNING name, n";
        assert_eq!(rows(sql, upsert), "ann,7");
    });
}

#[test]
fn arithmetic_is_exact_unless_a_cast_asks_for_a_float() {
    with_accounts(|sql| {
        assert_eq!(rows(sql, "SELECT SUB * 2 FROM a LIMIT 1"), "-21.80");
        assert_eq!(rows(sql, "SELECT round(sum(balance), 1) FROM a"), "2588.7");
        assert_eq!(rows(sql, "SELECT CAST(SUB AS REAL) * 2 FROM a LIMIT 1"), "-21.8");
        assert_eq!(rows(sql, "UPDATE a SET balance = SUB WHERE SUB > n * 30 RETURNING n"), "2,3");
    });
}

#[test]
fn parameter_beside_an_amount_is_an_amount() {
    with_accounts(|sql| {
        let guard = "UPDATE a SET balance = decimal_sub(balance, ?1) WHERE ?1 > 0 AND balance >= ?1 RETURNING n";
        assert_eq!(rows_with(sql, guard, &[json!({"decimal": "-5"})]), "");
        assert_eq!(rows_with(sql, guard, &[json!("-5")]), "");
        assert_eq!(rows_with(sql, guard, &[json!("1000")]), "3");
        assert_eq!(rows_with(sql, "SELECT ? > 9", &[json!({"decimal": "8.5"})]), "0");
        // It has no amount, so it keeps the rules of SQLite.
        assert_eq!(rows_with(sql, "SELECT ? > 9", &[json!("8.5")]), "1");
    });
}

#[test]
fn wrong_value_is_refused_with_what_to_write() {
    with_accounts(|sql| {
        let store = "UPDATE a SET balance = ? WHERE n = 1 RETURNING balance";
        let subtract = "SELECT balance - ? FROM a WHERE n = 1";
        for (statement, value, kind, expected) in [
            (store, json!(""), "InvalidValue", "the amount a.balance has to be a number"),
            (store, json!("1,000.50"), "InvalidValue", "and not \"1,000.50\""),
            (store, json!("{\"a\": 1}"), "InvalidValue", "has to be a number"),
            (store, json!({"base64": "MQ=="}), "InvalidValue", "and not bytes"),
            (store, json!({"float": "Infinity"}), "InvalidValue", "has to be a number"),
            (store, json!({"decimal": "NaN"}), "InvalidValue", "a finite number"),
            (subtract, json!("abc"), "InvalidValue", "an amount has to be a number"),
            (subtract, json!(0.1), "SqlError", "Pass a Decimal"),
            ("SELECT n FROM a WHERE balance >= ?", json!("abc"), "InvalidValue", "to be a number"),
            ("SELECT balance * (?1 / 100) FROM a", json!("7"), "SqlError", "no certain type"),
            ("SELECT balance * (? ->> 'a') FROM a", json!("{}"), "SqlError", "CAST(… AS NUMERIC)"),
            ("SELECT balance / ? FROM a", json!(0), "SqlError", "division by zero"),
            ("UPDATE a SET balance = n / ?", json!(0), "SqlError", "division by zero"),
            ("SELECT power(balance, ?) FROM a", json!(2), "SqlError", "computes with floats"),
            (
                "SELECT count(*) OVER (ORDER BY balance RANGE ? PRECEDING) FROM a",
                json!(1),
                "SqlError",
                "ROWS or GROUPS",
            ),
        ] {
            let found = asked(sql, statement, std::slice::from_ref(&value), true);
            let detail = found["rows"].as_str().unwrap_or_default();
            assert!(
                found["kind"] == kind && detail.contains(expected),
                "{statement} {value}: {found}"
            );
        }
        for (value, expected) in [
            (json!(null), "null"),
            (json!(19.99), "19.99"),
            (json!(" +1e3"), "1000"),
            (json!("-0.00"), "0.00"),
        ] {
            assert_eq!(rows_with(sql, store, &[value]), expected);
        }
    });
}

/// The values are those of PostgreSQL 15.
#[test]
fn whatever_asks_for_an_exact_number_gets_one() {
    with_accounts(|sql| {
        for (columns, expected) in [
            (
                "CAST(1999 AS NUMERIC(12, 2)) / 100, CAST(n AS DEC) / 4",
                "19.9900000000000000,0.25000000000000000000",
            ),
            ("round(15 * decimal(0.075), 2), decimal(CAST(19.99 AS REAL))", "1.13,19.99"),
            (r#"round(decimal('{"a": 2.675}' ->> 'a'), 2)"#, "2.68"),
            (
                "CAST(json_extract('[12345678901234567.89]', '$[0]') AS NUMERIC)",
                "12345678901234567.89",
            ),
            (r#"CAST('["1.50"]' ->> 0 AS NUMERIC), CAST('[null]' ->> 0 AS NUMERIC)"#, "1.50,null"),
            (
                "least(balance, 10, NULL), greatest(NULL, balance, 10), least(NULL, NULL)",
                "9.10,10,null",
            ),
            ("least(n, NULL, 7), greatest('a', 'b'), least(7, 7.5) / 2", "1,b,3.5"),
            ("balance * least(n / 10.0, 0.3)", "0.9100000000000000000000"),
            ("printf('%.2f|%7.1f|%d%%', balance - 8.095, balance, n)", "1.01|    9.1|1%"),
            ("format('%+,.2f', balance * 1000 + 0.005)", "+9,100.01"),
            ("printf('%.2f', balance + 12345678901234567)", "12345678901234576.10"),
            (
                "json_array(balance, balance * 2, coalesce(nullif(balance, 9.1), 0))",
                r"\9.10\,\18.20\,\0\",
            ),
            (
                "json_type(json_object('a', balance * 2), '$.a'), json_array(json(balance * 2))",
                "text,18.20",
            ),
            (
                "(balance > 0) IS NOT DISTINCT FROM NOT 0, 2 + 0 * sign(n) IS NOT DISTINCT FROM NOT 0",
                "1,0",
            ),
        ] {
            let statement = format!("SELECT {columns} FROM a WHERE n = 1");
            assert_eq!(rows(sql, &statement), expected, "{statement}");
        }
        for (column, expected) in [
            ("printf('%e', balance)", "printf('%e', balance) would format an amount as a float"),
            ("printf(name, balance)", "would format an amount as a float"),
            ("least(n, name)", "compare numbers with numbers"),
            ("Balance*(balance+1 -Name)", "Name meets an amount, but has no certain type"),
        ] {
            let found = rows(sql, &format!("SELECT {column} FROM a"));
            assert!(found.contains(expected), "{column}: {found}");
        }
    });
}

#[test]
fn star_and_order_of_a_union_mean_the_same_beside_amounts() {
    with_accounts(|sql| {
        let join = "SELECT * FROM (SELECT name, sum(balance) FROM a WHERE n = 1 GROUP BY 1) x \
                    FULL JOIN (SELECT name, n FROM a WHERE n = 2) y USING (name)";
        for (statement, expected) in [
            (
                &*format!("{join} UNION ALL SELECT 'all', 1, sum(balance) FROM a ORDER BY 1"),
                "all,1,2588.70,ann,9.10,null,bob,null,2",
            ),
            (
                "SELECT n FROM a p WHERE n > 2 UNION SELECT balance FROM a ORDER BY p.n",
                "-20.5,3,4,9.10,100.10,2500.00",
            ),
            (
                "SELECT * FROM a p WHERE n = 2 UNION SELECT name, n, balance FROM a WHERE n = 1 ORDER BY p.n",
                "bob,100.10,2,ann,1,9.10",
            ),
        ] {
            assert_eq!(rows(sql, statement), expected, "{statement}");
        }
        let twins = rows(
            sql,
            "SELECT * FROM (SELECT n, n + 1 AS n FROM a) x UNION SELECT balance, 1 FROM a",
        );
        assert!(twins.contains("n is the name of two columns"), "{twins}");
    });
}

#[test]
fn result_that_was_a_number_becomes_a_text_only_for_a_program_that_asks() {
    with_accounts(|sql| {
        let renamed = "SELECT 1, sum(x) FROM (SELECT balance AS x FROM a)";
        let found = asked(sql, renamed, &[], true);
        assert_eq!([&found["rows"], &found["amounts"]], [&json!([[1, "2588.70"]]), &json!([1])]);

        for statement in [renamed, "SELECT CAST(balance AS NUMERIC) FROM a"] {
            let refusal = asked(sql, statement, &[], false)["rows"].to_string();
            assert!(refusal.contains("Write decimal(…) around it"), "{refusal}");
        }
        for (statement, expected) in [
            ("SELECT decimal(sum(x)) FROM (SELECT balance AS x FROM a)", json!("2588.70")),
            ("SELECT sum(balance) FROM a", json!("2588.70")),
            ("SELECT coalesce(sum(balance), 0) FROM a WHERE 0", json!("0")),
            ("SELECT coalesce(max(balance), 0) FROM a WHERE 0", json!(0)),
            (
                "SELECT json_array(x + 1) FROM (SELECT balance AS x FROM a WHERE n = 1)",
                json!(r#"["10.10"]"#),
            ),
            ("SELECT CAST(decimal_div(balance, 2) AS INTEGER) FROM a WHERE n = 1", json!(4)),
            ("SELECT CAST(balance / 2 AS INTEGER) FROM a WHERE n = 1", json!(5)),
            ("SELECT decimal_add(balance, n / 2.0) FROM a WHERE n = 1", json!("9.60")),
        ] {
            assert_eq!(
                asked(sql, statement, &[], false)["rows"],
                json!([[expected]]),
                "{statement}"
            );
        }
    });
}

/// SQLite itself is the judge: these statements give the same for any numbers.
#[test]
fn names_of_columns_and_numbers_of_parameters_stay() {
    with_accounts(|sql| {
        for statement in [
            "SELECT balance+?, COUNT( * ), a.Name, (n), n  IS DISTINCT FROM 1, n!=2 /* why */, 'a''b' FROM a LIMIT ?, 1",
            "SELECT *, \"max( n )\" + ?2 FROM (SELECT max( n ), -balance, name COLLATE NOCASE FROM a WHERE n > ?1)",
            "SELECT balance + :x \"a \"\"b\", :y, :x FROM a UNION SELECT n, 1, 2 FROM a ORDER BY 1",
            "UPDATE a SET n = n + @a WHERE balance + 1 > @b RETURNING *, balance * 2, [name]",
        ] {
            let expected: Vec<_> =
                sql.db.prepare(statement).unwrap().column_names().map(str::to_owned).collect();
            let found = asked(sql, statement, &[json!(0), json!(1)], true);
            assert_eq!(found["columns"], json!(expected), "{found}");
        }
        let page = "SELECT n FROM a ORDER BY balance + 1 LIMIT ?, ?";
        assert_eq!(rows_with(sql, page, &[json!(1), json!(2)]), "1,2");
    });
}

#[test]
fn comparison_with_an_indexed_amount_uses_its_index() {
    with_accounts(|sql| {
        sql.db
            .execute_batch(
                "CREATE INDEX amounts ON a (balance); CREATE INDEX counts ON a (n);
                 CREATE INDEX debts ON a (name) WHERE balance < 0.5;
                 CREATE INDEX sums ON a (CAST(decimal_add(balance, n) AS TEXT) COLLATE decimal)",
            )
            .unwrap();
        for (condition, index) in [
            ("balance >= ?1", "amounts"),
            ("?1 < balance", "amounts"),
            ("balance = ?1 * 1.5", "amounts"),
            ("balance BETWEEN ?1 AND ?1 + 100.25", "amounts"),
            ("balance IN (?1, 7, 0.1)", "amounts"),
            ("balance IN (SELECT value FROM json_each(json_array(?1)))", "amounts"),
            ("balance > (SELECT avg(balance) - ?1 FROM a)", "amounts"),
            ("n = ?1", "counts"),
            ("n > decimal_mul(?1, 100)", "counts"),
            ("name = ?1 AND balance < 0.5", "debts"),
            ("balance + n > ?1", "sums"),
        ] {
            for value in [json!({"decimal": "9.1"}), json!("9.1"), json!(9)] {
                let explain = format!("EXPLAIN QUERY PLAN SELECT name FROM a WHERE {condition}");
                let plan = rows_with(sql, &explain, &[value]);
                assert!(plan.contains(&format!("INDEX {index} (")), "{condition}: {plan}");
            }
        }
        let plan = rows(sql, "EXPLAIN QUERY PLAN SELECT max(balance) + 1 FROM a");
        assert!(plan.contains("SEARCH a USING COVERING INDEX amounts"), "{plan}");
    });
}

#[test]
fn statement_at_the_limits_of_sqlite_is_right_or_refused() {
    with_accounts(|sql| {
        let chain =
            |terms: usize| format!("SELECT balance{} FROM a WHERE n = 1", " + 0.1".repeat(terms));
        let nested = |depth: usize| {
            format!(
                "SELECT {}balance + 1{} FROM a WHERE n = 1",
                "(".repeat(depth),
                ")".repeat(depth)
            )
        };
        assert_eq!(rows(sql, &chain(500)), "59.10");
        assert_eq!(rows(sql, &nested(2_400)), "10.10");
        for statement in [chain(998), chain(100_000), nested(100_000)] {
            let found = rows(sql, &statement);
            assert!(found == "108.90" || found.contains("Divide it into simpler"), "{found}");
        }

        let values: Vec<_> =
            (0..32_766).map(|number| json!({"decimal": format!("{number}.1")})).collect();
        let list = format!(
            "SELECT n FROM a WHERE balance + 1 IN ({})",
            vec!["?"; values.len()].join(", ")
        );
        assert_eq!(rows_with(sql, &list, &values), "1,2");
    });
}

#[test]
fn shallow_statement_needs_little_stack() {
    let deepest = |before: &str, after: &str| {
        let all = (1..).map(|depth| {
            format!("SELECT {}decimal(1){}", before.repeat(depth), after.repeat(depth))
        });
        all.take_while(|statement| Catalog::default().is_shallow(statement)).last().unwrap()
    };
    for statement in [
        deepest("(", ")"),
        deepest("- ", ""),
        deepest("(SELECT ", ")"),
        deepest("* FROM (SELECT ", ")"),
        deepest("max(1, ", ")"),
        deepest("1 IN (SELECT ", ")"),
    ] {
        let read =
            move || Rewritten::of(&statement, &Catalog::default(), &[], &Role::Statement).refusal;
        let thread = std::thread::Builder::new().stack_size(512 << 10).spawn(read).unwrap();
        assert!(thread.join().unwrap().is_none());
    }
}

#[test]
fn common_table_can_use_itself_and_a_later_one() {
    with_accounts(|sql| {
        for (statement, expected) in [
            (
                "WITH t AS (SELECT x + 0.2 AS y FROM u), u(x) AS (SELECT balance FROM a WHERE n = 1) SELECT y FROM t",
                "9.30",
            ),
            (
                "WITH RECURSIVE t(x, k) AS (SELECT 0, 0 UNION ALL SELECT x + balance, n FROM t JOIN a ON n = k + 1) SELECT max(x) FROM t",
                "2609.20",
            ),
        ] {
            assert_eq!(rows(sql, statement), expected, "{statement}");
        }
    });
}

/// Its checksum covers the names of the columns.
#[test]
fn statement_that_release_21_has_logged_keeps_its_names() {
    with_accounts(|sql| {
        let logged = "UPDATE a SET n = n RETURNING (/**/CAST(decimal(balance) AS TEXT)COLLATE decimal/**/) > 0";
        let Ok((Ok(members), _)) = sql.execute(Mode::Command, logged, &[]) else {
            panic!("it has failed")
        };
        assert!(
            String::from_utf8(members).unwrap().contains(r#""columns":["decimal(balance) > 0"]"#)
        );
    });
}

/// The values are those of Postgres 15.
#[test]
fn rounding_and_division_give_the_digits_of_postgresql() {
    with_accounts(|sql| {
        for (call, expected) in [
            (
                "decimal_round('2.345', 2), decimal_round('-2.345', 2), decimal_round('-0.004', 2)",
                "2.35,-2.35,0.00",
            ),
            (
                "decimal_round(7, 2), decimal_round('1250', -2), decimal_round(NULL, 2)",
                "7.00,1300,null",
            ),
            (
                "decimal_div(1, 3), decimal_div('-10.00', 4)",
                "0.33333333333333333333,-2.5000000000000000",
            ),
            (
                "decimal_div('123456789.12', '0.007'), decimal_div(0, 5)",
                "17636684160.00000000,0.00000000000000000000",
            ),
            ("decimal_div(1, '0.00')", "division by zero"),
            ("decimal_round(1, 1001)", "decimal_round takes a scale of at most 1000"),
        ] {
            assert_eq!(rows(sql, &format!("SELECT {call}")), expected);
        }
    });
}

/// The log has the text that the leader has run, which may be from before amounts were exact.
#[test]
fn logged_statement_is_repeated_as_it_is_with_the_functions_of_its_level() {
    with_accounts(|sql| {
        let repeat = |level, logged| {
            sql.level.set(level);
            match sql.execute(Mode::Command, logged, &[]).unwrap().0 {
                Ok(members) => String::from_utf8(members).unwrap(),
                Err(failure) => format!("{failure:?}"),
            }
        };
        let add = "UPDATE a SET balance = balance * 3 WHERE n = 2 RETURNING balance";
        assert!(repeat(13, add).contains("300.29999"), "{}", repeat(13, add));
        assert!(repeat(12, "SELECT decimal_round(1, 2)").contains("no such function"));
        assert!(repeat(13, "SELECT decimal_round(1, 2)").contains("1.00"));
    });
}

proptest! {
    #[test]
    fn no_text_causes_a_panic(words in prop::collection::vec(prop::sample::select(vec![
        "decimal(", "decimal(x)", "max(", "(", ")", ",", "CASE ", " WHEN ", " THEN ", " END ", " AND ", " BETWEEN ", "SELECT ",
        " COLLATE ", " decimal ", ".", "CAST(", " OVER ", " FILTER(", " BY ", " AS ", ">", "-", "1", "x", "é", "'", "--",
    ]), 0..24)) {
        let statement = format!("SELECT {}", words.concat());
        let read = || {
            let arena = Bump::new();
            let source = Source::new(&statement);
            let tree = parse(&arena, source.text())?;
            reader::read(&tree, &source, &Catalog::default(), &[], &Role::Statement, Manner::Exact).map(drop)
        };
        prop_assert!(with_stack(false, read).unwrap().is_some());
    }

    /// The types of a table are replaced before SQLite has seen the statement.
    #[test]
    fn no_definition_causes_a_panic(
        start in prop::sample::select(vec!["CREATE TABLE t (a NUMERIC", "ALTER TABLE t ADD ", "CREATE INDEX i ON t (", "CREATE TRIGGER g ", "CREATE VIEW "]),
        words in prop::collection::vec(prop::sample::select(vec![
            " NUMERIC", "(", ")", ",", "(4, 2)", " CHECK ", " DEFAULT ", " AS ", " COLLATE ", " CONSTRAINT ", " ON ", " WHEN ", " BEGIN ",
            " END", " STRICT", ";", ".", "1", " x", "é", "'", "\"", "[", " /* DECIMAL_TEXT(", " */",
        ]), 0..16),
    ) {
        let statement = format!("{start}{}", words.concat());
        let sql = Sql::existing(":memory:".as_ref()).unwrap();
        let typed = with_exact_types(&sql, &statement).ok().flatten().unwrap_or(statement);

        let parts = layout::Layout::of(&typed).map_or_default(|layout| layout.parts);
        prop_assert!(parts.iter().all(|part| typed.get(part.span.clone()).is_some()));
    }
}
