//! Fills empty tables. The rows wait in a twin of each table, which has its constraints, but no trigger.
//!
//! So each step finds its own bad rows, and the last step copies nothing: a table and its twin exchange the pages at which
//! their trees begin. The schema keeps its text. Only the [indexes], the check of the foreign keys and the searches take time then.

use std::collections::BTreeMap;

use protocol::tables::edits::{Part, Tally};
use rusqlite::config::DbConfig;
use rusqlite::{OptionalExtension, params};

use super::shape::{ROWID, Shape, listed};
use super::{OfNode, STAGE, indexes, with_setting};
use crate::tables::sql::tokens::{Kind, Token, code};
use crate::tables::sql::{Failure, Mode, Sql, quoted, rejected, searches};

fn twin(name: &str) -> String {
    format!("{STAGE}{name}")
}

/// Returns each table of these parts once. Fails unless it exists and is empty.
fn empty_tables(sql: &Sql, parts: &[Part]) -> Result<Vec<Shape>, Failure> {
    let mut shapes = BTreeMap::new();
    for Part { table, .. } in parts {
        let shape = sql.guarded(Mode::Node, |db| Shape::of(db, table))?;
        let shape = shape.filter(|it| it.name == *table);
        shapes.insert(table, shape.ok_or_else(|| rejected(format!("there is no table {table}")))?);
    }
    let mut full = Vec::new();
    for name in shapes.keys() {
        let select = format!("SELECT 1 FROM main.{}", quoted(name));
        if sql.guarded(Mode::Node, |db| db.prepare(&select)?.exists([]))? {
            full.push(name.as_str());
        }
    }
    if full.is_empty() {
        return Ok(shapes.into_values().collect());
    }
    Err(rejected(format!(
        "an import needs empty tables, but these have rows: {}. Delete the rows first, or leave the tables out with --without {}",
        full.join(", "),
        full.join(",")
    )))
}

/// Returns a statement that has made a table or an index, from its first bracket on, so that it fits the twin. Its foreign keys
/// refer to no table, because a command that deletes a parent must not meet the rows that wait.
fn definition(create: &str, table: &str) -> String {
    let mut tokens: Vec<Token<'_>> = Vec::new();
    for token in code(create) {
        match tokens.last_mut() {
            // A doubled quote has divided a name or a text.
            Some(last)
                if token.kind == Kind::Quoted
                    && last.kind == Kind::Quoted
                    && last.at + last.text.len() == token.at
                    && last.text.ends_with(&token.text[..1]) =>
            {
                last.text = &create[last.at..token.at + token.text.len()];
            }
            _ => tokens.push(token),
        }
    }
    let first = tokens.iter().position(|it| it.is(&["("])).unwrap_or_default();
    let (mut text, mut done) = (String::new(), tokens.get(first).map_or(0, |it| it.at));
    let is_table = |it: &Token<'_>| {
        it.unquoted().replace("\"\"", "\"").eq_ignore_ascii_case(table.trim_matches('"'))
    };
    for [before, token, after] in tokens[first..].array_windows() {
        let name = if before.is(&["REFERENCES"]) {
            quoted(STAGE)
        } else if after.is(&["."]) && is_table(token) {
            quoted(&twin(table))
        } else {
            continue;
        };
        text.extend([&create[done..token.at], " ", &name]);
        done = token.at + token.text.len();
    }
    text + &create[done..]
}

