//! `import`, `sql`, `bring-back` and `purge`, as an operator uses them.

use std::fs;

use crate::harness::cluster::Cluster;
use crate::harness::command::{expect_outputs, is_installed, shell};
use crate::harness::wait::wait_until;

const EXAMPLE: &str = include_str!("../../../examples/python/tables_without_library.py");
const MORE: &str = r#"
TABLES["migrations"].append({"name": "shop", "sql": """CREATE TABLE orders (id INTEGER PRIMARY KEY, note TEXT);
    CREATE TABLE items (parent INTEGER REFERENCES orders ON DELETE CASCADE, price TEXT COLLATE decimal, scan BLOB);
    CREATE TABLE payments (id INTEGER PRIMARY KEY, cents INTEGER); CREATE TABLE totals AS SELECT 0 AS cents;
    CREATE TRIGGER booked AFTER INSERT ON payments BEGIN UPDATE totals SET cents = cents + new.cents; END"""})
while line :="#;
const MANY: &str = "WITH n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT 120000) SELECT i AS id, printf('%030d', i) AS note FROM n";

fn start(flags: &[&str]) -> Option<Cluster> {
    let cluster = is_installed("python3").then(Cluster::new)?;
    fs::create_dir(cluster.path("app")).unwrap();
    fs::write(cluster.path("app/shop.py"), EXAMPLE.replace("\nwhile line :=", MORE)).unwrap();
    cluster.start(&[flags, &["--", "python3", &cluster.path("app/shop.py")]].concat());
    Some(cluster)
}

/// In each line, `o` stands for `outrigger` at this cluster.
fn expect(cluster: &Cluster, cases: &[(&str, &str)]) {
    for (line, expected) in cases {
        let line = format!("o() {{ outrigger --data '{}' \"$@\"; }}\n{line}", cluster.data());
        expect_outputs(cluster.root(), &[(&line, expected)]);
    }
}

#[test]
fn rows_of_any_number_go_out_as_csv_and_come_in_again() {
    let Some(cluster) = start(&["--nodes=1"]) else { return };
    fs::write(cluster.path("many.sql"), MANY).unwrap();
    let items =
        r"SELECT 1 AS parent, '-0.10' AS price, x'00ff' AS scan UNION ALL SELECT 2, NULL, NULL";
    fs::write(cluster.path("items.sql"), items).unwrap();
    expect(
        &cluster,
        &[
            (
                "mkdir in; o sql --format csv <many.sql >in/orders.csv; wc -l <in/orders.csv",
                "120001",
            ),
            (
                "o sql --format csv <items.sql | tee in/items.csv",
                "parent,price,scan\n1,-0.10,\\x00ff\n2,,",
            ),
            (
                "o sql <many.sql | head -2; echo ${PIPESTATUS[0]}",
                "1     000000000000000000000000000001\n0",
            ),
            (
                "o import in/items.csv",
                "nothing was written: a row of items has parent = 1, but orders has no such row",
            ),
            (
                "o import in --dry-run; o sql 'SELECT count(*) FROM orders'",
                "would be imported: 120002\n  items: 2\n  orders: 120000\ncount(*)\n0",
            ),
            ("o import in", ": 120002\n"),
            (
                "o sql --format csv 'SELECT * FROM orders' | cmp - in/orders.csv && echo same",
                "same",
            ),
            (
                "o sql --format jsonl 'SELECT * FROM items LIMIT 1'",
                r#"{"parent":1,"price":"-0.10","scan":{"base64":"AP8="}}"#,
            ),
            (
                "o sql --output json 'SELECT 1 AS a; SELECT 2 AS b WHERE false'",
                "{\"columns\":[\"a\"],\"rows\":[[1]]}\n{\"columns\":[\"b\"],\"rows\":[]}",
            ),
            ("o log --table items | grep -c wrote", "1"),
            (
                "printf 'name;count\\ntea;1\\n' | o import - --table counts; o query 'count {\"name\": \"tea\"}'",
                "counts: 1\n1",
            ),
            (
                "o sql --write --dry-run 'DELETE FROM orders'",
                "Nothing was changed. Rows that would change: 120000, apart from",
            ),
            (
                "echo 'DELETE FROM items; DELETE FROM missing' | o sql --write; echo $?",
                "line 1: no such table: missing\n1",
            ),
            ("echo 'DELETE FROM items; DELETE FROM counts' | o sql --write", "Changed rows: 3"),
        ],
    );
}

