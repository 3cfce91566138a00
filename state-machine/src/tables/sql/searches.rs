//! Writes the index of a full-text search anew: after rows have come without their triggers, or to lose the words of deleted rows.

use rusqlite::Result;
use rusqlite::config::DbConfig;

use super::tokens::code;
use super::{Sql, is_damage, is_of_machine, quoted};

/// No program counts down so far.
const UNUSED_ROWID: i64 = i64::MIN + 0x6f75_7472;

/// Where a search has its texts.
#[derive(PartialEq, Eq)]
pub(crate) enum Content {
    Own,
    /// In this table or view.
    External(String),
    /// It has only its index.
    None,
}

/// Reads the statement that has made a search.
pub(crate) fn content_of(create: &str) -> Content {
    let code: Vec<_> = code(create).collect();
    // FTS5 takes any beginning of the name of an option.
    let is_content = |name: &str| "content".starts_with(&name.to_ascii_lowercase());
    let option =
        code.array_windows().find(|[name, sign, _]| is_content(name.text) && sign.is(&["="]));
    match option.map(|[.., value]| if value.is(&[",", ")"]) { "" } else { value.unquoted() }) {
        None => Content::Own,
        Some("") => Content::None,
        Some(table) => Content::External(table.to_owned()),
    }
}

pub(crate) fn all(sql: &Sql) -> Result<Vec<(String, Content)>> {
    let select = "SELECT it.name, it.sql FROM pragma_table_list part JOIN main.sqlite_schema it ON part.name = it.name || '_data' \
                  WHERE part.type = 'shadow' AND it.type = 'table' AND it.rootpage = 0 ORDER BY 1";
    let read = |row: &rusqlite::Row<'_>| Ok((row.get(0)?, content_of(&row.get::<_, String>(1)?)));
    sql.db.prepare(select)?.query_map([], read)?.collect()
}

fn order(sql: &Sql, search: &str, order: &str) -> Result<()> {
    let name = quoted(search);
    let rank = if order == "integrity-check" { "1" } else { "NULL" };
    sql.db
        .execute(&format!("INSERT INTO {name} ({name}, rank) VALUES (?, {rank})"), [order])
        .map(drop)
}

/// Whether the index of a search has exactly the rows of its content. A program can index only some of them, or name a
/// view that fails, or a table that it has dropped since.
fn fits(sql: &Sql, search: &str) -> Result<bool> {
    let is_unfit =
        |it: &rusqlite::Error| is_damage(it) || !it.sqlite_error_code().is_some_and(is_of_machine);
    order(sql, search, "integrity-check")
        .map(|()| true)
        .or_else(|it| if is_unfit(&it) { Ok(false) } else { Err(it) })
}

/// Returns the searches that must be [rebuilt](rebuild) after these tables have got rows without their triggers: those that fit
/// their content now, if that is one of the tables, or a view, which may read one of them.
pub(crate) fn following(sql: &Sql, tables: &[String]) -> Result<Vec<String>> {
    let is_view =
        "SELECT 1 FROM main.sqlite_schema WHERE type = 'view' AND name = ? COLLATE NOCASE";
    let mut found = Vec::new();
    for (name, content) in all(sql)? {
        if let Content::External(content) = content
            && (tables.iter().any(|it| it.eq_ignore_ascii_case(&content))
                || sql.own(is_view)?.exists([content])?)
            && fits(sql, &name)?
        {
            found.push(name);
        }
    }
    Ok(found)
}

pub(crate) fn rebuild(sql: &Sql, searches: &[String]) -> Result<()> {
    searches.iter().try_for_each(|it| order(sql, it, "rebuild"))
}

