"""The judge of amounts in a schema: an expression gives PostgreSQL's value in each place, or is refused.

The places are a statement, a migration's UPDATE, a default, a check, a generated column, an index, a
view and a trigger. The short form has the known cases, and those expressions of one fixed seed that
bring a new form. They must cover each form in each place. The long form:

    JUDGE_INPUTS=5000 JUDGE_SEED=7 pytest -s python/tests/test_judge_schema.py

A stored amount must have PostgreSQL's digits, and other numbers its values. An expression that
PostgreSQL refuses has no right answer, and is drawn again.
"""

import contextlib
import itertools
import math
import random
from collections import Counter
from collections.abc import Iterator, Sequence
from decimal import Decimal, InvalidOperation
from typing import Any, NamedTuple

import psycopg
import pytest
from support.amount_tables import THEIR_TABLES, inserting
from support.drawn_schemas import (
    PLACES,
    SPELLINGS,
    Placing,
    RowDrawing,
    Rows,
    Spelling,
    Step,
    Trial,
    drawn_lines,
)
from support.judge_postgres import Postgres
from support.judge_run import DRAWN_INPUTS, SEED, naming_the_seed, print_counts

from outrigger import App, Refused, Sandbox, SqlError, Transaction

COVERING_DRAWS = 800
USES_OF_FORM = 3
# They share their rows and one migration. A larger schema makes each of its statements slower.
EXPRESSIONS_OF_BATCH = 6
LEAST_EQUAL = 0.9
MOST_SHOWN = 5

AMOUNT = "TEXT COLLATE decimal"
FEES = f"CREATE TABLE fees (calls INTEGER, amount {AMOUNT}) STRICT"
CALLS = "INSERT INTO fees (calls) VALUES (300)"
OLD = "CREATE TABLE old (note TEXT, price REAL, cents INTEGER, body TEXT) STRICT"
OLD_ROW = """INSERT INTO old VALUES ('1,000.50', 19.99, 1999, '{"amount": 2.675}')"""


def stored(digits: str) -> Step:
    return Step("SELECT amount FROM fees", [(digits,)])


def copying(value: str) -> str:
    return f"CREATE TRIGGER copy AFTER INSERT ON old BEGIN INSERT INTO fees (amount) VALUES ({value}); END"


def with_rule(rule: str) -> str:
    return f"CREATE TABLE fees (calls INTEGER, amount {AMOUNT} {rule}) STRICT"


