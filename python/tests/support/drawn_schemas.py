"""One drawn expression in each place of a schema, with the answers of PostgreSQL, for test_judge_schema.py."""

import dataclasses
import random
import re
from collections.abc import Callable, Sequence
from decimal import Context, Decimal
from typing import Any, NamedTuple

from .amount_tables import AMOUNTS, FRACTIONS, STORED, drawn_line, for_postgres, for_us
from .drawn_statements import Drawing

PLACES = ["statement", "update", "default", "check", "generated", "index", "view", "trigger"]
LITERALS = ["49.00", "0.00001", "-0.50", "+1.10", "1e-5", "12345678901234567.89", "5"]
# Only a statement can have a subquery or a parameter.
OF_STATEMENTS = {
    "fraction: mean",
    "fraction: extreme",
    "amount: subquery",
    "condition: guard",
    "condition: in_query",
    "condition: rows_in_query",
    "condition: row_of_query",
}
TYPES = {
    "id": "INTEGER",
    "account": "INTEGER",
    "amount": "NUMERIC",
    "fee": "NUMERIC(20, 2)",
    "qty": "INTEGER",
    "rate": "REAL",
    "code": "TEXT",
    "doc": "TEXT",
}
NAMES = ", ".join(TYPES)
# No float can tell a number from its sum with this.
NEAR = Decimal("1e-30")
EXACT = Context(prec=10_000)

Rows = Sequence[Sequence[Any]]


class Spelling(NamedTuple):
    """How a migration declares its amounts."""

    amount: str
    cents: str
    options: str = ""

    def table(self, name: str, *more: str) -> str:
        """The table has the columns of `lines` first."""
        own = {"amount": self.amount, "fee": self.cents.format(20)}
        columns = [f"{column} {own.get(column, kind)}" for column, kind in TYPES.items()]
        return f"CREATE TABLE {name} ({', '.join([*columns, *more])}){self.options}"

    def results(self, rule: str = "") -> list[str]:
        return [f"result {self.amount}{rule}", f"rounded {self.cents.format(60)}{rule}"]


SPELLINGS = [
    Spelling("TEXT COLLATE decimal", "DECIMAL_TEXT({}, 2) COLLATE decimal"),
    Spelling("NUMERIC", "NUMERIC({}, 2)", " STRICT"),
    # A STRICT table has no text with a scale.
    Spelling("TEXT COLLATE decimal", "TEXT COLLATE decimal", " STRICT"),
    Spelling("NUMERIC", "DECIMAL({}, 2)"),
]


class Step(NamedTuple):
    """A statement of a command. A `str` among its right rows is compared digit by digit, and a number by its value."""

    text: str
    right: Rows = ()


@dataclasses.dataclass
class Trial:
    migration: list[str]
    steps: list[Step]
    place: str = "known"
    forms: frozenset[str] = frozenset()


class Answer(NamedTuple):
    """What PostgreSQL says about one row."""

    id: int
    value: Decimal | None
    rounded: Decimal | None
    holds: bool | None


def drawn_lines(chance: random.Random) -> list[dict[str, str]]:
    """The last rows repeat the first ones with more zeros, so that an index meets equal amounts with other texts."""
    lines = [drawn_line(chance, id) for id in (1, 2, 3)]
    for line in lines[:2]:
        amount = line["amount"].strip("'")
        longer = f"'{amount}0'" if "." in amount else f"'{amount}.0'"
        lines.append(line | {"id": str(len(lines) + 1), "amount": longer})
    return lines


def digits(number: Decimal | None) -> str | None:
    return None if number is None else f"{number:f}"


def of_row(text: str, prefix: str = "") -> str:
    return for_us(text).replace("row.", prefix)


class RowDrawing(Drawing):
    """Draws expressions of one row, whose columns are written as `row.amount`."""

    def one_of(self, group: str, **forms: Callable[[], Any]) -> Any:
        allowed = {it: draw for it, draw in forms.items() if f"{group}: {it}" not in OF_STATEMENTS}
        return super().one_of(group, **allowed)

    def parameter(self, value: Any) -> str:
        if isinstance(value, Decimal):
            literal = self.pick(f"'{value}'", value)
            return f"CAST({literal} AS NUMERIC)"
        return "NULL" if value is None else f"({value!r})"


