//! Reads expressions. The tree keeps the author's brackets, so its parts can be joined again as they stand.

use sqlite3_parser::ast::{
    Distinctness, Expr, FrameBound, FrameClause, FrameExclude, FrameMode, FunctionCallOrder,
    FunctionTail, LikeOperator, Literal, OneSelect, Operator, Over, ResolveType, ResultColumn,
    Select, SortedColumn, TypeSize, UnaryOperator, Window,
};

use super::Reader;
use super::names::value_of;
use super::queries::{Place, direction, list};
use crate::tables::sql::amounts::catalog::{Column, unquoted};
use crate::tables::sql::amounts::rules::{Call, Comparison, Rules, Sign};
use crate::tables::sql::amounts::source::MAX_DEPTH;
use crate::tables::sql::amounts::value::{
    Affinity, Collation, Kind, Order, Origin, Parameter, Shape, Type, Value, order_of_texts,
};
use crate::tables::sql::functions::is_number;
use crate::tables::sql::quoted;

const RANGE: &str = "is measured on an amount, but SQLite measures only integers and floats. \
                     Write ROWS or GROUPS, or order by CAST(… AS REAL)";

/// One side of a comparison: a value, a row of values, or a subquery with several columns.
enum Side {
    Value(Value),
    Row(Vec<Value>),
    Query { sql: String, columns: Vec<Column> },
}

impl Side {
    fn value(&mut self, at: usize) -> Option<&mut Value> {
        match self {
            Self::Value(value) => Some(value),
            Self::Row(values) => values.get_mut(at),
            Self::Query { .. } => None,
        }
    }

    fn width(&self) -> usize {
        match self {
            Self::Value(_) => 1,
            Self::Row(values) => values.len(),
            Self::Query { columns, .. } => columns.len(),
        }
    }

    fn into_sql(self) -> String {
        match self {
            Self::Value(value) => value.sql,
            Self::Row(values) => format!("({})", list(values.into_iter().map(|value| value.sql))),
            Self::Query { sql, .. } => format!("({sql})"),
        }
    }
}

/// Returns the table and the name of an expression that is only a column.
pub(super) fn as_column(expression: &Expr<'_>) -> Option<(Option<String>, String)> {
    match without_brackets(expression) {
        Expr::Id(name) => Some((None, unquoted(name.0))),
        Expr::Name(name) => Some((None, unquoted(name.0))),
        Expr::Qualified(table, name) | Expr::DoublyQualified(_, table, name) => {
            Some((Some(unquoted(table.0)), unquoted(name.0)))
        }
        _ => None,
    }
}

pub(super) fn without_brackets<'e, 't>(mut expression: &'e Expr<'t>) -> &'e Expr<'t> {
    while let Expr::Parenthesized(inner) = expression
        && let [only] = &inner[..]
    {
        expression = only;
    }
    expression
}

/// Whether a subquery in a comparison gives a row of values.
fn is_row(select: &Select<'_>) -> bool {
    match &select.body.select {
        OneSelect::Select { columns, .. } => !matches!(columns, [ResultColumn::Expr(..)]),
        OneSelect::Values(rows) => rows.first().is_some_and(|row| row.len() > 1),
    }
}

pub(super) fn word_of(resolution: ResolveType) -> &'static str {
    match resolution {
        ResolveType::Rollback => "ROLLBACK",
        ResolveType::Abort => "ABORT",
        ResolveType::Fail => "FAIL",
        ResolveType::Ignore => "IGNORE",
        ResolveType::Replace => "REPLACE",
    }
}

fn not(is_negated: bool) -> &'static str {
    if is_negated { " NOT" } else { "" }
}

fn truth(sql: String) -> Value {
    Value::of_kind(sql, Kind::Integer)
}

fn literal(expression: &Expr<'_>, literal: &Literal<'_>) -> Value {
    let sql = expression.to_string();
    let kind = match literal {
        Literal::Numeric(_) => return Value::number(sql),
        Literal::Null => Kind::Null,
        Literal::String(text) if is_number(&unquoted(text)) => Kind::Digits,
        _ => Kind::Text,
    };
    Value::new(sql, Type { shape: Shape::Literal, ..Type::of(kind) })
}