# Earlier releases gave wrong answers for these, or refused them.
KNOWN = {
    "a generated column": Trial(
        [with_rule("GENERATED ALWAYS AS (round(calls * 0.00035, 2)) STORED")],
        [Step(CALLS), stored("0.11")],
    ),
    "a trigger": Trial(
        [
            FEES,
            "CREATE TRIGGER price AFTER INSERT ON fees BEGIN UPDATE fees SET amount = round(new.calls * 0.00035, 2); END",
        ],
        [Step(CALLS), stored("0.11")],
    ),
    "an update": Trial(
        [FEES, CALLS, "UPDATE fees SET amount = round(calls * 0.00035, 2)"], [stored("0.11")]
    ),
    "a default with zeros": Trial([with_rule("DEFAULT 49.00")], [Step(CALLS), stored("49.00")]),
    "an added default with a sign": Trial(
        [FEES, CALLS, f"ALTER TABLE fees ADD COLUMN rate {AMOUNT} DEFAULT +1.10"],
        [Step("SELECT rate FROM fees", [("1.10",)])],
    ),
    "a small literal": Trial([FEES, "INSERT INTO fees VALUES (1, 0.00001)"], [stored("0.00001")]),
    "cents become an amount": Trial(
        [FEES, OLD, OLD_ROW, "INSERT INTO fees SELECT 1, cents * 0.01 FROM old"], [stored("19.99")]
    ),
    "a float becomes an amount": Trial(
        [FEES, OLD, OLD_ROW, "INSERT INTO fees SELECT 1, decimal(price) FROM old"],
        [stored("19.99"), Step("SELECT count(*) FROM fees WHERE amount = 19.99", [(1,)])],
    ),
    "a view sums a ledger": Trial(
        [
            f"CREATE TABLE invoices (tenant TEXT, gross {AMOUNT}) STRICT",
            f"CREATE TABLE payments (tenant TEXT, amount {AMOUNT}) STRICT",
            "INSERT INTO invoices VALUES ('ann', '10.10'), ('ann', '16.10')",
            "INSERT INTO payments VALUES ('ann', '-26.20')",
            """CREATE VIEW balances AS SELECT tenant, sum(change) AS balance FROM (
                SELECT tenant, gross AS change FROM invoices UNION ALL SELECT tenant, amount FROM payments) GROUP BY tenant""",
        ],
        [Step("SELECT tenant, balance FROM balances WHERE balance > 0", [])],
    ),
    "a unique index on an expression": Trial(
        [FEES, "CREATE UNIQUE INDEX one_rule ON fees (calls, coalesce(amount, '0'))"],
        [Step("INSERT OR IGNORE INTO fees VALUES (1, '100.0'), (1, '100.00')"), stored("100.0")],
    ),
    "a cast divides": Trial(
        [OLD, OLD_ROW],
        [Step("SELECT CAST(cents AS NUMERIC(12, 2)) / 100 FROM old", [(Decimal("19.99"),)])],
    ),
    "decimal of a literal": Trial(
        [FEES, "INSERT INTO fees VALUES (1, '15.00')"],
        [Step("SELECT round(amount * decimal(0.075), 2) FROM fees", [(Decimal("1.13"),)])],
    ),
    "decimal of JSON": Trial(
        [OLD, OLD_ROW],
        [Step("SELECT round(decimal(body ->> 'amount'), 2) FROM old", [(Decimal("2.68"),)])],
    ),
    "printf": Trial(
        [FEES, "INSERT INTO fees VALUES (1, '1.005')"],
        [Step("SELECT printf('%.2f', calls * amount) FROM fees", [("1.01",)])],
    ),
    "JSON": Trial(
        [FEES, "INSERT INTO fees VALUES (3, '19.90')"],
        [
            Step(
                "SELECT json_array(amount, amount * calls, coalesce(amount, 0)) FROM fees",
                [('["19.90","59.70","19.90"]',)],
            )
        ],
    ),
    "the top tier": Trial(
        [
            f"CREATE TABLE tiers (lo INTEGER, hi INTEGER, price {AMOUNT}) STRICT",
            "INSERT INTO tiers VALUES (0, 1000, '0.001'), (1000, NULL, '0.00035')",
        ],
        [Step("SELECT sum((least(1000000, hi) - lo) * price) FROM tiers", [(Decimal("350.65"),)])],
    ),
}
# These may be refused, and the first three must be.
REFUSABLE = {
    "a migration copies a text": Trial(
        [FEES, OLD, OLD_ROW, "INSERT INTO fees SELECT 1, note FROM old"],
        [Step("SELECT * FROM fees", [])],
    ),
    "a trigger copies a text": Trial(
        [FEES, OLD, copying("new.note")], [Step(OLD_ROW), Step("SELECT * FROM fees", [])]
    ),
    "a default is no number": Trial(
        [with_rule("DEFAULT ''")], [Step(CALLS), Step("SELECT * FROM fees", [])]
    ),
    "a trigger computes with a float": Trial(
        [FEES, OLD, copying("new.price * 7")], [Step(OLD_ROW), stored("139.93")]
    ),
    "the fraction of a view meets an amount": Trial(
        [
            FEES,
            "INSERT INTO fees VALUES (1, '3')",
            "CREATE VIEW shares AS SELECT amount, calls / 3.0 AS share FROM fees",
        ],
        [Step("SELECT amount * share FROM shares", [(Decimal("0.99999999999999999999"),)])],
    ),
    "a star over a full join": Trial(
        [FEES, "INSERT INTO fees VALUES (1, '10.00'), (2, '5.00')"],
        [
            Step(
                """SELECT * FROM (SELECT calls, sum(amount) AS due FROM fees WHERE calls = 1 GROUP BY calls)
                FULL JOIN (SELECT calls, sum(amount) AS paid FROM fees WHERE calls = 2 GROUP BY calls) USING (calls)
                UNION ALL SELECT 3, sum(amount), 'n/a' FROM fees ORDER BY 1""",
                [(1, 10, None), (2, None, 5), (3, 15, "n/a")],
            )
        ],
    ),
}


class Undone(Refused): ...


class Verdict(NamedTuple):
    name: str
    trial: Trial
    detail: str = ""

    def __str__(self) -> str:
        return f"{self.name} in {self.trial.place}: {'; '.join(self.trial.migration)}\n    {self.detail}"


def is_same(came: Any, right: Any) -> bool:
    """A float counts as its shortest text, so one that has lost a digit differs."""
    if came is None or right is None or isinstance(right, str):
        return bool(came == right)
    try:
        return bool(Decimal(str(came)) == right)
    except InvalidOperation:
        return False


def compared(trial: Trial, answers: Sequence[Rows]) -> Verdict:
    for at, (step, came) in enumerate(zip(trial.steps, answers, strict=True)):
        pairs = [pair for pair in zip(came, step.right) if not all(map(is_same, *pair))]
        if pairs or len(came) != len(step.right):
            ours, theirs = pairs[0] if pairs else (came, step.right)
            texts = "; ".join(it.text for it in trial.steps[: at + 1])
            return Verdict(
                "different", trial, f"{texts}\n    we have {ours}, and PostgreSQL has {theirs}"
            )
    return Verdict("equal", trial)


