"""Judges that no background work vanishes. Needs `outrigger` on the path, and libfaketime.

A program charges a customer, and books the charge in a timer, a schedule, an outcome function or a
workflow, where it meets an error, a race or a cancellation. Programs are data, so hundreds of them
share three nodes, whose leader is killed and whose clocks jump. The right answer comes from the
statement of a bank: each charge is booked, refunded, or listed as failed work that makes
`status --check` fail. After an operator has retried that work, none is left.

A seed draws `JUDGE_INPUTS` further programs, half of them for each package. The long form:

    JUDGE_INPUTS=2000 JUDGE_SEED=7 pytest -s python/tests/test_judge_work.py
"""

import json
import math
import random
import shutil
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest
from support.drawn_work import OWN_REFUSALS, Program, covering, drawn
from support.judge_run import DRAWN_INPUTS, SEED, naming_the_seed, print_counts
from support.judge_work import FAKETIME, Bank, Cluster, until_none

pytestmark = pytest.mark.first_python
LANGUAGES = ["Python", "TypeScript"]
# The bank holds most of their charges at one time, and a function has 1,000 attempts at most.
PROGRAMS_OF_A_BATCH = 500
# Longer than an idempotency key lasts.
JUMP_S = 30 * 3600
# A parent rests while its child has failed. The sleep of the workflow `idle` never ends.
MOVING_WORK = f"""
    SELECT name || args FROM outrigger_effects WHERE name <> 'nothing'
    UNION ALL SELECT name || args FROM outrigger_work
        WHERE name = 'settle' AND failed_entry ISNULL
    UNION ALL SELECT name || args FROM outrigger_workflows AS it
        WHERE state = 'running' AND name <> 'idle' AND NOT EXISTS (
            SELECT 1 FROM outrigger_workflows WHERE parent = it.id AND state = 'failed')
    UNION ALL SELECT DISTINCT 'sweep_' || error FROM due
        WHERE error NOT IN {tuple(OWN_REFUSALS)} AND 'sweep_' || error NOT IN (
            SELECT name FROM outrigger_work WHERE failed_entry NOTNULL)"""
RACING_CHARGES = "SELECT args FROM outrigger_effects WHERE name = 'pay'"
FAILED_TIMERS = """
    SELECT DISTINCT name, args FROM outrigger_work WHERE failed_entry NOTNULL AND workflow ISNULL"""


def rounds() -> list[list[list[Program]]]:
    """A round has a batch of programs for each language."""
    chance = random.Random(SEED)
    found = [[covering(), covering()]]
    for first in range(0, DRAWN_INPUTS, 2 * PROGRAMS_OF_A_BATCH):
        count = min(PROGRAMS_OF_A_BATCH, math.ceil((DRAWN_INPUTS - first) / 2))
        found.append([drawn(chance, count) for _ in LANGUAGES])
    return found


@pytest.fixture(scope="module")
def counts() -> Iterator[Counter[str]]:
    counts = Counter[str]()
    yield counts
    print_counts("work", counts)


def program_of(args: str) -> str:
    return json.loads(args)["program"]["id"]


# --- What happens to the programs ----------------------------------------------------------------


