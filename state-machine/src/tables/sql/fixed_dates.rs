//! Keeps the clock out of indexes and generated columns that use a function for dates.
//!
//! With the text `'now'` in its column, a row would get another key each time, and could never be deleted. SQLite's
//! own functions refuse that, but ours cannot see that an index calls them. So a temporary trigger
//! repeats these calls for each written row, with functions that [refuse the clock](super::super::functions).

use super::super::functions::{FIXED, OF_DATES};
use super::super::tokens::{Token, code};
use super::{Sql, quoted};

/// A table, and the statement that repeats its calls for one row or for all.
struct Dated {
    table: String,
    calls: Vec<String>,
}

/// Returns the calls of functions for dates, with the names of those that refuse the clock.
fn fixed_calls(sql: &str, is_index: bool) -> Vec<String> {
    let all: Vec<Token<'_>> = code(sql).collect();
    let group = |open: usize| {
        let mut depth = 0;
        let end = all[open..].iter().position(|it| {
            depth += i32::from(it.is(&["("])) - i32::from(it.is(&[")"]));
            depth == 0
        });
        open..end.map_or(all.len() - 1, |end| open + end)
    };
    let opens = || (1..all.len()).filter(|at| all[*at].is(&["("]));
    // In an index, the first bracket follows the name of the table.
    let computed: Vec<_> = if is_index {
        opens().take(1).map(|first| first..all.len()).collect()
    } else {
        opens().filter(|at| all[at - 1].is(&["AS"])).map(group).collect()
    };
    let call = |open: usize| {
        let name = OF_DATES.iter().find(|it| it.eq_ignore_ascii_case(all[open - 1].unquoted()))?;
        let arguments = &sql[all[open].at..=all[group(open).end].at];
        computed
            .iter()
            .any(|it| it.contains(&(open - 1)))
            .then(|| format!("{FIXED}{name}{arguments}"))
    };
    opens().filter_map(call).collect()
}

impl Sql {
    fn dated_tables(&self) -> rusqlite::Result<Vec<Dated>> {
        let parts = "SELECT tbl_name, sql, type = 'index' FROM main.sqlite_schema \
                     WHERE type = 'index' AND sql NOT NULL OR type = 'table' AND rootpage ORDER BY tbl_name, name";
        let mut found: Vec<Dated> = Vec::new();
        for part in self.own(parts)?.query_map([], |row| <(String, String, bool)>::try_from(row))? {
            let (table, sql, is_index) = part?;
            match (fixed_calls(&sql, is_index), found.last_mut()) {
                (calls, _) if calls.is_empty() => {}
                (calls, Some(last)) if last.table == table => last.calls.extend(calls),
                (calls, _) => found.push(Dated { table, calls }),
            }
        }
        Ok(found)
    }

    /// Returns a statement that repeats the calls for a row. `value` gives each column of that row.
    fn repeating(&self, dated: &Dated, value: fn(&str) -> String) -> rusqlite::Result<String> {
        let mut columns = self.own("SELECT name FROM pragma_table_xinfo(?, 'main')")?;
        let columns = columns.query_map([&dated.table], |row| {
            row.get(0).map(|name: String| format!("{} AS {}", value(&quoted(&name)), quoted(&name)))
        })?;
        let columns = columns.collect::<Result<Vec<_>, _>>()?.join(", ");
        Ok(format!(
            "SELECT {} FROM (SELECT {columns}) AS {}",
            dated.calls.join(", "),
            quoted(&dated.table)
        ))
    }

    /// Creates the triggers for the present schema.
    pub(in crate::tables) fn guard_dates(&self) -> rusqlite::Result<()> {
        self.stop_guarding_dates()?;
        for (number, dated) in self.dated_tables()?.iter().enumerate() {
            let (table, select) =
                (quoted(&dated.table), self.repeating(dated, |it| format!("new.{it}"))?);
            for event in ["INSERT", "UPDATE"] {
                self.db.execute_batch(&format!(
                    "CREATE TEMP TRIGGER outrigger_dates_{event}_{number} AFTER {event} ON main.{table} BEGIN {select}; END"
                ))?;
            }
        }
        Ok(())
    }

    /// Call it before the schema changes.
    pub(in crate::tables) fn stop_guarding_dates(&self) -> rusqlite::Result<()> {
        let names = "SELECT name FROM sqlite_temp_schema WHERE name GLOB 'outrigger_dates_*'";
        let names: Vec<String> =
            self.own(names)?.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
        names
            .iter()
            .try_for_each(|it| self.db.execute_batch(&format!("DROP TRIGGER temp.{}", quoted(it))))
    }

    /// Fails if a row, or the schema itself, gives the clock to an index or a generated column.
    pub(in crate::tables) fn check_dates(&self) -> rusqlite::Result<()> {
        for dated in self.dated_tables()? {
            let (empty, table) =
                (self.repeating(&dated, |_| "NULL".to_owned())?, quoted(&dated.table));
            let all =
                format!("{empty} UNION ALL SELECT {} FROM main.{table}", dated.calls.join(", "));
            let mut all = self.db.prepare(&all)?;
            let mut rows = all.query([])?;
            while rows.next()?.is_some() {}
        }
        Ok(())
    }
}
