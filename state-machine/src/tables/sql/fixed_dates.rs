//! Keeps the clock out of indexes and generated columns that use a function for dates.
//!
//! With the text `'now'` in its column, a row would get another key each time, and could never be deleted. SQLite's
//! own functions refuse that, but ours cannot see that an index calls them. So a temporary trigger
//! computes these expressions again for each written row, with functions that [refuse the clock](super::functions).

use super::functions::{FIXED, OF_DATES};
use super::tokens::{Token, bracketed, code};
use super::{Sql, quoted};

/// A table, and its expressions with dates.
struct Dated {
    table: String,
    expressions: Vec<String>,
}

/// Returns the text of an expression with the functions that refuse the clock, and whether it has one.
fn fixed(sql: &str, tokens: &[Token<'_>]) -> (String, bool) {
    let (Some(first), Some(last)) = (tokens.first(), tokens.last()) else {
        return (String::new(), false);
    };
    let (mut text, mut done) = (String::new(), first.at);
    for [name, bracket] in tokens.array_windows() {
        if let Some(it) = OF_DATES
            .iter()
            .find(|it| bracket.is(&["("]) && it.eq_ignore_ascii_case(name.unquoted()))
        {
            text.extend([&sql[done..name.at], FIXED, it]);
            done = bracket.at;
        }
    }
    (format!("({text}{})", &sql[done..last.at + last.text.len()]), done > first.at)
}

/// Returns the expressions with dates of an index, or of the generated columns of a table.
fn fixed_expressions(sql: &str, is_index: bool) -> Vec<String> {
    let all: Vec<Token<'_>> = code(sql).collect();
    let mut opens = (1..all.len()).filter(|at| all[*at].is(&["("]));
    let dated = |part: &[Token<'_>]| {
        let order = part.last().is_some_and(|it| it.is(&["ASC", "DESC"]));
        Some(fixed(sql, &part[..part.len() - usize::from(order)])).filter(|it| it.1).map(|it| it.0)
    };
    if !is_index {
        let generated = opens.filter(|at| all[at - 1].is(&["AS"]));
        return generated.flat_map(|at| bracketed(&all[at..]).0).filter_map(dated).collect();
    }
    let (keys, rest) = opens.next().map_or_default(|at| bracketed(&all[at..]));
    let keys = keys.into_iter().filter_map(dated);
    let Some((_, condition)) = rest.split_first().filter(|it| it.0.is(&["WHERE"])) else {
        return keys.collect();
    };
    let when = fixed(sql, condition).0;
    keys.map(|it| format!("CASE WHEN {when} THEN {it} END")).chain(dated(condition)).collect()
}

impl Sql {
    fn dated_tables(&self) -> rusqlite::Result<Vec<Dated>> {
        let parts = "SELECT tbl_name, sql, type = 'index' FROM main.sqlite_schema \
                     WHERE type = 'index' AND sql NOT NULL OR type = 'table' AND rootpage ORDER BY tbl_name, name";
        let mut found: Vec<Dated> = Vec::new();
        for part in self.own(parts)?.query_map([], |row| <(String, String, bool)>::try_from(row))? {
            let (table, sql, is_index) = part?;
            match (fixed_expressions(&sql, is_index), found.last_mut()) {
                (calls, _) if calls.is_empty() => {}
                (calls, Some(last)) if last.table == table => last.expressions.extend(calls),
                (calls, _) => found.push(Dated { table, expressions: calls }),
            }
        }
        Ok(found)
    }

    /// Returns the names of the columns that a select has for this table.
    fn columns(&self, select: &'static str, table: &str) -> rusqlite::Result<Vec<String>> {
        self.own(select)?
            .query_map([table], |row| row.get(0).map(|it: String| quoted(&it)))?
            .collect()
    }

    /// Creates the triggers for the present schema.
    pub(crate) fn guard_dates(&self) -> rusqlite::Result<()> {
        self.stop_guarding_dates()?;
        for (number, dated) in self.dated_tables()?.iter().enumerate() {
            let key = "SELECT name FROM pragma_table_info(?1, 'main') WHERE pk AND (SELECT wr FROM pragma_table_list(?1) WHERE schema = 'main')";
            let mut key = self.columns(key, &dated.table)?;
            key.extend(key.is_empty().then(|| "_rowid_".to_owned()));
            let is_new =
                key.iter().map(|it| format!("{it} = new.{it}")).collect::<Vec<_>>().join(" AND ");
            let table = quoted(&dated.table);
            let select =
                format!("SELECT {} FROM main.{table} WHERE {is_new}", dated.expressions.join(", "));
            for event in ["INSERT", "UPDATE"] {
                self.db.execute_batch(&format!(
                    "CREATE TEMP TRIGGER outrigger_dates_{event}_{number} AFTER {event} ON main.{table} BEGIN {select}; END"
                ))?;
            }
        }
        Ok(())
    }

    /// Call it before the schema changes.
    pub(crate) fn stop_guarding_dates(&self) -> rusqlite::Result<()> {
        let names = "SELECT name FROM sqlite_temp_schema WHERE name GLOB 'outrigger_dates_*'";
        let names: Vec<String> =
            self.own(names)?.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
        names
            .iter()
            .try_for_each(|it| self.db.execute_batch(&format!("DROP TRIGGER temp.{}", quoted(it))))
    }

    /// Fails if a row, or the schema itself, gives the clock to an index or a generated column of such a table.
    pub(crate) fn check_dates(&self, is_checked: impl Fn(&str) -> bool) -> rusqlite::Result<()> {
        for dated in self.dated_tables()?.iter().filter(|dated| is_checked(&dated.table)) {
            let (table, list) = (quoted(&dated.table), dated.expressions.join(", "));
            // The join gives an empty table one row of NULLs.
            let all = format!("SELECT {list} FROM (SELECT 1) LEFT JOIN main.{table}");
            let mut all = self.db.prepare(&all)?;
            let mut rows = all.query([])?;
            while rows.next()?.is_some() {}
        }
        Ok(())
    }
}
