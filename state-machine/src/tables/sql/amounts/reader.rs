//! Walks the tree of a statement, finds what each name means, and writes the SQL again with what the [rules](Rules) make of it.

mod definitions;
#[allow(clippy::wildcard_enum_match_arm, reason = "the tree has many kinds of nodes")]
mod expressions;
mod names;
mod queries;
mod tables;
#[allow(clippy::wildcard_enum_match_arm, reason = "the tree has many kinds of nodes")]
mod writes;

use std::collections::{BTreeMap, BTreeSet};

use sqlite3_parser::ast::Cmd;

use self::names::Scope;
use self::queries::Query;
use super::catalog::{Catalog, Column};
use super::layout::Role;
use super::rules::{Findings, Learned, Manner, Rules};
use super::source::Source;
use super::value::Parameter;

/// Each reading can let one more subquery learn that its column meets an amount.
const MAX_READINGS: usize = 64;

/// A statement as it is to run.
pub(super) struct Reading {
    pub(super) sql: String,
    /// Those of its result.
    pub(super) columns: Vec<Column>,
    pub(super) findings: Findings,
    pub(super) computes_plainly: bool,
}

/// The tables of all `WITH` clauses, each by the address of its `SELECT`. One can be used before it is read.
#[derive(Default)]
struct Common {
    /// The names that the present part of the statement sees.
    visible: Vec<(String, usize)>,
    columns: BTreeMap<usize, Vec<Column>>,
    used: BTreeSet<usize>,
    /// Whether a table has other columns than when it was used.
    has_changed: bool,
}

struct Reader<'a> {
    source: &'a Source<'a>,
    catalog: &'a Catalog,
    parameters: &'a [Parameter],
    rules: Rules,
    /// From the outermost query to the present one.
    scopes: Vec<Scope>,
    common: Common,
    /// The views that have been read, by their names in lower case.
    views: BTreeMap<String, Vec<Column>>,
    /// How often the author has written `COLLATE` in the present query.
    written_collations: usize,
    /// The [order of texts](super::value::order_of_texts) that the last of them has named.
    written_order: Option<&'static str>,
    depth: usize,
    is_too_deep: bool,
}

/// Returns `None` for a statement that is nested too deeply, or does not fit its role.
pub(super) fn read<'a>(
    tree: &Cmd<'_>,
    source: &'a Source<'a>,
    catalog: &'a Catalog,
    parameters: &'a [Parameter],
    role: &Role,
    manner: Manner,
) -> Option<Reading> {
    let (prefix, statement) = match tree {
        Cmd::Explain(statement) => ("EXPLAIN ", statement),
        Cmd::ExplainQueryPlan(statement) => ("EXPLAIN QUERY PLAN ", statement),
        Cmd::Stmt(statement) => ("", statement),
    };
    let mut reader = Reader::new(source, catalog, parameters, manner);
    let Query { sql, mut columns } =
        reader.until_settled(|reader| reader.in_role(statement, role))??;

    if !prefix.is_empty() {
        columns.clear();
    }
    let Rules { findings, computes_plainly, .. } = reader.rules;
    Some(Reading { sql: format!("{prefix}{sql}"), columns, findings, computes_plainly })
}

impl<'a> Reader<'a> {
    fn new(
        source: &'a Source<'a>,
        catalog: &'a Catalog,
        parameters: &'a [Parameter],
        manner: Manner,
    ) -> Self {
        Self {
            source,
            catalog,
            parameters,
            rules: Rules::new(manner, Learned::default()),
            scopes: Vec::new(),
            common: Common::default(),
            views: BTreeMap::new(),
            written_collations: 0,
            written_order: None,
            depth: 0,
            is_too_deep: false,
        }
    }

    /// Reads again and again, until a reading has learned nothing new.
    fn until_settled<T>(&mut self, mut read: impl FnMut(&mut Self) -> T) -> Option<T> {
        for _ in 0..MAX_READINGS {
            let known = self.rules.learned.len();
            self.rules = Rules::new(self.rules.manner, std::mem::take(&mut self.rules.learned));
            self.common.has_changed = false;
            self.common.used.clear();

            let outcome = read(self);
            if self.is_too_deep {
                return None;
            } else if self.rules.learned.len() == known && !self.common.has_changed {
                return Some(outcome);
            }
        }
        None
    }
}
