//! Rows come back from a moment before a migration. A trial as an operator has found that a blocked user returned unblocked.

use std::fs;
use std::path::PathBuf;

use protocol::tables::edits::Edit;

use super::*;

const USERS: &str = "
    CREATE TABLE users (id INTEGER PRIMARY KEY, name, state); INSERT INTO users VALUES (1, 'ann', 'blocked'), (2, 'bob', 'fine');
    CREATE TABLE notes (id INTEGER PRIMARY KEY, user REFERENCES users ON DELETE CASCADE, body); INSERT INTO notes VALUES (1, 1, 'a'), (2, 2, 'b')";
const BLOCKING: &str = "ALTER TABLE users ADD is_blocked DEFAULT 0; UPDATE users SET is_blocked = state = 'blocked'; ALTER TABLE users DROP state";

/// Deletes Ann, and then runs a migration. Returns the state before both.
fn after(migration: &str) -> (Pair, PathBuf) {
    let mut pair = Pair::with(USERS);
    let past = pair.save("past");
    pair.write("DELETE FROM users WHERE id = 1");
    pair.leader.tables.serve(declaration(&[USERS, migration])).unwrap();
    pair.write("SELECT 1");
    (pair, past)
}

/// Returns the notes.
fn bring(pair: &mut Pair, past: &Path, request: &RowRequest<'_>) -> String {
    let returning = try_request(pair, past, request).unwrap();
    send(pair, &returning);
    returning.notes.join("\n")
}

fn refusal(pair: &Pair, past: &Path, request: &RowRequest<'_>) -> String {
    try_request(pair, past, request).err().unwrap().into()
}

#[test]
fn rows_come_back_as_the_migration_leaves_them_under_old_and_new_names() {
    let migration = format!(
        "{BLOCKING}; UPDATE users SET name = upper(name); ALTER TABLE users RENAME id TO number;
         ALTER TABLE users RENAME TO people; ALTER TABLE notes RENAME TO memos"
    );
    for (table, condition) in
        [("people", None), ("users", Some("name = 'ann'")), ("people", Some("is_blocked"))]
    {
        let (mut pair, past) = after(&migration);
        bring(&mut pair, &past, &RowRequest { condition, ..request(table, CAREFUL) });
        assert_eq!(
            pair.rows(
                "SELECT name, is_blocked, body FROM people JOIN memos ON user = number ORDER BY 1"
            ),
            r#"[["ANN",1,"a"],["BOB",0,"b"]]"#
        );
    }
}