pub(super) fn begin(sql: &Sql, parts: &[Part]) -> Result<(), Failure> {
    let sorts = sql.semantics().defers_indexes;
    for shape in empty_tables(sql, parts)? {
        let (name, stage) = (&shape.name, quoted(&twin(&shape.name)));
        let create = |db: &rusqlite::Connection| {
            if shape.is_search {
                let columns = listed(&shape.column_names());
                return db.execute_batch(&format!("CREATE TABLE {stage} ({columns})"));
            }
            let create = if sorts { &indexes::without_keys(&shape) } else { &shape.create };
            db.execute(&format!("CREATE TABLE {stage} {}", definition(create, name)), [])?;
            let indexes = "SELECT name, sql FROM main.sqlite_schema WHERE type = 'index' AND tbl_name = ? AND sql NOT NULL ORDER BY name";
            let indexes: Vec<(String, String)> = db
                .prepare(indexes)?
                .query_map([name], |row| row.try_into())?
                .collect::<Result<_, _>>()?;
            for (index, create) in indexes {
                if sorts && indexes::can_wait(db, name, &index)? {
                    continue;
                }
                let unique = if create.starts_with("CREATE UNIQUE") { "UNIQUE" } else { "" };
                let (index, rest) = (quoted(&twin(&index)), definition(&create, name));
                db.execute(&format!("CREATE {unique} INDEX {index} ON {stage} {rest}"), [])?;
            }
            // A row without an id must not get one that the table has given out before.
            counter(sql, name)?.map_or(Ok(()), |count| count_to(sql, &twin(name), count))
        };
        // A migration can have written a text in double quotes.
        let quoting = DbConfig::SQLITE_DBCONFIG_DQS_DDL;
        with_setting(sql, quoting, true, || sql.guarded(Mode::Node, create)).of_node()??;
    }
    Ok(())
}

/// `OR ABORT`, because a table can ask to replace or to ignore a row.
pub(super) fn insert_of(Part { table, columns, .. }: &Part) -> String {
    let values = vec!["?"; columns.len()].join(", ");
    format!("INSERT OR ABORT INTO {} ({}) VALUES ({values})", quoted(&twin(table)), listed(columns))
}

/// Returns how far AUTOINCREMENT has counted.
fn counter(sql: &Sql, table: &str) -> rusqlite::Result<Option<i64>> {
    if !sql.own("SELECT 1 FROM main.sqlite_schema WHERE name = 'sqlite_sequence'")?.exists([])? {
        return Ok(None);
    }
    let select = "SELECT max(CAST(seq AS INTEGER)) FROM main.sqlite_sequence WHERE name = ?";
    sql.db.query_one(select, [table], |row| row.get(0))
}

fn count_to(sql: &Sql, table: &str, count: i64) -> rusqlite::Result<()> {
    // A migration can have written the count as a text, which `max` would put above all numbers.
    let update = if sql.semantics().casts_counters {
        "UPDATE main.sqlite_sequence SET seq = max(ifnull(CAST(seq AS INTEGER), 0), ?2) WHERE name = ?1"
    } else {
        "UPDATE main.sqlite_sequence SET seq = max(seq, ?2) WHERE name = ?1"
    };
    if sql.db.execute(update, params![table, count])? == 0 {
        sql.db.execute("INSERT INTO main.sqlite_sequence VALUES (?, ?)", params![table, count])?;
    }
    Ok(())
}

pub(super) fn finish(sql: &Sql, parts: &[Part], repeats: bool) -> Result<Vec<Tally>, Failure> {
    let shapes = empty_tables(sql, parts)?;
    let (searches, tables): (Vec<_>, Vec<_>) = shapes.iter().partition(|it| it.is_search);
    for Shape { name, create, .. } in &tables {
        if code(create).any(|it| it.is(&["AUTOINCREMENT"])) {
            let of_source = parts.iter().filter(|it| it.table == *name).filter_map(|it| it.counter);
            let count = of_source.chain(counter(sql, &twin(name)).of_node()?).max();
            count.map_or(Ok(()), |count| count_to(sql, name, count)).of_node()?;
            sql.guard().has_last_rowid |= count == Some(i64::MAX);
        }
    }
    let names: Vec<_> = tables.iter().map(|it| it.name.clone()).collect();
    let following = sql.guarded(Mode::Node, |_| searches::following(sql, &names))?;
    let defensive = DbConfig::SQLITE_DBCONFIG_DEFENSIVE;
    let empty = with_setting(sql, defensive, false, || exchange(sql, &tables)).flatten();
    for (table, index) in empty.of_node()? {
        indexes::build(sql, table, &index)?;
    }
    if !repeats {
        tables.iter().try_for_each(|it| check_links(sql, it))?;
    }
    for search in searches {
        let columns = format!("{ROWID}, {}", listed(&search.column_names()));
        let (to, from) = (quoted(&search.name), quoted(&twin(&search.name)));
        let copy = format!("INSERT INTO {to} ({columns}) SELECT {columns} FROM {from} ORDER BY 1");
        sql.guarded(Mode::Node, |db| db.execute(&copy.replacen(ROWID, "rowid", 1), []))?;
    }
    sql.guarded(Mode::Node, |_| searches::rebuild(sql, &following))?;
    Ok(Vec::new())
}

