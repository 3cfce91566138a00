//! Reads a `SELECT` with all its parts, and gives each column of its result one type.

use sqlite3_parser::ast::{
    As, Distinctness, Expr, Limit, Materialized, NullsOrder, OneSelect, ResultColumn, Select,
    SortOrder, SortedColumn, With,
};

use super::Reader;
use super::expressions::{as_column, without_brackets};
use super::names::{Alias, Rows, Scope, accuracy_of, value_of};
use crate::tables::sql::amounts::catalog::{Accuracy, Column, unquoted};
use crate::tables::sql::amounts::value::{
    Affinity, Collation, ColumnId, Exact, Kind, Order, Origin, Shape, Type, Value,
};
use crate::tables::sql::quoted;

/// Who gets the rows of a query.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    /// The program.
    Result,
    /// Another query, as a table or a view.
    Table,
    /// A comparison, as after `IN`.
    List,
    /// An expression.
    Value,
    /// The columns of an `INSERT` or an `UPDATE`.
    Stored,
}

#[derive(Default)]
pub(super) struct Query {
    pub(super) sql: String,
    pub(super) columns: Vec<Column>,
}

/// One column of one part of a query.
struct Output {
    value: Value,
    name: String,
    /// Whether the SQL has to give the name, even if the value stays as it is.
    has_alias: bool,
    /// Its SQL before any change for the sake of its column.
    first_sql: String,
    /// The table and the name of the column, if it is only that. A term of `ORDER BY` can name the column in another way.
    source: Option<(Option<String>, String)>,
    /// The `*` for which it stands, with the position of that star.
    star: Option<(usize, String)>,
    /// An earlier column of its table has the same name, so only a `*` can select it.
    is_hidden_by_twin: bool,
    is_used: bool,
}

/// A `SELECT` or `VALUES`, alone or as a part of a union.
#[derive(Default)]
struct Part {
    head: String,
    /// Only `VALUES` has several rows.
    rows: Vec<Vec<Output>>,
    is_values: bool,
    tail: String,
    /// Whether it compares its columns: by `DISTINCT`, or by their numbers.
    compares: bool,
}

pub(super) fn list(parts: impl Iterator<Item = String>) -> String {
    parts.collect::<Vec<_>>().join(", ")
}

pub(super) fn direction(term: &SortedColumn<'_>) -> String {
    let order = if term.order == Some(SortOrder::Desc) { " DESC" } else { "" };
    let nulls = match term.nulls {
        None => "",
        Some(NullsOrder::First) => " NULLS FIRST",
        Some(NullsOrder::Last) => " NULLS LAST",
    };
    [order, nulls].concat()
}

pub(super) fn alias_of(alias: Option<&As<'_>>) -> Option<String> {
    alias.map(|(As::As(name) | As::Elided(name))| unquoted(name.0))
}

pub(super) fn address(select: &Select<'_>) -> usize {
    std::ptr::from_ref(select).addr()
}

fn without_collation<'e, 't>(expression: &'e Expr<'t>) -> &'e Expr<'t> {
    let mut expression = without_brackets(expression);
    while let Expr::Collate(inner, _) = expression {
        expression = without_brackets(inner);
    }
    expression
}

/// Gives columns the names of a list, as after `WITH` or `CREATE VIEW`.
pub(super) fn rename(columns: &mut [Column], names: impl Iterator<Item = String>) {
    for (column, name) in columns.iter_mut().zip(names) {
        if !column.name.eq_ignore_ascii_case(&name) {
            column.of.origin = column.of.origin.min(Origin::Hidden);
        }
        column.name = name;
    }
}

impl Output {
    fn new(value: Value, name: String) -> Self {
        let first_sql = value.sql.clone();
        Self {
            value,
            name,
            has_alias: false,
            first_sql,
            source: None,
            star: None,
            is_hidden_by_twin: false,
            is_used: false,
        }
    }

    fn is_changed(&self) -> bool {
        self.value.sql != self.first_sql
    }
}

fn columns_sql(outputs: &[Output]) -> String {
    let is_of_one_star = |a: &Output, b: &Output| a.star.is_some() && a.star == b.star;
    let mut written = Vec::new();

    for group in outputs.chunk_by(is_of_one_star) {
        if let Some((_, star)) =
            group[0].star.as_ref().filter(|_| !group.iter().any(Output::is_changed))
        {
            written.push(star.clone());
            continue;
        }
        for output in group {
            let alias = (output.has_alias || output.is_changed())
                .then(|| format!(" AS {}", quoted(&output.name)));
            written.push(output.value.sql.clone() + &alias.unwrap_or_default());
        }
    }
    written.join(", ")
}

