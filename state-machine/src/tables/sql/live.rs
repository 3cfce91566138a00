//! What live queries need: the tables that a query has read, and those that commits have written.
//!
//! A query counts as reading each table whose name stands in one of its statements, or in a view or a search that these
//! name. SQLite's authorizer would be more exact, but it misses a table that is only joined with `USING`, and the content
//! table of a search. *Cost:* a column with the name of a table causes needless runs.

use std::collections::{BTreeMap, BTreeSet};

use protocol::tables::live::{WORKFLOWS, Written};
use tokio::sync::watch;

use super::Sql;
use super::tokens::{self, Kind};
use super::writes::Writes;

/// Tells what this copy has committed.
#[derive(Debug)]
pub(crate) struct Announcer(watch::Sender<Written>);

impl Default for Announcer {
    fn default() -> Self {
        // No earlier process of this node has got so far.
        let first = protocol::wall_clock_ms() << 20;
        Self(watch::Sender::new(Written { count: first, generation: first, ..Written::default() }))
    }
}

impl Announcer {
    pub(crate) fn subscribe(&self) -> watch::Receiver<Written> {
        self.0.subscribe()
    }

    /// Call it after the commit of the entries up to `index`.
    pub(crate) fn tables(&self, index: u64, tables: &BTreeSet<String>) {
        if !tables.is_empty() {
            self.0.send_modify(|written| {
                written.count = written.count.wrapping_add(1);
                written.tables.extend(tables.iter().map(|it| (it.to_ascii_lowercase(), index)));
            });
        }
    }

    /// Any query may have another answer now.
    pub(crate) fn everything(&self) {
        self.0.send_modify(|written| {
            let count = written.count.wrapping_add(1);
            *written = Written { count, generation: count, tables: BTreeMap::new() };
        });
    }
}

/// Returns the tables that these writes can change, as far as a query can read them.
pub(crate) fn written_by(writes: &Writes) -> impl Iterator<Item = &str> {
    let has_workflows = writes.statements.iter().any(|it| it.is_own && it.sql.contains(WORKFLOWS));
    writes.tables.iter().map(String::as_str).chain(has_workflows.then_some(WORKFLOWS))
}

/// The words in the statements of a query, in lower case.
#[derive(Debug, Default)]
pub(crate) struct Words(BTreeSet<String>);

fn words_of(sql: &str) -> impl Iterator<Item = String> {
    let words = tokens::code(sql).filter(|it| it.kind != Kind::Sign);
    words.map(|it| it.unquoted().to_ascii_lowercase())
}

/// Whether a word reads the file or the log, which change with any table, and also with the node's own rows.
fn tells_of_node(word: &str) -> bool {
    ["dbstat", "entry_index", "pragma"].contains(&word) || word.starts_with("pragma_")
}

impl Words {
    pub(crate) fn add(&mut self, sql: &str) {
        // SQLite gets it without this white space, some of which it would take for a part of a name.
        self.0.extend(words_of(sql.trim_end()));
    }

    /// Returns the tables that the query can have read, and whether its answer can change without a write to any of them.
    /// Call it in the transaction of the query.
    pub(crate) fn tables(self, sql: &Sql) -> rusqlite::Result<(Vec<String>, bool)> {
        // Only views and searches have no page of their own, and only they read other tables.
        let select = "SELECT lower(name), iif(rootpage = 0, sql, '') FROM sqlite_schema WHERE type IN ('table', 'view')";
        let mut unread: BTreeMap<String, String> = sql
            .own(select)?
            .query_map([], |row| row.try_into())?
            .collect::<rusqlite::Result<_>>()?;
        // The first entry of level 12 makes this table, and may start a workflow at once.
        unread.entry(WORKFLOWS.to_owned()).or_default();
        let searches: Vec<_> =
            unread.iter().filter(|it| !it.1.is_empty()).map(|it| format!("{}_", it.0)).collect();
        // No word can be a name that has a quote.
        let odd = unread.keys().filter(|name| name.contains(['"', '\'', '`', '[', ']'])).cloned();
        let (mut words, mut tables) = (self.0.into_iter().chain(odd).collect::<Vec<_>>(), vec![]);
        let mut is_of_node = false;
        while let Some(word) = words.pop() {
            if tells_of_node(&word) && !std::mem::replace(&mut is_of_node, true) {
                words.extend(unread.keys().cloned());
            }
            let Some(definition) = unread.remove(&word) else { continue };
            words.extend(words_of(&definition));
            // No statement names these when it changes them: the counters of AUTOINCREMENT, and the parts of a search.
            if word == "sqlite_sequence" {
                words.extend(unread.keys().cloned());
            }
            let owners = searches.iter().filter(|it| word.starts_with(*it));
            words.extend(owners.map(|it| it[..it.len() - 1].to_owned()));
            tables.push(word);
        }
        Ok((tables, is_of_node))
    }
}
