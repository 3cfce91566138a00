"""What the dry run of an upgrade compares, and what it says about that."""

import re
from pathlib import Path

import pytest
from support.billing import Billing

pytestmark = pytest.mark.first_python

LATER = (
    "app.run()",
    """
import random, time

@app.every("0 3 1 1 *")
def bill(tx: Transaction) -> None:
    if tx.now.timestamp() > time.time():
        note(tx, "4900 cents")

@app.timer
def expire(tx: Transaction, seat: int) -> None:
    if seat == 2:
        tx.effect(charge, seat, 500)

@app.timer
def draw(tx: Transaction) -> None:
    tx.sql("INSERT INTO notes VALUES (?)", f"{uuid.uuid4()} at {time.time_ns()}")

@app.command
def hold(tx: Transaction, seat: int) -> None:
    tx.after(timedelta(hours=1), expire, seat)
    tx.after(timedelta(hours=1), draw)

@app.command
def toss(tx: Transaction) -> list[int]:
    if random.random() < 0.5:
        note(tx, "heads")
    return random.sample(range(20), 20)

app.run()""",
)
DIFFERENCE = r"\d answers? differ|other (rows|effects|timers|workflows)"


def compared(said: str) -> dict[str, str]:
    return dict(re.findall(r"(?m)^(\w+) +(?:command|timer|effect|workflow) +(.*)", said))


def test_waiting_work_is_compared_and_chance_is_no_difference(tmp_path: Path) -> None:
    it = Billing(tmp_path)
    it.write(LATER)
    with it.running():
        for seat in (1, 2):
            it.call("hold", seat=seat)
        for _ in range(20):
            it.call("toss")
        it.shows("SELECT name FROM outrigger_work WHERE rule NOTNULL", "bill")

        it.write(LATER, ("import uuid", "import uuid  # Changed."))
        said = it.outrigger("upgrade", "--dry-run")
        assert not re.search(DIFFERENCE, said), said
        expected = {
            "bill": "yes, in 1 run",
            "expire": "yes, in 2 runs",
            "toss": "yes, in 20 runs",
            "pay": "no: there was no run to compare",
            "charge": "no: a dry run performs no effects",
        }
        assert expected.items() <= compared(said).items(), said

        it.write(LATER, ("4900 cents", "49000 cents"), ("seat, 500", "seat, 5000"))
        said = it.outrigger("upgrade", "--dry-run")
        assert re.search(r'would write other rows to notes: .*bill.*\n.*"4900 .*\n.*"49000 ', said)
        assert re.search(r"would plan other effects charge: .*expire.*\n.*=500 .*\n.*=5000 ", said)
        assert len(re.findall(DIFFERENCE, said)) == 2, said


def test_unfit_workflow_is_told_before_any_command_runs(tmp_path: Path) -> None:
    it = Billing(tmp_path)
    with it.running():
        it.call("order", number=1)
        it.call("pay", order=2, cents=5)

        trace = tmp_path / "trace"
        pay = "tx.effect(charge, order, cents)"
        it.write(
            (pay, f"{pay}; open({str(trace)!r}, 'w').close()"),
            ('flow.call(note, "step")', 'flow.call(note, "another step")'),
        )
        assert "1 of 1 waiting workflows do not fit" in it.outrigger("upgrade", code=1)
        assert not trace.exists()

        said = it.outrigger("upgrade", "--force")
        assert said.index("do not fit") < said.index("FUNCTION") and trace.exists()
