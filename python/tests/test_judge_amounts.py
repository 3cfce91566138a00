"""The judge of amounts in plain SQL: the same text, with the same values, gives what PostgreSQL gives, or is refused.

The short form has the known cases, and the first statements of one
fixed seed, which must cover each form of `support/drawn_statements.py`. The long form:

    JUDGE_INPUTS=20000 JUDGE_SEED=7 pytest -s python/tests/test_judge_amounts.py

Numbers are compared by their values, also in JSON. A statement that PostgreSQL refuses has no right answer, and
is drawn again.
"""

import contextlib
import json
import random
import re
from collections import Counter
from collections.abc import Callable, Iterator
from decimal import Context, Decimal
from typing import Any, NamedTuple

import psycopg
import pytest
from psycopg.types.json import set_json_loads
from support.amount_tables import OUR_TABLES, THEIR_TABLES, drawn_rows, for_postgres, for_us
from support.drawn_statements import Drawing, Statement
from support.judge_postgres import Postgres
from support.judge_run import DRAWN_INPUTS, SEED, naming_the_seed, print_counts

from outrigger import App, Refused, Sandbox, SqlError, Transaction

COVERING_STATEMENTS = 1500
STATEMENTS_OF_ROWS = 100
LEAST_EQUAL = 0.9
MOST_SHOWN = 12
NUMBER = re.compile(r"-?(0|[1-9]\d*)(\.\d+)?")

KNOWN_ROWS = [
    "DELETE FROM lines",
    """INSERT INTO lines VALUES (1, 1, '0.10', NULL, 3, 19.99, '7', '{"number": 2.675}'),
        (2, 1, '0.20', NULL, 0, 0.1, NULL, '{"number": 12345678901234567.89}'), (3, 2, '1000.00', '2.68', 7, NULL, NULL, NULL)""",
]
# Earlier releases gave wrong answers for these, or refused them.
KNOWN = [
    ("INSERT INTO lines (id, amount) SELECT 9, $1 WHERE $1 > 0 RETURNING amount", Decimal(-5)),
    ("UPDATE lines SET amount = amount - $1 WHERE amount >= $1 AND $1 > 0 RETURNING amount", "-5"),
    ("SELECT sum(qty) FROM lines HAVING sum(qty) > $1", Decimal(9)),
    ("SELECT id FROM lines WHERE qty * 5 > $1", Decimal("9.5")),
    (
        "WITH asked AS (SELECT $1 AS least) SELECT id FROM lines, asked WHERE asked.least < amount",
        Decimal(20),
    ),
    ("WITH bids(bid) AS (VALUES ($1), ($2)) SELECT max(bid) FROM bids", Decimal(10), Decimal(9)),
    ("SELECT sum(x) FROM (SELECT amount AS x FROM lines WHERE id < 3) t",),
    ("WITH t(x) AS (SELECT amount FROM lines WHERE id < 3) SELECT sum(x) FROM t",),
    ("SELECT sum(x) FROM (SELECT 0 AS x UNION ALL SELECT amount FROM lines WHERE id < 3) t",),
    ("SELECT sum(CAST(amount AS NUMERIC)) FROM lines WHERE id < 3",),
    ("SELECT CAST(amount + 2.575 AS DECIMAL(12, 2)) FROM lines",),
    ("SELECT amount * (1 - qty / 100.0), amount * (qty / 2) FROM lines",),
    ("SELECT amount * 2 AS amount FROM lines WHERE amount > 0.15",),
    ("SELECT id FROM lines WHERE qty = amount / 3 * 3 * 30",),
    ("SELECT CAST(qty AS NUMERIC(12, 2)) / 100 FROM lines",),
    ("SELECT round(amount * 150 * «decimal(0.075)¦0.075», 2) FROM lines",),
    ("SELECT «decimal(rate)¦CAST(rate AS NUMERIC)» FROM lines",),
    ("SELECT CAST(doc«¦::json» ->> 'number' AS NUMERIC) FROM lines",),
    (
        "SELECT «printf('(%.2f)', amount * 10.05)¦format('(%s)', round(amount * 10.05, 2))» FROM lines",
    ),
    (
        "SELECT «json_array¦json_build_array»(amount«¦::text», (amount * qty)«¦::text», coalesce(fee, 0)«¦::text») FROM lines",
    ),
    ("SELECT sum(least($1, nullif(qty, 7)) * amount) FROM lines", 5),
    (
        """SELECT * FROM (SELECT id, amount FROM lines WHERE id < 3) a FULL JOIN (SELECT id, qty FROM lines) b USING (id)
        UNION ALL SELECT 0, sum(amount), sum(fee) FROM lines""",
    ),
    (
        """SELECT a.*, qty FROM (SELECT id, account FROM lines WHERE id < 3) a FULL JOIN (SELECT id, qty FROM lines) b USING (id)
        UNION ALL SELECT 0, amount * 2, fee FROM lines""",
    ),
    ("SELECT (fee > 1) IS NOT DISTINCT FROM NOT «0¦false» FROM lines",),
    ("SELECT p.qty FROM lines p UNION SELECT amount FROM lines ORDER BY «p.qty¦1»",),
]

