//! Reads `INSERT`, `UPDATE` and `DELETE`. Each value that they store gets the type of its column.

use sqlite3_parser::ast::{
    DistinctNames, Expr, FromClause, InsertBody, OneSelect, QualifiedName, ResolveType,
    ResultColumn, Select, Set, Stmt, Upsert, UpsertDo, UpsertIndex,
};

use super::Reader;
use super::expressions::{without_brackets, word_of};
use super::names::{Rows, Scope, value_of};
use super::queries::{Place, Query, direction, list};
use super::tables::index_sql;
use crate::tables::sql::amounts::catalog::{Column, unquoted};

/// The table that a statement writes.
struct Target {
    name: String,
    /// Under its alias, if it has one.
    rows: Rows,
}

impl Target {
    fn columns(&self, names: Option<&DistinctNames<'_>>) -> Vec<Column> {
        let Some(names) = names else {
            let is_given = |column: &&Column| !column.is_hidden && !column.is_generated;
            return self.rows.columns.iter().filter(is_given).cloned().collect();
        };
        names
            .iter()
            .map(|name| self.rows.column(&unquoted(name.0)).cloned().unwrap_or_default())
            .collect()
    }
}

fn on_conflict(resolution: Option<ResolveType>) -> String {
    resolution.map_or_default(|resolution| format!(" OR {}", word_of(resolution)))
}

fn names_sql(names: &DistinctNames<'_>) -> String {
    format!("({})", list(names.iter().map(ToString::to_string)))
}