def judge(trials: list[Trial], before: list[str]) -> Iterator[Verdict]:
    """All trials share one migration, which begins with `before`. If it is refused, each half is tried alone."""
    statements = before + [text for trial in trials for text in trial.migration]
    app = App("judged", {"1": ";\n".join(statements)})
    verdicts: list[Verdict] = []

    @app.command
    def run(tx: Transaction, at: int) -> None:
        verdicts.append(
            compared(trials[at], tx.batch(*[(step.text,) for step in trials[at].steps]))
        )
        raise Undone("nothing needs to be written")

    try:
        box = Sandbox(app)
    except RuntimeError as error:
        if len(trials) == 1:
            yield Verdict("refused", trials[0], str(error))
            return
        for half in trials[: len(trials) // 2], trials[len(trials) // 2 :]:
            yield from judge(half, before)
        return

    with box:
        for at, trial in enumerate(trials):
            try:
                with contextlib.suppress(Undone):
                    box.call(run, at)
            except (SqlError, Refused) as error:
                texts = "; ".join(step.text for step in trial.steps)
                verdicts.append(Verdict("refused", trial, f"{texts}\n    {error}"))
    yield from verdicts


class Search:
    """Draws expressions. `forms` collects the name of each form that it could have chosen."""

    def __init__(self, theirs: psycopg.Connection[Any], seed: int) -> None:
        self.theirs, self.chance = theirs, random.Random(seed)
        self.forms: set[str] = set()
        self.uses = Counter[str]()

    def ask(self, query: str) -> Rows:
        return self.theirs.execute(query).fetchall()

    def trials(self, spelling: Spelling, lines: list[dict[str, str]], name: str) -> list[Trial]:
        while True:
            with contextlib.suppress(psycopg.DataError, psycopg.ProgrammingError):
                drawing = RowDrawing(self.chance, self.forms)
                return Placing(drawing, spelling, lines, self.ask).trials(name)

    def verdicts(self, count: int, enough_uses: float = math.inf) -> Iterator[Verdict]:
        """It passes over an expression whose forms all had enough uses."""
        spellings = itertools.cycle(SPELLINGS)
        while count:
            spelling, lines = next(spellings), drawn_lines(self.chance)
            self.theirs.execute(f"TRUNCATE lines; {inserting(lines)}")

            batch: list[Trial] = []
            while count and len(batch) < EXPRESSIONS_OF_BATCH * len(PLACES):
                count -= 1
                trials = self.trials(spelling, lines, f"t{len(batch)}")
                forms = set().union(*(trial.forms for trial in trials))
                if any(self.uses[form] < enough_uses for form in forms):
                    self.uses.update(forms)
                    batch += trials

            for verdict in judge(batch, [spelling.table("lines"), inserting(lines)]):
                yield verdict._replace(detail=f"{verdict.detail}\n    after {inserting(lines)}")


@pytest.mark.first_python
@pytest.mark.parametrize("name", KNOWN | REFUSABLE)
def test_known_case_gives_the_right_value(name: str) -> None:
    [verdict] = judge([(KNOWN | REFUSABLE)[name]], [])
    assert verdict.name == "equal" or verdict.name == "refused" and name in REFUSABLE, str(verdict)


@pytest.mark.first_python
@naming_the_seed()
def test_expression_gives_what_postgresql_gives_in_each_place(postgres: Postgres) -> None:
    address = f"host={postgres.directory} user=postgres dbname={postgres.new_database()} options='-c jit=off'"
    with psycopg.connect(address, autocommit=True) as theirs:
        theirs.execute(THEIR_TABLES)
        fixed = Search(theirs, 0)
        covering = [*fixed.verdicts(COVERING_DRAWS, USES_OF_FORM)]
        verdicts = covering + [*Search(theirs, SEED).verdicts(DRAWN_INPUTS)]

    counts = {
        place: Counter(it.name for it in verdicts if it.trial.place == place) for place in PLACES
    }
    for place in PLACES:
        for name in "refused", "different":
            found = (str(it) for it in verdicts if (it.name, it.trial.place) == (name, place))
            print(*sorted(found, key=len)[:MOST_SHOWN], sep="\n")
        print(f"{place}: {dict(counts[place])}")
    print_counts("places of a schema", sum(counts.values(), Counter[str]()))

    for place in PLACES:
        assert counts[place]["different"] == 0, place
        assert counts[place]["equal"] >= LEAST_EQUAL * counts[place].total(), place

        others = tuple(f"{other}: " for other in PLACES if other != place)
        equal = (it.trial.forms for it in covering if (it.name, it.trial.place) == ("equal", place))
        assert {form for form in fixed.forms if not form.startswith(others)} - set().union(
            *equal
        ) == set(), place
