"""Judges the checklists "After a bad deployment" and "After a restore". Needs `outrigger` on the path.

The right answer comes from the orders of the customers, and from the statement of a bank. The
commands come from the pages, and an operator here does the steps that have only prose.
No wrong charge may reach the bank after the pause, and each right one must be made exactly once.
The timer that ends a login must survive, although the bad version has set it.

The covering bad versions are one of each kind, on one node. A seed draws further ones, on three
nodes, one for 250 of `JUDGE_INPUTS`. The long form:

    JUDGE_INPUTS=5000 JUDGE_SEED=7 pytest -s python/tests/test_judge_checklists.py
"""

import contextlib
import csv
import json
import random
import re
import shlex
import subprocess
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest
from support.judge_books import BUGS, WAYS, Bank, Books, Bug
from support.judge_node import until
from support.judge_run import DRAWN_INPUTS, SEED, naming_the_seed, print_counts
from support.pages import ROOT

pytestmark = pytest.mark.first_python
BAD_DEPLOYMENT = ("docs/operate/rollback.md", "After a bad deployment")
RESTORE = ("docs/operate/restore.md", "After a restore")
LINES_OF_A_SCREEN = 55
# What is left once these have ended waits for an operator, or for nothing.
MOVING_WORK = """SELECT (SELECT count(*) FROM outrigger_effects)
    + (SELECT count(*) FROM outrigger_work WHERE rule ISNULL AND at_ms NOTNULL)
    + (SELECT count(*) FROM invoices WHERE way = 'schedule')"""


def section(page: str, title: str) -> str:
    text = (ROOT / page).read_text()
    return text[text.index(f"## {title}\n") :].split("\n## ")[0].strip()


def steps(page: str, title: str) -> dict[int, list[str]]:
    """Returns the commands of each step, by its number."""
    _, *parts = re.split(r"^(\d+)\. ", section(page, title), flags=re.MULTILINE)
    found = {}
    for number, text in zip(parts[::2], parts[1::2], strict=True):
        blocks = re.findall(r"```sh\n(.*?)\n *```", text, re.DOTALL)
        found[int(number)] = [line.strip() for block in blocks for line in block.splitlines()]
    return found