#[test]
fn children_come_back_by_a_cascade_that_is_gone_and_from_a_new_table() {
    let (mut pair, past) = after(
        "CREATE TABLE new (id INTEGER PRIMARY KEY, user REFERENCES users, body); INSERT INTO new SELECT * FROM notes;
         DROP TABLE notes; ALTER TABLE new RENAME TO notes;
         CREATE TABLE states (user PRIMARY KEY REFERENCES users, state); INSERT INTO states SELECT id, state FROM users",
    );
    bring(&mut pair, &past, &request("users", CAREFUL));
    let all = "SELECT body, state FROM notes JOIN states USING (user) WHERE user = 1";
    assert_eq!(pair.rows(all), r#"[["a","blocked"]]"#);
}

#[test]
fn migration_has_its_own_time_and_a_row_keeps_its_random_values() {
    let (mut pair, past) = after(
        "ALTER TABLE users ADD token; ALTER TABLE users ADD at; UPDATE users SET token = hex(randomblob(8)), at = unixepoch('subsec')",
    );
    let of_bob = "SELECT token FROM users WHERE name = 'bob'";
    let token = pair.rows(of_bob);
    let notes =
        bring(&mut pair, &past, &request("users", Merge { taken: Taken::Overwrite, ..CAREFUL }));
    assert!(notes.contains("the values of token in users"), "{notes}");
    assert_eq!(pair.rows(of_bob), token);
    assert_eq!(pair.rows("SELECT count(DISTINCT token), count(DISTINCT at) FROM users"), "[[2,1]]");
}

#[test]
fn keys_that_a_migration_makes_up_are_refused() {
    for (migration, reason) in [
        ("UPDATE notes SET id = abs(random() / 2)", "notes.id with random keys"),
        (
            "CREATE TABLE states (id INTEGER PRIMARY KEY, name); INSERT INTO states (name) SELECT state FROM users;
             ALTER TABLE users ADD state_id REFERENCES states; UPDATE users SET state_id = (SELECT id FROM states WHERE name = state)",
            "has given ids to rows of states",
        ),
    ] {
        let (pair, past) = after(migration);
        let refusal = refusal(&pair, &past, &request("users", CAREFUL));
        assert!(refusal.contains(reason), "{refusal}");
    }
}

#[test]
fn text_that_a_purge_has_removed_comes_from_the_files_of_the_program() {
    let (mut pair, past) = after(BLOCKING);
    pair.edit(&Edit::Purge { rest: None }).unwrap();
    assert!(refusal(&pair, &past, &request("users", CAREFUL)).contains("--migrations DIR"));
    let directory = tempfile::tempdir().unwrap();
    let with_files = RowRequest { migrations: Some(directory.path()), ..request("users", CAREFUL) };
    fs::write(directory.path().join("1_users.sql"), USERS).unwrap();
    assert!(refusal(&pair, &past, &with_files).contains("lacks the migration m2"));
    fs::write(directory.path().join("2_blocking.sql"), BLOCKING).unwrap();
    bring(&mut pair, &past, &with_files);
    assert_eq!(pair.rows("SELECT is_blocked FROM users"), "[[1],[0]]");
}

#[test]
fn rows_that_a_migration_refuses_or_that_are_ahead_come_back_only_on_request() {
    let (mut pair, past) = after("CREATE UNIQUE INDEX one ON notes (length(body)); DROP INDEX one");
    let why = refusal(&pair, &past, &request("users", CAREFUL));
    assert!(why.contains("m2 fails: UNIQUE") && why.contains("--no-migrations"), "{why}");
    bring(&mut pair, &past, &RowRequest { migrates: false, ..request("users", CAREFUL) });
    assert_eq!(pair.rows("SELECT count(*) FROM notes"), "[[2]]");
    let why = refusal(&Pair::with(USERS), &pair.save("ahead"), &request("users", CAREFUL));
    assert!(why.contains("the migration m2, but the cluster has not run"), "{why}");
}

const OVERWRITING: Merge = Merge { taken: Taken::Overwrite, ..CAREFUL };

#[test]
fn overwrite_keeps_a_newer_column_and_restores_an_old_value_beside_random_ones() {
    let (mut pair, past) = after(
        "ALTER TABLE users ADD paid DEFAULT 0; UPDATE users SET name = hex(randomblob(8)) WHERE id = 1",
    );
    pair.write("UPDATE users SET paid = 1, name = 'wrong'");
    let notes = bring(&mut pair, &past, &request("users", OVERWRITING));
    assert!(
        notes.contains("present values: users.paid") && notes.contains("--no-migrations"),
        "{notes}"
    );
    assert_eq!(pair.rows("SELECT name = 'bob', paid FROM users"), "[[0,0],[1,1]]");
}

#[test]
fn rebuilt_table_is_refused_only_if_it_has_numbered_its_rows_anew() {
    let rebuild = |columns| {
        after(&format!(
            "CREATE TABLE new (id INTEGER PRIMARY KEY, user, body); INSERT INTO new ({columns}) SELECT {columns} FROM notes;
             DROP TABLE notes; ALTER TABLE new RENAME TO notes"
        ))
    };
    let (pair, past) = rebuild("user, body");
    assert!(refusal(&pair, &past, &request("notes", CAREFUL)).contains("under another id"));
    let (mut pair, past) = rebuild("id, user, body");
    bring(&mut pair, &past, &request("notes", CAREFUL));
    assert_eq!(pair.rows("SELECT body FROM notes"), r#"[["a"],["b"]]"#);
}

#[test]
fn condition_finds_its_row_after_a_migration_has_moved_the_keys() {
    let (mut pair, past) = after("UPDATE notes SET id = id - 1");
    pair.write("INSERT INTO users VALUES (1, 'ann', 'fine'); UPDATE notes SET body = 'later'");
    bring(
        &mut pair,
        &past,
        &RowRequest { condition: Some("body = 'a'"), ..request("notes", OVERWRITING) },
    );
    assert_eq!(pair.rows("SELECT body FROM notes"), r#"[["a"],["later"]]"#);
}