#[test]
fn terminal_is_asked_before_a_write() {
    let Some(cluster) = start(&["--nodes=1"]) else { return };
    let on_terminal = |answer: &str, flags: &str| {
        let words = format!(
            "['outrigger', '--data', '{}', 'sql', '--write', {flags} 'INSERT INTO orders DEFAULT VALUES']",
            cluster.data()
        );
        // A terminal passes on its output in pieces, so a mark shows the end.
        let typing = format!(
            "import os, subprocess; keys, it = os.openpty(); os.write(keys, b'{answer}\\n'); subprocess.run({words}, stdin=it, stderr=it); \
             os.write(it, b'~'); print(b''.join(iter(lambda: os.read(keys, 1), b'~')).decode())"
        );
        shell(cluster.root(), &format!("python3 -c \"{typing}\""))
    };
    let refused = on_terminal("", "");
    assert!(
        refused.contains("Rows that would change: 1, in orders. Write? [y/N]")
            && !refused.contains("Success"),
        "{refused}"
    );
    assert!(
        on_terminal("y", "").contains("Success")
            && !on_terminal("n", "'--yes',").contains("Write?")
    );
    assert_eq!(cluster.client(&["sql", "SELECT count(*) FROM orders"]), "count(*)\n2\n");
}

#[test]
fn rows_come_back_from_a_backup_and_the_keys_that_were_taken_are_named() {
    let Some(cluster) = start(&["--nodes=1"]) else { return };
    expect(
        &cluster,
        &[
            (
                "o sql --write \"INSERT INTO orders (note) VALUES (1), (2), (3), (4); INSERT INTO items (parent) VALUES (1), (4)\"",
                "Changed rows: 6",
            ),
            (
                "o save backup; o sql --write \"DELETE FROM orders; INSERT INTO orders (note) VALUES ('new'), ('new')\"",
                "Changed rows: 6",
            ),
            ("o bring-back backup orders --dry-run", "orders: rows that would come back: 2\n"),
            ("o bring-back backup orders --where 'id > 9'", "had no such row"),
            ("o bring-back backup orders --where 'oops > 9'", "no such column: oops"),
            (
                "o bring-back backup nothing",
                "no table nothing at that moment. Its tables: counts, items, orders, payments, totals",
            ),
            (
                "o bring-back backup orders 2>/dev/null; echo exit $?",
                "(add --overwrite): 2\n    1..2\nitems: rows brought back: 1\nexit 1",
            ),
            (
                "o sql 'SELECT group_concat(note), (SELECT parent FROM items) FROM orders' --format csv",
                "\"new,new,3,4\",4",
            ),
            (
                "o bring-back backup orders --overwrite --where 'id <> 1'",
                "Already as they were: 2\n  Replaced, without their children: 1\n    2",
            ),
            ("o bring-back backup orders --new-ids", "with new ids: 1\n    old: 1\n    new: 5\n"),
            ("o bring-back backup orders --new-ids", "probably come back already"),
            ("o bring-back backup orders --new-ids --accept-duplicates --dry-run", "new: 6\n"),
            ("o sql 'SELECT group_concat(parent ORDER BY parent) FROM items'", "4,5"),
            // Found from outside: the trigger booked the payments again.
            (
                "o sql --write 'INSERT INTO payments VALUES (1, 500)'; o save paid; o sql --write 'DELETE FROM payments'; \
                 o bring-back paid payments",
                "nothing was written: triggers would also change other rows, of totals,",
            ),
            (
                "o bring-back paid payments --no-triggers && o sql 'SELECT sum(cents) FROM (SELECT cents FROM totals UNION ALL SELECT cents FROM payments)'",
                "\n1000",
            ),
            ("o export old.db --until 5", "--until needs --from"),
            ("o export old.db; o bring-back old.db orders", "it is a SQLite file, and no backup"),
            ("o log --table ordres", "no entry has written to a table ordres"),
            (
                "export OUTRIGGER_TOKEN=$(o token write --name ann); echo id >in.csv; \\
                 for it in purge 'export x' 'import in.csv --table orders' 'bring-back backup orders'; do o $it 2>&1; done | grep -c 'role admin'",
                "4",
            ),
        ],
    );
}

