"""The process that effects share, under a real node. Needs `outrigger` on the path."""

import importlib
import os
from collections.abc import Iterator
from typing import Any

import pytest
from support.cluster import dev, harness

from outrigger import AppClient

pytestmark = pytest.mark.first_python  # test_effects.py has the side of the program.

PROGRAM = '''
import os, threading, time
from datetime import timedelta
from outrigger import App, Effect, Outcome, Reader, Transaction

app = App("receivers", {"1": "CREATE TABLE ends (name TEXT, result TEXT, error TEXT)"})
meeting = threading.Barrier(200)

@app.command
def ask(tx: Transaction, counts: dict[str, int]) -> list[str]:
    return [tx.effect(globals()[name]) for name, count in counts.items() for _ in range(count)]

@app.effect(timeout=timedelta(milliseconds=200), tries=2)
def hang(effect: Effect) -> str:
    with open(os.environ["HANGING"], "a") as pids:
        print(os.getpid(), file=pids)
    threading.Event().wait()

@app.effect(at_once=200)
def meet(effect: Effect) -> str:
    meeting.wait()
    time.sleep(2)  # Longer than the node waits for the effect that hangs.
    return f"{effect.attempt} {effect.id}"

@app.effect(at_once=100, per_second=20)
async def trickle(effect: Effect) -> str:
    return str(time.time())

@app.effect(at_once=1, tries=1)
def crash(effect: Effect) -> str:
    os._exit(7)

for effect in (hang, meet, trickle, crash):
    def ended(tx: Transaction, outcome: Outcome[str], name: str = effect.__name__) -> None:
        tx.sql("INSERT INTO ends VALUES (?, ?, ?)", name, outcome.result, outcome.error)
    ended.__name__ = f"after_{effect.__name__}"
    app.outcome(effect)(ended)

@app.query
def ends(db: Reader, name: str) -> list[tuple[str | None, str | None]]:
    return db.sql("SELECT result, error FROM ends WHERE name = ?", name)

if __name__ == "__main__":
    app.run()
'''


class Receivers:
    def __init__(self, client: AppClient, program: Any) -> None:
        self.client, self.program = client, program

    def ask(self, **counts: int) -> list[str]:
        return self.client.call(self.program.ask, counts)

    def await_ends(self, name: str, count: int) -> list[tuple[str, str]]:
        def find() -> Any:
            ends = self.client.query(self.program.ends, name)
            return len(ends) == count and ends

        return harness.until(f"{count} of {name} have ended", find)


@pytest.fixture(scope="module")
def receivers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Receivers]:
    directory = tmp_path_factory.mktemp("receivers")
    (directory / "app").mkdir()
    (program := directory / "app/receivers.py").write_text(PROGRAM)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HANGING", str(directory / "hanging"))
        patch.syspath_prepend(program.parent)
        with dev(directory, program) as (address, _):
            yield Receivers(AppClient(address), importlib.import_module("receivers"))


def test_thread_that_hangs_ends_with_its_process_after_the_200_others(receivers: Receivers) -> None:
    ids = receivers.ask(meet=200, hang=1)
    assert sorted(result for result, _ in receivers.await_ends("meet", 200)) == sorted(f"1 {it}" for it in ids[:200])
    assert receivers.await_ends("hang", 1) == [(None, "it has not ended within 200ms")]
    with open(os.environ["HANGING"]) as file:
        pids = set(file.read().split())
    assert len(pids) == 2 and not any(os.path.exists(f"/proc/{it}") for it in pids)


def test_rate_spreads_the_starts(receivers: Receivers) -> None:
    receivers.ask(trickle=1)  # Now the process runs, so its start delays no effect.
    receivers.await_ends("trickle", 1)
    receivers.ask(trickle=41)
    starts = sorted(float(result) for result, _ in receivers.await_ends("trickle", 42))[1:]
    assert starts[-1] - starts[0] > 1  # It is 2, unless a busy machine has delayed the first one.


def test_death_of_the_process_is_a_failed_try(receivers: Receivers) -> None:
    receivers.ask(crash=1)
    ((result, error),) = receivers.await_ends("crash", 1)
    assert result is None and "in an effect" in error and "7" in error