def type_in(books: Books, command: str) -> str:
    """Runs a command of a page in the folder of a project. It must end with 0."""
    data = f"--data {shlex.quote(str(books.folder / 'data'))}"
    local = command.replace("outrigger deploy", f"outrigger upgrade {data}")
    local = local.replace("--remote", data)
    assert data in local, f"{command} names no cluster"

    (project := books.folder / "project").mkdir(exist_ok=True)
    done = subprocess.run(
        ["sh", "-c", local], cwd=project, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, f"$ {command}\n{done.stdout}{done.stderr}"
    return done.stdout


def passes(books: Books, check: str) -> bool:
    """A follower warns of a failed try until it hears from the leader that the effect has ended."""
    try:
        type_in(books, check)
    except AssertionError as failure:
        if "is tried again" not in str(failure):
            raise
        return False
    return True


def states(books: Books) -> dict[str, str]:
    answer = books.outrigger("sql", "--output=json", "SELECT id, state FROM invoices")
    return dict(json.loads(answer)["rows"])


def check_the_books(books: Books) -> Counter[str]:
    books.shows(MOVING_WORK, 0)
    assert (
        books.column("SELECT id || ' ' || state FROM outrigger_workflows WHERE ended_ms ISNULL")
        == []
    )
    assert books.column("SELECT name || ' ' || args FROM outrigger_work WHERE rule ISNULL") == []

    orders = books.orders.values()
    paid = {charge for charge, is_paid in books.bank.statement().items() if is_paid}
    right = sorted(it.invoice for it in paid if books.is_right(it))
    assert right == sorted(it.invoice for it in orders if not it.is_free)
    assert books.bank.refunded == {it for it in paid if not books.is_right(it)}
    assert states(books) == {it.invoice: "free" if it.is_free else "paid" for it in orders}
    return Counter({"right charges": len(right), "refunds": len(books.bank.refunded)})


@pytest.fixture(scope="module")
def counts() -> Iterator[Counter[str]]:
    counts = Counter[str]()
    yield counts
    print_counts("checklists", counts)


@pytest.mark.parametrize("checklist", [BAD_DEPLOYMENT, RESTORE], ids=lambda it: it[1])
def test_checklist_fits_on_a_screen(checklist: tuple[str, str]) -> None:
    assert len(section(*checklist).splitlines()) <= LINES_OF_A_SCREEN


# --- After a bad deployment ----------------------------------------------------------------------


LOGINS = """
@app.command
def log_in(tx: Transaction) -> None:
    tx.sql("INSERT INTO logins VALUES ('ann')")
    tx.after(timedelta(hours=12), end_login)

@app.timer
def end_login(tx: Transaction) -> None:
    tx.sql("DELETE FROM logins")

app.run()"""
# What the operator writes for NAMES.
BILLING = "charge,charged,collect,dun,attempt,sweep,renew"
# Only the correction has the command that the repair needs.
CORRECTION = ("def bill_again", "@app.command\ndef bill_again")


class BooksWithLogins(Books):
    def write(self, *changes: tuple[str, str]) -> None:
        table = (") STRICT", ") STRICT; CREATE TABLE logins (name TEXT) STRICT")
        super().write(table, ("app.run()", LOGINS), (CORRECTION[1], CORRECTION[0]), *changes)

    def end_the_login(self) -> None:
        timers = "SELECT entry || '-' || number FROM outrigger_work WHERE name = 'end_login'"
        [timer] = self.column(timers)
        assert self.column("SELECT name FROM logins") == ["ann"]

        self.outrigger("timers", "fire", timer)
        self.shows("SELECT count(*) FROM logins", 0)


class Case(NamedTuple):
    bug: Bug
    seed: int
    nodes: int


def cases() -> list[Case]:
    kinds = dict.fromkeys(it.kind for it in BUGS)
    covering = [Case(next(it for it in BUGS if it.kind == kind), 1, 1) for kind in kinds]

    # No bug comes again before each has come.
    chance = random.Random(SEED)
    bugs = chance.sample(BUGS, len(BUGS))
    numbers = range(DRAWN_INPUTS // 250)
    return covering + [Case(bugs[it % len(bugs)], chance.randrange(10**6), 3) for it in numbers]


class Repair:
    """The steps in prose. The operator knows the bug, the orders, and what the bank tells."""

    def __init__(self, books: Books, bug: Bug) -> None:
        self.books = books
        self.bug = bug
        self.dropped = json.loads((books.folder / "dropped.json").read_text())
        self.ways: dict[str, str] = {}  # How each invoice is billed again.
        for kind, way in [("effects", "command"), ("timers", "timer"), ("workflows", "dunning")]:
            self.ways |= {json.loads(it["args"])["invoice"]: way for it in self.dropped[kind]}

    def correct_rows_and_payments(self) -> None:
        books = self.books
        log = books.outrigger("log", "--table", "invoices", "--since", "1h")
        rows = states(books)  # Before the statement, which so has each payment that they know.
        statement = books.bank.statement()

        paid = {it for it, is_paid in statement.items() if is_paid}
        books.bank.refunded |= {it for it in paid if not books.is_right(it)}
        settled = {it.invoice for it in paid if books.is_right(it)}

        # A missing timer leaves no work to drop, so only the log names its invoices.
        wrong = {it for it, state in rows.items() if state == "paid" and it not in settled}
        if self.bug.kind == "a missing timer":
            wrong |= {it for it in re.findall(r"invoice-\d+", log) if rows[it] == "open"}
        self.ways = dict.fromkeys(wrong, "command") | self.ways

        statements = []
        for invoice in self.ways.keys() & books.orders.keys():
            state = "paid" if invoice in settled else "open"
            state = "free" if books.orders[invoice].is_free else state
            used = [it.round + 1 for it in statement if it.invoice == invoice]
            statements.append(
                f"UPDATE invoices SET state = '{state}', round = max(round, {max(used, default=0)})"
                f" WHERE id = '{invoice}'"
            )
        statements += [
            f"DELETE FROM invoices WHERE id = '{it}'" for it in rows.keys() - books.orders.keys()
        ]
        books.outrigger("sql", "--write", ";".join(statements))

    def begin_the_dropped_work_again(self) -> None:
        maybe_sent = self.dropped["maybe_sent"]
        ids = {it["id"].rsplit("-")[-1] for it in self.dropped["effects"]}
        assert ids & {it.id for it in self.books.bank.requests} <= set(maybe_sent)

        for id in maybe_sent:
            if not self.books.bank.knows(id):
                self.books.outrigger("effects", "free-key", id)
        self.books.call("bill_again", ways=self.ways)


def force_in(books: Books, case: Case) -> None:
    """Returns when the bad version has work of each kind, and has done its harm."""
    factor = random.Random(case.seed).choice([2, 10, 100])
    books.await_orders(2 * len(WAYS))
    books.write((case.bug.old, case.bug.new.replace("FACTOR", str(factor))))
    books.outrigger("upgrade", "--force", "--trial-time=1s")
    books.call("log_in")

    books.await_orders(2 * len(WAYS))
    if case.bug.shows_at_bank:
        until(lambda: not all(map(books.is_right, books.bank.requests)))


@pytest.mark.parametrize(
    "case", cases(), ids=lambda it: f"{it.bug.kind}, {it.bug.place}, {it.seed}"
)
def test_books_are_right_after_a_bad_deployment(
    case: Case, tmp_path: Path, counts: Counter[str]
) -> None:
    checklist = steps(*BAD_DEPLOYMENT)
    assert [number for number, commands in checklist.items() if not commands] == [6, 7]
    pause, *others = (it for number in range(1, 5) for it in checklist[number])
    [deployment], [*lists, check] = checklist[5], checklist[8]

    with naming_the_seed(), Bank(case.seed).running() as bank:
        books = BooksWithLogins(tmp_path, bank, case.seed)
        with books.running(case.nodes):
            with books.load():
                force_in(books, case)
                still_running = re.search(r"still run: (\d+)", type_in(books, pause))
                before_the_pause = len(bank.requests)

                # The customers go on while the operator reads the next line.
                for command in others:
                    books.await_orders(len(WAYS) if "rollback" in command else 1)
                    type_in(books, command.replace("NAMES", BILLING))

                books.write(CORRECTION)
                type_in(books, deployment)
                repair = Repair(books, case.bug)
                repair.correct_rows_and_payments()
                repair.begin_the_dropped_work_again()

            books.end_the_login()
            for command in lists:
                type_in(books, command)
            counts += check_the_books(books)
            until(lambda: passes(books, check))

        late = [it for it in bank.requests[before_the_pause:] if not books.is_right(it)]
        assert len(late) <= (int(still_running[1]) if still_running else 0), late
        assert repair.dropped["effects"], "the bad version has left nothing to drop"

    counts["bad versions"] += 1
    counts["effects that were maybe sent"] += len(repair.dropped["maybe_sent"])
    for kind in ["workflows", "effects", "timers"]:
        counts[f"dropped {kind}"] += len(repair.dropped[kind])


# --- After a restore -----------------------------------------------------------------------------


@contextlib.contextmanager
def archiving(books: Books, archive: Path) -> Iterator[None]:
    """Begins when the first backup has passed its restore test."""
    command = ["outrigger", f"--data={books.folder / 'data'}", "save", "--archive", archive]
    with subprocess.Popen([*command, f"--name={archive.name}"]) as saver:
        try:
            tried = rf"\nbackup +{archive.name}: .* ago"
            until(
                lambda: (
                    saver.poll() is not None or bool(re.search(tried, books.outrigger("status")))
                )
            )
            assert saver.poll() is None
            yield
        finally:
            saver.terminate()


def lose_a_cluster(books: Books, archive: Path) -> int:
    """Returns an entry at which work of each kind waited, and after which more orders came."""
    with books.running(), archiving(books, archive), books.load():
        books.await_orders(4 * len(WAYS))
        [moment] = books.column("SELECT entry FROM outrigger_position")

        books.await_orders(6 * len(WAYS))
        last = f'"invoice-{len(books.orders)}"'
        until(lambda: last in books.outrigger("log", "--archive", str(archive)))
    (books.folder / "data").rename(books.folder / "lost")
    return int(moment)


def settle_lost_commands(books: Books) -> Counter[str]:
    """Of the lost orders that the bank has seen, every other one is sent again."""
    with (books.folder / "later.csv").open() as file:
        later = {it["id"]: json.loads(it["args"] or "{}") for it in csv.DictReader(file)}
    kept = states(books)
    listed = {it["invoice"] for it in later.values() if it} - kept.keys()
    assert listed, "the list has no effect of a lost command"

    # The list lacks the last seconds.
    statement = books.bank.statement()
    again = sorted(listed | {it.invoice for it in statement} - kept.keys())[::2]
    for invoice in again:
        books.call("order", **books.orders[invoice]._asdict())

    books.orders = {it: books.orders[it] for it in [*kept, *again]}
    books.bank.refunded |= {
        it for it, is_paid in statement.items() if is_paid and it.invoice not in books.orders
    }
    return Counter({"restores": 1, "orders that were sent again": len(again)})


def test_books_are_right_after_a_restore(tmp_path: Path, counts: Counter[str]) -> None:
    checklist = steps(*RESTORE)
    assert [number for number, commands in checklist.items() if not commands] == [2, 4]
    seed = SEED if DRAWN_INPUTS else 1

    with naming_the_seed(), Bank(seed).running() as bank, contextlib.ExitStack() as stack:
        books = Books(tmp_path, bank, seed)
        moment = lose_a_cluster(books, tmp_path / "old-archive")
        before_the_restore = len(bank.requests)
        stack.enter_context(books.running(1, f"--load={tmp_path}/old-archive", f"--until={moment}"))

        # The bank drops ids that it knows, so no effect is dropped. There is no erasure to repeat.
        for number, commands in checklist.items():
            if number == 2:
                counts += settle_lost_commands(books)
                assert bank.requests[before_the_restore:] == []
            elif number == 4:
                if "old-archive" in books.outrigger("status"):
                    books.outrigger("save", "--forget", "old-archive")
                stack.enter_context(archiving(books, tmp_path / "new-archive"))
            elif number == 5:
                counts += check_the_books(books)
            for command in commands:
                # An archive in a directory has no note.
                type_in(books, command.replace("resume", "resume --old-cluster-is-off"))

        with (tmp_path / "later.csv").open() as file:
            done = {it["id"] for it in csv.DictReader(file) if it["state"] == "done"}
        assert done and not done & {it.id for it in bank.requests[before_the_restore:]}
