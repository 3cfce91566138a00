"""Arguments and random numbers stay secret, on a real node. All of these cases were found from outside."""

import hashlib
import json
import random
import re
import shutil
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support.cluster import ROOT, dev
from support.judge_node import until

pytestmark = pytest.mark.first_python

SECRET = "zzsecret"
PROGRAM = """
from dataclasses import dataclass
from datetime import timedelta
from outrigger import App, Effect, Flow, Outcome, Refused, Transaction

app = App("site", migrations={"1": "CREATE TABLE unused (n INTEGER)"})

@dataclass
class Go:
    code: str

@dataclass
class Unread:
    code: str

@app.command
def draw(tx: Transaction) -> list[float]:
    return [tx.index, tx.random.random()]

@app.command
def echo(tx: Transaction, code: str) -> str:
    return code

@app.command
def crash(tx: Transaction, code: str) -> None:
    raise ValueError("a bug")

@app.timer
def needless(tx: Transaction, code: str) -> None:
    raise Refused("nothing to do")

@app.timer
def broken(tx: Transaction, code: str) -> None:
    raise ValueError("a bug")

@app.effect
def mail(effect: Effect, code: str) -> str:
    return code

@app.outcome(mail)
def mailed(tx: Transaction, outcome: Outcome[str], code: str) -> None:
    raise ValueError("a bug")

@app.effect(key=lambda code: "only")
def retried(effect: Effect, code: str) -> None:
    raise ValueError("a bug")

@app.effect(tries=1)
def given_up(effect: Effect, code: str) -> None:
    raise ValueError("a bug")

@app.workflow
async def ends(flow: Flow, code: str) -> str:
    return (await flow.receive(Go)).code

@app.workflow
async def fails(flow: Flow, code: str) -> None:
    await flow.call(crash, await flow.call(echo, code))

@app.command
def invite(tx: Transaction, code: str) -> None:
    for timer in needless, broken:
        tx.after(timedelta(0), timer, code)
    tx.after(timedelta(days=1), needless, code)
    for effect in mail, retried, given_up:
        tx.effect(effect, code)
    tx.start(fails, code, id="fails")
    tx.start(ends, code, id="ends")
    tx.send("ends", Go(code))
    tx.start(ends, code, id="waits")
    tx.send("waits", Unread(code))

app.run()
"""
IN_JAVASCRIPT = """
const { App } = require('outrigger');
const app = new App('site', { migrations: { 1: 'CREATE TABLE unused (n INTEGER)' } });
app.command('draw', (tx) => [tx.index, tx.random()]);
app.run();
"""
# Each of these shows the secret to an admin.
COMMANDS = [
    ["log"],
    ["top", "--output=json"],
    ["timers"],
    ["timers", "--output=json"],
    ["effects"],
    ["effects", "--output=json"],
    *(["workflows", "show", name] for name in ("ends", "fails", "waits")),
    *(
        ["sql", f"SELECT * FROM outrigger_{table}"]
        for table in ("work", "effects", "given_up", "workflows", "steps", "messages")
    ),
    ["sql", "SELECT args FROM outrigger_keys"],
    ["query", 'outrigger.sql {"sql": "SELECT min(args) FROM outrigger_work"}'],
]
ROUTES = ["/v1/log", "/v1/overview", "/v1/timers"]


class Site:
    """A node that logs all it can."""

    def __init__(self, directory: Path, address: str) -> None:
        self.directory, self.address = directory, address
        self.tokens = {role: self.run("token", role).strip() for role in ("read", "write", "admin")}

    def run(self, *words: str, role: str = "") -> str:
        token = [f"--token={self.tokens[role]}"] if role else []
        command = ["outrigger", f"--data={self.directory / 'data'}", *token, *words]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout

    def ask(self, path: str, role: str = "admin", body: Any = None, **headers: str) -> str:
        headers["Authorization"] = f"Bearer {self.tokens[role]}"
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://{self.address}{path}", data, headers)
        with urllib.request.urlopen(request) as answer:
            return str(answer.read().decode())

    def has_come_to_rest(self) -> bool:
        timers = json.loads(self.ask("/v1/timers"))
        has_given_up = "given_up" in self.run("sql", "SELECT name FROM outrigger_given_up")
        return timers["failed_count"] == 3 and bool(timers["refused"]) and has_given_up


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    directory = tmp_path_factory.mktemp("secrets")
    program = directory / "app.py"
    program.write_text(PROGRAM)
    flags = ["--raft-flags=--log=trace", "--state-machine-flags=--log=trace"]
    with dev(directory, program, 1, *flags) as (address, _):
        site = Site(directory, address)
        site.ask("/v1/call/invite", "write", {"code": SECRET}, **{"Idempotency-Key": "first"})
        with pytest.raises(urllib.error.HTTPError):
            site.ask("/v1/call/crash", "write", {"code": SECRET})
        until(site.has_come_to_rest)
        yield site