/// Gives each table and each of its indexes the tree of its twin, which gets the empty one. Returns the indexes without a twin.
fn exchange<'a>(sql: &Sql, tables: &[&'a Shape]) -> rusqlite::Result<Vec<(&'a str, String)>> {
    let pairs = "SELECT a.name, a.rowid, b.rootpage, b.rowid, a.rootpage FROM main.sqlite_schema a LEFT JOIN main.sqlite_schema b \
                 ON b.type = a.type AND b.name = iif(a.sql IS NULL, 'sqlite_autoindex_' || ?2 || substr(a.name, 18), ?2 || a.name) \
                 WHERE a.tbl_name = ?1 AND a.type IN ('table', 'index') ORDER BY a.name";
    let (mut all, mut empty) = (Vec::<(i64, i64, i64, i64)>::new(), Vec::new());
    for Shape { name, .. } in tables {
        for pair in sql.db.prepare(pairs)?.query_map([name, STAGE], |row| row.try_into())? {
            match pair? {
                (_, own, Some(tree), Some(twin), own_tree) => all.push((own, tree, twin, own_tree)),
                (index, ..) => empty.push((name.as_str(), index)),
            }
        }
    }
    // First, so that this connection reads the schema again after a rollback, too.
    let version: i64 = sql.db.pragma_query_value(None, "schema_version", |row| row.get(0))?;
    sql.db.execute_batch(&format!(
        "PRAGMA schema_version = {}; PRAGMA writable_schema = ON",
        version + 1
    ))?;
    let update = || {
        let mut update = sql.db.prepare("UPDATE main.sqlite_schema SET rootpage = iif(rowid = ?1, ?2, ?4) WHERE rowid IN (?1, ?3)")?;
        all.iter().try_for_each(|pair| update.execute(*pair).map(drop))
    };
    let updated = update();
    sql.db.execute_batch("PRAGMA writable_schema = RESET")?;
    sql.db.flush_prepared_statement_cache();
    updated.map(|()| empty)
}

/// Fails with the first row that refers to a row that does not exist.
fn check_links(sql: &Sql, table: &Shape) -> Result<(), Failure> {
    let fault = sql.guarded(Mode::Node, |db| {
        let check = "SELECT \"rowid\", fkid FROM pragma_foreign_key_check(?, 'main')";
        let broken = db.query_row(check, [&table.name], |row| <(Option<i64>, i64)>::try_from(row));
        let Some((rowid, id)) = broken.optional()? else { return Ok(None) };
        let link = table.links(db)?.into_iter().find(|it| it.id == id);
        let (parent, from) = link.map_or_default(|it| (it.parent, it.from));
        let values: Vec<_> = from.iter().map(|it| format!("quote({})", quoted(it))).collect();
        let select = format!("SELECT {} FROM {} WHERE {ROWID} = ?", values.join(" || ', ' || "), quoted(&table.name));
        let value = rowid.map(|it| db.query_one(&select, [it], |row| row.get::<_, String>(0))).transpose()?;
        let value = value.map_or_default(|it| format!(" = {it}"));
        Ok(Some(format!(
            "a row of {} has {}{value}, but {parent} has no such row. Correct the row, or import the missing one in the same command",
            table.name,
            from.join(", ")
        )))
    })?;
    fault.map_or(Ok(()), |it| Err(rejected(it)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn twin_refers_to_no_table_and_names_itself() {
        for (create, rest) in [
            (
                r#"CREATE TABLE "a(""b" (x REFERENCES "c""d"(y), z REFERENCES e) STRICT"#,
                r#"(x REFERENCES  "outrigger_stage_"(y), z REFERENCES  "outrigger_stage_") STRICT"#,
            ),
            (
                "CREATE INDEX i ON t(x) WHERE [T].x > 1.5 AND x <> 't.x'",
                r#"(x) WHERE  "outrigger_stage_t".x > 1.5 AND x <> 't.x'"#,
            ),
        ] {
            assert_eq!(definition(create, "t"), rest);
        }
    }
}
