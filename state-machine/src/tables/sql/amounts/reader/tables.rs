//! Reads what stands after `FROM`: tables, views, subqueries and their joins.
//!
//! That takes two steps. A subquery there cannot see its neighbours, but the condition of a join sees them all.

use std::collections::VecDeque;

use sqlite3_parser::Bump;
use sqlite3_parser::ast::{
    Cmd, FromClause, Indexed, JoinConstraint, JoinOperator, JoinType, QualifiedName, SelectTable,
    Stmt,
};

use super::Reader;
use super::names::{Rows, Scope};
use super::queries::{Place, Query, alias_of, list, rename};
use crate::tables::sql::amounts::catalog::{Column, Table, unquoted};
use crate::tables::sql::amounts::rules::Manner;
use crate::tables::sql::amounts::source::{MAX_DEPTH, Source, parse};
use crate::tables::sql::amounts::value::{Origin, ToInteger};
use crate::tables::sql::quoted;

/// The SQL of the subqueries after one `FROM`, in their order.
pub(super) type Subqueries = VecDeque<String>;

pub(super) fn index_sql(indexed: Option<&Indexed<'_>>) -> String {
    match indexed {
        None => String::new(),
        Some(Indexed::IndexedBy(name)) => format!(" INDEXED BY {name}"),
        Some(Indexed::NotIndexed) => " NOT INDEXED".to_owned(),
    }
}

fn join_sql(operator: JoinOperator) -> String {
    let JoinOperator::TypedJoin(kind) = operator else { return ",".to_owned() };
    let has = |flag| kind.is_some_and(|kind| kind.contains(flag));

    let natural = if has(JoinType::NATURAL) { " NATURAL" } else { "" };
    let side = match (has(JoinType::LEFT), has(JoinType::RIGHT)) {
        (true, true) => " FULL",
        (true, false) => " LEFT",
        (false, true) => " RIGHT",
        (false, false) if has(JoinType::CROSS) => " CROSS",
        (false, false) => "",
    };
    format!("{natural}{side} JOIN")
}

