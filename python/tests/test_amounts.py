"""Amounts in plain SQL as a program meets them. test_judge_amounts.py compares their values with PostgreSQL."""

import contextlib
import json
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from outrigger._program.conversation import Request
from outrigger._values.money import strictness
from support.cluster import dev, harness
from support.pages import blocks

from outrigger import (
    App,
    AppClient,
    ConstraintFailed,
    FloatWarning,
    InvalidValue,
    Refused,
    Sandbox,
    Transaction,
)

TABLES = """CREATE TABLE lines (entry INTEGER, account TEXT, amount TEXT COLLATE decimal) STRICT;
    INSERT INTO lines VALUES (1, 'a', '0.10'), (1, 'b', '0.20')"""
RENAMED = "SELECT sum(x) AS total FROM (SELECT amount AS x FROM lines)"


def in_command(
    work: Callable[[Transaction], Any], tables: str = TABLES, edition: int | None = 2027
) -> Any:
    app, found = App("amounts", {"1": tables}, edition=edition), []

    @app.command
    def run(tx: Transaction) -> None:
        found.append(work(tx))

    with Sandbox(app) as box:
        box.call(run)
    return found[0]


@dataclass
class Total:
    total: Decimal


def test_result_of_arithmetic_stays_a_number_or_gets_its_declared_type() -> None:
    def read(tx: Transaction) -> list[Any]:
        typed = [tx.one(kind, RENAMED) for kind in (Decimal, float, str, Total)]
        return [
            *typed,
            tx.sql(RENAMED),
            tx.batch(
                ("SELECT amount, amount * 2, coalesce(amount + NULL, 'n/a') FROM lines LIMIT 1",)
            ),
        ]

    exact = Decimal("0.30")
    assert repr(in_command(read)) == repr(
        [exact, 0.3, "0.30", Total(exact), [(exact,)], [[("0.10", Decimal("0.20"), "n/a")]]]
    )


@pytest.mark.parametrize("value", ["", "1,000.50", Decimal("NaN"), {"a": 1}, b"1"])
def test_column_of_amounts_takes_only_numbers(value: object) -> None:
    with pytest.raises(InvalidValue, match="number"):
        in_command(lambda tx: tx.sql("UPDATE lines SET amount = ? WHERE entry = ?", value, 1))


def test_program_without_the_edition_compares_a_decimal_as_a_number_and_is_warned_of_floats() -> (
    None
):
    assert in_command(lambda tx: tx.sql("SELECT ? > 0", Decimal(-5)), edition=None) == [(0,)]
    with pytest.warns(FloatWarning, match="decimal_mul"):
        assert in_command(lambda tx: tx.sql("SELECT 2 * ?", Decimal("0.5")), edition=None) == [
            (1.0,)
        ]


@pytest.mark.parametrize(
    ("amounts", "level", "sent"), [(False, 13, "5"), (True, 13, {"decimal": "5"})]
)
def test_package_keeps_its_guard_until_the_node_computes_exactly(
    amounts: bool, level: int, sent: Any
) -> None:
    app, asked = App("amounts", {}, edition=2027), []

    @app.command
    def pay(tx: Transaction) -> None:
        tx.sql("SELECT ?", Decimal(5))
        tx.sql("UPDATE lines SET amount = amount - ?", Decimal(5))

    def ask(request: dict[str, Any]) -> dict[str, Any]:
        asked.append(request)
        return {"rows": [], "columns": [], "changes": 0}

    with strictness(True), pytest.raises(TypeError, match="decimal_sub"):
        app._call(Request(kind="command", name="pay", level=level, amounts=amounts), ask)
    assert asked == [{"sql": "SELECT ?", "values": [sent]}]


def test_statements_of_the_manual_run() -> None:
    wallets, accounts, casts, renamed, invoices = blocks("docs/write/money.md", "sql")
    create, withdraw, total = accounts.splitlines()

    def work(tx: Transaction) -> list[Any]:
        tx.sql("INSERT INTO accounts VALUES ('ann', ?)", Decimal("200.30"))
        changes = [
            tx.execute(withdraw, Decimal(amount), "ann") for amount in ("-5", "1000", "0.10")
        ]
        with pytest.raises(ConstraintFailed):
            tx.sql("INSERT INTO wallets VALUES ('ann', ?)", 19.99 * 100)
        assert tx.sql(casts, "-50.00") == [(0, "-1.50")]
        return [changes, tx.one(str, total), tx.one(str, renamed)]

    assert in_command(work, wallets + create + invoices) == [[0, 0, 1], "195.20", "200.20"]


def test_rule_of_the_manual_keeps_debits_equal_to_credits() -> None:
    scope: dict[str, Any] = {"Transaction": Transaction, "Decimal": Decimal, "Refused": Refused}
    exec(blocks("docs/write/from-postgresql.md", "python")[1], scope)  # noqa: S102 (It is our manual.)
    lines = [("a", Decimal("0.1")), ("b", Decimal("0.2")), ("c", Decimal("-0.3"))]

    assert in_command(lambda tx: scope["post"](tx, 2, lines)) is None
    with pytest.raises(Refused, match="debits must equal"):
        in_command(lambda tx: scope["post"](tx, 2, lines[1:]))


def test_operator_computes_exactly(tmp_path: Path) -> None:
    program = tmp_path / "app/ledger.py"
    program.parent.mkdir()
    program.write_text(
        f"from outrigger import App\nApp('ledger', {{'1': {TABLES!r}}}, edition=2027).run()"
    )

    def outrigger(*words: str) -> str:
        return subprocess.check_output(
            ["outrigger", f"--data={tmp_path / 'data'}", *words], text=True
        )

    with (
        dev(tmp_path, program) as (address, _),
        contextlib.closing(AppClient(address, harness.PATIENCE_S)) as client,
    ):
        assert "0.357" not in outrigger(
            "sql", "--write", "UPDATE lines SET amount = amount * 1.19 RETURNING amount+0"
        )
        assert "0.3570" in outrigger("sql", RENAMED)
        answer = client._exchange(True, f"outrigger.sql {json.dumps({'sql': RENAMED})}", {})
        assert json.loads(answer)["rows"] == [["0.3570"]]


def test_parameter_with_a_name_is_an_amount_in_each_place() -> None:
    select = "SELECT count(*) FROM lines WHERE amount <= :least AND :least <= :most"
    assert in_command(lambda tx: tx.one(int, select, {"least": "9", "most": "10"})) == 2


def test_decimal_that_is_no_number_is_refused_only_as_an_amount() -> None:
    store = "UPDATE lines SET {} = ? WHERE account = 'a' RETURNING account"

    def work(tx: Transaction) -> str:
        with pytest.raises(InvalidValue):
            tx.sql(store.format("amount"), Decimal("NaN"))
        return tx.one(str, store.format("account"), Decimal("NaN"))

    assert in_command(work) == "NaN"
