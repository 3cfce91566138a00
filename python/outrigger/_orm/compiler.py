"""Compiles statements so that they give what PostgreSQL gives, and refuses what it cannot.

`kinds` says what each expression is. `decimals`, `times`, `texts`, `json` and `casts` say what to
compile in its place, `guards` lets it fail as in PostgreSQL, and `unlisted` refuses what is wrong for
several of these kinds.
"""

from __future__ import annotations

import re
from datetime import timedelta
from typing import Any

from sqlalchemy import select, types, util
from sqlalchemy.dialects.sqlite.base import SQLiteCompiler
from sqlalchemy.sql import elements, operators, selectable

from . import guards, limits, texts
from . import json as _json
from .casts import Casts
from .decimals import AMOUNT, Decimals, is_lookup
from .kinds import (
    BETWEEN,
    DATED,
    OF_TRUTHS,
    TEMPORAL,
    TIMES,
    Call,
    Kind,
    Kinds,
    Sql,
    bare,
    choices,
    in_place_of,
    is_null,
    is_stored,
    operands,
    others,
    selects,
)
from .stored import amount_processor, processor
from .times import Times, name_of, padded
from .unlisted import check_operator, check_order, check_texts

# mypy: disable-error-code="no-untyped-call, no-any-return"

_OF_ORDER = {operators.lt, operators.le, operators.gt, operators.ge, *BETWEEN}
_COMPARISONS = {
    *(operators.eq, operators.ne, operators.in_op, operators.not_in_op, *_OF_ORDER),
    *(operators.is_distinct_from, operators.is_not_distinct_from),
}
_RESULT_TYPES: dict[Kind, Any] = {
    Kind.DECIMAL: types.Numeric(),
    Kind.CLOCK: types.Time(),
    Kind.DATE: types.Date(),
    Kind.TIME: types.DateTime(),
    Kind.ZONED: types.DateTime(timezone=True),
    Kind.INTERVAL: types.Interval(),
    Kind.UUID: types.Uuid(),
    Kind.BOOLEAN: types.Boolean(),
}
# What a column of this kind gets only through a cast.
_CAST_TO = {
    Kind.INTEGER: {Kind.DECIMAL, Kind.FLOAT},
    Kind.TEXT: {Kind.UUID, Kind.BOOLEAN, *TIMES},
    Kind.CLOCK: TIMES,
}
_DISTINCT_ON = (
    "SQLite has no DISTINCT ON, and would compare whole rows. "
    "Keep the rows in which func.row_number().over(partition_by=…, order_by=…) is 1"
)
_INTEGERS = (types.Integer, types.BigInteger, types.SmallInteger)
_DIVISIONS = (operators.truediv, operators.floordiv, operators.mod)
_OWN_IN = re.compile(r"(?i)\s*(not\s+)?in\s*")  # As in `op("IN")`.
_RANGE_WITH_OFFSET = re.compile(r"RANGE BETWEEN .*(?<!UNBOUNDED) (PRECEDING|FOLLOWING)")


def _needing_brackets(binary: Any) -> list[Any]:
    """SQLAlchemy writes `~paid` as `paid = 0`, without brackets. Returns the operands where that
    would change the result. Elsewhere, a check keeps the text that it has in existing tables."""
    if binary.operator in (operators.eq, operators.ne):
        return []
    binds_tighter = binary.operator in _OF_ORDER and binary.operator not in BETWEEN
    return [binary.left, binary.right] if binds_tighter else others(binary)


def _as_operand(truth: Any, sql: str, kw: dict[str, Any]) -> str:
    needs_brackets = any(truth is bare(it) for it in kw.get("outrigger_in_brackets", ()))
    return f"({sql})" if needs_brackets else sql