fn bound(bound: &FrameBound<'_>) -> String {
    match bound {
        FrameBound::CurrentRow => "CURRENT ROW".to_owned(),
        FrameBound::Following(offset) => format!("{offset} FOLLOWING"),
        FrameBound::Preceding(offset) => format!("{offset} PRECEDING"),
        FrameBound::UnboundedFollowing => "UNBOUNDED FOLLOWING".to_owned(),
        FrameBound::UnboundedPreceding => "UNBOUNDED PRECEDING".to_owned(),
    }
}

fn frame(FrameClause { mode, start, end, exclude }: &FrameClause<'_>) -> String {
    let mode = match mode {
        FrameMode::Groups => "GROUPS",
        FrameMode::Range => "RANGE",
        FrameMode::Rows => "ROWS",
    };
    let exclude = match exclude {
        None | Some(FrameExclude::NoOthers) => "",
        Some(FrameExclude::CurrentRow) => " EXCLUDE CURRENT ROW",
        Some(FrameExclude::Group) => " EXCLUDE GROUP",
        Some(FrameExclude::Ties) => " EXCLUDE TIES",
    };
    let end = end.as_ref().map_or("CURRENT ROW".to_owned(), bound);
    format!("{mode} BETWEEN {} AND {end}{exclude}", bound(start))
}

fn measures_values(frame: &FrameClause<'_>) -> bool {
    let has_offset = |bound: &FrameBound<'_>| {
        matches!(bound, FrameBound::Following(_) | FrameBound::Preceding(_))
    };
    frame.mode == FrameMode::Range
        && (has_offset(&frame.start) || frame.end.as_ref().is_some_and(has_offset))
}