impl Reader<'_> {
    /// Returns `None` for a statement that writes no rows. SQLite here has no `ORDER BY` or `LIMIT` for a write.
    pub(super) fn write(&mut self, statement: &Stmt<'_>) -> Option<Query> {
        let visible = self.common.visible.len();
        let (sql, table, returning) = match statement {
            Stmt::Insert { with, or_conflict, tbl_name, columns, body, returning } => {
                let with = self.with(with.as_ref());
                let names =
                    columns.as_ref().map_or_default(|names| format!(" {}", names_sql(names)));
                let rows = match body {
                    InsertBody::Select(select, upsert) => {
                        self.insert(tbl_name, columns.as_ref(), select, *upsert)
                    }
                    InsertBody::DefaultValues => "DEFAULT VALUES".to_owned(),
                };
                (
                    format!(
                        "{with}INSERT{} INTO {tbl_name}{names} {rows}",
                        on_conflict(*or_conflict)
                    ),
                    tbl_name,
                    returning,
                )
            }
            Stmt::Update {
                with,
                or_conflict,
                tbl_name,
                indexed,
                sets,
                from,
                where_clause,
                returning,
                ..
            } => {
                let with = self.with(with.as_ref());
                let index = index_sql(indexed.as_ref());
                let rest = self.update(tbl_name, sets, from.as_ref(), where_clause.as_ref());
                (
                    format!("{with}UPDATE{} {tbl_name}{index}{rest}", on_conflict(*or_conflict)),
                    tbl_name,
                    returning,
                )
            }
            Stmt::Delete { with, tbl_name, indexed, where_clause, returning, .. } => {
                let with = self.with(with.as_ref());
                let condition = self.delete(tbl_name, where_clause.as_ref());
                (
                    format!(
                        "{with}DELETE FROM {tbl_name}{}{condition}",
                        index_sql(indexed.as_ref())
                    ),
                    tbl_name,
                    returning,
                )
            }
            _ => return None,
        };

        let returned = self.returned(table, *returning);
        self.common.visible.truncate(visible);
        Some(Query { sql: sql + &returned.sql, columns: returned.columns })
    }

    fn target(&mut self, table: &QualifiedName<'_>) -> Target {
        let name = unquoted(table.name.0);
        let alias = table.alias.as_ref().map(|alias| unquoted(alias.0));
        let rows = Rows::named(alias.as_ref().unwrap_or(&name), self.columns_of(&name));
        Target { name, rows }
    }

    fn returned(
        &mut self,
        table: &QualifiedName<'_>,
        columns: Option<&[ResultColumn<'_>]>,
    ) -> Query {
        let Target { name, mut rows } = self.target(table);
        if self.rules.is_exact() {
            rows = Rows { needs_name: false, ..Rows::in_registers(&name, &rows.columns, false) };
        }
        self.scopes.push(Scope::of(vec![rows]));
        let returned = self.returning(columns);
        self.scopes.pop();
        returned
    }

    /// Returns all that follows the names of the columns.
    fn insert(
        &mut self,
        table: &QualifiedName<'_>,
        names: Option<&DistinctNames<'_>>,
        select: &Select<'_>,
        mut upsert: Option<&Upsert<'_>>,
    ) -> String {
        let target = self.target(table);
        let columns = target.columns(names);
        let is_alone =
            select.with.is_none() && select.body.compounds.is_none() && select.limit.is_none();

        let mut sql = match &select.body.select {
            OneSelect::Values(rows) if is_alone => {
                let rows = rows
                    .iter()
                    .map(|row| format!("({})", self.stored_values(row, &target, &columns)));
                format!("VALUES {}", list(rows))
            }
            OneSelect::Values(_) | OneSelect::Select { .. } => {
                self.stored_query(select, &target, &columns)
            }
        };

        let excluded = Rows::in_registers("excluded", &target.rows.columns, false);
        self.scopes.push(Scope::of(vec![target.rows.clone(), excluded]));
        while let Some(Upsert { index, do_clause, next }) = upsert {
            let key = index.as_ref().map_or_default(|index| self.conflict(index, &target));
            sql.extend([" ON CONFLICT", &key]);
            match do_clause {
                UpsertDo::Nothing => sql += " DO NOTHING",
                UpsertDo::Set { sets, where_clause } => {
                    sql.extend([
                        " DO UPDATE",
                        &self.sets(sets, &target),
                        &self.clause("WHERE", where_clause.as_ref()),
                    ]);
                }
            }
            upsert = *next;
        }
        self.scopes.pop();
        sql
    }

    /// It has to stay equal to an index, so it changes only if the rules have changed the table's indexes.
    fn conflict(&mut self, index: &UpsertIndex<'_>, target: &Target) -> String {
        let is_rewritten = self.catalog.has_rewritten_key(&target.name);
        let keys = list(index.targets.iter().map(|key| {
            let sql = if is_rewritten { self.sorted(&key.expr).0 } else { key.expr.to_string() };
            sql + &direction(key)
        }));
        let condition = index.where_clause.as_ref().map_or_default(|condition| {
            let sql = if is_rewritten { self.sql_of(condition) } else { condition.to_string() };
            format!(" WHERE {sql}")
        });
        format!(" ({keys}){condition}")
    }

    /// Returns all that follows the table.
    fn update(
        &mut self,
        table: &QualifiedName<'_>,
        sets: &[Set<'_>],
        from: Option<&FromClause<'_>>,
        condition: Option<&Expr<'_>>,
    ) -> String {
        let target = self.target(table);
        let mut subqueries = self.enter(from, vec![target.rows.clone()]);
        let sql = self.sets(sets, &target)
            + &self.from(from, &mut subqueries)
            + &self.clause("WHERE", condition);
        self.scopes.pop();
        sql
    }

    /// Returns the `WHERE`.
    fn delete(&mut self, table: &QualifiedName<'_>, condition: Option<&Expr<'_>>) -> String {
        let target = self.target(table);
        self.scopes.push(Scope::of(vec![target.rows]));
        let sql = self.clause("WHERE", condition);
        self.scopes.pop();
        sql
    }

    fn sets(&mut self, sets: &[Set<'_>], target: &Target) -> String {
        let sets = sets.iter().map(|Set { col_names, expr }| {
            let columns = target.columns(Some(col_names));
            let values = match (without_brackets(expr), &col_names[..]) {
                (_, [name]) => {
                    return format!(
                        "{name} = {}",
                        self.stored_values(std::slice::from_ref(expr), target, &columns)
                    );
                }
                (Expr::Parenthesized(values), _) => self.stored_values(values, target, &columns),
                (Expr::Subquery(select), _) => self.stored_query(select, target, &columns),
                _ => self.sql_of(expr),
            };
            format!("{} = ({values})", names_sql(col_names))
        });
        format!(" SET {}", list(sets))
    }

    fn stored_values(
        &mut self,
        values: &[Expr<'_>],
        target: &Target,
        columns: &[Column],
    ) -> String {
        list(values.iter().enumerate().map(|(at, expression)| {
            let value = self.expression(expression);
            match columns.get(at) {
                Some(column) => self.rules.store(&value, &target.name, column),
                None => value.sql,
            }
        }))
    }

    /// The query sorts and groups its values before they are converted, so another query goes around it.
    fn stored_query(&mut self, select: &Select<'_>, target: &Target, columns: &[Column]) -> String {
        let query = self.query(select, Place::Stored);
        let names: Vec<_> = (1..=columns.len()).map(|number| format!("column{number}")).collect();

        let given =
            query.columns.iter().zip(&names).map(|(column, name)| value_of(name.clone(), column));
        let stored: Vec<_> = given
            .zip(columns)
            .map(|(value, column)| self.rules.store(&value, &target.name, column))
            .collect();
        if stored.iter().zip(&names).all(|(stored, name)| stored == name) {
            return query.sql;
        }

        // Without a WHERE, SQLite would take an ON CONFLICT for the ON of a join.
        format!(
            "WITH \"given rows\"({}) AS ({}) SELECT {} FROM \"given rows\" WHERE 1",
            names.join(", "),
            query.sql,
            stored.join(", ")
        )
    }
}
