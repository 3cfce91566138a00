//! Finds where the time of a slow call has gone: the statement that has taken the most time in sum, and its plan.
//!
//! Each call has a stopwatch, so a quick statement costs only a checksum of its text. What is reported has no values.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use protocol::tables::functions::{SlowCall, SlowStatement};
use rusqlite::params_from_iter;
use rusqlite::types::Value;
use serde_json::value::RawValue;
use xxhash_rust::xxh3::xxh3_64;

use super::numbers::micros;
use crate::tables::sql::tokens::{self, Kind};
use crate::tables::sql::{Sql, parameters, values};

/// From this time on, a call is slow.
const SLOW_CALL: Duration = Duration::from_millis(100);
/// A statement with less time in sum explains no slow call.
const NOTABLE: Duration = Duration::from_millis(10);
/// With more texts than these, those that have not become notable are forgotten.
const MAX_TEXTS: usize = 256;
const SHOWN_SQL_BYTES: usize = 2_000;
const SHOWN_PLAN_LINES: usize = 20;
const SHOWN_LINE_BYTES: usize = 200;
/// To prepare another statement, such as a `PRAGMA`, can already change the connection.
const WITH_PLAN: [&str; 7] = ["SELECT", "WITH", "VALUES", "INSERT", "REPLACE", "UPDATE", "DELETE"];

pub(crate) struct Stopwatch {
    began: Instant,
    statements: u64,
    /// By the checksum of a text: its time in sum, and how often it has run.
    sums: BTreeMap<u64, (Duration, u64)>,
    slowest: Option<Slowest>,
}

struct Slowest {
    key: u64,
    text: String,
    /// Of one of its runs. The plan can depend on them.
    values: Vec<Value>,
}

impl Stopwatch {
    pub(super) fn start() -> Self {
        Self { began: Instant::now(), statements: 0, sums: BTreeMap::new(), slowest: None }
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    pub(super) fn note(&mut self, text: &str, values: &[&RawValue], took: Duration) {
        let (key, known) = (xxh3_64(text.as_bytes()), self.slowest.as_ref().map(|it| it.key));
        if self.sums.len() >= MAX_TEXTS {
            self.sums.retain(|key, (sum, _)| *sum >= NOTABLE || Some(*key) == known);
        }
        let to_beat = known.and_then(|it| self.sums.get(&it)).map_or(NOTABLE, |it| it.0);
        let (sum, times) = self.sums.entry(key).or_default();
        (*sum, *times, self.statements) = (*sum + took, *times + 1, self.statements + 1);
        if *sum > to_beat && known != Some(key) {
            let values = values.iter().map(|it| values::from_json(it).unwrap_or(Value::Null));
            self.slowest = Some(Slowest { key, text: text.to_owned(), values: values.collect() });
        }
    }

    /// Describes the call, if it was slow. Call it when the call has ended, with the connection of the call.
    pub(super) fn slow_call(&self, sql: &Sql, took: Duration) -> Option<SlowCall> {
        let describe = |Slowest { key, text, values }: &Slowest| {
            let (sum, times) = self.sums.get(key).copied().unwrap_or_default();
            let plan = plan_of(sql, text, values).unwrap_or_default();
            let sql = shortened(without_literals(text), SHOWN_SQL_BYTES);
            SlowStatement { sql, times, took_us: micros(sum), plan }
        };
        (took >= SLOW_CALL).then(|| SlowCall {
            at_ms: protocol::wall_clock_ms(),
            took_us: micros(took),
            statements: self.statements,
            statement: self.slowest.as_ref().map(describe),
        })
    }
}

fn plan_of(sql: &Sql, text: &str, values: &[Value]) -> rusqlite::Result<Vec<String>> {
    let has_plan = |it: &&str| tokens::code(it).next().is_some_and(|first| first.is(&WITH_PLAN));
    let text = sql.as_it_ran(text);
    let Some(text) = tokens::statements(&text).next().filter(has_plan) else {
        return Ok(Vec::new());
    };
    let numbered = parameters::by_number(text, values.len());
    let mut statement = sql.db.prepare(&format!("EXPLAIN QUERY PLAN {numbered}"))?;
    let rows = statement.query_map(params_from_iter(values), |row| {
        Ok((row.get::<_, i64>(0)?, row.get::<_, i64>(1)?, row.get::<_, String>(3)?))
    })?;
    let (mut depths, mut lines) = (BTreeMap::new(), Vec::new());
    for row in rows.take(SHOWN_PLAN_LINES) {
        let (id, parent, detail) = row?;
        let depth = depths.get(&parent).map_or(0, |it| it + 1);
        depths.insert(id, depth);
        lines.push(shortened("  ".repeat(depth) + &detail, SHOWN_LINE_BYTES));
    }
    Ok(lines)
}

/// Returns a statement on one line, without its comments, and with `?` in place of each text and number.
fn without_literals(sql: &str) -> String {
    let (mut shown, mut end) = (String::new(), 0);
    for token in tokens::code(sql) {
        let touches = std::mem::replace(&mut end, token.at + token.text.len()) == token.at;
        let is_literal = token.text.starts_with('\'')
            || token.kind == Kind::Word && token.text.starts_with(|it: char| it.is_ascii_digit());
        if !touches && !shown.is_empty() {
            shown.push(' ');
        }
        // A text with a quote is two tokens, and so is a numbered parameter.
        if !(is_literal && shown.ends_with('?')) {
            shown.push_str(if is_literal { "?" } else { token.text });
        }
    }
    shown
}

fn shortened(mut text: String, most_bytes: usize) -> String {
    if text.len() > most_bytes {
        text.truncate(text.floor_char_boundary(most_bytes));
        text.push('…');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statement_is_shown_without_any_value() {
        let sql =
            "SELECT t1.a -- for Ann\n  FROM \"t1\" WHERE a IN ('O''Hara', 4111, x'ff', ?2) /* 7 */";
        assert_eq!(without_literals(sql), "SELECT t1.a FROM \"t1\" WHERE a IN (?, ?, x?, ?)");
    }

    #[test]
    fn many_quick_runs_of_a_statement_outweigh_one_slow_run_of_another() {
        let mut watch = Stopwatch::start();
        watch.note("slow", &[], Duration::from_millis(40));
        for number in 0..1_000 {
            watch.note("often", &[], Duration::from_micros(200));
            watch.note(&format!("once {number}"), &[], Duration::from_micros(1));
        }
        assert!(watch.sums.len() <= MAX_TEXTS);
        let slowest = watch.slowest.unwrap();
        assert_eq!((&*slowest.text, watch.sums[&slowest.key].1), ("often", 1_000));
    }
}