class Compiler(SQLiteCompiler):
    def __init__(self, dialect: Any, statement: Any, *more: Any, **kw: Any) -> None:
        self.kinds = Kinds(dialect, is_for_schema=statement is None)
        self._decimals, self._times = Decimals(self.kinds), Times(self.kinds)
        self._casts = Casts(self.kinds)

        # The type of the column, by the key of the parameter.
        self._stored_parameters: dict[str, Any] = {}
        # The same with the parameter's own type, for those of which SQL makes an amount.
        self._amount_parameters: dict[str, Any] = {}

        super().__init__(dialect, statement, *more, **kw)

    def visit_outrigger_sql(self, it: Sql, **kw: Any) -> str:
        kw["within_aggregate_function"] = True  # A part may begin with DISTINCT.
        kw.pop("add_to_result_map", None)
        return it.write(*(self.process(part, **kw) for part in it.parts))

    def _finished(self, it: Any, sql: str) -> str:
        """Gives SQL that SQLAlchemy has written the form of its kind."""
        if self.kinds.of(it) is Kind.DECIMAL and not self._decimals.is_amount(it):
            return AMOUNT.format(sql)
        return padded(sql) if self._times.mixes_dates(it) else sql

    # Operators

    def visit_binary(self, binary: Any, *more: Any, **kw: Any) -> str:
        if kw.get("override_operator"):
            return super().visit_binary(binary, *more, **kw)
        if isinstance(found := self._for_operator(binary), Sql):
            return self.process(found, **kw)
        if _OWN_IN.fullmatch(getattr(binary.operator, "opstring", "")):
            kw["outrigger_list"] = binary.right
        kw["outrigger_lookup"] = binary.operator in _COMPARISONS and is_lookup(binary)
        kw["outrigger_in_brackets"] = _needing_brackets(binary)
        return self._finished(binary, super().visit_binary(found, *more, **kw))

    def visit_is_distinct_from_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return self._identity(binary, "IS NOT")

    def visit_is_not_distinct_from_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return self._identity(binary, "IS")

    def _identity(self, binary: Any, word: str) -> str:
        """SQLite's own compiler passes no option on to the operands, and so sets no brackets."""
        left, right = self.process(binary.left), self.process(binary.right)
        is_negation = isinstance(bare(binary.right), elements.AsBoolean)
        return f"{left} {word} ({right})" if is_negation else f"{left} {word} {right}"

    def visit_is_true_unary_operator(self, element: Any, operator: Any, **kw: Any) -> str:
        sql = super().visit_is_true_unary_operator(element, operator, **kw)
        return _as_operand(element, sql, kw)

    def visit_is_false_unary_operator(self, element: Any, operator: Any, **kw: Any) -> str:
        sql = super().visit_is_false_unary_operator(element, operator, **kw)
        return _as_operand(element, sql, kw)

    def visit_expression_clauselist(self, clauselist: Any, **kw: Any) -> str:
        """Such as `a + b + c`."""
        if isinstance(found := self._for_operator(clauselist), Sql):
            return self.process(found, **kw)
        return super().visit_expression_clauselist(found, **kw)

    def _for_operator(self, it: Any) -> Any:
        if _json.is_element(it):
            return _json.element(self.kinds, it)
        check_operator(self.kinds, it)
        if it.operator in _OF_ORDER:
            check_order(self.kinds, [it.left, *others(it)])
        if parts := operands(it):
            is_of_times = TEMPORAL.intersection(map(self.kinds.of, parts))
            found = (self._times if is_of_times else self._decimals).arithmetic(it)
            if self.kinds.has_guards and it.operator in _DIVISIONS and not isinstance(found, Sql):
                found.right = guards.divisor(found.left, found.right)
            return found
        if it.operator is operators.concat_op:
            return self._concatenation(it)
        if it.operator in _COMPARISONS and not isinstance(bare(it.left), elements.Tuple):
            kinds = {*map(self.kinds.of, [it.left, *others(it)])}
            if Kind.DECIMAL in kinds:
                return self._decimals.comparison(it)
            # A check keeps the text that it has in existing tables, unless that text is wrong.
            if kinds & TIMES and (Kind.DATE in kinds or not self.kinds.is_for_schema):
                return self._times.comparison(it)
            if kinds == {Kind.JSON}:
                return _json.comparison(it)
        return it

    def _concatenation(self, it: Any) -> Any:
        copy = it._clone()
        if isinstance(it, elements.BinaryExpression):
            copy.left, copy.right = map(self._casts.in_text, (it.left, it.right))
        else:
            copy.clauses = tuple(map(self._casts.in_text, it.clauses))
        return copy

    def visit_neg_unary_operator(self, unary: Any, operator: Any, **kw: Any) -> str:
        if (kind := self.kinds.of(unary)) not in (Kind.DECIMAL, *TEMPORAL):
            return f"-{self.process(unary.element, **kw)}"

        # SQLAlchemy gives a negated column no label, and lets the column tell its type.
        if add_to_result_map := kw.get("add_to_result_map"):
            name = getattr(bare(unary.element), "name", None)
            add_to_result_map(name, name, kw["result_map_targets"], unary.type)
        rules = self._decimals if kind is Kind.DECIMAL else self._times
        return self.process(rules.negated(unary.element), **kw)

    def visit_exists_unary_operator(self, unary: Any, operator: Any, **kw: Any) -> str:
        return f"EXISTS {self.process(unary.element, **{**kw, 'outrigger_list': unary.element})}"

    def visit_in_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        kw["outrigger_list"] = binary.right
        return self._generate_generic_binary(binary, " IN ", **kw)

    def visit_not_in_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        kw["outrigger_list"] = binary.right
        return super().visit_not_in_op_binary(binary, operator, **kw)

    def visit_like_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return self.process(texts.like(binary, "GLOB"), **kw)

    def visit_not_like_op_binary(self, binary: Any, operator: Any, **kw: Any) -> str:
        return self.process(texts.like(binary, "NOT GLOB"), **kw)

    def visit_ilike_case_insensitive_operand(self, element: Any, **kw: Any) -> str:
        sql = super().visit_ilike_case_insensitive_operand(element, **kw)
        return f"unicode_{sql}"

    # Functions

    def visit_function(self, func: Any, *more: Any, **kw: Any) -> str:
        if (found := self._for_call(func)) is not func:
            return self.process(found, **kw)
        return super().visit_function(func, *more, **kw)

    def visit_funcfilter(self, funcfilter: Any, **kw: Any) -> str:
        if (found := self._for_call(funcfilter)) is not funcfilter:
            return self.process(found, **kw)
        return super().visit_funcfilter(funcfilter, **kw)

    def visit_over(self, over: Any, **kw: Any) -> str:
        if (found := self._for_call(over)) is not over:
            return self.process(found, **kw)
        self._check_order(() if over.order_by is None else over.order_by)
        sql = super().visit_over(over, **kw)
        if over.range_ is not None and _RANGE_WITH_OFFSET.search(sql.rpartition(" OVER (")[2]):
            order = () if over.order_by is None else over.order_by
            kinds = {self.kinds.of(getattr(it, "element", it)) for it in order}
            if kinds & {Kind.DECIMAL, *TEMPORAL}:
                self.kinds.refuse(
                    "SQLite measures the RANGE of a window only on integers and floats. "
                    "Write rows=…, or order by cast(…, Float) or cast(extract('epoch', …), Float)"
                )
        return sql

    def _for_call(self, it: Any) -> Any:
        if not (call := Call(it)).name:
            return it
        if call.name == "distinct":  # SQL takes it for its keyword, and not for a function.
            return it
        if call.name in ("min", "max", "greatest", "least"):
            check_order(self.kinds, call.arguments)
        if call.name in ("concat", "concat_ws"):
            check_texts(self.kinds, call.arguments)
            if Kind.FLOAT in map(self.kinds.of, call.arguments) and self.kinds.has_guards:
                return call.of(call.name, *map(self._casts.in_text, call.arguments))
        is_to_integer = call.name == "round" and len(call.arguments) == 1
        if is_to_integer and self.kinds.has_guards and self.kinds.has_float(call.arguments[0]):
            return Sql(guards.TO_EVEN, call.arguments[0])
        if call.name in ("greatest", "least"):
            return self._extreme(call)
        is_of_texts = not {Kind.DECIMAL, *TEMPORAL}.intersection(map(self.kinds.of, call.arguments))
        if call.name in ("lower", "upper") and is_of_texts:
            return call.of(f"unicode_{call.name}", *call.arguments)
        if call.name in OF_TRUTHS:
            return call.of(OF_TRUTHS[call.name], *call.arguments)
        if self.kinds.has_guards and (found := guards.text_function(self.kinds, call)) is not it:
            return found
        found = self._decimals.call(call)
        return self._times.call(call) if found is it else found

    def _extreme(self, call: Call) -> Sql:
        """Level 14 lacks these functions, and `max` and `min` give NULL for any NULL."""

        def write(*parts: str) -> str:
            each = (f"coalesce({it}, {', '.join(parts)})" for it in (*parts, "NULL"))
            name = "max" if call.name == "greatest" else "min"
            return self._finished(call.whole, f"{name}({', '.join(each)})")

        return Sql(write, *self._decimals.compared(call))

    def visit_extract(self, extract: Any, **kw: Any) -> str:
        if (found := self._times.extracted(extract)) is not extract:
            return self.process(found, **kw)
        return super().visit_extract(extract, **kw)

    # Rows

    def get_select_precolumns(self, select: Any, **kw: Any) -> str:
        if select._distinct_on:
            self.kinds.refuse(_DISTINCT_ON)
        return super().get_select_precolumns(select, **kw)

    def visit_postgresql_distinct_on(self, clause: Any, **kw: Any) -> str:
        raise TypeError(_DISTINCT_ON)

    def limit_clause(self, select: Any, **kw: Any) -> str:
        def check(count: Any) -> None:
            if isinstance(count, int) and count < 0:
                self.kinds.refuse("a limit or an offset must not be negative. For none, write None")

        self.kinds.checks += [(select._limit_clause, check), (select._offset_clause, check)]
        return super().limit_clause(select, **kw)

    def check_parameters(self, values: Any) -> None:
        for it, check in self.kinds.checks:
            if (name := self.bind_names.get(it)) in values:
                check(values[name])

    def order_by_clause(self, select: Any, **kw: Any) -> str:
        self._check_order(select._order_by_clauses)
        return super().order_by_clause(select, **kw)

    def _check_order(self, order: Any) -> None:
        def value(it: Any) -> Any:
            if isinstance(it, str):
                state = self.stack[-1].get("compile_state") if self.stack else None
                return getattr(state, "_label_resolve_dict", [{}])[0].get(it)
            names = elements._label_reference, elements._textual_label_reference
            has_direction = getattr(it, "modifier", None) is not None
            return value(it.element) if has_direction or isinstance(it, names) else it

        check_order(self.kinds, map(value, order))

    # Choices

    def visit_case(self, clause: Any, **kw: Any) -> str:
        return self._finished(clause, super().visit_case(clause, **kw))

    def visit_grouping(self, grouping: Any, *more: Any, **kw: Any) -> str:
        is_list = kw.pop("outrigger_list", None) is grouping
        is_subquery = isinstance(grouping, selectable.ScalarSelect)
        if is_subquery:  # In RETURNING, SQLAlchemy would write `o.id = u.id` as `id = id`.
            kw["include_table"] = True

        sql = super().visit_grouping(grouping, *more, **kw)
        is_value = is_subquery and not is_list
        if is_value and self.kinds.has_guards and not guards.has_one_row(grouping.element):
            sql = guards.one_row(sql)
        return self._finished(grouping, sql) if is_value else sql

    def visit_bindparam(self, bindparam: Any, *more: Any, **kw: Any) -> str:
        sql = super().visit_bindparam(bindparam, *more, **kw)
        has_mark = self._decimals.has_mark(bindparam) and not kw.get("outrigger_lookup")
        return f"decimal({sql})" if has_mark else sql

    def render_literal_value(self, value: Any, type_: Any) -> str:
        """SQLAlchemy cannot write an interval into a check or an index of SQLite."""
        if isinstance(value, timedelta) and self.kinds.of_type(type_) is Kind.INTERVAL:
            value, type_ = types.Interval.epoch + value, types.DateTime()
        return super().render_literal_value(value, type_)

    def visit_compound_select(self, cs: Any, *more: Any, **kw: Any) -> str:
        mixed = []
        for at, column in enumerate(zip(*(it.selected_columns for it in selects(cs)))):
            kinds = {self.kinds.of(it) for it in column if not is_null(it)}
            if Kind.DECIMAL in kinds and kinds <= {Kind.DECIMAL, Kind.INTEGER}:
                mixed.append(at)
            elif Kind.DECIMAL in kinds or Kind.DATE in kinds and kinds & TIMES:
                name = name_of(max(kinds))
                self.kinds.refuse(
                    f"SQLite cannot compare the values of a column that is {name} only in some "
                    f"parts of a {cs.keyword.value}. Write cast(…, {name}) in the other parts"
                )

        is_result = not self.stack
        sql = super().visit_compound_select(cs, *more, **kw)
        for at in mixed if is_result else ():
            if self.kinds.of_type((column := self._result_columns[at]).type) is not Kind.DECIMAL:
                self._result_columns[at] = column._replace(type=types.Numeric())
        return sql

    def _add_to_result_map(self, keyname: Any, name: Any, objects: Any, type_: Any) -> None:
        declared = self.kinds.of_type(type_)
        expressions = [it for it in objects if isinstance(it, elements.ColumnElement)]
        kind = max(map(self.kinds.of, expressions), default=declared)
        lacks_type = isinstance(type_, types.NullType)
        is_mistaken = declared in (Kind.INTEGER, Kind.DECIMAL, *TEMPORAL)
        if kind is not declared and (kind is Kind.DECIMAL or lacks_type or is_mistaken):
            right = types.NullType() if kind is Kind.INTEGER else _RESULT_TYPES.get(kind)
            is_float = kind is Kind.DECIMAL and any(map(self.kinds.comes_from_float, expressions))
            if is_float:
                right = types.Numeric(asdecimal=False)
            type_ = type_ if right is None else in_place_of(type_, right)
        elif (
            type(type_) in _INTEGERS
            and self.kinds.has_guards
            and any(guards.can_overflow(self.kinds, it) for it in expressions)
        ):
            type_ = guards.ComputedInteger()
        super()._add_to_result_map(keyname, name, objects, type_)

    # Conversions

    def visit_cast(self, cast: Any, **kw: Any) -> str:
        value = _typed(cast.clause, cast.type)
        is_integer = {self.kinds.of(value), self.kinds.of_type(cast.type)} == {Kind.INTEGER}
        if isinstance(value, elements.BindParameter) and is_integer and self.kinds.has_guards:
            self._stored_parameters[value.key] = value.type  # It may be a float or a `Decimal`.
        self._note_amounts(value, cast.type)

        found = self._casts.cast(value, cast.type)
        return super().visit_cast(cast, **kw) if found is None else self.process(found, **kw)

    # What is stored gets the type of its column.

    @util.memoized_property
    def _bind_processors(self) -> Any:
        found = dict(SQLiteCompiler._bind_processors.fget(self))
        for it, name in self.bind_names.items():
            type_ = it.type if it._is_crud else self._stored_parameters.get(it.key)
            if type_ is not None and (convert := processor(self.kinds, type_, found.get(name))):
                found[name] = convert
            elif (own := self._amount_parameters.get(it.key)) is not None:
                found[name] = amount_processor(self.kinds, own, found.get(name))
        return found

    def _note_amounts(self, value: Any, target: Any) -> None:
        """A parameter of the type `Numeric` can get a float, whose uncertain digits must not count."""
        is_amount = self.kinds.of(value) is self.kinds.of_type(target) is Kind.DECIMAL
        if is_amount and self.kinds.has_guards:
            self._amount_parameters |= {it.key: it.type for it in _chosen_parameters(value)}

    def _needs_cast(self, it: Any, type_: Any) -> bool:
        return self.stored(it, type_, may_check=False) is not it

    def stored(self, it: Any, type_: Any, may_check: bool = True) -> Any:
        """Returns what to store in a column of this type in place of `it`."""
        if not isinstance(it, elements.ClauseElement) or is_null(it):
            return it
        if isinstance(it, elements.BindParameter) and it._is_crud:
            return it
        value, target = _typed(it, type_), self.kinds.of_type(type_)
        kinds = {self.kinds.of(value), target}
        self._note_amounts(value, type_)
        if isinstance(value, elements.BindParameter) and len(kinds) == 1:
            if target is not Kind.DECIMAL:  # SQL rounds an amount.
                self._stored_parameters[value.key] = type_
        elif (
            may_check
            and not self.kinds.is_for_schema
            and (checked := self._casts.checked(value, type_)) is not None
        ):
            return checked
        if target is Kind.DECIMAL:
            scale = self._decimals.scale(type_)
            fits = is_stored(it) and len(kinds) == 1 and self._decimals.scale(value.type) == scale
            # Where nothing can be converted, further digits are no reason to refuse a statement.
            has_uncertain_digits = may_check and self._casts.is_float(value)
            stays = (fits or scale is None) and not has_uncertain_digits
            return it if stays else self._casts.converted(value, type_)
        is_of_dates = Kind.DATE in kinds and len(kinds) == 2 and kinds <= DATED
        is_cast = self.kinds.of(value) in _CAST_TO.get(target, ())
        return self._casts.converted(value, type_) if is_of_dates or is_cast else it

    def _stored_all(self, statement: Any, values: Any) -> Any:
        """`values` is a dict or a list of pairs. A key is a column, or the name of an attribute."""

        def stored(key: Any, it: Any) -> Any:
            return self._times.readable(it, self.stored(it, _type_of_column(statement, key)))

        if isinstance(values, list):
            return [(key, stored(key, it)) for key, it in values]
        return util.immutabledict({key: stored(key, it) for key, it in values.items()})

    def _with_stored(self, statement: Any) -> Any:
        for column in statement.table.c:  # SQLAlchemy writes these as they are.
            default = getattr(column, "onupdate" if statement.is_update else "default", None)
            it = getattr(default, "arg", None)
            is_open = isinstance(it, elements.ColumnElement) and not isinstance(it, elements.Cast)
            if is_open and self._needs_cast(it, column.type):
                self.kinds.refuse(
                    f"SQLite would not convert the default of {column} to the type of that "
                    f"column. Write cast(…, {column.type!r})"
                )
        copy = statement._clone()
        for name in "_values", "_ordered_values":
            if values := getattr(statement, name, None):
                setattr(copy, name, self._stored_all(statement, values))
        return copy

    def visit_update(self, update_stmt: Any, *more: Any, **kw: Any) -> str:
        return super().visit_update(self._with_stored(update_stmt), *more, **kw)

    def visit_insert(self, insert_stmt: Any, *more: Any, **kw: Any) -> str:
        limits.check_insert(
            self.kinds, insert_stmt.table, _given_keys(insert_stmt) | {*(self.column_keys or ())}
        )
        copy = self._with_stored(insert_stmt)
        copy._multi_values = tuple(
            [self._stored_row(copy, row) for row in rows] for rows in copy._multi_values
        )
        if copy.select is not None:
            copy.select = self._stored_select(copy)
        return super().visit_insert(copy, *more, **kw)

    def _stored_select(self, insert: Any) -> Any:
        names, given = insert._select_names, [*insert.select._all_selected_columns]
        if any(isinstance(it, elements.TextClause) for it in given):
            # A subquery has no column for a text(), so nothing can be put around the values.
            for name, it in zip(names, given) if len(names) == len(given) else ():
                if self._needs_cast(it, _type_of_column(insert, name)):
                    self.kinds.refuse(
                        f"SQLite would not convert the value for {name} to the type of that "
                        "column. In this SELECT, write literal_column() in place of text()"
                    )
            return insert.select

        values = self._stored_all(insert, [*zip(names, given)])
        if all(new is old for (_, new), old in zip(values, given)):
            return insert.select
        pairs = [*zip(names, insert.select.subquery().c)]
        # Without a WHERE, SQLite would take an ON CONFLICT for the ON of a join.
        return select(*(it for _, it in self._stored_all(insert, pairs))).where(Sql("1"))

    def _stored_row(self, statement: Any, row: Any) -> Any:
        pairs = [*row.items()] if isinstance(row, dict) else [*zip(statement.table.c, row)]
        return dict(self._stored_all(statement, pairs))

    def _on_conflict_target(self, clause: Any, **kw: Any) -> str:
        """SQLite looks for an index with the same text, and an index has no guards."""
        had_guards, self.kinds.has_guards = self.kinds.has_guards, False
        sql = super()._on_conflict_target(clause, **kw)
        self.kinds.has_guards = had_guards
        return sql

    def visit_on_conflict_do_update(self, on_conflict: Any, **kw: Any) -> str:
        values, copy = on_conflict.update_values_to_set, on_conflict._clone()
        if isinstance(values, list):  # SQLAlchemy 2.0 has plain values here.
            values = [(key, _as_element(it)) for key, it in values]
        copy.update_values_to_set = self._stored_all(self.stack[-1]["selectable"], values)
        return super().visit_on_conflict_do_update(copy, **kw)


