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
from support.cluster import dev, harness
from support.pages import ROOT, blocks

from outrigger import (
    App,
    AppClient,
    ConstraintFailed,
    InvalidValue,
    Refused,
    Sandbox,
    SqlError,
    Transaction,
    dbapi,
)

TABLES = """CREATE TABLE lines (entry INTEGER, account TEXT, amount TEXT COLLATE decimal) STRICT;
    INSERT INTO lines VALUES (1, 'a', '0.10'), (1, 'b', '0.20')"""
MANUAL = "docs/write/money.md"
RENAMED = "SELECT sum(x) AS total FROM (SELECT amount AS x FROM lines)"


def in_command(work: Callable[[Transaction], Any], tables: str = TABLES) -> Any:
    app, found = App("amounts", {"1": tables}), []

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


def test_new_program_keeps_its_cents_and_compares_its_times() -> None:
    """Without `edition=2027`, the sum was 0.30000000000000004, and `tx.now` was later than the present."""

    def deposit(tx: Transaction) -> tuple[str, bool]:
        tx.sql("UPDATE lines SET amount = amount + ? WHERE account = 'a'", Decimal("0.20"))
        balance = tx.one(str, "SELECT amount FROM lines WHERE account = 'a'")
        return balance, tx.one(bool, "SELECT ? <= CURRENT_TIMESTAMP", tx.now)

    assert in_command(deposit) == ("0.30", True)


def test_float_is_not_read_as_a_decimal() -> None:
    with pytest.raises(TypeError, match="as a float, and it is read as a Decimal"):
        in_command(lambda tx: tx.one(Decimal, "SELECT 0.1 + 0.2"))


def table_of_the_manual(heading: str) -> list[list[str]]:
    """Returns the cells of each row of the table that begins so."""
    table = (ROOT / MANUAL).read_text().partition(f"\n| {heading} |")[2].partition("\n\n")[0]
    rows = [row.strip("| ").split(" | ") for row in table.splitlines()[2:]]
    assert len(rows) > 5
    return [[cell.strip("`").replace("\\|", "|") for cell in row] for row in rows]


def test_statements_of_the_manual_run() -> None:
    schema, give_rebate, renamed = blocks(MANUAL, "sql")

    def work(tx: Transaction) -> list[Any]:
        changes = [tx.execute(give_rebate, amount, "ann") for amount in ("-5", "10", "0.10")]
        with pytest.raises(ConstraintFailed, match="over the limit"):
            tx.sql("INSERT INTO lines VALUES ('bob', 1, 840.35, NULL)")
        return [changes, tx.sql("SELECT * FROM invoices"), tx.one(str, renamed)]

    assert in_command(work, schema) == [[0, 0, 1], [("ann", "1.08")], "0.91"]


def test_tables_of_the_manual_are_true() -> None:
    def work(tx: Transaction) -> None:
        def value_of(expression: str) -> str:
            return str(tx.sql(f"SELECT {expression} FROM lines")[0][0])

        for expression, value, _ in table_of_the_manual("`SELECT … FROM lines`"):
            assert value_of(expression) == value, expression
        for refused, _, instead in table_of_the_manual("refused"):
            with pytest.raises(SqlError, match="Write"):
                value_of(refused)
            assert value_of(instead) != "None"

    in_command(work, blocks(MANUAL, "sql")[0])


def test_connection_of_a_test_creates_an_exact_schema() -> None:
    with Sandbox(App("amounts", {"1": TABLES})) as box:
        connection = box.connect()
        connection.execute(
            "CREATE TABLE fees (calls INTEGER, fee NUMERIC(8, 2) AS (calls * 0.00035))"
        )
        connection.execute("CREATE VIEW due AS SELECT sum(fee + amount) FROM fees, lines")
        with pytest.raises(dbapi.Error, match=r"sqrt\(fee\) computes with floats"):
            connection.execute("CREATE VIEW root AS SELECT sqrt(fee) FROM fees")
        connection.execute("INSERT INTO fees VALUES (300)")
        connection.commit()

        assert box.sql("SELECT * FROM due") == [("0.52",)]
        assert box.sql("SELECT name FROM sqlite_schema WHERE type = 'view'") == [("due",)]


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
    program.write_text(f"from outrigger import App\nApp('ledger', {{'1': {TABLES!r}}}).run()")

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


@pytest.mark.parametrize("statement", ["UPDATE lines SET amount = ?", "SELECT 1 + ?"])
@pytest.mark.parametrize("value", ["NaN", "Infinity"])
def test_decimal_that_is_no_number_is_refused(statement: str, value: str) -> None:
    with pytest.raises(InvalidValue, match="not a finite number"):
        in_command(lambda tx: tx.sql(statement, Decimal(value)))
