"""A program that comes from an earlier release, or meets its node. Needs `outrigger` on the path."""

import contextlib
import io
import json
import subprocess
import sys
from datetime import datetime, timezone
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy  # noqa: F401 (Only a program with it can have models.)
from outrigger._program.conversation import read_request
from outrigger._values.spellings import Speller
from support.pages import blocks
from support.workflows import DAY

from outrigger import App, Reader, Sandbox, Transaction

(CONVERSION,) = blocks("docs/reference/editions.md", "sql")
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


def billing(*migrations: str, **options: Any) -> App:
    app = App("bills", {str(number): it for number, it in enumerate([BILLS, *migrations], 1)}, **options)
    app.command(bill)
    return app


def greet(app: App, **request: Any) -> dict[str, Any]:
    return app._hello(read_request(json.dumps({"op": "hello", **request})))


def run_bill(app: App, **request: Any) -> list[Any]:
    """Returns the lines that the node gets."""
    line = json.dumps({"op": "run", "kind": "command", "name": "bill", "args": {"at": NOON.isoformat()}, **request})
    replies = io.BytesIO(b'{"rows": [], "columns": [], "changes": 1}\n')
    answers = io.BytesIO()
    (speller := Speller()).spelled("SELECT ?", [datetime.fromtimestamp(0, timezone.utc)], lambda _: [])  # It now knows that no table has a model.
    app._run(read_request(line), replies, answers, lambda error, _: str(error), speller)
    return [*map(json.loads, answers.getvalue().splitlines())]


@pytest.mark.parametrize(("options", "advice"), [
    ({"edition": 2026}, "only the edition 2027"),
    ({"edition": "2027"}, "only the edition 2027"),
    ({"edition": 2027, "times": "rfc3339"}, "convert stored times"),
    ({"times": "iso"}, '"sqlite" or "rfc3339", not \'iso\''),
])
def test_unknown_edition_or_another_form_of_times_is_refused(options: dict[str, Any], advice: str) -> None:
    with pytest.raises(ValueError, match=advice):
        billing(**options)


@pytest.mark.parametrize(("options", "is_assumed"), [({}, True), ({"times": "sqlite"}, True), ({"edition": 2027}, False)])
def test_hello_tells_whether_the_edition_is_only_assumed(options: dict[str, Any], is_assumed: bool) -> None:
    tables = greet(billing(**options), edition=2027)["tables"]
    assert (tables["edition"], tables.get("assumes_edition", False), tables["flaws"]) == (2027, is_assumed, [])


def test_node_of_release_0_1_22_starts_only_a_program_that_names_the_edition() -> None:
    assert "add edition=2027 by the steps of docs/reference/editions.md" in greet(billing())["error"]
    assert greet(billing(edition=2027))["tables"]["edition"] == 2027


@pytest.mark.parametrize("level", [0, 8, 9, 13])
def test_node_of_release_0_1_22_gets_no_write_below_level_14(level: int) -> None:
    greet(app := billing(edition=2027))
    [answer] = run_bill(app, level=level)
    assert "needs a cluster at level 14" in answer["error"]
    assert "value" in run_bill(app, level=14)[-1]


def test_older_form_of_times_lets_a_kept_version_start_and_stops_a_new_one() -> None:
    [flaw] = greet(billing(times="rfc3339"), edition=2027)["tables"]["flaws"]
    assert "convert stored times as docs/reference/editions.md shows" in flaw
    with pytest.raises(TypeError, match="rfc3339"):
        Sandbox(billing(times="rfc3339"))


@pytest.mark.parametrize(("options", "level", "text"), [
    ({}, 0, "2026-01-01 12:00:00.000000Z"),
    ({"edition": 2027}, 8, "2026-01-01 12:00:00.000000Z"),
    ({"times": "sqlite"}, 8, "2026-01-01 12:00:00"),
    ({"times": "rfc3339"}, 14, "2026-01-01 12:00:00"),
])
def test_only_an_entry_that_each_copy_runs_writes_the_older_time(options: dict[str, Any], level: int, text: str) -> None:
    greet(app := billing(**options), edition=2027)
    assert run_bill(app, level=level)[0]["ask"]["values"] == [text]