impl Reader<'_> {
    /// Begins the scope of a query, which has these rows and those after its `FROM`.
    pub(super) fn enter(
        &mut self,
        from: Option<&FromClause<'_>>,
        mut rows: Vec<Rows>,
    ) -> Subqueries {
        let mut subqueries = Subqueries::new();
        rows.extend(from.map_or_default(|from| self.rows_in(from, &mut subqueries)));
        self.scopes.push(Scope::of(rows));
        subqueries
    }

    fn rows_in(&mut self, from: &FromClause<'_>, subqueries: &mut Subqueries) -> Vec<Rows> {
        let mut all = from.select.map_or_default(|first| self.rows_of_part(first, subqueries));

        for join in from.joins.as_deref().unwrap_or_default() {
            let is_natural = matches!(join.operator, JoinOperator::TypedJoin(Some(kind)) if kind.contains(JoinType::NATURAL));
            let joined: Vec<_> = match &join.constraint {
                Some(JoinConstraint::Using(names)) => {
                    names.iter().map(|name| unquoted(name.0)).collect()
                }
                _ if is_natural => all
                    .iter()
                    .flat_map(|rows| &rows.columns)
                    .map(|column| column.name.clone())
                    .collect(),
                Some(JoinConstraint::On(_)) | None => Vec::new(),
            };
            let keeps_right = matches!(join.operator, JoinOperator::TypedJoin(Some(kind)) if kind.contains(JoinType::RIGHT));
            for mut rows in self.rows_of_part(&join.table, subqueries) {
                for name in &joined {
                    let left = all.iter().find_map(|earlier| earlier.column(name));
                    if let Some((left, right)) = left.zip(rows.column(name)) {
                        self.rules.join([left, right], keeps_right);
                    }
                }
                rows.joined.extend(joined.iter().cloned());
                rows.is_right_join |= keeps_right;
                all.push(rows);
            }
        }
        all
    }

    fn rows_of_part(&mut self, part: &SelectTable<'_>, subqueries: &mut Subqueries) -> Vec<Rows> {
        match part {
            SelectTable::Table(name, alias, _) | SelectTable::TableCall(name, _, alias) => {
                let rows = self.rows_of(name);
                vec![Rows { name: alias_of(alias.as_ref()).or(rows.name), ..rows }]
            }
            SelectTable::Select(select, alias) => {
                let Query { sql, columns } = self.query(select, Place::Table);
                subqueries.push_back(sql);
                vec![Rows { name: alias_of(alias.as_ref()), columns, ..Rows::default() }]
            }
            SelectTable::Sub(inner, alias) => {
                let mut all = self.rows_in(inner, subqueries);
                if let Some(alias) = alias_of(alias.as_ref()) {
                    let columns = all.iter().flat_map(|rows| rows.columns.clone()).collect();
                    all.push(Rows { needs_name: true, ..Rows::named(&alias, columns) });
                }
                all
            }
        }
    }

    /// Finds a table of `WITH`, of the schema, or a view. A table that is not known has no columns.
    pub(super) fn rows_of(&mut self, table: &QualifiedName<'_>) -> Rows {
        let name = unquoted(table.name.0);
        let mut visible = self.common.visible.iter().rev().filter(|_| table.db_name.is_none());
        let Some(&(_, key)) = visible.find(|(own, _)| own.eq_ignore_ascii_case(&name)) else {
            let columns = self.columns_of(&name);
            return Rows::named(&name, columns);
        };

        self.common.used.insert(key);
        let columns = self.common.columns.get(&key);
        Rows {
            is_unread: columns.is_none(),
            ..Rows::named(&name, columns.cloned().unwrap_or_default())
        }
    }

    pub(super) fn columns_of(&mut self, table: &str) -> Vec<Column> {
        match self.catalog.table(table) {
            None => Vec::new(),
            Some(Table::Stored(columns)) => columns.clone(),
            Some(Table::View(definition)) => {
                let key = table.to_ascii_lowercase();
                if !self.views.contains_key(&key) {
                    // A view that names itself finds no columns.
                    self.views.insert(key.clone(), Vec::new());
                    let columns = self.columns_of_view(definition);
                    self.is_too_deep |= columns.is_none();
                    self.views.insert(key.clone(), columns.unwrap_or_default());
                }
                self.views[&key].clone()
            }
        }
    }

    /// A view runs as it is stored, so its columns have the types that SQLite gives them.
    fn columns_of_view(&mut self, definition: &str) -> Option<Vec<Column>> {
        let arena = Bump::new();
        let source = Source::new(definition);
        let tree = parse(&arena, source.text()).filter(|_| self.depth < MAX_DEPTH)?;
        let Cmd::Stmt(Stmt::CreateView { columns: names, select, .. }) = tree else { return None };

        let mut reader = Reader::new(&source, self.catalog, &[], Manner::AsWritten);
        reader.views = std::mem::take(&mut self.views);
        reader.depth = self.depth + 1;
        let query = reader.until_settled(|reader| reader.query(select, Place::Table));
        self.views = reader.views;

        let mut columns = query?.columns;
        rename(
            &mut columns,
            names.unwrap_or_default().iter().map(|name| unquoted(name.col_name.0)),
        );
        for column in &mut columns {
            column.id = None;
            column.of.to_integer = ToInteger::Rounds;
            column.of.origin = if column.of.is_sorted() { Origin::Plain } else { Origin::Hidden };
        }
        Some(columns)
    }

    /// Returns the clause with a space before it. Call it in the scope that [`Self::enter`] has begun.
    pub(super) fn from(
        &mut self,
        from: Option<&FromClause<'_>>,
        subqueries: &mut Subqueries,
    ) -> String {
        from.map_or_default(|from| format!(" FROM {}", self.joins(from, subqueries)))
    }

    fn joins(&mut self, from: &FromClause<'_>, subqueries: &mut Subqueries) -> String {
        let mut sql = from.select.map_or_default(|first| self.table(first, subqueries));
        for join in from.joins.as_deref().unwrap_or_default() {
            sql.extend([&join_sql(join.operator), " ", &self.table(&join.table, subqueries)]);
            match &join.constraint {
                Some(JoinConstraint::On(condition)) => sql += &self.clause("ON", Some(condition)),
                Some(JoinConstraint::Using(names)) => {
                    sql.extend([" USING (", &list(names.iter().map(ToString::to_string)), ")"]);
                }
                None => {}
            }
        }
        sql
    }

    fn table(&mut self, table: &SelectTable<'_>, subqueries: &mut Subqueries) -> String {
        let named = |sql: String, alias| match alias_of(alias) {
            Some(alias) => format!("{sql} AS {}", quoted(&alias)),
            None => sql,
        };
        match table {
            SelectTable::Table(name, alias, indexed) => {
                named(name.to_string(), alias.as_ref()) + &index_sql(indexed.as_ref())
            }
            SelectTable::TableCall(name, arguments, alias) => named(
                format!("{name}{}", self.arguments(arguments.unwrap_or_default())),
                alias.as_ref(),
            ),
            SelectTable::Select(_, alias) => {
                named(format!("({})", subqueries.pop_front().unwrap_or_default()), alias.as_ref())
            }
            SelectTable::Sub(inner, alias) => {
                named(format!("({})", self.joins(inner, subqueries)), alias.as_ref())
            }
        }
    }
}