app = App("judged", {"1": OUR_TABLES})
works: list[Callable[[Transaction], None]] = []


class Undone(Refused): ...


@app.command
def work(tx: Transaction) -> None:
    works.pop()(tx)
    raise Undone("the next statement gets the same rows")


class Verdict(NamedTuple):
    name: str
    statement: Statement
    detail: str = ""

    def __str__(self) -> str:
        return f"{self.name}: {for_us(self.statement.text)} with {self.statement.values}: {self.detail}"


def without_zeros(digits: str) -> Decimal:
    return Decimal(digits).normalize(Context(prec=len(digits)))


def comparable(value: Any) -> tuple[int, Any]:
    """A float counts as its shortest text, so one that has lost a digit differs."""
    if value is None:
        return 0, 0
    if isinstance(value, str) and value.startswith(("[", "{")):
        by_value = re.sub(rf'"({NUMBER.pattern})"', lambda it: f'"{without_zeros(it[1])}"', value)
        return 3, repr(json.loads(by_value))
    if isinstance(value, str) and not NUMBER.fullmatch(value):
        return 2, value
    return 1, Decimal(repr(value) if isinstance(value, float) else value)


def answer(run: Callable[..., Any], statement: Statement) -> list[Any]:
    """Returns the rows of a statement, and then those of the table that it has changed."""
    rows = [[*map(comparable, row)] for row in run(statement.text, *statement.values)]
    written = run(f"SELECT * FROM {statement.written} ORDER BY id") if statement.written else []
    return [
        *(rows if statement.is_ordered else sorted(rows)),
        *([*map(comparable, row)] for row in written),
    ]


class Databases(NamedTuple):
    box: Sandbox
    theirs: psycopg.Connection[Any]

    def fill(self, statements: list[str]) -> None:
        for connection in self.box.connect(), self.theirs:
            for text in statements:
                connection.execute(text)
            connection.commit()

    def judge(self, statement: Statement) -> Verdict:
        try:
            right = answer(
                lambda text, *values: self.theirs.execute(for_postgres(text), values).fetchall(),
                statement,
            )
        except psycopg.Error as error:
            return Verdict("no answer", statement, str(error))
        finally:
            self.theirs.rollback()

        came: list[Any] = []
        works.append(
            lambda tx: came.extend(
                answer(lambda text, *values: tx.sql(for_us(text), *values), statement)
            )
        )
        try:
            with contextlib.suppress(Undone):
                self.box.call(work)
        except (SqlError, Refused, TypeError) as error:
            return Verdict("refused", statement, str(error))

        if came == right:
            return Verdict("equal", statement)
        pairs = [pair for pair in zip(came, right) if pair[0] != pair[1]] or [(came, right)]
        return Verdict(
            "different", statement, "we have {}, and PostgreSQL has {}".format(*pairs[0])
        )

    def judge_drawn(self, seed: int, count: int, all_forms: set[str]) -> Iterator[Verdict]:
        chance = random.Random(seed)
        for number in range(count):
            if number % STATEMENTS_OF_ROWS == 0:
                self.fill(drawn_rows(chance))
            while (
                verdict := self.judge(Drawing(chance, all_forms).statement())
            ).name == "no answer":
                pass
            yield verdict


@pytest.mark.first_python
@naming_the_seed()
def test_statements_with_amounts_give_what_postgresql_gives(postgres: Postgres) -> None:
    address = f"host={postgres.directory} user=postgres dbname={postgres.new_database()} options='-c jit=off'"
    all_forms: set[str] = set()
    with Sandbox(app) as box, psycopg.connect(address, cursor_factory=psycopg.RawCursor) as theirs:
        set_json_loads(bytes.decode, theirs)  # The driver would read the numbers as floats.
        theirs.execute(THEIR_TABLES)
        databases = Databases(box, theirs)
        databases.fill(KNOWN_ROWS)
        known = [databases.judge(Statement(text, values)) for text, *values in KNOWN]
        covering = [*databases.judge_drawn(0, COVERING_STATEMENTS, all_forms)]
        drawn = [*databases.judge_drawn(SEED, DRAWN_INPUTS, all_forms)]

    verdicts = known + covering + drawn
    for name in "refused", "different":
        shortest = sorted((str(verdict) for verdict in verdicts if verdict.name == name), key=len)
        print(*shortest[:MOST_SHOWN], sep="\n")
    counts = Counter(verdict.name for verdict in verdicts)
    print_counts("amounts", counts)

    assert [str(verdict) for verdict in known if verdict.name != "equal"] == []
    assert counts["different"] == 0
    assert counts["equal"] >= LEAST_EQUAL * len(verdicts)
    equal = (verdict.statement.forms for verdict in covering if verdict.name == "equal")
    assert all_forms - set().union(*equal) == set()