def test_entry_of_release_0_1_12_gets_the_bytes_of_its_package() -> None:
    program = Path(__file__).parent / "support/older_entries.py"
    lines = program.with_suffix(".txt").read_text().splitlines(keepends=True)
    requests = "".join(it[2:] for it in lines if it[0] == ">")
    answers = "".join(it[2:] for it in lines if it[0] == "<")
    assert subprocess.check_output([sys.executable, program], input=requests, text=True) == answers


@pytest.mark.parametrize(("older", "at"), [
    ("2026-01-01 12:00:00.000000Z", NOON),
    ("2026-01-01 12:00:00.000000", NOON),
    ("2026-01-01 12:00:00.000007Z", NOON.replace(microsecond=7)),
    ("2026-01-01 12:00:00.007000", NOON.replace(microsecond=7000)),
])
def test_older_time_is_read_and_its_conversion_gives_the_present_text(older: str, at: datetime) -> None:
    def read(db: Reader) -> datetime:
        return db.one(datetime, "SELECT ?", older)

    (app := billing(f"INSERT INTO bills VALUES ('1', '{older}'); {CONVERSION}")).query(read)
    with Sandbox(app) as bills:
        assert bills.query(read) == at
        bills.call(bill, at)
        assert bills.sql("SELECT count(*), count(DISTINCT at) FROM bills") == [(2, 1)]


@pytest.mark.parametrize("without_edition", [False, True])
def test_loop_that_has_begun_takes_the_new_path_with_its_next_round(shop_with: Any, without_edition: bool) -> None:
    shop = shop_with(OLD_LOOP, without_edition=without_edition).start()
    shop.advance(DAY)
    shop.change(NEW_LOOP)
    shop.advance(DAY)
    shop.change(NEW_LOOP)
    shop.advance(2 * DAY)
    assert (shop.done, shop.end) == (["old", "old end"] * 2 + ["new", "new end"] * 2, ("done", None))


def test_round_that_asks_earlier_than_the_first_one_takes_one_path(shop_with: Any) -> None:
    """Found by review: the second round reserved in the old way, and confirmed in the new way."""
    loop = """
for round in range(2):
    if round:
        await flow.call(note, f"reserve {ASK}")
    await flow.call(note, f"confirm {ASK}")
    await flow.sleep(DAY)"""
    shop = shop_with(loop.replace("ASK", "False")).start()
    shop.change(loop.replace("ASK", "flow.changed('v2')"))
    shop.advance(DAY)
    assert shop.done == ["confirm False", "reserve True", "confirm True"]


def test_step_of_a_workflow_that_began_without_the_edition_may_still_return_any_value(shop_with: Any) -> None:
    program = "await flow.sleep(DAY)\nreturn await flow.call(pair)", "@app.timer\ndef pair(tx):\n    return 1, 2"
    shop = shop_with(*program, without_edition=True).start()
    shop.change(*program)
    shop.advance(DAY)
    assert shop.end == ("done", [1, 2])


@pytest.mark.parametrize(("key", "is_refused"), [(",\n\tPRIMARY KEY (id)", False), (", b /* model: DateTime */ DATETIME", False),
                                                 (", \n\tb TEXT", False), ("", True)])
def test_six_digits_of_sqlalchemy_are_no_older_form(key: str, is_refused: bool) -> None:
    table = f"CREATE TABLE t (\n\tid INTEGER, at DATETIME{key}\n); INSERT INTO t (at) VALUES ('2026-01-01 12:00:00.000000')"
    with pytest.raises(RuntimeError, match='UPDATE "t" SET "at"') if is_refused else contextlib.nullcontext():
        Sandbox(App("a", {"1": table})).close()


def test_table_that_only_looks_like_that_of_a_model_has_the_older_form(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delitem(sys.modules, "sqlalchemy")
    test_six_digits_of_sqlalchemy_are_no_older_form(",\n\tPRIMARY KEY (id)", is_refused=True)
