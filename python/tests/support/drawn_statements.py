"""Whole statements with amounts for test_judge_amounts.py, and the expressions for test_judge_schema.py.

An amount is a column of amounts, a `Decimal`, a cast to `NUMERIC`, or an expression with one of them. A *fraction*,
such as `n / 100.0`, is a float in SQLite until it meets an amount, so it is drawn only where it does.

PostgreSQL and SQLite read the same text, but for the parts that are written as «ours¦theirs».
"""

import dataclasses
import random
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from .amount_tables import AMOUNTS, FRACTIONS, INTEGERS, NO_COLUMNS, STORED, VIEWS, Columns

SIGNS = ["=", "<>", "<", "<=", ">", ">="]


@dataclasses.dataclass
class Statement:
    text: str
    values: list[Any]
    is_ordered: bool = False
    written: str | None = None  # The table that it changes.
    forms: frozenset[str] = frozenset()


class Drawing:
    """Draws one statement. `all_forms` collects the name of each form that it could have chosen."""

    def __init__(self, chance: random.Random, all_forms: set[str]) -> None:
        self.chance, self.all_forms = chance, all_forms
        self.values: list[Any] = []
        self.forms: set[str] = set()
        self.common: list[str] = []  # The tables of its WITH.
        self.names = 0

    def one_of(self, group: str, **forms: Callable[[], Any]) -> Any:
        self.all_forms |= {f"{group}: {name}" for name in forms}
        name = self.chance.choice([*forms])
        self.forms.add(f"{group}: {name}")
        return forms[name]()

    def pick(self, *choices: Any) -> Any:
        return self.chance.choice(choices)

    def name(self) -> str:
        self.names += 1
        return f"t{self.names}"

    def parameter(self, value: Any) -> str:
        self.values.append(value)
        return f"${len(self.values)}"

    def decimal(self) -> str:
        return self.parameter(Decimal(self.pick(*AMOUNTS)))

    # Expressions

    def extreme(self, first: str, other: Callable[[], str]) -> str:
        others = [self.pick(other, other, lambda: "NULL")() for _ in range(self.pick(1, 2, 3))]
        arguments = self.chance.sample([first, *others], len(others) + 1)
        return f"{self.pick('least', 'greatest')}({', '.join(arguments)})"

    def converted(self, columns: Columns, depth: int) -> str:
        """Returns a cast to NUMERIC of a value that is no amount."""
        value = self.one_of(
            "cast",
            integer=lambda: self.integer(columns, depth),
            fraction=lambda: self.fraction(columns, depth),
            literal=lambda: f"'{self.pick(*AMOUNTS)}'",
            **self.other_columns(columns),
        )
        return f"CAST({value} AS {self.pick('NUMERIC', 'NUMERIC', 'DECIMAL', 'NUMERIC(30, 2)', 'NUMERIC(30)')})"

    def other_columns(self, columns: Columns) -> dict[str, Callable[[], str]]:
        def member(key: str) -> str:
            return f"{self.pick(*columns.documents)}«¦::json» ->> '{key}'"

        if not columns.documents:
            return {}
        return {
            "float": lambda: self.pick(*columns.floats),
            "text": lambda: self.pick(*columns.texts),
            "json_number": lambda: member("number"),
            "json_string": lambda: member("string"),
        }

    def by_decimal(self, columns: Columns) -> str:
        """It is part of a product, because a cast to INTEGER cuts the result of `decimal` itself, as documented."""
        value = self.one_of(
            "decimal", literal=lambda: self.pick("0.075", *FRACTIONS), **self.other_columns(columns)
        )
        return f"(«decimal¦CAST»({value}«¦ AS NUMERIC») * {self.number(columns, 0)})"

    def integer(self, columns: Columns, depth: int) -> str:
        def constant() -> str:
            number = self.pick(*INTEGERS)
            return self.parameter(number) if self.chance.random() < 0.3 else f"({number})"

        if depth <= 0 or self.chance.random() < 0.5:
            is_column = columns.integers and self.chance.random() < 0.7
            return self.pick(*columns.integers) if is_column else constant()

        def part() -> str:
            return self.integer(columns, depth - 1)

        return self.one_of(
            "integer",
            arithmetic=lambda: f"({part()} {self.pick(*'+-*')} {part()})",
            division=lambda: f"({part()} {self.pick(*'/%')} {self.pick(2, 3, -4)})",
            choice=lambda: f"coalesce({part()}, 1)",
            least=lambda: self.extreme(part(), part),
            of_amount=lambda: f"CAST({self.amount(columns, depth - 1)} AS BIGINT)",
        )

    def fraction(self, columns: Columns, depth: int) -> str:
        if depth <= 0:
            return self.pick(*columns.fractions, *columns.fractions, self.pick(*FRACTIONS))

        def part() -> str:
            return self.fraction(columns, depth - 1)

        def integer() -> str:
            return self.integer(columns, depth - 1)

        return self.one_of(
            "fraction",
            plain=lambda: self.fraction(columns, 0),
            percent=lambda: f"(1 - {integer()} / 100.0)",
            arithmetic=lambda: f"({part()} {self.pick(*'+-*/')} {self.pick(part, integer)()})",
            choice=lambda: f"coalesce({integer()}, {part()})",
            rounded=lambda: f"round({part()}, {self.pick(0, 1)})",
            cast=lambda: f"(CAST({integer()} AS NUMERIC) / 3)",
            negative=lambda: f"(- {part()})",
            least=lambda: self.extreme(part(), self.pick(part, integer)),
            mean=lambda: f"(SELECT avg(qty) FROM lines {self.name()})",
            extreme=lambda: (
                f"(SELECT {self.pick('min', 'max', 'sum')}(qty / 3.0) FROM lines {self.name()})"
            ),
        )

    def number(self, columns: Columns, depth: int) -> str:
        """Returns what can stand beside an amount."""
        return self.one_of(
            "operand",
            amount=lambda: self.amount(columns, depth),
            integer=lambda: self.integer(columns, depth),
            fraction=lambda: self.fraction(columns, depth),
            text=lambda: self.parameter(self.pick(*AMOUNTS)),
            literal=lambda: self.pick(f"'{self.pick(*AMOUNTS)}'", self.pick(*FRACTIONS), "0"),
            decimal_or_null=lambda: (
                self.decimal() if self.chance.random() < 0.8 else self.parameter(None)
            ),
        )

    def amount(self, columns: Columns, depth: int) -> str:
        if depth <= 0 or self.chance.random() < 0.2:
            is_column = columns.amounts and self.chance.random() < 0.85
            return self.pick(*columns.amounts) if is_column else self.decimal()

        def part() -> str:
            return self.amount(columns, depth - 1)

        def pair(between: str) -> str:
            return between.join(self.chance.sample([part(), self.number(columns, depth - 1)], 2))

        return self.one_of(
            "amount",
            sum=lambda: f"({pair(self.pick(' + ', ' - '))})",
            product=lambda: f"({pair(' * ')})",
            quotient=lambda: f"({pair(self.pick(' / ', ' / ', ' % '))})",
            chain=lambda: f"({part()} * {self.integer(columns, 0)} - {part()} / 4 + 1)",
            negative=lambda: f"(- {part()})",
            function=lambda: f"{self.pick('abs', 'floor', 'ceil', 'trunc', 'round')}({part()})",
            rounded=lambda: f"round({part()}, {self.pick(-1, 1, 2)})",
            cast=lambda: (
                f"CAST({part()} AS {self.pick('NUMERIC', 'DECIMAL(30, 2)', 'NUMERIC(30)')})"
            ),
            converted=lambda: self.converted(columns, depth - 1),
            divided=lambda: f"({self.converted(columns, depth - 1)} / {self.pick(3, 100, -4)})",
            decimal=lambda: self.by_decimal(columns),
            least=lambda: self.extreme(part(), lambda: self.number(columns, depth - 1)),
            coalesce=lambda: f"coalesce({pair(', ')})",
            nullif=lambda: f"nullif({part()}, {self.number(columns, depth - 1)})",
            case=lambda: (
                f"CASE WHEN {self.condition(columns, depth - 1)} THEN {pair(' ELSE ')} END"
            ),
            subquery=lambda: self.scalar(columns, depth - 1),
        )

    def aggregate(self, columns: Columns, depth: int, may_be_distinct: bool = True) -> str:
        name = self.pick("sum", "sum", "avg", "min", "max")
        distinct = "DISTINCT " if may_be_distinct and self.chance.random() < 0.15 else ""
        call = f"{name}({distinct}{self.of_a_column(columns, depth)})"
        has_filter = self.chance.random() < 0.15
        return f"{call} FILTER (WHERE {self.condition(columns, 0)})" if has_filter else call

    def of_a_column(self, columns: Columns, depth: int) -> str:
        """PostgreSQL takes no constant as a term of GROUP BY or ORDER BY."""
        for _ in range(10):
            count = len(self.values)
            text = self.amount(columns, depth)
            if any(name in text for name in columns.amounts):
                return text
            del self.values[count:]
        return columns.amounts[0]

    def scalar(self, outer: Columns, depth: int) -> str:
        source, columns = self.source(0)
        condition = self.condition(columns.beside(outer), 0)
        return f"(SELECT {self.aggregate(columns, depth)} FROM {source} WHERE {condition})"

    def condition(self, columns: Columns, depth: int) -> str:
        def amount() -> str:
            return self.amount(columns, depth)

        def number() -> str:
            return self.number(columns, depth)

        def pair() -> list[str]:
            return self.chance.sample([amount(), number()], 2)

        def compared() -> str:
            return f" {self.pick(*SIGNS)} ".join(pair())

        def guard() -> str:
            given = self.pick(self.decimal, lambda: self.parameter(self.pick(*AMOUNTS)))()
            return (
                f"({amount()} >= {given} AND {given} {self.pick(*SIGNS)} {self.pick('0', '9.5')})"
            )

        def in_query(width: int) -> str:
            source, inner = self.source(0)
            sides = [
                self.pick(
                    (amount, lambda: self.amount(inner, 1)),
                    (amount, lambda: self.pick(self.integer, self.fraction)(inner, 1)),
                    (
                        lambda: self.pick(self.integer, self.fraction)(columns, 1),
                        lambda: self.amount(inner, 1),
                    ),
                )
                for _ in range(width)
            ]
            left, right = (", ".join(side[at]() for side in sides) for at in (0, 1))
            return f"({left}) {self.pick('IN', 'NOT IN')} (SELECT {right} FROM {source})"

        def rows() -> str:
            first, second = pair(), pair()
            return f"({first[0]}, {second[0]}) {self.pick(*SIGNS)} ({first[1]}, {second[1]})"

        def row_of_query() -> str:
            source, inner = self.source(0)
            query = f"SELECT {self.aggregate(inner, 1)}, count(*) FROM {source}"
            return f"({self.integer(columns, 1)}, {amount()}) {self.pick(*SIGNS)} ({query})"

        if depth <= 0:
            return compared()
        return self.one_of(
            "condition",
            comparison=compared,
            another=compared,
            guard=guard,
            between=lambda: (
                f"{amount()} {self.pick('BETWEEN', 'NOT BETWEEN')} {number()} AND {number()}"
            ),
            within=lambda: (
                f"{self.pick(self.integer, self.fraction)(columns, 1)} BETWEEN {amount()} AND {amount()}"
            ),
            list=lambda: f"{amount()} IN ({number()}, {number()}, {number()})",
            member=lambda: (
                f"{self.pick(self.integer, self.fraction)(columns, 1)} IN ({amount()}, 3)"
            ),
            distinct=lambda: self.pick(" IS DISTINCT FROM ", " IS NOT DISTINCT FROM ").join(pair()),
            in_query=lambda: in_query(1),
            rows_in_query=lambda: in_query(2),
            rows=rows,
            row_of_query=row_of_query,
            case=lambda: f"CASE {amount()} WHEN {number()} THEN 'yes' ELSE 'no' END = 'yes'",
            words=lambda: f"CASE WHEN {compared()} THEN '007' ELSE '7' END {self.pick(*SIGNS)} '7'",
            precedence=lambda: f"({self.without_brackets(columns)})",
            logic=lambda: (
                f"({self.condition(columns, depth - 1)} {self.pick('AND', 'OR')} NOT {compared()})"
            ),
        )

    def without_brackets(self, columns: Columns) -> str:
        """A statement is written again from its tree, and these words could then join in another way."""

        def compared() -> str:
            return self.condition(columns, 0)

        def truth() -> str:
            return compared() if self.chance.random() < 0.4 else self.pick("«0¦false»", "«1¦true»")

        def signs() -> str:
            first, second, third = (self.amount(columns, 0) for _ in range(3))
            return f"- {first} - - {second} * - 2 {self.pick(*SIGNS)} {third}"

        tests = "NULL", "NOT NULL", "TRUE", "NOT FALSE"
        return self.one_of(
            "precedence",
            same=lambda: f"({compared()}) IS NOT DISTINCT FROM NOT {truth()}",
            distinct=lambda: f"({compared()}) IS DISTINCT FROM NOT {truth()}",
            equal=lambda: f"({compared()}) {self.pick('=', '<>')} NOT {truth()}",
            test=lambda: f"NOT {compared()} IS {self.pick(*tests)}",
            logic=lambda: f"NOT {compared()} OR {truth()} AND NOT NOT {compared()}",
            signs=signs,
        )

    # Rows

    def source(self, depth: int) -> tuple[str, Columns]:
        name = self.name()
        if depth <= 0:
            table, columns = self.pick(*STORED.items(), *STORED.items(), *VIEWS.items())
            return f"{table} {name}", columns.of(name)

        # An alias can hide a column of another kind.
        names = self.pick(("x", "k", "r"), ("amount", "n", "fee"), ("qty", "balance", "credit"))
        columns = Columns((names[0],), (names[1],), (names[2],))

        def select(aliases: tuple[str, ...] = names, first: Any = None) -> str:
            source, inner = self.source(depth - 1)
            values = (
                (first or self.amount)(inner, 1),
                self.integer(inner, 1),
                self.fraction(inner, 1),
            )
            listed = ", ".join(
                f"{value} {self.pick('AS ', '')}{alias}" for value, alias in zip(values, aliases)
            )
            return f"SELECT {listed} FROM {source}"

        def union() -> str:
            parts = self.chance.sample(
                [self.amount, self.pick(self.amount, self.integer, self.fraction)], 2
            )
            return " UNION ALL ".join(select(first=part) for part in parts)

        def common(body: str, listed: str = "") -> str:
            self.common.append(f"w{name}{listed} AS ({body})")
            return f"w{name} {name}"

        def values() -> str:
            firsts = self.chance.sample([self.decimal(), self.decimal(), self.pick("3", "0.25")], 3)
            rows = (
                f"({first}, {self.pick(*INTEGERS)}, {self.pick(*FRACTIONS)})" for first in firsts
            )
            return f"VALUES {', '.join(rows)}"

        def recursive() -> str:
            amount, count, rate = names
            step = f"SELECT {amount} * (1 + {rate}) + {self.decimal()}, {count} + 1, {rate} FROM w{name}"
            return f"SELECT CAST(0 AS NUMERIC), 1, 0.05 UNION ALL {step} WHERE {count} < 4"

        def join() -> tuple[str, Columns]:
            (left, own), (right, other) = self.source(depth - 1), self.source(0)
            condition = f"{self.pick(*own.amounts)} {self.pick(*SIGNS)} {self.amount(other, 1)}"
            return f"{left} {self.pick('JOIN', 'LEFT JOIN')} {right} ON {condition}", own.beside(
                other
            )

        listed = f"({', '.join(names)})"
        found = self.one_of(
            "source",
            table=lambda: self.source(0),
            join=join,
            subquery=lambda: f"({select()}) AS {name}",
            star=lambda: f"(SELECT * FROM ({select()}) AS {self.name()}) AS {name}",
            union=lambda: f"({union()}) AS {name}",
            common=lambda: common(select()),
            listed=lambda: common(select(("a", "b", "c")), listed),
            values=lambda: common(values(), listed),
            recursive=lambda: common(recursive(), listed),
        )
        return (found, columns.of(name)) if isinstance(found, str) else found

    def order(self, values: list[str], may_repeat: bool = True) -> str:
        """All columns take part, so the order of the rows is certain."""
        spelling = self.one_of(
            "order",
            numbers=lambda: [str(at + 1) for at in range(len(values))],
            aliases=lambda: [f"c{at}" for at in range(len(values))],
            **({"expressions": lambda: values} if may_repeat else {}),
        )
        terms = (
            f"{term} {self.pick('ASC', 'DESC')} NULLS {self.pick('FIRST', 'LAST')}"
            for term in spelling
        )
        return f" ORDER BY {', '.join(terms)}" + self.pick("", " LIMIT 3")

    def star(self) -> str:
        """The common column comes first, because PostgreSQL moves it there, and SQLite does not."""
        key = self.one_of(
            "key",
            integer=lambda: lambda columns: self.integer(columns, 0),
            amount=lambda: lambda columns: self.amount(columns, 0),
            text=lambda: lambda columns: f"'k' || {self.pick(*columns.integers)}",
        )
        in_union = self.one_of("star", alone=lambda: False, union=lambda: True)
        kinds = [self.amount, self.integer, *([self.fraction] if in_union else [])]

        def side(name: str) -> str:
            source, inner = self.source(0)
            body = f"SELECT {key(inner)} AS k, {self.pick(*kinds)(inner, 1)} AS of_{name} FROM {source}"
            if self.chance.random() < 0.5:
                return f"({body}) {name}"
            self.common.append(f"{name} AS ({body})")
            return name

        join = self.one_of(
            "join", **{it: lambda it=it: it for it in ("INNER", "LEFT", "RIGHT", "FULL")}
        )
        joined = self.one_of(
            "common column",
            using=lambda: f"{side('a')} {join} JOIN {side('b')} USING (k)",
            natural=lambda: f"{side('a')} NATURAL {join} JOIN {side('b')}",
        )
        listed = self.one_of(
            "stars", all=lambda: "*", left=lambda: "a.*, of_b", right=lambda: "b.*, of_a"
        )
        parts = [f"SELECT {listed} FROM {joined}"]

        if in_union:
            source, inner = self.source(0)
            values = key(inner), self.amount(inner, 1), self.amount(inner, 0)
            parts.append(f"SELECT {', '.join(values)} FROM {source}")
        return " UNION ALL ".join(self.chance.sample(parts, len(parts)))

    def json(self, source: str, columns: Columns) -> str:
        def string(amount: str) -> str:
            """We write an amount as a string, and PostgreSQL has to be asked for that."""
            return f"«¦CAST(»{amount}«¦ AS TEXT)»"

        def amount() -> str:
            return string(self.amount(columns, self.pick(0, 1, 2)))

        def record() -> str:
            members = f"'a', {amount()}, 'n', {self.integer(columns, 0)}, 'text', '1.50'"
            return f"«json_object¦json_build_object»({members})"

        def array() -> str:
            return f"«json_array¦json_build_array»({amount()}, {self.pick(amount, record)()})"

        def aggregate(call: str) -> str:
            # Without a group, there can be no rows, for which only PostgreSQL gives NULL.
            return f"SELECT {call} FROM {source} GROUP BY {columns.integers[0]}"

        def of_rows(item: Callable[[str], str]) -> str:
            value = self.of_a_column(columns, 1)
            return aggregate(
                f"«json_group_array¦json_agg»({item(string(value))} ORDER BY {value} NULLS LAST)"
            )

        return self.one_of(
            "json",
            object=lambda: f"SELECT {record()} FROM {source}",
            array=lambda: f"SELECT {array()} FROM {source}",
            group_of_amounts=lambda: of_rows(str),
            group_of_objects=lambda: of_rows("«json_object¦json_build_object»('a', {})".format),
            total=lambda: aggregate(
                f"«json_array¦json_build_array»({string(self.aggregate(columns, 1))})"
            ),
        )

    def printed(self, columns: Columns) -> str:
        """The brackets make it a text, whose digits count. NULL is left out, because `printf` takes it for 0."""
        width, scale = self.pick("", "", "12", "-12", "3"), self.pick(2, 2, 0, 1, 4)
        before, after = self.pick(("", ""), ("%s: ", f"{self.pick(*INTEGERS)}, "))
        value = f"coalesce({self.amount(columns, self.pick(0, 2))}, 1.005)"
        pattern = f"'({before}%{width}«.{scale}f¦s»)'"
        return f"«{self.pick('printf', 'format')}¦format»({pattern}, {after}«¦round(»{value}«¦, {scale})»)"

    def query(self) -> tuple[str, bool]:
        source, columns = self.source(self.pick(0, 1, 1, 2))

        def select(values: list[str], rest: str = "", word: str = "SELECT") -> str:
            listed = ", ".join(f"{value} AS c{at}" for at, value in enumerate(values))
            return f"{word} {listed} FROM {source}{rest}"

        def where() -> str:
            return f" WHERE {self.condition(columns, self.pick(1, 1, 2))}"

        def ordered(word: str) -> tuple[str, bool]:
            values = [self.of_a_column(columns, 2), self.of_a_column(columns, 0)]
            return select(values, word=word) + self.order(values), True

        def grouped() -> tuple[str, bool]:
            words = lambda: f"CASE WHEN {columns.amounts[0]} - 1 > 0 THEN 'plus' ELSE 'minus' END"
            key = self.pick(
                lambda: self.of_a_column(columns, 1), lambda: columns.integers[0], words
            )()
            having = f" HAVING {self.aggregate(columns, 1)} {self.pick(*SIGNS)} {self.number(NO_COLUMNS, 0)}"
            values = [
                key,
                f"{self.aggregate(columns, 1)} * 2",
                f"count(DISTINCT {self.amount(columns, 1)})",
            ]
            return select(values, f" GROUP BY {self.pick(key, '1', 'c0')}{having}") + self.order(
                values
            ), True

        def compound() -> tuple[str, bool]:
            other, its = self.source(0)
            second = f"SELECT {self.pick(self.amount, self.integer, self.fraction)(its, 1)} AS c0 FROM {other}"
            parts = self.chance.sample([select([self.amount(columns, 1)]), second], 2)
            text = f" {self.pick('UNION', 'UNION ALL', 'EXCEPT', 'INTERSECT')} ".join(parts)
            return self.pick((text, False), (text + self.order(["c0"], may_repeat=False), True))

        def by_column() -> tuple[str, bool]:
            """Only SQLite lets the ORDER BY of a union name the table of a column."""
            other, its = self.source(0)
            column = self.pick(*its.integers, *its.amounts)
            parts = [f"SELECT {column} FROM {other}", select([self.amount(columns, 1)])]
            text = f" {self.pick('UNION', 'UNION ALL')} ".join(self.chance.sample(parts, 2))
            return f"{text} ORDER BY «{column}¦1» {self.pick('ASC', 'DESC')} NULLS LAST", True

        def casts() -> tuple[str, bool]:
            """The statement reads no column of amounts."""
            own = STORED["lines"]._replace(amounts=())
            quotient = f"{self.converted(own, 0)} / {self.pick('100', '3', 'nullif(qty, 0)')}"
            return f"SELECT id, {quotient} FROM lines", False

        def window() -> tuple[str, bool]:
            by = f"ORDER BY {self.of_a_column(columns, 1)} NULLS LAST"
            part = self.pick(str, lambda: f"PARTITION BY {self.of_a_column(columns, 1)} ")()
            frame = self.pick("", " GROUPS BETWEEN 1 PRECEDING AND 1 FOLLOWING")
            call = f"{self.aggregate(columns, 1, may_be_distinct=False)} OVER ({part}{by}{frame})"
            return select([f"{call} - {self.amount(columns, 0)}", f"rank() OVER ({by})"]), False

        def neighbours() -> tuple[str, bool]:
            own = STORED["lines"]
            call = f"{self.pick('lag', 'lead')}({self.amount(own, 1)}, 1, {self.decimal()}) OVER w"
            window = f"w AS (ORDER BY {self.of_a_column(own, 1)} NULLS FIRST, id ROWS 1 PRECEDING)"
            values = f"id, amount - {call}, {call} > 9, {self.aggregate(own, 1, False)} OVER w"
            return f"SELECT {values} FROM lines WINDOW {window}", False

        def totals() -> tuple[str, bool]:
            mean = f"{self.aggregate(columns, 0)} * avg({columns.integers[0]})"
            return select([f"coalesce({self.aggregate(columns, 2)}, 0)", mean], where()), False

        def without_source(draw: Callable[[], tuple[str, bool]]) -> tuple[str, bool]:
            self.values, self.common = [], []
            return draw()

        return self.one_of(
            "query",
            values=lambda: (select([self.amount(columns, 3), self.condition(columns, 1)]), False),
            filtered=lambda: (select([columns.amounts[0], columns.integers[0]], where()), False),
            ordered=lambda: ordered("SELECT"),
            distinct=lambda: ordered("SELECT DISTINCT"),
            grouped=grouped,
            totals=totals,
            compound=compound,
            by_column=by_column,
            casts=lambda: without_source(casts),
            star=lambda: without_source(lambda: (self.star(), False)),
            json=lambda: (self.json(source, columns), False),
            printed=lambda: (select([self.printed(columns)]), False),
            precedence=lambda: (select([self.without_brackets(columns)]), False),
            window=window,
            neighbours=lambda: without_source(neighbours),
        )

    def write(self, table: str) -> str:
        own = STORED[table].of(table)
        first, second = STORED[table].amounts
        count = STORED[table].integers[-1]
        columns = f"{table} (id, {first}, {second}, {count})"

        def stored(columns: Columns) -> str:
            return self.number(columns, 2)

        def row(id: int) -> str:
            return f"({id}, {self.amount(NO_COLUMNS, 1)}, {stored(NO_COLUMNS)}, {self.amount(NO_COLUMNS, 1)})"

        def select() -> str:
            source, inner = self.source(1)
            values = f"{self.aggregate(inner, 1)}, {self.pick('avg', 'sum')}({self.fraction(inner, 1)}), {self.aggregate(inner, 0)}"
            return f"INSERT INTO {columns} SELECT 50, {values} FROM {source}"

        def upsert() -> str:
            both = own.beside(STORED[table].of("excluded"))
            change = f"{first} = {self.amount(both, 2)} WHERE {self.condition(both, 1)}"
            return f"INSERT INTO {columns} VALUES {row(2)}, {row(50)} ON CONFLICT (id) DO UPDATE SET {change}"

        def alone(draw: Callable[[], str]) -> str:
            """SQLite's UPDATE can see its own changes in a subquery, and PostgreSQL's cannot."""
            while True:
                known = len(self.values)
                if "SELECT" not in (text := draw()):
                    return text
                del self.values[known:]

        def joined() -> str:
            other = "accounts" if table == "lines" else "lines"
            both = own.beside(STORED[other].of("other"))
            return f"UPDATE {table} SET {second} = {stored(both)} FROM {other} other WHERE other.id = {table}.id"

        text = self.one_of(
            "write",
            insert=lambda: alone(lambda: f"INSERT INTO {columns} VALUES {row(50)}, {row(51)}"),
            select=select,
            upsert=lambda: alone(upsert),
            update=lambda: alone(
                lambda: (
                    f"UPDATE {table} SET {second} = {stored(own)} WHERE {self.condition(own, 1)}"
                )
            ),
            row=lambda: alone(
                lambda: (
                    f"UPDATE {table} SET ({second}, {count}) = ({stored(own)}, {self.amount(own, 1)})"
                )
            ),
            joined=lambda: alone(joined),
            delete=lambda: f"DELETE FROM {table} WHERE {self.condition(own, 2)}",
        )
        return (
            f"{text} RETURNING {alone(lambda: f'{self.amount(own, 1)}, {self.condition(own, 0)}')}"
        )

    def statement(self) -> Statement:
        table = self.pick(None, None, None, None, *STORED)
        text, is_ordered = (self.write(table), False) if table else self.query()
        common = f"WITH RECURSIVE {', '.join(self.common)} " if self.common else ""
        return Statement(common + text, self.values, is_ordered, table, frozenset(self.forms))
