"""The judge of money and times: each statement gives what PostgreSQL gives, or is refused.

The inputs are SQLAlchemy expressions in each place of a statement, and plain SQL on decimals. The
covering inputs have each operator and each place, and may be refused only if the dialect does not
list them. A seed draws rows and nested expressions.
Needs `outrigger` on the path. The long form:

    JUDGE_INPUTS=20000 JUDGE_SEED=7 pytest -s python/tests/test_judge_sql.py

The databases differ on purpose in what is not drawn: the place of NULLs in an order that does not
name it, the zeros at the end of a number, and a number that is too large for its column. An input
that PostgreSQL refuses has no right answer, and is drawn again.
"""

import contextlib
import random
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from datetime import timedelta
from decimal import Decimal
from types import SimpleNamespace
from typing import Any, NamedTuple

import pytest
import sqlalchemy as sa
from outrigger._orm import kinds as _kinds
from outrigger._orm import times as _times
from outrigger.sqlalchemy import engine, session
from sqlalchemy.dialects import postgresql, sqlite
from sqlalchemy.ext.compiler import compiles
from sqlalchemy.sql.elements import AsBoolean
from support import drawn_sql
from support.drawn_sql import METADATA, OPERATORS, ROWS, ROWS_WITH_EACH_VALUE, Drawing, Input
from support.judge_postgres import Postgres
from support.judge_run import DRAWN_INPUTS, SEED, naming_the_seed, print_counts

from outrigger import App, Refused, Sandbox, SqlError, Transaction

pytestmark = pytest.mark.filterwarnings("ignore::sqlalchemy.exc.SADeprecationWarning")
INPUTS_OF_ROWS = 200
LEAST_EQUAL = 0.8
LEAST_INPUTS = 20  # Of an operator whose share of equal answers counts.
MOST_SHOWN = 40
REFUSALS = (TypeError, SqlError, Refused, sa.exc.OperationalError, sa.exc.CompileError)

app = App("judged", {})
works: list[Callable[[Transaction], None]] = []


class Undone(Refused): ...


@compiles(AsBoolean, "postgresql")
def in_brackets(truth: Any, compiler: Any, **kw: Any) -> str:
    """SQLAlchemy would send `(~a).is_(True)` as `NOT a IS true`, which is another question."""
    return f"({compiler.visit_unary(truth, **kw)})"


@app.command
def work(tx: Transaction) -> None:
    works.pop()(tx)
    raise Undone("the next input gets the same rows")


def in_command(box: Sandbox, read: Callable[[Transaction], Any]) -> Any:
    found: list[Any] = []
    works.append(lambda tx: found.append(read(tx)))
    with contextlib.suppress(Undone):
        box.call(work)
    return found[0]


def comparable(value: Any) -> Any:
    """Python takes True for 1, 0.5 for a Decimal, and a time for the same time in another zone."""
    if type(value) in (int, Decimal):
        return Decimal(value)
    return type(value), value, getattr(value, "utcoffset", lambda: None)()


def last_rows(connection: Any, statements: list[Any]) -> list[list[Any]]:
    results = [connection.execute(it) for it in statements]
    try:
        return [[*map(comparable, row)] for row in results[-1]]
    except TypeError as error:  # After the statement has run, this is no refusal.
        raise ValueError(error) from error


class Verdict(NamedTuple):
    name: str
    detail: str = ""


class Databases(NamedTuple):
    box: Sandbox
    ours: sa.Connection
    theirs: sa.Connection

    def fill(self, rows: list[dict[str, Any]]) -> None:
        for connection in self.ours, self.theirs:
            METADATA.create_all(connection)
            connection.execute(ROWS.delete())
            connection.execute(ROWS.insert(), rows)
            connection.commit()

    def judge(self, given: Input) -> Verdict:
        statements = given.statements(postgresql)
        verdict = self._compare(given, statements)
        if verdict.name == "equal":
            return verdict
        shown = statements[0].compile(self.theirs)
        text = given.plain or f"{' '.join(str(shown).split())} with {[*shown.params.values()]}"
        return Verdict(verdict.name, f"{text}: {verdict.detail}")

    def _compare(self, given: Input, statements: list[Any]) -> Verdict:
        def read(tx: Transaction) -> Any:
            if given.plain is None:
                return last_rows(session(tx), given.statements(sqlite))
            return [
                [comparable(Decimal(it) if type(it) is str else it) for it in row]
                for row in tx.sql(given.plain)
            ]

        try:
            right = last_rows(self.theirs, statements)
        except (sa.exc.DBAPIError, sa.exc.InvalidRequestError) as error:
            return Verdict("no answer", str(error)[:300])
        finally:
            self.theirs.rollback()

        try:
            came = in_command(self.box, read)
        except REFUSALS as error:
            return Verdict("refused", str(error)[:300])
        except (ValueError, ArithmeticError) as error:  # Its type cannot read a value.
            # An Interval is a time since 1970, so reading one below -1,969 years raises an error.
            has_interval = any(
                isinstance(it, tuple) and it[0] is timedelta for row in right for it in row
            )
            is_too_early = has_interval and re.search(
                r"isoformat string: '-|year 0 is out|year must be in", str(error)
            )
            return Verdict("refused" if is_too_early else "different", repr(error))

        if came == right:
            return Verdict("equal")
        pairs = [it for it in zip(came, right) if it[0] != it[1]] or [(came, right)]
        return Verdict("different", "we have {}, and PostgreSQL has {}".format(*pairs[0]))