def _chosen_parameters(it: Any) -> list[Any]:
    """Returns the parameters whose value an expression can give as it is."""
    it = getattr(it, "typed_expression", it)
    if isinstance(it, elements.BindParameter):
        return [it]
    return [parameter for part in choices(it) for parameter in _chosen_parameters(part)]


def _given_keys(insert: Any) -> set[str]:
    """Returns the keys of the columns for which the statement itself has values."""
    given = [*(insert._values or ()), *(insert._select_names or ())]
    for first, *_ in insert._multi_values[:1]:
        given += first if isinstance(first, dict) else [*insert.table.c][: len(first)]
    return {getattr(it, "key", it) for it in given}


def _type_of_column(statement: Any, key: Any) -> Any:
    """`key` is a column, or the name of an attribute."""
    if isinstance(key, str):
        entity = statement.table._annotations.get("parententity")
        key = getattr(entity, "c", {}).get(key, statement.table.c.get(key))
    return getattr(key, "type", None)


def _as_element(it: Any) -> Any:
    if hasattr(it, "__clause_element__"):
        return it.__clause_element__()
    is_plain = not isinstance(it, elements.ClauseElement)
    return elements.BindParameter(None, it, types.NullType(), _is_crud=True) if is_plain else it


def _typed(it: Any, type_: Any) -> Any:
    """A parameter without a type gets this one."""
    if isinstance(it, elements.BindParameter) and it.type._isnull and type_ is not None:
        return it._with_binary_element_type(type_)
    return it
