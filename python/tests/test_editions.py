"""What `edition=2027` changes, and how a program moves to it. Needs `outrigger` on the path."""

import contextlib
import re
import subprocess
import sys
from datetime import datetime, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy  # noqa: F401 (Only a program with it can have models.)
from support.cluster import dev
from support.workflows import DAY

from outrigger import App, FloatWarning, Sandbox, Transaction

MANUAL = (Path(__file__).resolve().parents[2] / "docs/reference/editions.md").read_text()
(CONVERSION,) = re.findall(r"```sql\n(.*?)```", MANUAL, re.DOTALL)
BILLS = "CREATE TABLE bills (total TEXT COLLATE decimal, at TEXT)"
NOON = datetime(2026, 1, 1, 12, tzinfo=timezone.utc)
OLD_LOOP = "for round in range(4):\n await flow.call(note, 'old')\n await flow.sleep(DAY)\n await flow.call(note, 'old end')"
NEW_LOOP = """
def is_new():
    return flow.changed('v2')
for round in range(4):
    await flow.call(note, 'new' if is_new() else 'old')
    await flow.sleep(DAY)
    await flow.call(note, 'new end' if is_new() else 'old end')"""


def bill(tx: Transaction, at: datetime) -> None:
    tx.sql("INSERT INTO bills VALUES ('1.10', ?)", at)


def double(tx: Transaction) -> None:
    tx.sql("UPDATE bills SET total = total * ?", Decimal(2))


def billing(*migrations: str, **options: Any) -> App:
    app = App("bills", {str(number): it for number, it in enumerate([BILLS, *migrations], 1)}, **options)
    app.command(bill)
    app.command(double)
    return app


@pytest.mark.parametrize("options", [{"edition": 2026}, {"edition": "2027"}, {"edition": 2027, "times": "rfc3339"}])
def test_unknown_edition_or_another_form_of_times_is_refused(options: dict[str, Any]) -> None:
    with pytest.raises(ValueError, match="the edition 2027"):
        billing(**options)


@pytest.mark.parametrize("at", [NOON, NOON.replace(tzinfo=None), NOON.replace(microsecond=7), NOON.replace(tzinfo=None, microsecond=7000)])
def test_edition_is_refused_over_old_times_until_they_are_converted(at: datetime) -> None:
    with Sandbox(billing(times="rfc3339")) as bills:
        bills.call(bill, at)
        with pytest.raises(RuntimeError, match=r"needs a new migration that converts .* bills\.at$"):
            bills.upgrade(billing(edition=2027))
        bills.call(bill, at)
        bills.upgrade(billing(CONVERSION, edition=2027))
        bills.call(bill, at)
        assert bills.sql("SELECT count(*), count(DISTINCT at) FROM bills") == [(3, 1)]


@pytest.mark.first_python
def test_upgrade_of_a_cluster_names_the_columns_with_old_times(tmp_path: Path) -> None:
    def upgrade(migrations: dict[str, str], option: str = "edition=2027") -> "subprocess.CompletedProcess[str]":
        program.write_text(f"from outrigger import App\nApp('bills', {migrations!r}, {option}).run()")
        return subprocess.run(["outrigger", "upgrade", f"--data={tmp_path / 'data'}"], capture_output=True, text=True, check=False)

    (program := tmp_path / "app/bills.py").parent.mkdir()
    first = {"1": f"{BILLS}; INSERT INTO bills VALUES ('1', '2026-01-01 12:00:00.000000Z')"}
    program.write_text(f"from outrigger import App\nApp('bills', {first!r}, times='rfc3339').run()")
    with dev(tmp_path, program):
        refused = upgrade(first)
        assert refused.returncode and "bills.at" in refused.stdout + refused.stderr
        assert upgrade({**first, "2": CONVERSION}).returncode == 0


def test_arithmetic_on_amounts_is_exact_only_with_the_edition() -> None:
    with Sandbox(billing(times="sqlite")) as bills:
        connection = bills.connect()
        connection.execute("INSERT INTO bills (total) VALUES ('0.10')")
        connection.commit()
        with pytest.warns(FloatWarning):
            bills.call(double)
        assert bills.sql("SELECT total FROM bills") == [("0.2",)]

        bills.upgrade(billing(edition=2027))
        bills.call(double)
        assert bills.sql("SELECT total, total + 0.2 FROM bills") == [("0.4", Decimal("0.6"))]


@pytest.mark.parametrize(("edition", "later"), [(2027, ["new", "new end"]), (None, ["old", "old end"])])
def test_loop_that_has_begun_takes_the_new_path_with_its_next_round(shop_with: Any, edition: int | None, later: list[str]) -> None:
    shop = shop_with(OLD_LOOP).start()
    shop.advance(DAY)
    shop.change(NEW_LOOP, edition=edition)
    shop.advance(DAY)
    shop.change(NEW_LOOP)  # The journal decides, also if the program gives the edition up.
    shop.advance(2 * DAY)
    assert (shop.done, shop.end) == (["old", "old end"] * 2 + later * 2, ("done", None))


def test_round_that_asks_earlier_than_the_first_one_takes_one_path(shop_with: Any) -> None:
    """Found by review: the second round reserved in the old way, and confirmed in the new way."""
    loop = """
for round in range(2):
    if round:
        await flow.call(note, f"reserve {ASK}")
    await flow.call(note, f"confirm {ASK}")
    await flow.sleep(DAY)"""
    shop = shop_with(loop.replace("ASK", "False")).start()
    shop.change(loop.replace("ASK", "flow.changed('v2')"), edition=2027)
    shop.advance(DAY)
    assert shop.done == ["confirm False", "reserve True", "confirm True"]


def test_step_of_a_workflow_that_began_without_the_edition_may_still_return_any_value(shop_with: Any) -> None:
    program = "await flow.sleep(DAY)\nreturn await flow.call(pair)", "@app.timer\ndef pair(tx):\n    return 1, 2"
    shop = shop_with(*program).start()
    shop.change(*program, edition=2027)
    shop.advance(DAY)
    assert shop.end == ("done", [1, 2])


@pytest.mark.parametrize(("key", "is_refused"), [(",\n\tPRIMARY KEY (id)", False), (", b /* model: DateTime */ DATETIME", False),
                                                 (", \n\tb TEXT", False), ("", True)])
def test_six_digits_of_sqlalchemy_are_no_older_form(key: str, is_refused: bool) -> None:
    table = f"CREATE TABLE t (\n\tid INTEGER, at DATETIME{key}\n); INSERT INTO t (at) VALUES ('2026-01-01 12:00:00.000000')"
    with pytest.raises(RuntimeError, match="older form in t.at") if is_refused else contextlib.nullcontext():
        Sandbox(App("a", {"1": table}, edition=2027)).close()


def test_table_that_only_looks_like_that_of_a_model_has_the_older_form(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delitem(sys.modules, "sqlalchemy")
    test_six_digits_of_sqlalchemy_are_no_older_form(",\n\tPRIMARY KEY (id)", is_refused=True)