def covering_verdicts(databases: Databases) -> Iterator[tuple[Input, Verdict]]:
    rows = drawn_sql.covering_rows()
    databases.fill(rows)
    for given in drawn_sql.covering_operators():
        yield given, databases.judge(given)

    databases.fill(rows[:ROWS_WITH_EACH_VALUE])
    for given in drawn_sql.covering_places():
        yield given, databases.judge(given)


def drawn_verdicts(databases: Databases) -> Iterator[tuple[Input, Verdict]]:
    chance = random.Random(SEED)
    for number in range(DRAWN_INPUTS):
        if number % INPUTS_OF_ROWS == 0:
            databases.fill(drawn_sql.drawn_rows(chance))
        while True:
            given = Drawing(chance).input()
            verdict = databases.judge(given)
            yield given, verdict
            if verdict.name != "no answer":
                break


def often_refused(judged: list[tuple[Input, Verdict]]) -> list[str]:
    """Returns the listed operators and places that too few inputs have passed, with an example."""
    verdicts: dict[tuple[str, str], list[Verdict]] = defaultdict(list)
    for given, verdict in judged:
        for name in given.names if given.is_listed and verdict.name != "no answer" else ():
            verdicts[name].append(verdict)

    found = []
    for name, own in verdicts.items():
        refusals = [verdict.detail for verdict in own if verdict.name == "refused"]
        if len(own) >= LEAST_INPUTS and len(refusals) > (1 - LEAST_EQUAL) * len(own):
            found.append(f"{name}: {len(refusals)} of {len(own)}, as {min(refusals, key=len)}")
    return found


@pytest.mark.first_python
@pytest.mark.filterwarnings("ignore::sqlalchemy.exc.SAWarning")
@naming_the_seed()
def test_statements_give_what_postgresql_gives(postgres: Postgres) -> None:
    server = sa.create_engine(postgres.url(postgres.new_database()), poolclass=sa.NullPool)
    with Sandbox(app) as box, server.connect() as theirs, engine(box).connect() as ours:
        databases = Databases(box, ours, theirs)
        covered = [*covering_verdicts(databases)]
        drawn = [*drawn_verdicts(databases)]

    wrong = [verdict for _, verdict in covered + drawn if verdict.name == "different"]
    wrong += [
        verdict
        for given, verdict in covered
        if given.is_listed and verdict.name in ("refused", "no answer")
    ]
    shortest = sorted((f"{verdict.name}: {verdict.detail}" for verdict in wrong), key=len)
    print(*shortest[:MOST_SHOWN], sep="\n")
    counts = Counter(verdict.name for _, verdict in covered + drawn)
    unanswered = counts.pop("no answer", 0)
    print_counts("sql", counts)

    assert not wrong, f"{len(wrong)} statements are wrong, such as {shortest[0]}"
    assert unanswered < (len(covered) + DRAWN_INPUTS) / 4
    assert often_refused(drawn) == []


def test_inputs_have_all_that_the_dialect_lists() -> None:
    kind_of = _kinds.Kinds(SimpleNamespace()).of_type
    types = drawn_sql.TYPES | drawn_sql.OPERAND_TYPES
    kinds = {name: kind_of(type_) for name, type_ in types.items()}
    assert {*kinds.values()} == {*_kinds.Kind} - {_kinds.Kind.UNKNOWN}

    arithmetic = {
        (kinds[it.operands[0]], it.name, kinds[it.operands[-1]])
        for it in OPERATORS
        if it.group != "other"
    }
    assert _kinds.OF_TIMES.keys() <= arithmetic

    places = {name.lower() for given in drawn_sql.covering_places() for _, name in given.names}
    functions = places | {it.name for it in OPERATORS}
    only_in_sqlite = {"ifnull", "iif"}
    assert {*_kinds.CHOICES, *_kinds.EXACT_FUNCTIONS} - functions == only_in_sqlite

    assert _times._LENGTHS.keys() <= {*drawn_sql.UNITS}
    assert _times._ISO_FIELDS.keys() <= {*drawn_sql.FIELDS}
    assert {moment.month for moment in drawn_sql.TIMES} == {*range(1, 13)}
    assert {moment.weekday() for moment in drawn_sql.TIMES} == {*range(7)}
