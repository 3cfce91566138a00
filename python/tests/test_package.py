"""The package, on the node's real code. Needs `outrigger` on the path."""

import enum
import math
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Any
from uuid import UUID

import pytest

import outrigger
from outrigger import App, Effect, Reader, Refused, Sandbox, Transaction

MIGRATIONS = {"t": "CREATE TABLE t (v UNIQUE)"}
app = App("test", MIGRATIONS)


class Size(enum.Enum):
    LARGE = "large"


@dataclass
class Row:
    number: int
    price: Decimal
    at: datetime
    data: bytes
    size: Size
    id: UUID
    is_new: bool
    note: str | None = None


class Odd(Refused):
    def __init__(self, number: int, why: str) -> None:
        self.number, self.why = number, why

    def __str__(self) -> str:
        return f"{self.number} is {self.why}"


class NotFound(Refused):
    """The package has a class of this name, too."""


@app.command
def echo(tx: Transaction, row: Row) -> Row:
    columns = ", ".join(f"? AS {name}" for name in vars(row))
    return tx.one(Row, f"SELECT {columns}", *vars(row).values())


@app.command
def do(tx: Transaction, code: str) -> int:
    """The test writes the rules."""
    tx.sql("INSERT INTO t VALUES (?)", code)
    return eval(code)


@app.timer
def later(tx: Transaction, number: int) -> None:
    tx.sql("INSERT INTO t VALUES (?)", 1 // number)


@app.effect
def mail(effect: Effect, to: str) -> None:
    pass


@app.query
def count(db: Reader, least: int = 0) -> int:
    return max(db.one(int, "SELECT count(*) FROM t"), least)


def refuse(number: int) -> None:
    raise Odd(number, "odd")


@pytest.fixture
def box() -> Iterator[Sandbox]:
    with Sandbox(app) as sandbox:
        yield sandbox


def test_values_keep_their_types_through_sql(box: Sandbox) -> None:
    at = datetime(2026, 3, 29, 2, 30, 0, 7, timezone(timedelta(hours=1)))
    row = Row(2**63 - 1, Decimal("0.10"), at, b"\xff\0", Size.LARGE, UUID(int=7), True, '{"a')
    assert box.call(echo, row) == row
    assert box.sql("SELECT ?, ? > datetime('2026-03-29 01:30')", math.inf, at) == [(math.inf, 1)]


def test_statement_that_writes_gets_advice_that_a_test_can_follow(box: Sandbox) -> None:
    with pytest.raises(Refused, match=r"this statement writes\. To prepare rows, use connect\(\)"):
        box.sql("INSERT INTO t VALUES (1)")


@pytest.mark.parametrize(("code", "error", "text"), [
    ("refuse(3)", Odd, "^3 is odd$"),
    ("tx.sql('INSERT INTO t SELECT v FROM t')", outrigger.ConstraintFailed, "UNIQUE"),
    ("tx.one(int, 'SELECT 1 WHERE 0')", NotFound, "not found"),
    ("tx.one(dict, 'SELECT 1 AS a, 2 AS a')", TypeError, "same name"),
    ("tx.sql('SELECT sum(?) FROM t, json_each(?)', 2**62, '[1, 2]')", Refused, "overflow"),
    ("tx.sql('SELECT ?', datetime.fromisoformat('0001-01-01T00:00+01:00'))", Refused, "range"),
    ("tx.effect(mail, 'a' * 270_000)", outrigger.InvalidValue, "256 KiB"),
    ("[math.inf]", outrigger.InvalidValue, "finite"),
    ("tx.sql('SELECT ?', 2**63)", outrigger.InvalidValue, "64 bits"),
    ("tx.sql('SELECT ?', math.nan)", outrigger.InvalidValue, "NaN"),
    ("tx.sql('SELEC')", outrigger.SqlError, "syntax"),
    ("tx.sql('SELECT ?', [1])", TypeError, "for JSON text"),
    ("'seven'", TypeError, "result of do"),
    ("tx.after(timedelta(), mail, 'ann')", TypeError, "needs @app.timer"),
    ("tx.after(timedelta(), later, 'one')", Exception, "Expected `int`"),
    ("tx.effect(mail, 'ann') and 1 // 0", ZeroDivisionError, "zero"),
])
def test_failure_keeps_its_type_and_changes_nothing(
    box: Sandbox, code: str, error: type[Exception], text: str
) -> None:
    with pytest.raises(error, match=text):
        box.call(do, code)
    assert (box.query(count), box.effects) == (0, [])


def test_arguments_are_checked(box: Sandbox) -> None:
    wrong: Any = 7
    with pytest.raises(outrigger.InvalidArguments, match=r"\$.code"):
        box.call(do, wrong)
    with pytest.raises(outrigger.InvalidValue, match="finite"):
        box.call(echo, Row(1, Decimal("NaN"), box.now, b"", Size.LARGE, UUID(int=7), True, ""))
    assert box.call(do, "tx.first(int, 'SELECT max(v) FROM t WHERE 0') or 7") == 7
    box.with_key("k").call(do, "1")
    with pytest.raises(outrigger.KeyReused):
        box.with_key("k").call(do, "2")


def test_failed_timer_reaches_the_test(box: Sandbox) -> None:
    box.call(do, "len(tx.after(timedelta(days=1), later, 0))")
    with pytest.raises(ZeroDivisionError):
        box.advance(timedelta(days=1))


def test_timer_that_misses_its_row_is_kept(box: Sandbox) -> None:
    box.call(do, """len(tx.after(timedelta(), do, "tx.one(int, 'SELECT 1 WHERE 0')"))""")
    with pytest.raises(outrigger.NotFound):
        box.advance(timedelta())
    assert box.sql("SELECT attempts FROM outrigger_work") == [(1,)]


def test_timer_that_the_next_version_lacks_is_kept(box: Sandbox) -> None:
    box.call(do, "len(tx.after(timedelta(days=1), later, 1))")
    box.upgrade(App("test", {**MIGRATIONS, "u": "CREATE TABLE u AS SELECT 7"}))
    with pytest.raises(LookupError, match="no timer later"):
        box.advance(timedelta(days=1))
    assert box.sql("SELECT * FROM u, (SELECT name FROM outrigger_work)") == [(7, "later")]


def test_only_the_first_attempt_of_an_effect_logs_its_stack(capsys: pytest.CaptureFixture[str]) -> None:
    down = App("down", {})

    @down.effect
    def hook(effect: Effect) -> None:
        raise OSError("down")

    for attempt in 1, 2:
        request: Any = outrigger._program.app.Request(effect=b'{"id": "1-0", "name": "hook", "time_ms": 0, "data": {}}', attempt=attempt)
        assert down._perform(request)["error"] == "OSError: down"
    assert capsys.readouterr().err.count("Traceback") == 1


def test_outcome_runs_with_the_empty_result_of_a_trial() -> None:
    tried = App("tried", {"1": "CREATE TABLE ends (error)"})

    @tried.effect
    def charge(effect: Effect) -> int:
        return 1

    @tried.outcome(charge)
    def charged(tx: Transaction, outcome: outrigger.Outcome[int]) -> None:
        tx.sql("INSERT INTO ends VALUES (?)", outcome.error)

    @tried.command
    def pay(tx: Transaction) -> None:
        tx.effect(charge)

    with Sandbox(tried) as box:
        box.call(pay)
        box._order(finish={"effect": box.effects[0].id, "result": "", "error": None})
        assert box.sql("SELECT error FROM ends") == [("the effect has no result",)]