class Customers:
    """Each sends the command that begins its program, always with the same idempotency key."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.answers: dict[str, int] = {}

    def begin(self, programs: list[Program]) -> None:
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(self._begin, programs))

    def _begin(self, program: Program) -> None:
        fields = program._asdict() | {"payments": list(program.payments())}
        del fields["answer"], fields["loses_leader"]
        answer = self._cluster.call("begin", program.id, program=fields)
        assert self.answers.setdefault(program.id, answer) == answer, f"{program} has begun twice"


def await_attempts(bank: Bank, races: list[Program], known: Counter[str]) -> None:
    payments = [payment for it in races for payment in it.payments()]
    until_none("not at the bank", lambda: [it for it in payments if bank.attempts[it] <= known[it]])


def let_rivals_win(cluster: Cluster, bank: Bank, races: list[Program]) -> None:
    """Returns when the node has cancelled each charge, whose answer the bank still holds."""
    rows = cluster.rows(
        "SELECT args, id, name, parent FROM outrigger_workflows WHERE name <> 'idle'"
    )
    sales = {program_of(args): id for args, id, name, _ in rows if name == "sale"}
    roots = {program_of(args): id for args, id, _, parent in rows if parent is None}
    cluster.call(
        "interrupt",
        stop=[sales[it.id] for it in races if it.rival == "message"],
        cancel=[roots[it.id] for it in races if it.rival == "cancellation"],
    )
    bank.release(*(payment for it in races for payment in list(it.payments())[1:]))

    select = "SELECT workflow FROM outrigger_steps WHERE number = wait AND withdrawn NOTNULL"
    workflows = {sales[it.id] for it in races}
    until_none("the rival has not won", lambda: workflows - set(cluster.column(select)))


def fail_over_amid(cluster: Cluster, customers: Customers, programs: list[Program]) -> int:
    """Returns the term of the new leader."""
    half = len(customers.answers) + len(programs) // 2
    with ThreadPoolExecutor(1) as pool:
        beginning = pool.submit(customers.begin, programs)
        until_none("no answers", lambda: len(customers.answers) < half and not beginning.done())
        node = cluster.kill_leader()
        beginning.result()
    cluster.call("interrupt", stop=[], cancel=[])  # Only a new leader answers.
    term = cluster.term()  # The killed node would at first tell its old term.
    cluster.outrigger("start", node)
    return term


def await_tick(cluster: Cluster, after: float, before: float) -> None:
    select = "SELECT time FROM ticks ORDER BY rowid DESC LIMIT 1"
    until_none(
        "the last tick", lambda: [it for it in cluster.column(select) if not after < it < before]
    )


def correct_clocks(cluster: Cluster) -> None:
    cluster.set_clocks(0)
    await_tick(cluster, 0, time.time() + JUMP_S / 2)


def repeat_wrong_time(cluster: Cluster) -> None:
    """The clocks pass times again for which the schedules have run."""
    [last] = cluster.column("SELECT max(time) FROM ticks")
    cluster.set_clocks(last - 4 - time.time())
    await_tick(cluster, last + 1, last + JUMP_S)


def disturb(cluster: Cluster, bank: Bank, programs: list[Program]) -> bool:
    """Runs the programs until all rest. Returns whether one leader has seen the races end."""
    customers = Customers(cluster)
    races = [it for it in programs if it.rival != "none"]
    steady_races = [it for it in races if not it.loses_leader]
    cluster.call("prepare")
    customers.begin(races)
    await_attempts(bank, races, Counter())

    let_rivals_win(cluster, bank, [it for it in races if it.loses_leader])
    attempts = bank.attempts.copy()
    term = fail_over_amid(cluster, customers, [it for it in programs if it.rival == "none"])
    await_attempts(bank, steady_races, attempts)

    cluster.set_clocks(JUMP_S)
    await_tick(cluster, time.time() + JUMP_S / 2, time.time() + 2 * JUMP_S)
    let_rivals_win(cluster, bank, steady_races)
    bank.release(*(payment for it in races for payment in it.payments()))
    until_none("no answer", lambda: cluster.column(RACING_CHARGES))
    is_steady = cluster.term() <= term
    customers.begin(programs)

    correct_clocks(cluster)
    customers.begin(programs)
    repeat_wrong_time(cluster)
    until_none("this work does not rest", lambda: cluster.column(MOVING_WORK))
    return is_steady


# --- The verdict ---------------------------------------------------------------------------------


def failed_workflows(cluster: Cluster) -> list[str]:
    listed = cluster.json("workflows", "--state=failed", f"--limit={2 * PROGRAMS_OF_A_BATCH}")
    return [it["id"] for it in listed["workflows"]]


def failed_programs(cluster: Cluster, programs: list[Program]) -> set[str]:
    args = dict(cluster.rows("SELECT id, args FROM outrigger_workflows WHERE state = 'failed'"))
    failed = {program_of(args[it]) for it in failed_workflows(cluster)}

    for name, args in cluster.rows(FAILED_TIMERS):
        if name.startswith("sweep_"):
            # A schedule fails for all programs whose charges it should book.
            swept = [it for it in programs if it.carrier == "schedule" and it.answer != "declines"]
            failed |= {it.id for it in swept if name == f"sweep_{it.error}"}
        else:
            failed.add(program_of(args))
    return failed


def judge(
    cluster: Cluster, bank: Bank, programs: list[Program], is_steady: bool, is_repaired: bool
) -> Counter[str]:
    """Returns how many charges have each fate."""
    failed = failed_programs(cluster, programs)
    bookings = Counter(cluster.column("SELECT receipt FROM bookings"))
    counts = Counter[str]()
    faults = []
    for program in programs:
        fates = []
        for payment, answer in program.payments().items():
            receipts = bank.receipts(payment)
            if len(receipts) != (answer != "declines"):
                faults.append(f"{payment} was charged {len(receipts)} times: {program}")
            for receipt in receipts:
                ends = ["booked"] * bookings.pop(receipt, 0) + ["refunded"] * bank.refunds(payment)
                fates.append(" and ".join(ends) or ("failed" if program.id in failed else "LOST"))

        # Only a lost leader may hide a success, and the program then refunds what it cannot know.
        promised = "booked" if is_repaired and program.fate() == "failed" else program.fate()
        may_hide = program.loses_leader or (program.rival != "none" and not is_steady)
        if set(fates) - ({promised, "refunded"} if may_hide else {promised}):
            faults.append(f"{fates} in place of {promised}: {program}")
        if program.id in failed and "failed" not in fates:
            faults.append(f"failed work without a reason: {program}")
        counts.update(fates)

    faults += [f"the bank does not know the booking {it}" for it in bookings]
    assert not faults, "\n".join([f"{len(faults)} faults in {cluster.folder}:", *faults[:30]])
    return counts


def check_that_nothing_has_repeated(cluster: Cluster, programs: list[Program]) -> None:
    assert Counter(cluster.column("SELECT program FROM starts")) == {it.id: 1 for it in programs}
    twice = cluster.column(
        "SELECT group_concat(time) FROM ticks GROUP BY effect HAVING count(*) > 1"
    )
    assert not twice, "the schedule has run twice for one of its times"


def objections(cluster: Cluster) -> str:
    checked = cluster.run("status", "--check")
    return checked.stdout + checked.stderr if checked.returncode else ""


def await_alarm(cluster: Cluster) -> None:
    if cluster.rows(FAILED_TIMERS) or failed_workflows(cluster):
        until_none("the check is silent", lambda: "has failed and is" not in objections(cluster))


def repair(cluster: Cluster) -> None:
    await_alarm(cluster)
    cluster.outrigger("sql", "--write", "UPDATE switch SET has_errors = 0")

    # It ends with 1 if workflows are left, because only their own retry repeats a refused step.
    retried = cluster.run("timers", "retry", "--all")
    assert not cluster.rows(FAILED_TIMERS), retried

    await_alarm(cluster)
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(partial(cluster.outrigger, "workflows", "retry"), failed_workflows(cluster)))

    until_none("this work does not rest", lambda: cluster.column(MOVING_WORK))
    until_none("the check still fails", lambda: objections(cluster))


def run_batch(folder: Path, programs: list[Program]) -> Counter[str]:
    """The name of the folder is the language."""
    folder.mkdir()
    with Bank(programs).running() as bank, Cluster.running(folder, folder.name, bank) as cluster:
        is_steady = disturb(cluster, bank, programs)
        fates = judge(cluster, bank, programs, is_steady, is_repaired=False)
        repair(cluster)
        judge(cluster, bank, programs, is_steady, is_repaired=True)
        check_that_nothing_has_repeated(cluster, programs)

    counts = Counter({f"{fate} charges": count for fate, count in fates.items()})
    counts.update(
        {"programs": len(programs), "batches with a further election": int(not is_steady)}
    )
    return counts


@pytest.mark.parametrize("batches", rounds())
def test_each_charge_is_accounted_for(
    batches: list[list[Program]], tmp_path: Path, counts: Counter[str]
) -> None:
    if not FAKETIME:
        pytest.skip("the judge of background work: libfaketime is not installed")
    languages = LANGUAGES if shutil.which("node") else LANGUAGES[:1]

    # Side by side, because a batch mostly waits for elections and clocks.
    with naming_the_seed(), ThreadPoolExecutor() as pool:
        for found in pool.map(run_batch, [tmp_path / it for it in languages], batches):
            counts.update(found)

    if languages != LANGUAGES:
        pytest.skip("the judge of background work in TypeScript: Node.js is not installed")
