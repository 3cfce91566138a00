//! Reads the expressions in tables, indexes, views and triggers. SQLite stores them as they are, so only their findings count.

use sqlite3_parser::ast::{
    AlterTableBody, ColumnConstraint, ColumnDefinition, CreateTableBody, Expr, Name,
    NamedTableConstraint, Stmt, TableConstraint, TriggerCmd,
};

use super::Reader;
use super::names::{Rows, Scope};
use super::queries::Place;
use crate::tables::sql::amounts::catalog::unquoted;

fn formulas<'e, 't>(column: &'e ColumnDefinition<'t>) -> impl Iterator<Item = &'e Expr<'t>> {
    column.constraints.iter().filter_map(|named| match &named.constraint {
        ColumnConstraint::Check(formula)
        | ColumnConstraint::Default(formula)
        | ColumnConstraint::Generated { expr: formula, .. } => Some(formula),
        _ => None,
    })
}

fn check<'e, 't>(named: &'e NamedTableConstraint<'t>) -> Option<&'e Expr<'t>> {
    if let TableConstraint::Check(formula, _) = &named.constraint { Some(formula) } else { None }
}

impl Reader<'_> {
    pub(super) fn definition(&mut self, statement: &Stmt<'_>) {
        match statement {
            Stmt::CreateView { select, .. } => drop(self.query(select, Place::View)),
            Stmt::CreateTable { body: CreateTableBody::AsSelect(select), .. } => {
                drop(self.query(select, Place::Value));
            }
            Stmt::CreateTable {
                tbl_name,
                body: CreateTableBody::ColumnsAndConstraints { columns, constraints, .. },
                ..
            } => {
                let checks = constraints.unwrap_or_default().iter().filter_map(check);
                self.in_table(&tbl_name.name, columns.iter().flat_map(formulas).chain(checks));
            }
            Stmt::AlterTable(table, AlterTableBody::AddColumn(column)) => {
                self.in_table(&table.name, formulas(column));
            }
            Stmt::AlterTable(table, AlterTableBody::AddConstraint(named)) => {
                self.in_table(&table.name, check(named).into_iter());
            }
            Stmt::CreateIndex { tbl_name, columns, where_clause, .. } => {
                self.in_table(
                    tbl_name,
                    columns.iter().map(|column| &column.expr).chain(where_clause),
                );
            }
            Stmt::CreateTrigger { tbl_name, when_clause, commands, .. } => {
                let columns = self.columns_of(&unquoted(tbl_name.name.0));
                let rows = ["new", "old"].map(|name| Rows::in_registers(name, &columns, true));
                self.scopes.push(Scope::of(rows.into()));
                self.clause("WHEN", when_clause.as_ref());
                commands.iter().for_each(|command| self.command(command));
                self.scopes.pop();
            }
            _ => {}
        }
    }

    fn in_table<'e, 't: 'e>(
        &mut self,
        table: &Name<'_>,
        formulas: impl Iterator<Item = &'e Expr<'t>>,
    ) {
        let name = unquoted(table.0);
        let rows = Rows::named(&name, self.columns_of(&name));
        self.scopes.push(Scope::of(vec![rows]));
        formulas.for_each(|formula| drop(self.expression(formula)));
        self.scopes.pop();
    }

    fn command(&mut self, command: &TriggerCmd<'_>) {
        match command {
            TriggerCmd::Update { tbl_name, sets, from, where_clause, .. } => {
                self.update(tbl_name, sets, from.as_ref(), where_clause.as_ref())
            }
            TriggerCmd::Insert { tbl_name, col_names, select, upsert, .. } => {
                self.insert(tbl_name, col_names.as_ref(), select, *upsert)
            }
            TriggerCmd::Delete { tbl_name, where_clause } => {
                self.delete(tbl_name, where_clause.as_ref())
            }
            TriggerCmd::Select(select) => self.query(select, Place::Value).sql,
        };
    }
}