impl Part {
    /// Returns a column that its `*` would lose, because a change of another column makes a list of the star.
    fn lost_twin(&self) -> Option<&Output> {
        let outputs = self.rows.first()?;
        let is_listed =
            |star: &_| outputs.iter().any(|other| other.star == *star && other.is_changed());
        outputs.iter().find(|output| output.is_hidden_by_twin && is_listed(&output.star))
    }

    fn sql(&self) -> String {
        let row = |outputs: &Vec<Output>| {
            if self.is_values {
                format!("({})", list(outputs.iter().map(|output| output.value.sql.clone())))
            } else {
                columns_sql(outputs)
            }
        };
        format!("{}{}{}", self.head, list(self.rows.iter().map(row)), self.tail)
    }
}

/// Returns the `ORDER BY` of a union. A term that repeats a column becomes its number, because the column may change.
fn order_of_compound(terms: &[SortedColumn<'_>], parts: &[Part]) -> String {
    let term_sql = |term: &SortedColumn<'_>| {
        let inner = without_collation(&term.expr);
        let printed = inner.to_string();
        let is_name = |output: &Output| {
            as_column(inner).is_some_and(|(table, name)| {
                table.is_none() && output.name.eq_ignore_ascii_case(&name)
            })
        };
        let is_repeated = |output: &Output| match (as_column(inner), &output.source) {
            (Some((table, name)), Some((own_table, own_name))) => {
                let tables = table.as_ref().zip(own_table.as_ref());
                name.eq_ignore_ascii_case(own_name)
                    && tables.is_none_or(|(table, own)| table.eq_ignore_ascii_case(own))
            }
            _ => output.value.written == printed,
        };
        let rows = parts.iter().filter_map(|part| part.rows.first());
        let mut found = rows.filter_map(|row| {
            row.iter().position(is_name).or_else(|| row.iter().position(is_repeated))
        });

        let sql = match (found.next().filter(|_| inner.is_integer().is_none()), &term.expr) {
            (Some(at), Expr::Collate(_, collation)) => format!("{} COLLATE {collation}", at + 1),
            (Some(at), _) => (at + 1).to_string(),
            (None, _) => term.expr.to_string(),
        };
        sql + &direction(term)
    };
    format!(" ORDER BY {}", list(terms.iter().map(term_sql)))
}