/// Found from outside: the next `git add .` took the rows of production, and the key of their archive.
#[test]
fn git_ignores_a_backup_an_export_and_the_key_of_an_archive() {
    let Some(cluster) = start(&["--nodes=1"]) else { return };
    let write = "o save 'my copy' && o export rows && outrigger new-key --archive secret";
    let added = "git add . && echo added: $(git ls-files).";
    expect(
        &cluster,
        &[
            (&format!("git init -q a; cd a; {write} && {added}"), "added: .gitignore."),
            (
                &format!(
                    "mkdir b; cd b; touch .gitignore outrigger.toml; {write} && git init -q && {added}"
                ),
                "added: .gitignore outrigger.toml.",
            ),
            (
                &format!("mkdir c; cd c; {write} && echo has: $(ls -A)."),
                "has: my copy rows secret.",
            ),
        ],
    );
}

#[test]
fn purge_names_a_node_that_is_down_and_reaches_it_later() {
    let Some(cluster) = start(&["--raft-flags=--segment-mib=16"]) else { return };
    let holders = "grep -rlaF -D skip zzsecret data | cut -d/ -f2 | sort -u | xargs echo in:"
        .replace("data", &format!("$(basename '{}')", cluster.data()));
    // The session keeps its answer, which is the name.
    let secret = r#"add {"name": "zzsecret", "amount": "zzsecret"} {"key": "zzsecret"}"#;
    cluster.client(&["--output=json", "submit", secret]);
    cluster.control(&["sql", "--write", "UPDATE counts SET count = name"]);
    cluster.client(&["--output=json", "submit", r#"add {"name": "tea"}"#]);
    for node in 1..=3 {
        cluster.until_told(&["snapshot", &format!("node{node}")], "Success");
        for aside in ["outdated/raft", "machine/damaged"] {
            fs::create_dir_all(format!("{}/{aside}", cluster.directory(node))).unwrap();
            fs::write(format!("{}/{aside}/file", cluster.directory(node)), "zzsecret").unwrap();
        }
    }
    cluster.make_leader(1);
    cluster.control(&["sql", "--write", "DELETE FROM counts WHERE name <> 'tea'"]);
    cluster.control(&["stop", "3"]);
    let told = cluster.refuses(&["purge"], "node3: it does not answer");
    // The leader comes last, and an election can change it.
    let names = |nodes| told.contains(&format!("is in no file of: {nodes}\n"));
    assert!(names("node2, node1") || names("node1, node2"), "{told}");
    assert_eq!(shell(cluster.root(), &holders), "in: node3");
    cluster.control(&["start", "3"]);
    cluster.until_told(&["status", "--check"], "node3");
    wait_until("all nodes are purged", || cluster.run(&["purge"]).0);
    assert_eq!(shell(cluster.root(), &holders), "in:");

    cluster.control(&["stop"]);
    cluster.start(&["--", "python3", &cluster.path("app/shop.py")]);
    cluster.refuses(&["submit", secret], "no longer");
    assert_eq!(cluster.client(&["sql", "SELECT * FROM counts"]), "name  count\ntea   1\n");
}

#[test]
fn quota_ends_an_import_and_nothing_stays() {
    let Some(cluster) = start(&["--nodes=1", "--raft-flags=--quota-mib=1"]) else { return };
    cluster.control(&["sql", "--write", "INSERT INTO counts VALUES ('large', zeroblob(1100000))"]);
    cluster.until_told(&["status", "--all"], "WRITES FAIL");
    expect(
        &cluster,
        &[("printf 'id\\n1\\n' | o import - --table orders", "nothing was written: no room")],
    );
}

#[test]
fn store_has_no_import_and_no_purge() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    cluster.refuses(&["purge"], "needs a program with tables");
    cluster.refuses(&["import", "orders.csv"], "needs a program with tables");
}