class Placing:
    """Draws a value and a condition, and puts both into each place. `ask` runs a query in PostgreSQL."""

    def __init__(
        self,
        drawing: RowDrawing,
        spelling: Spelling,
        lines: list[dict[str, str]],
        ask: Callable[[str], Rows],
    ) -> None:
        self.drawing, self.spelling, self.lines, self.ask = drawing, spelling, lines, ask
        columns = STORED["lines"].of("row")
        self.is_literal = self.is_amount = False

        def amount(depth: int) -> str:
            self.is_amount = True
            return drawing.amount(columns, depth)

        def literal() -> str:
            self.is_literal = True
            return drawing.pick(*LITERALS, drawing.pick(*FRACTIONS), f"'{drawing.pick(*AMOUNTS)}'")

        self.value: str = drawing.one_of(
            "value",
            simple=lambda: amount(1),
            nested=lambda: amount(2),
            deep=lambda: amount(3),
            fraction=lambda: drawing.fraction(columns, drawing.pick(1, 2)),
            literal=literal,
        )
        # An index and a view have no column that would make a fraction an amount.
        self.amount = self.value if self.is_amount else f"CAST({self.value} AS NUMERIC)"
        self.condition = drawing.condition(columns, 1)

        value = f"CAST({self.value} AS NUMERIC)"
        rounded = f"CAST({value} AS NUMERIC(60, 2))" if "{}" in spelling.cents else value
        query = f"SELECT id, {value}, {rounded}, {self.condition} FROM lines ORDER BY id"
        self.answers = [Answer(*row) for row in self.theirs(query)]
        self.known = next((it for it in self.answers if it.value is not None), None)
        self.pivot = digits(self.known.value) if self.known else "0"

    def trials(self, name: str) -> list[Trial]:
        """The names of the objects of a trial begin with `name`."""
        of_expressions, trials = self.drawing.forms, []
        for place in PLACES:
            self.drawing.forms = set(of_expressions)
            trial = getattr(self, f"in_{place}")(f"{name}_{place}")
            trials.append(
                dataclasses.replace(trial, place=place, forms=frozenset(self.drawing.forms))
            )
        return trials

    def theirs(self, query: str) -> Rows:
        return self.ask(for_postgres(query).replace("row.", ""))

    def sorted_answers(self) -> list[Answer]:
        return sorted(self.answers, key=lambda it: (it.value is None, it.value or 0, it.id))

    def reading(self, table: str) -> Step:
        """The order shows whether the column is an amount."""
        query = f"SELECT id, result, rounded, holds FROM {table} ORDER BY result NULLS LAST, id"
        answers = self.sorted_answers()
        with_digits = [(it.id, digits(it.value), digits(it.rounded), it.holds) for it in answers]
        return Step(query, with_digits)

    def table_of_results(self, name: str) -> str:
        return self.spelling.table(name, *self.spelling.results(), "holds INTEGER")

    def writes(self, group: str, table: str) -> tuple[list[str], Step]:
        """Returns the statements that fill a table of results, and the step that reads the table."""
        value, condition = of_row(self.value), of_row(self.condition)
        change = f"UPDATE {table} SET result = {value}, rounded = {value}, holds = {condition}"
        insert = f"INSERT INTO {table} SELECT *, {value}, {value}, {condition} FROM lines"

        found: tuple[list[str], Step] = self.drawing.one_of(
            group,
            update=lambda: ([filling(table), change], self.reading(table)),
            insert=lambda: ([insert], self.reading(table)),
        )
        return found

    def in_statement(self, name: str) -> Trial:
        writes, reading = self.writes("statement", name)
        query = f"SELECT id, {of_row(self.amount)} FROM lines ORDER BY id"
        selected = Step(query, [(it.id, it.value) for it in self.answers])
        return Trial([self.table_of_results(name)], [*map(Step, writes), reading, selected])

    def in_update(self, name: str) -> Trial:
        writes, reading = self.writes("update", name)
        return Trial([self.table_of_results(name), *writes], [reading])

    def in_default(self, name: str) -> Trial:
        """A default can name no column, so it gets the values of one row as constants."""
        answer = self.known or self.answers[0]
        line = self.lines[answer.id - 1]

        def of_constants(text: str) -> str:
            return re.sub(
                r"row\.(\w+)", lambda it: f"CAST({line[it[1]]} AS {TYPES[it[1]]})", for_us(text)
            )

        value = self.value if self.is_literal else f"({of_constants(self.value)})"
        results = self.spelling.results(f" DEFAULT {value}")
        holds = f"holds INTEGER DEFAULT ({of_constants(self.condition)})"
        insert = f"INSERT INTO {name} (id) VALUES ({answer.id})"
        right = [(answer.id, digits(answer.value), digits(answer.rounded), answer.holds)]
        reading = self.reading(name)._replace(right=right)

        def added() -> Trial:
            """SQLite adds only a column with a literal default to a table that has rows."""
            changes = [f"ALTER TABLE {name} ADD COLUMN {column}" for column in results]
            return Trial([self.spelling.table(name, holds), insert, *changes], [reading])

        trial: Trial = self.drawing.one_of(
            "default",
            created=lambda: Trial(
                [self.spelling.table(name, *results, holds)], [Step(insert), reading]
            ),
            **({"added": added} if self.is_literal else {}),
        )
        return trial

    def in_check(self, name: str) -> Trial:
        """Each row comes with its right value and with two near misses. A check lets NULL pass."""
        known = self.known.id if self.known else 0
        near = digits(EXACT.add(Decimal(self.pivot or 0), NEAR))
        amount = of_row(self.amount)
        table = self.spelling.table(
            name,
            f"claim {self.spelling.amount} CHECK (claim = {of_row(self.value)})",
            f"CHECK (id <> {known} OR {amount} = {self.pivot} AND {amount} < {near})",
        )

        claims, passing = [], []
        for it in self.answers:
            three = [EXACT.add(it.value or 0, miss) for miss in (-NEAR, 0, NEAR)]
            claims += [f"({it.id}, '{claim:f}')" for claim in three]
            passing += [(it.id, claim) for claim in three if it.value in (None, claim)]
        offered = (
            f"SELECT lines.*, column2 FROM lines JOIN (VALUES {', '.join(claims)}) ON column1 = id"
        )
        not_false = [(it.id,) for it in self.answers if it.holds is not False]

        return Trial(
            [
                table,
                self.spelling.table(
                    f"{name}_if", f"CONSTRAINT rule CHECK ({of_row(self.condition)})"
                ),
            ],
            [
                Step(f"INSERT OR IGNORE INTO {name} {offered}"),
                Step(f"SELECT id, claim FROM {name} ORDER BY id, claim", passing),
                Step(filling(f"{name}_if", "INSERT OR IGNORE")),
                Step(f"SELECT id FROM {name}_if ORDER BY id", not_false),
            ],
        )

    def in_generated(self, name: str) -> Trial:
        def columns(storage: str) -> list[str]:
            results = self.spelling.results(
                f" GENERATED ALWAYS AS ({of_row(self.value)}) {storage}"
            )
            return [*results, f"holds INTEGER AS ({of_row(self.condition)}) {storage}"]

        def added() -> list[str]:
            changes = (f"ALTER TABLE {name} ADD COLUMN {column}" for column in columns("VIRTUAL"))
            return [self.spelling.table(name), *changes]

        migration = self.drawing.one_of(
            "generated",
            stored=lambda: [self.spelling.table(name, *columns("STORED"))],
            virtual=lambda: [self.spelling.table(name, *columns("VIRTUAL"))],
            added=added,
        )
        return Trial(migration, [Step(filling(name)), self.reading(name)])

    def in_index(self, name: str) -> Trial:
        """A row that collides is left out. The second table gets each row twice."""
        amount, condition = of_row(self.amount), of_row(self.condition)
        ordered = self.sorted_answers()
        first = {it.value: it.id for it in reversed(ordered)}
        kept = [it for it in ordered if it.value is None or first[it.value] == it.id]
        found = [(self.known.id,)] if self.known else []
        counts = [(it.id, 1 if it.holds else 2) for it in self.answers]

        return Trial(
            [
                self.spelling.table(name),
                f"CREATE UNIQUE INDEX {name}_unique ON {name} (({amount}))",
                self.spelling.table(f"{name}_if"),
                f"CREATE UNIQUE INDEX {name}_partial ON {name}_if (id) WHERE {condition}",
            ],
            [
                Step(filling(name, "INSERT OR IGNORE")),
                Step(
                    f"SELECT {amount}, id FROM {name} ORDER BY 1 NULLS LAST, 2",
                    [(it.value, it.id) for it in kept],
                ),
                Step(f"SELECT id FROM {name} WHERE {amount} = {self.pivot}", found),
                *[Step(filling(f"{name}_if", "INSERT OR IGNORE"))] * 2,
                Step(f"SELECT id, count(*) FROM {name}_if GROUP BY id ORDER BY id", counts),
            ],
        )

    def in_view(self, name: str) -> Trial:
        pick = self.drawing.pick
        plain = f"SELECT id, {self.amount} AS x, {self.condition} AS holds FROM lines"
        # There, the other part makes a fraction an amount.
        value = self.amount if self.is_literal else self.value
        union = f"SELECT id, {value} AS x, {self.condition} AS holds FROM lines"
        union = " UNION ALL ".join(
            self.drawing.chance.sample(
                [union, "SELECT -id AS id, fee AS x, id > 2 AS holds FROM lines"], 2
            )
        )

        def totals(source: str) -> str:
            call = pick("sum", "sum", "avg", "min", "max")
            return f"SELECT id % 2 AS id, {call}(x) AS x, count(holds) AS holds FROM {source} GROUP BY id % 2"

        views: dict[str, str] = self.drawing.one_of(
            "view",
            plain=lambda: {name: plain},
            on_view=lambda: {
                f"{name}_inner": plain,
                name: f"SELECT id, x / 3 + 0.1 AS x, holds FROM {name}_inner",
            },
            star=lambda: {
                f"{name}_inner": plain,
                name: f"SELECT * FROM {name}_inner WHERE x <> 9 OR holds",
            },
            totals=lambda: {name: totals(f"({plain}) t")},
            union=lambda: {name: union},
            ledger=lambda: {
                name: totals(f"({plain} UNION ALL SELECT id, -qty, NULL FROM lines) t")
            },
        )
        queries = [
            f"SELECT id, x, x * 1.1, holds FROM {name} ORDER BY x NULLS LAST, id",
            f"SELECT id FROM {name} WHERE x {pick('=', '<', '>=')} {self.pivot} OR x > 9.5 ORDER BY x DESC, id",
        ]
        common = ", ".join(f"{view} AS ({body})" for view, body in views.items())
        return Trial(
            [f"CREATE VIEW {view} AS {of_row(body)}" for view, body in views.items()],
            [Step(query, self.theirs(f"WITH {common} {query}")) for query in queries],
        )

    def in_trigger(self, name: str) -> Trial:
        log, source = f"{name}_log", f"{name}_source"

        def logging(event: str, row: str) -> list[str]:
            """One of the two triggers runs for each row."""
            value, condition = of_row(self.value, row), of_row(self.condition, row)
            insert = (
                f"INSERT INTO {log} (id, result, rounded, holds) VALUES ({row}id, {value}, {value}"
            )
            return [
                f"CREATE TRIGGER {name}_yes {event} ON {source} WHEN {condition} BEGIN {insert}, 1); END",
                f"CREATE TRIGGER {name}_no {event} ON {source} WHEN ({condition}) IS NOT TRUE BEGIN {insert}, {condition}); END",
            ]

        def chained() -> list[str]:
            value, condition = of_row(self.value), of_row(self.condition, "new.")
            copy = f"INSERT INTO {log} ({NAMES}) SELECT * FROM {source} WHERE id = new.id"
            change = f"UPDATE {log} SET result = {value}, rounded = {of_row(self.value, 'new.')}, holds = {condition}"
            return [
                f"CREATE TRIGGER {name}_copy AFTER INSERT ON {source} BEGIN {copy}; END",
                f"CREATE TRIGGER {name}_change AFTER INSERT ON {log} BEGIN {change} WHERE id = new.id; END",
            ]

        triggers = self.drawing.one_of(
            "trigger",
            insert=lambda: logging(f"{self.drawing.pick('BEFORE', 'AFTER')} INSERT", "new."),
            update=lambda: logging("AFTER UPDATE", self.drawing.pick("old.", "new.")),
            delete=lambda: logging("AFTER DELETE", "old."),
            chained=chained,
        )
        writes = filling(source), f"UPDATE {source} SET qty = qty", f"DELETE FROM {source}"
        return Trial(
            [self.spelling.table(source), self.table_of_results(log), *triggers],
            [*map(Step, writes), self.reading(log)],
        )


def filling(table: str, verb: str = "INSERT") -> str:
    return f"{verb} INTO {table} ({NAMES}) SELECT * FROM lines ORDER BY id"