impl Reader<'_> {
    pub(super) fn expression(&mut self, expression: &Expr<'_>) -> Value {
        if self.depth > MAX_DEPTH {
            self.is_too_deep = true;
            return Value::of_kind("NULL".to_owned(), Kind::Null);
        }
        let added = self.rules.added_collations;
        let written = self.written_collations;
        self.depth += 1;
        let mut value = self.by_its_form(expression);
        self.depth -= 1;
        if self.is_too_deep {
            return value;
        }

        value.written = without_brackets(expression).to_string();
        if let Some(fault) = self.rules.findings.fault.as_mut().filter(|it| it.subject.is_empty()) {
            fault.subject.clone_from(&value.written);
        }

        let has_added = self.rules.added_collations > added;
        if matches!(value.of.collation, Collation::Own(_))
            || !has_added && self.written_collations == written
        {
            return value;
        }
        value.of.collation = Collation::Spread;
        // Otherwise `CASE WHEN a - b > 0 THEN 'plus' END` would have the collation of amounts, for which each word is 0.
        if has_added && matches!(value.of.kind, Kind::Text | Kind::Digits | Kind::Unknown) {
            value.sql = self.rules.collate(&format!("({})", value.sql), Order::Other);
            value.of.collation = Collation::Covered;
            if let Some(order) = self.written_order.filter(|_| self.written_collations > written) {
                value.sql = format!("({} COLLATE {order})", value.sql);
            }
        }
        value
    }

    pub(super) fn sql_of(&mut self, expression: &Expr<'_>) -> String {
        self.expression(expression).sql
    }

    /// Returns a clause such as `WHERE`, with a space before it, or nothing.
    pub(super) fn clause(&mut self, word: &str, expression: Option<&Expr<'_>>) -> String {
        expression.map_or_default(|expression| format!(" {word} {}", self.sql_of(expression)))
    }

    fn by_its_form(&mut self, expression: &Expr<'_>) -> Value {
        match expression {
            Expr::Id(_) | Expr::Name(_) | Expr::Qualified(..) | Expr::DoublyQualified(..) => {
                let (table, name) = as_column(expression).unwrap_or_default();
                value_of(expression.to_string(), &self.column(table.as_deref(), &name))
            }
            Expr::Literal(written) => literal(expression, written),
            Expr::Variable(number) => self.parameter(expression.to_string(), number),
            Expr::Parenthesized(inner) => self.in_brackets(inner),
            Expr::Binary(left, operator, right) => self.binary(left, *operator, right),
            Expr::Unary(operator, operand) => self.unary(*operator, operand),
            Expr::Case { base, when_then_pairs, else_expr } => {
                self.case(*base, when_then_pairs, *else_expr)
            }
            Expr::Cast { expr, type_name } => {
                let value = self.expression(expr);
                let size = match type_name.as_ref().and_then(|name| name.size.as_ref()) {
                    None => vec![],
                    Some(TypeSize::MaxSize(most)) => vec![most.to_string()],
                    Some(TypeSize::TypeSize(most, scale)) => {
                        vec![most.to_string(), scale.to_string()]
                    }
                };
                self.rules.cast(&value, type_name.as_ref().map_or("", |name| name.name), &size)
            }
            Expr::Collate(operand, name) => {
                self.written_collations += 1;
                self.written_order = order_of_texts(&unquoted(name));
                Rules::with_collation(self.expression(operand), name, Order::named(&unquoted(name)))
            }
            Expr::FunctionCall { name, distinctness, args, order_by, filter_over } => {
                let arguments = args
                    .unwrap_or_default()
                    .iter()
                    .map(|argument| self.expression(argument))
                    .collect();
                let order =
                    order_by.as_ref().map(|FunctionCallOrder::SortList(terms)| self.order(terms).0);
                let call = Call {
                    spelling: name.0.to_owned(),
                    name: unquoted(name.0).to_ascii_lowercase(),
                    is_distinct: *distinctness == Some(Distinctness::Distinct),
                    arguments,
                    order: order.unwrap_or_default(),
                    tail: self.tail(filter_over.as_ref()),
                };
                self.rules.call(call)
            }
            Expr::FunctionCallStar { name, filter_over } => {
                let is_float = ["percent_rank", "cume_dist", "pi"]
                    .iter()
                    .any(|own| name.0.eq_ignore_ascii_case(own));
                let sql = format!("{}(*){}", name.0, self.tail(filter_over.as_ref()));
                Value::of_kind(sql, if is_float { Kind::Float } else { Kind::Integer })
            }
            Expr::Subquery(select) => self.subquery(select),
            Expr::Exists(select) => {
                truth(format!("EXISTS ({})", self.query(select, Place::Value).sql))
            }
            Expr::Raise(resolution, Some(message)) => {
                let sql = format!("RAISE({}, {})", word_of(*resolution), self.sql_of(message));
                Value::of_kind(sql, Kind::Null)
            }
            Expr::Raise(_, None) => Value::of_kind(expression.to_string(), Kind::Null),
            Expr::IsNull(operand) => truth(format!("{} ISNULL", self.sql_of(operand))),
            Expr::NotNull(operand) => truth(format!("{} NOTNULL", self.sql_of(operand))),
            Expr::Like { lhs, not: is_negated, op, rhs, escape } => {
                let word = match op {
                    LikeOperator::Glob => "GLOB",
                    LikeOperator::Like => "LIKE",
                    LikeOperator::Match => "MATCH",
                    LikeOperator::Regexp => "REGEXP",
                };
                let text = self.sql_of(lhs);
                let pattern = self.sql_of(rhs);
                truth(format!(
                    "{text}{} {word} {pattern}{}",
                    not(*is_negated),
                    self.clause("ESCAPE", *escape)
                ))
            }
            Expr::Between { lhs, not: is_negated, start, end } => {
                let sides = self.compared(&[lhs, start, end], Comparison::Order);
                truth(format!(
                    "{}{} BETWEEN {} AND {}",
                    sides[0],
                    not(*is_negated),
                    sides[1],
                    sides[2]
                ))
            }
            Expr::InList { lhs, not: is_negated, rhs } => {
                let all: Vec<_> = [*lhs].into_iter().chain(rhs.unwrap_or_default()).collect();
                let sides = self.compared(&all, Comparison::List);
                truth(format!("{}{} IN ({})", sides[0], not(*is_negated), sides[1..].join(", ")))
            }
            Expr::InSelect { lhs, not: is_negated, rhs } => {
                let left = self.side(lhs);
                let query = self.query(rhs, Place::List);
                let left = self.looked_up(left, &query.columns);
                truth(format!("{left}{} IN ({})", not(*is_negated), query.sql))
            }
            Expr::InTable { lhs, not: is_negated, rhs, args } => {
                let mut left = self.side(lhs);
                let columns = self.rows_of(rhs).columns;
                let arguments = args.map_or_default(|arguments| self.arguments(arguments));
                let rows = self.table_as_list(&mut left, &columns, format!("{rhs}{arguments}"));
                truth(format!("{}{} IN {rows}", left.into_sql(), not(*is_negated)))
            }
        }
    }

    pub(super) fn arguments(&mut self, all: &[Expr<'_>]) -> String {
        format!("({})", list(all.iter().map(|argument| self.sql_of(argument))))
    }

    fn parameter(&self, sql: String, number: &str) -> Value {
        let number: usize = number.parse().unwrap_or_default();
        let given = number.checked_sub(1).and_then(|at| self.parameters.get(at));
        let of = if self.rules.learned.parameters.contains(&number) {
            Type::amount(Origin::Hidden)
        } else {
            given.copied().unwrap_or(Parameter::Null).to_type()
        };
        Value::new(sql, Type { shape: Shape::Parameter(number), ..of })
    }

    fn in_brackets(&mut self, inner: &[Expr<'_>]) -> Value {
        let [only] = inner else { return Value::of_kind(self.arguments(inner), Kind::Unknown) };
        let mut value = self.expression(only);
        if !value.of.is_constant() || value.sql.starts_with('-') {
            value.sql = format!("({})", value.sql);
        }
        if value.of.shape == Shape::Joined {
            value.of.shape = Shape::Other;
        }
        value
    }

    fn subquery(&mut self, select: &Select<'_>) -> Value {
        let query = self.query(select, Place::Value);
        let column = query.columns.into_iter().next().unwrap_or_default();
        let mut value = value_of(format!("({})", query.sql), &column);
        // The collation of its column does not leave it.
        value.of.collation = Collation::None;
        value.of.shape = Shape::Other;
        value
    }

    fn unary(&mut self, operator: UnaryOperator, operand: &Expr<'_>) -> Value {
        let mut value = self.expression(operand);
        match operator {
            UnaryOperator::BitwiseNot => truth(format!("~ {}", value.sql)),
            UnaryOperator::Not => truth(format!("NOT {}", value.sql)),
            UnaryOperator::Negative => self.rules.negate(&value),
            // It stays a literal, as a default of `ADD COLUMN` must.
            UnaryOperator::Positive
                if value.of.shape == Shape::Literal && value.of.kind.is_number() =>
            {
                value
            }
            UnaryOperator::Positive => {
                value.sql = format!("+ {}", value.sql);
                value.of.affinity = Affinity::None;
                value.of.shape = Shape::Other;
                value
            }
        }
    }

    fn binary(&mut self, left: &Expr<'_>, operator: Operator, right: &Expr<'_>) -> Value {
        enum Job {
            Compute(Sign),
            Compare(&'static str, Comparison),
            Join,
            Extract,
            Other(&'static str, Kind),
        }
        let is_truth =
            |name: &str| ["true", "false"].iter().any(|word| name.eq_ignore_ascii_case(word));
        let asks_truth = matches!(without_brackets(right), Expr::Id(name) if is_truth(name.0));

        let job = match operator {
            Operator::Add => Job::Compute(Sign::Plus),
            Operator::Subtract => Job::Compute(Sign::Minus),
            Operator::Multiply => Job::Compute(Sign::Times),
            Operator::Divide => Job::Compute(Sign::Over),
            Operator::Modulus => Job::Compute(Sign::Remainder),
            Operator::Is if asks_truth => Job::Other("IS", Kind::Integer),
            Operator::IsNot if asks_truth => Job::Other("IS NOT", Kind::Integer),
            Operator::Is => Job::Compare("IS", Comparison::Equality),
            Operator::IsNot => Job::Compare("IS NOT", Comparison::Equality),
            Operator::Equals => Job::Compare("=", Comparison::Equality),
            Operator::NotEquals => Job::Compare("<>", Comparison::Equality),
            Operator::Less => Job::Compare("<", Comparison::Order),
            Operator::LessEquals => Job::Compare("<=", Comparison::Order),
            Operator::Greater => Job::Compare(">", Comparison::Order),
            Operator::GreaterEquals => Job::Compare(">=", Comparison::Order),
            Operator::And => Job::Other("AND", Kind::Integer),
            Operator::Or => Job::Other("OR", Kind::Integer),
            Operator::BitwiseAnd => Job::Other("&", Kind::Integer),
            Operator::BitwiseOr => Job::Other("|", Kind::Integer),
            Operator::LeftShift => Job::Other("<<", Kind::Integer),
            Operator::RightShift => Job::Other(">>", Kind::Integer),
            Operator::Concat => Job::Join,
            Operator::ArrowRight => Job::Other("->", Kind::Text),
            Operator::ArrowRightShift => Job::Extract,
        };
        match job {
            Job::Compute(sign) => {
                let left = self.expression(left);
                let right = self.expression(right);
                self.rules.compute(&left, sign, &right)
            }
            Job::Compare(sign, comparison) => {
                let sides = self.compared(&[left, right], comparison);
                // Without the brackets, `IS` and `NOT` would become one operator.
                if sign == "IS" && sides[1].starts_with("NOT ") {
                    return truth(format!("{} IS ({})", sides[0], sides[1]));
                }
                truth(sides.join(&format!(" {sign} ")))
            }
            Job::Extract => {
                let document = self.expression(left);
                let path = self.expression(right);
                Rules::part_of_json(format!("{} ->> {}", document.sql, path.sql), &document, &path)
            }
            Job::Join => {
                let parts = [self.expression(left), self.expression(right)];
                let has_amount = parts.iter().any(|part| {
                    part.of.is_amount() && !part.of.is_parameter() || part.of.shape == Shape::Joined
                });
                let shape = if has_amount { Shape::Joined } else { Shape::Other };
                let sql = format!("{} || {}", parts[0].sql, parts[1].sql);
                Value::new(sql, Type { shape, ..Type::of(Kind::Text) })
            }
            Job::Other(sign, kind) => {
                Value::of_kind(format!("{} {sign} {}", self.sql_of(left), self.sql_of(right)), kind)
            }
        }
    }

    fn case(
        &mut self,
        base: Option<&Expr<'_>>,
        pairs: &[(Expr<'_>, Expr<'_>)],
        otherwise: Option<&Expr<'_>>,
    ) -> Value {
        let conditions = pairs.iter().map(|(condition, _)| condition);
        let (base, conditions) = if let Some(base) = base {
            let all: Vec<_> = [base].into_iter().chain(conditions).collect();
            let mut sides = self.compared(&all, Comparison::Equality);
            (format!(" {}", sides.remove(0)), sides)
        } else {
            (String::new(), conditions.map(|condition| self.sql_of(condition)).collect())
        };

        let results = pairs.iter().map(|(_, result)| result).chain(otherwise);
        let results: Vec<_> = results.map(|result| self.expression(result)).collect();
        self.rules.choose(&results.iter().collect::<Vec<_>>(), |results| {
            let mut sql = format!("CASE{base}");
            for (condition, result) in conditions.iter().zip(results) {
                sql.extend([" WHEN ", condition, " THEN ", result]);
            }
            sql.extend(
                results.get(conditions.len()).into_iter().flat_map(|result| [" ELSE ", result]),
            );
            sql + " END"
        })
    }

    fn side(&mut self, expression: &Expr<'_>) -> Side {
        match without_brackets(expression) {
            Expr::Parenthesized(values) => {
                Side::Row(values.iter().map(|value| self.expression(value)).collect())
            }
            Expr::Subquery(select) if is_row(select) => {
                let query = self.query(select, Place::List);
                Side::Query { sql: query.sql, columns: query.columns }
            }
            _ => Side::Value(self.expression(expression)),
        }
    }

    /// Returns the SQL of the left side of a comparison, and of all with which it is compared.
    fn compared(&mut self, all: &[&Expr<'_>], comparison: Comparison) -> Vec<String> {
        let mut sides: Vec<_> = all.iter().map(|expression| self.side(expression)).collect();

        for at in 0..sides[0].width() {
            let of_query = |side: &Side| match side {
                Side::Query { columns, .. } => columns.get(at).cloned(),
                Side::Value(_) | Side::Row(_) => None,
            };
            let columns: Vec<_> = sides.iter().filter_map(of_query).collect();
            let mut values: Vec<_> = sides.iter_mut().filter_map(|side| side.value(at)).collect();

            if columns.is_empty() {
                self.rules.compare(&mut values, comparison);
            } else if columns.iter().any(|column| column.of.is_amount()) {
                self.rules.learned.columns.extend(columns.iter().filter_map(|column| column.id));
            }
            for column in &columns {
                for value in &mut *values {
                    self.rules.compare_with_column(value, column.of, column.id);
                }
            }
        }
        sides.into_iter().map(Side::into_sql).collect()
    }

    /// Returns the SQL of what is looked for among the rows of a subquery.
    fn looked_up(&mut self, mut left: Side, columns: &[Column]) -> String {
        for (at, column) in columns.iter().enumerate() {
            if let Some(value) = left.value(at) {
                self.rules.compare_with_column(value, column.of, column.id);
            } else if let Side::Query { columns: own, .. } = &left
                && let Some(own) =
                    own.get(at).filter(|own| own.of.is_amount() || column.of.is_amount())
            {
                self.rules.learned.columns.extend(own.id.into_iter().chain(column.id));
            }
        }
        left.into_sql()
    }

    /// Returns what stands after `IN` in place of a table. The table itself must stay, because other parts may read it.
    fn table_as_list(&mut self, left: &mut Side, columns: &[Column], table: String) -> String {
        let mut is_changed = false;
        let mut selected = Vec::new();
        for (at, column) in columns.iter().filter(|column| !column.is_hidden).enumerate() {
            let name = quoted(&column.name);
            let mut listed = value_of(name.clone(), column);
            if let Some(value) = left.value(at) {
                self.rules.compare_with_column(value, column.of, None);
                if let Some(order) = value.of.order().filter(|_| value.of.is_sorted()) {
                    self.rules.sort_by(&mut listed, order);
                }
            }
            is_changed |= listed.sql != name;
            selected.push(listed.sql);
        }
        if is_changed { format!("(SELECT {} FROM {table})", selected.join(", ")) } else { table }
    }

    /// Returns the SQL of a value by which rows are sorted or grouped, and whether it is an amount.
    pub(super) fn sorted(&mut self, expression: &Expr<'_>) -> (String, bool) {
        let mut value = self.expression(expression);
        self.rules.sort(&mut value);
        (value.sql, value.of.is_amount())
    }

    /// Returns an `ORDER BY` with a space before it, and whether it has an amount.
    fn order(&mut self, terms: &[SortedColumn<'_>]) -> (String, bool) {
        let mut has_amount = false;
        let terms = list(terms.iter().map(|term| {
            let (sql, is_amount) = self.sorted(&term.expr);
            has_amount |= is_amount;
            sql + &direction(term)
        }));
        (format!(" ORDER BY {terms}"), has_amount)
    }

    fn tail(&mut self, tail: Option<&FunctionTail<'_>>) -> String {
        let Some(FunctionTail { filter_clause, over_clause }) = tail else { return String::new() };
        // No collation leaves these clauses.
        let added = self.rules.added_collations;

        let filter = filter_clause.map(|filter| format!(" FILTER (WHERE {})", self.sql_of(filter)));
        let over = over_clause.map(|over| match over {
            Over::Name(name) => format!(" OVER {name}"),
            Over::Window(window) => format!(" OVER ({})", self.window(window).0),
        });

        self.rules.added_collations = added;
        filter.unwrap_or_default() + &over.unwrap_or_default()
    }

    /// Returns the SQL within the brackets of a window, and whether an amount orders it.
    pub(super) fn window(&mut self, window: &Window<'_>) -> (String, bool) {
        let mut sql = String::new();
        let mut has_amount = false;

        if let Some(base) = &window.base {
            sql += base.0;
            let name = unquoted(base.0).to_ascii_lowercase();
            has_amount =
                self.scopes.last().is_some_and(|scope| scope.windows_of_amounts.contains(&name));
        }
        if let Some(parts) = window.partition_by {
            sql.extend([" PARTITION BY ", &list(parts.iter().map(|part| self.sorted(part).0))]);
        }
        if let Some(terms) = window.order_by {
            let order = self.order(terms);
            sql += &order.0;
            has_amount = order.1;
        }
        if let Some(clause) = &window.frame_clause {
            if has_amount && measures_values(clause) {
                self.rules.refuse("RANGE", RANGE.to_owned());
            }
            sql.extend([" ", &frame(clause)]);
        }
        (sql.trim_start().to_owned(), has_amount)
    }
}