impl Reader<'_> {
    pub(super) fn query(&mut self, select: &Select<'_>, place: Place) -> Query {
        // No collation leaves a query.
        let added = self.rules.added_collations;
        let written = self.written_collations;
        let visible = self.common.visible.len();
        let mut sql = self.with(select.with.as_ref());

        let compounds = select.body.compounds.as_deref().unwrap_or_default();
        let own_order = select.order_by.filter(|_| compounds.is_empty());
        let mut parts = vec![self.part(&select.body.select, address(select), own_order, place)];
        for compound in compounds {
            let mut part = self.part(&compound.select, address(select), None, Place::Value);
            let operator = compound.operator.to_string();
            part.compares |= operator != "UNION ALL" || select.order_by.is_some();
            part.head = format!(" {operator} {}", part.head);
            parts.push(part);
        }

        // As a float, the 2.50 of `coalesce(amount, 2.50)` would be stored without its zero.
        let has_fraction =
            |output: &Output| output.value.of.is_amount() && output.value.exact != Exact::Same;
        let is_compared = matches!(place, Place::Table | Place::List)
            || parts.iter().any(|part| part.compares)
            || place == Place::Stored
                && parts.iter().flat_map(|part| &part.rows).flatten().any(has_fraction);
        let width = parts[0].rows.first().map_or(0, Vec::len);
        let columns =
            (0..width).map(|at| self.settle(&mut parts, (address(select), at), is_compared));
        let columns = columns.collect();

        if let Some(twin) = parts.iter().find_map(Part::lost_twin) {
            let why = "is the name of two columns beside an amount, so * cannot select both. Name the columns with AS";
            self.rules.refuse(&twin.name, why.to_owned());
        }
        sql.extend(parts.iter().map(Part::sql));
        if let Some(terms) = select.order_by.filter(|_| !compounds.is_empty()) {
            sql += &order_of_compound(terms, &parts);
        }
        sql += &self.limit(select.limit);

        self.common.visible.truncate(visible);
        self.rules.added_collations = added;
        self.written_collations = written;
        Query { sql, columns }
    }

    /// Returns the clause with a space after it. The caller forgets its names again.
    pub(super) fn with(&mut self, with: Option<&With<'_>>) -> String {
        let Some(With { recursive, ctes }) = with else { return String::new() };
        let names = ctes.iter().map(|table| (unquoted(table.tbl_name.0), address(table.select)));
        self.common.visible.extend(names);

        let tables = ctes.iter().map(|table| {
            let Query { sql, mut columns } = self.query(table.select, Place::Table);
            let names = table.columns.unwrap_or_default().iter().map(|column| column.col_name.0);
            rename(&mut columns, names.clone().map(unquoted));

            let key = address(table.select);
            let is_other = self.common.columns.get(&key) != Some(&columns);
            self.common.has_changed |= is_other && self.common.used.contains(&key);
            self.common.columns.insert(key, columns);

            let names = table.columns.map(|_| format!("({})", list(names.map(str::to_owned))));
            let manner = match table.materialized {
                Materialized::Any => "",
                Materialized::Yes => "MATERIALIZED ",
                Materialized::No => "NOT MATERIALIZED ",
            };
            format!("{}{} AS {manner}({sql})", table.tbl_name, names.unwrap_or_default())
        });
        format!("WITH {}{} ", if *recursive { "RECURSIVE " } else { "" }, list(tables))
    }

    pub(super) fn limit(&mut self, limit: Option<&Limit<'_>>) -> String {
        let Some(Limit { expr, offset }) = limit else { return String::new() };
        self.clause("LIMIT", Some(expr)) + &self.clause("OFFSET", offset.as_ref())
    }

    /// `order` is the `ORDER BY` of a query that has only this part.
    fn part(
        &mut self,
        part: &OneSelect<'_>,
        query: usize,
        order: Option<&[SortedColumn<'_>]>,
        place: Place,
    ) -> Part {
        if let OneSelect::Values(rows) = part {
            return self.values(rows);
        }
        let OneSelect::Select {
            distinctness,
            columns,
            from,
            where_clause,
            group_by,
            having,
            window_clause,
        } = part
        else {
            return Part::default();
        };
        let is_distinct = *distinctness == Some(Distinctness::Distinct);
        let mut compares = is_distinct;

        let mut tables = self.enter(from.as_ref(), Vec::new());
        let windows = window_clause.map(|windows| {
            let windows = list(windows.iter().map(|named| {
                let (sql, has_amount) = self.window(&named.window);
                let name = has_amount.then(|| unquoted(named.name.0).to_ascii_lowercase());
                self.scope().windows_of_amounts.extend(name);
                format!("{} AS ({sql})", named.name)
            }));
            format!(" WINDOW {windows}")
        });
        let mut outputs = self.outputs(columns, place);
        self.note_aliases(&mut outputs, query);

        let mut tail = self.from(from.as_ref(), &mut tables);
        tail += &self.clause("WHERE", *where_clause);
        if let Some(terms) = group_by {
            let terms = list(terms.iter().map(|term| self.term(term, false, &mut compares)));
            tail.extend([" GROUP BY ", &terms]);
        }
        tail += &self.clause("HAVING", *having);
        tail += &windows.unwrap_or_default();
        if let Some(terms) = order {
            let terms = list(
                terms
                    .iter()
                    .map(|term| self.term(&term.expr, true, &mut compares) + &direction(term)),
            );
            tail.extend([" ORDER BY ", &terms]);
        }

        for (at, alias) in self.scopes.pop().unwrap_or_default().aliases {
            outputs[at].is_used = alias.is_used;
        }
        let head = if is_distinct { "SELECT DISTINCT " } else { "SELECT " }.to_owned();
        Part { head, rows: vec![outputs], is_values: false, tail, compares }
    }

    fn scope(&mut self) -> &mut Scope {
        self.scopes.last_mut().expect("a query has begun")
    }

    fn values(&mut self, rows: &[sqlite3_parser::Vec<'_, Expr<'_>>]) -> Part {
        let mut row = |values: &[Expr<'_>]| {
            let outputs = (1..).zip(values).map(|(number, value)| {
                let mut value = self.expression(value);
                value.of.origin = value.of.origin.min(Origin::Hidden);
                Output::new(value, format!("column{number}"))
            });
            outputs.collect()
        };
        let rows = rows.iter().map(|values| row(values)).collect();
        Part { head: "VALUES ".to_owned(), rows, is_values: true, ..Part::default() }
    }

    /// A term of `GROUP BY` or `ORDER BY`. Only in the latter, an alias hides a column.
    fn term(&mut self, term: &Expr<'_>, prefers_alias: bool, compares: &mut bool) -> String {
        let inner = without_collation(term);
        let is_number = inner.is_integer().is_some();
        *compares |= is_number;

        let name = as_column(inner).filter(|(table, _)| table.is_none() && prefers_alias);
        let is_alias = name.is_some_and(|(_, name)| self.scope().alias(&name).is_some());
        if is_number || is_alias { term.to_string() } else { self.sorted(term).0 }
    }

    fn outputs(&mut self, columns: &[ResultColumn<'_>], place: Place) -> Vec<Output> {
        let mut outputs = Vec::new();
        for (at, column) in columns.iter().enumerate() {
            match column {
                ResultColumn::Expr(expression, alias) => {
                    let is_same = |earlier: &&ResultColumn<'_>| matches!(earlier, ResultColumn::Expr(other, None) if other == expression);
                    let repeats = columns[..at].iter().filter(is_same).count();
                    outputs.push(self.output(expression, alias_of(alias.as_ref()), repeats, place));
                }
                ResultColumn::Star => outputs.extend(self.star(at, None)),
                ResultColumn::TableStar(table) => outputs.extend(self.star(at, Some(table.0))),
            }
        }
        outputs
    }

    fn output(
        &mut self,
        expression: &Expr<'_>,
        alias: Option<String>,
        repeats: usize,
        place: Place,
    ) -> Output {
        let mut value = self.expression(expression);
        let inner = if place == Place::Result { expression } else { without_collation(expression) };
        let column =
            as_column(inner).map(|(table, name)| self.column(table.as_deref(), &name).name);

        if let (Some(alias), Some(column)) = (&alias, &column)
            && !alias.eq_ignore_ascii_case(column)
        {
            value.of.origin = value.of.origin.min(Origin::Hidden);
        }
        // The text of a column changes when it is written again, so its name has to be said.
        let needs_name = matches!(place, Place::Result | Place::Table) && column.is_none();
        let has_alias = alias.is_some() || needs_name;
        let name = alias
            .or(column)
            .or_else(|| needs_name.then(|| self.source.name_of(&expression.to_string(), repeats)));

        Output {
            has_alias,
            source: as_column(expression),
            ..Output::new(value, name.unwrap_or_else(|| "?column?".to_owned()))
        }
    }

    fn star(&mut self, at: usize, table: Option<&str>) -> Vec<Output> {
        let star = table.map_or("*".to_owned(), |table| format!("{table}.*"));
        let table = table.map(unquoted);
        let mut outputs = Vec::new();

        let all = &self.scope().rows;
        let is_selected = |rows: &Rows| table.as_ref().is_none_or(|table| rows.has_name(table));
        for (place, rows) in all.iter().enumerate() {
            let columns = rows.columns.iter().filter(|column| {
                !column.is_hidden && (table.is_some() || !rows.has_joined(&column.name))
            });
            for column in columns.filter(|_| !rows.needs_name && is_selected(rows)) {
                // After a RIGHT or FULL JOIN, only the bare name of a common column has the value of either table.
                let is_common = all[place + 1..]
                    .iter()
                    .any(|later| later.is_right_join && later.has_joined(&column.name));
                let owner = rows.name.as_ref().filter(|_| !is_common || table.is_some());
                let sql = owner.map_or_default(|name| quoted(name) + ".") + &quoted(&column.name);

                let mut value = value_of(sql, column);
                value.written.clone_from(&column.name);
                let is_hidden_by_twin =
                    rows.column(&column.name).is_some_and(|first| !std::ptr::eq(first, column));
                outputs.push(Output {
                    star: Some((at, star.clone())),
                    source: Some((rows.name.clone(), column.name.clone())),
                    is_hidden_by_twin,
                    ..Output::new(value, column.name.clone())
                });
            }
        }
        // The columns of a table that is not known still have to be selected.
        if outputs.is_empty() {
            let value = Value::of_kind(star.clone(), Kind::Null);
            outputs.push(Output { star: Some((at, star)), ..Output::new(value, String::new()) });
        }
        outputs
    }

    /// Lets the later clauses of a part see the aliases of its columns.
    fn note_aliases(&mut self, outputs: &mut [Output], query: usize) {
        for (at, output) in outputs.iter_mut().enumerate() {
            let id = (query, at);
            let has_floats = accuracy_of(&output.value) == Accuracy::Floats;
            if has_floats && self.rules.learned.columns.contains(&id) {
                self.make_amount(&mut output.value, Order::Amounts, true);
            }
            if output.has_alias {
                let column = Column {
                    name: output.name.clone(),
                    of: output.value.of,
                    id: Some(id),
                    accuracy: accuracy_of(&output.value),
                    ..Column::default()
                };
                self.scope().aliases.insert(at, Alias { column, is_used: false });
            }
        }
    }

    /// `is_alone`: no other part of its column has been an amount, so the program has got numbers.
    fn make_amount(&mut self, value: &mut Value, order: Order, is_alone: bool) {
        let was_number = is_alone && value.of.kind.is_number();
        let is_computed = self.rules.is_exact() && (was_number || value.is_inexact());
        if !value.of.is_amount() {
            value.of.origin = Origin::Hidden;
        }
        self.rules.sort_by(value, order);
        value.of.is_computed |= is_computed;
    }

    /// Gives all parts one type at this column. A number of one part would sort before each amount of another part.
    fn settle(&mut self, parts: &mut [Part], id: ColumnId, is_compared: bool) -> Column {
        let rows = parts.iter_mut().flat_map(|part| &mut part.rows);
        let mut outputs: Vec<_> = rows.filter_map(|row| row.get_mut(id.1)).collect();
        let joined =
            |outputs: &[&mut Output]| Type::choice(outputs.iter().map(|output| output.value.of));
        let before = joined(&outputs);

        // Release 0.1.21 has gone by the first part alone.
        let origin = outputs[0].value.of.origin.max(Origin::Hidden);

        let is_computed = |value: &Value| value.of.is_computed || value.is_inexact();
        let mixes = outputs.len() > 1
            && self.rules.is_exact()
            && outputs.iter().any(|output| is_computed(&output.value));
        let is_compared = is_compared || mixes || outputs.iter().any(|output| output.is_used);

        let is_needed =
            before.is_amount() && is_compared || self.rules.learned.columns.contains(&id);
        if is_needed && self.rules.is_exact() {
            let order = Order::for_words(before.has_words || before.kind == Kind::Text);
            for output in &mut *outputs {
                self.make_amount(&mut output.value, order, !before.is_amount());
            }
        }

        let first = outputs[0].value.of;
        let mut of = if outputs.len() == 1 { first } else { joined(&outputs) };
        let has_one_affinity =
            outputs.iter().all(|output| output.value.of.affinity == first.affinity);
        of.affinity = if has_one_affinity { first.affinity } else { Affinity::None };
        of.shape = Shape::Column;
        of.collation = Collation::OfColumn(first.order().unwrap_or(Order::Other));
        of.origin = of.origin.min(origin);

        let accuracies = outputs.iter().map(|output| accuracy_of(&output.value));
        let accuracy = accuracies.max().filter(|_| !of.is_amount()).unwrap_or_default();
        let name = outputs[0].name.clone();
        let written = outputs[0].value.written.clone();
        Column { name, written, of, id: Some(id), accuracy, ..Column::default() }
    }

    /// Returns the columns after `RETURNING`, which the scope of the statement already has.
    pub(super) fn returning(&mut self, columns: Option<&[ResultColumn<'_>]>) -> Query {
        let Some(columns) = columns else { return Query::default() };
        let outputs = self.outputs(columns, Place::Result);
        let column = |output: &Output| Column {
            name: output.name.clone(),
            of: output.value.of,
            ..Column::default()
        };
        Query {
            sql: format!(" RETURNING {}", columns_sql(&outputs)),
            columns: outputs.iter().map(column).collect(),
        }
    }
}
