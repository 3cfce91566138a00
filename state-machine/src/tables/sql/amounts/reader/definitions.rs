//! Reads a statement, or one part of a table, an index, a view or a trigger, with the names that are visible there.

use sqlite3_parser::ast::{Expr, OneSelect, ResultColumn, Stmt};

use super::Reader;
use super::names::{Rows, Scope};
use super::queries::{Place, Query};
use crate::tables::sql::amounts::layout::Role;

fn only_column<'e, 't>(statement: &'e Stmt<'t>) -> Option<&'e Expr<'t>> {
    let Stmt::Select(select) = statement else { return None };
    let OneSelect::Select { columns: [ResultColumn::Expr(expression, None)], .. } =
        &select.body.select
    else {
        return None;
    };
    Some(expression)
}

impl Reader<'_> {
    /// Returns `None` if the statement does not fit the role.
    pub(super) fn in_role(&mut self, statement: &Stmt<'_>, role: &Role) -> Option<Query> {
        let visible = self.visible_in(role);
        self.scopes = vec![Scope::of(visible)];

        let sql = match (role, statement) {
            (Role::Statement, Stmt::Select(select)) => {
                return Some(self.query(select, Place::Result));
            }
            (Role::Rows, Stmt::Select(select)) => return Some(self.query(select, Place::Table)),
            (Role::Step { .. }, Stmt::Select(select)) => self.query(select, Place::Value).sql,
            (Role::Statement | Role::Rows | Role::Step { .. }, _) => return self.write(statement),
            (Role::Condition { .. } | Role::When { .. }, _) => self.sql_of(only_column(statement)?),
            // A query sorts and compares in the same form, so SQLite finds the index.
            (Role::Key { .. }, _) => self.sorted(only_column(statement)?).0,
            (Role::Value { table, column }, _) => {
                let value = self.expression(only_column(statement)?);
                let column = self.column(None, column);
                self.rules.define(&value, table, &column)
            }
        };
        Some(Query { sql, columns: Vec::new() })
    }

    fn visible_in(&mut self, role: &Role) -> Vec<Rows> {
        match role {
            Role::Statement | Role::Rows => Vec::new(),
            Role::Condition { table } | Role::Key { table } | Role::Value { table, .. } => {
                vec![Rows::named(table, self.columns_of(table))]
            }
            Role::When { table } | Role::Step { table } => {
                let columns = self.columns_of(table);
                ["new", "old"].map(|name| Rows::in_registers(name, &columns, true)).into()
            }
        }
    }
}