/// Whether a search has counted as many rows as its content has. [`fits`] does not notice rows without words, but the ranks depend
/// on their number. It is the first varint of [the averages record](https://sqlite.org/fts5.html#the_averages_record_format).
fn counts_its_content(sql: &Sql, search: &str) -> Result<bool> {
    let (name, data) = (quoted(search), quoted(&format!("{search}_data")));
    let select =
        format!("SELECT (SELECT count(*) FROM {name}), (SELECT block FROM {data} WHERE id = 1)");
    let (rows, averages): (i64, Option<Vec<u8>>) =
        sql.db.query_one(&select, [], |row| row.try_into())?;
    let mut counted = 0;
    for byte in averages.into_iter().flatten() {
        counted = counted << 7 | i64::from(byte & 127);
        if byte < 128 {
            break;
        }
    }
    Ok(counted == rows)
}

/// An index keeps the words of deleted rows until it is written anew. Each search finds the same rows with the same ranks afterwards,
/// so a private copy may do this alone. Returns whether there are searches.
pub(crate) fn forget_deleted(sql: &Sql) -> Result<bool> {
    let all = all(sql)?;
    for (name, content) in &all {
        if *content == Content::Own
            || *content != Content::None && fits(sql, name)? && counts_its_content(sql, name)?
        {
            order(sql, name, "rebuild")?;
        } else {
            merge_all(sql, name)?;
        }
    }
    Ok(!all.is_empty())
}

/// `optimize` drops the marks of deleted words only if it merges several segments into the highest level of the index. So the
/// index first becomes one segment on its only level, and a row that comes and goes adds two more.
fn merge_all(sql: &Sql, search: &str) -> Result<()> {
    order(sql, search, "optimize")?;
    let (name, data) = (quoted(search), quoted(&format!("{search}_data")));
    let structure: Vec<u8> =
        sql.db
            .query_one(&format!("SELECT block FROM {data} WHERE id = 10"), [], |row| row.get(0))?;
    let Some(structure) = on_one_level(&structure) else { return Ok(()) };
    sql.db.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, false)?;
    // Statements that were prepared with the search would keep its old structure.
    sql.db.flush_prepared_statement_cache();
    sql.db.execute(&format!("UPDATE {data} SET block = ? WHERE id = 10"), [structure])?;

    // A program can tell a search to forget more than it has learned. With such counts, FTS5 would not let the row go again.
    let counts: Vec<u8> =
        sql.db
            .query_one(&format!("SELECT block FROM {data} WHERE id = 1"), [], |row| row.get(0))?;
    let set_counts = format!("UPDATE {data} SET block = ? WHERE id = 1");
    sql.db.execute(&set_counts, [Vec::<u8>::new()])?;

    sql.db.execute_batch("PRAGMA writable_schema = RESET")?;
    let select = r#"SELECT count(*), group_concat(printf('"%w"', name)) FROM pragma_table_info(?)"#;
    let (columns, names): (u16, String) =
        sql.db.query_one(select, [search], |row| row.try_into())?;
    let values = format!("{UNUSED_ROWID}{}", ", 'xxxx'".repeat(columns.into()));
    sql.db.execute(&format!("INSERT INTO {name} (rowid, {names}) VALUES ({values})"), [])?;
    sql.db.execute(
        &format!("INSERT INTO {name} ({name}, rowid, {names}) VALUES ('delete', {values})"),
        [],
    )?;
    order(sql, search, "optimize")?;
    sql.db.execute(&set_counts, [counts]).map(drop)
}

/// Takes the record that [lists the segments](https://sqlite.org/fts5.html#the_structure_record_format) of an index, and returns it
/// without its empty levels. `None` unless it has one segment, and for `contentless_delete`, whose segments have no marks.
fn on_one_level(structure: &[u8]) -> Option<Vec<u8>> {
    let (cookie, rest) = structure.split_at_checked(4)?;
    let [levels @ 1..=127, 1, rest @ ..] = rest else { return None };
    let (counter, rest) = rest.split_at_checked(rest.iter().position(|it| *it < 128)? + 1)?;
    let before = rest.chunks(2).take_while(|it| *it == [0, 0]).count();
    let after = usize::from(*levels).checked_sub(before + 1)?;
    Some(
        [cookie, &[1, 1], counter, rest.get(2 * before..rest.len().checked_sub(2 * after)?)?]
            .concat(),
    )
}