@pytest.mark.parametrize("words", COMMANDS, ids=" ".join)
def test_command_shows_arguments_and_results_only_to_an_admin(site: Site, words: list[str]) -> None:
    until(lambda: SECRET in site.run(*words, role="admin"))
    assert SECRET not in site.run(*words, role="read")


@pytest.mark.parametrize("path", ROUTES)
def test_page_shows_arguments_and_results_only_to_an_admin(site: Site, path: str) -> None:
    until(lambda: SECRET in site.ask(path))
    for role in ("read", "write"):
        assert SECRET not in site.ask(path, role)


def test_reader_still_sees_what_has_happened(site: Site) -> None:
    assert "invite (only an admin may read this)" in site.run("log", role="read")
    assert "retried" in site.run("effects", role="read")
    assert "Unread" in site.run("workflows", "show", "waits", role="read")
    assert "call echo" in site.run("workflows", "show", "fails", role="read")


def test_reader_sees_no_sql_of_an_operator(site: Site) -> None:
    site.run("sql", "--write", "DELETE FROM unused WHERE n = 4711081542")
    until(lambda: site.run("log", role="admin").count("4711081542") == 2)
    assert "an operator runs SQL" in site.run("log", role="read")
    assert "4711081542" not in site.run("log", role="read") + site.ask("/v1/log", "read")


def test_reader_gets_no_hash_that_would_confirm_a_guess(site: Site) -> None:
    count = "SELECT count(*) || ':' || count(args_hash) FROM outrigger_effect_keys"
    assert site.run("sql", count, role="admin").split()[-1] == "1:1"
    assert site.run("sql", count, role="read").split()[-1] == "1:0"


def test_reader_cannot_search_for_an_argument(site: Site) -> None:
    args = json.dumps({"code": SECRET}, separators=(",", ":"))
    count = f"SELECT count(*) FROM outrigger_workflows WHERE args = '{args}'"
    joined = f"SELECT count(*) FROM outrigger_workflows NATURAL JOIN (SELECT '{args}' AS args)"
    assert site.run("sql", count, role="admin").split()[-1] == "3"
    assert site.run("sql", count, role="read").split()[-1] == "0"
    assert site.run("log", f"--key={SECRET}", role="read") == ""

    unmarked = json.dumps({"of_reader": False, "sql": count})
    for words in (["sql", joined], ["query", f"outrigger.sql {unmarked}"]):
        assert "3" in site.run(*words, role="admin")
        with pytest.raises(subprocess.CalledProcessError):
            site.run(*words, role="read")


def test_no_log_line_and_no_warning_has_an_argument(site: Site) -> None:
    logs = "".join(file.read_text() for file in (site.directory / "data").glob("node1/log/*.log"))
    assert '"broken" has failed and is kept' in logs
    assert "the program has refused the timer" in logs
    assert SECRET not in logs

    until(lambda: "has failed and is kept" in site.run("status", "--all"))
    assert SECRET not in site.run("status", "--all") + site.ask("/v1/functions")


def cluster_of(site: Site) -> str:
    return str(json.loads(site.ask("/v1/status"))["cluster"])


def test_random_number_does_not_follow_from_the_entry(site: Site) -> None:
    index, number = json.loads(site.ask("/v1/call/draw", body={}))
    assert number != random.Random(f"{cluster_of(site)}/{index}/").random()


@pytest.mark.skipif(not shutil.which("node"), reason="tx.random in TypeScript: node is missing")
def test_random_number_of_typescript_does_not_follow_from_the_entry(tmp_path: Path) -> None:
    shutil.copytree(ROOT / "typescript/src", tmp_path / "node_modules/outrigger/src")
    shutil.copy(ROOT / "typescript/package.json", tmp_path / "node_modules/outrigger")
    program = tmp_path / "app.js"
    program.write_text(IN_JAVASCRIPT)

    with dev(tmp_path, program, interpreter="node") as (address, _):
        site = Site(tmp_path, address)
        index, number = json.loads(site.ask("/v1/call/draw", body={}))
        digest = hashlib.sha256(f"{cluster_of(site)}/{index}//0".encode()).digest()
    assert 0 <= number < 1
    assert number != int.from_bytes(digest[:6], "big") / 2**48


def test_both_versions_of_a_dry_run_draw_the_same_numbers(site: Site) -> None:
    """With other numbers in each run, the dry run would take this change for noise."""
    site.ask("/v1/call/draw", body={})
    changed = PROGRAM.replace("tx.random.random()", "tx.random.random() + 1")
    (site.directory / "app.py").write_text(changed)

    command = ["outrigger", f"--data={site.directory / 'data'}", "upgrade", "--dry-run"]
    report = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    old, new = (re.findall(rf",{whole}\.(\d{{9}})", report) for whole in (0, 1))
    assert old and old == new, report
