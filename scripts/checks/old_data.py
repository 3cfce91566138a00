"""What the recorder of the sets with programs shares with their test.

record-sets.py puts the same questions to a release that python/tests/test_old_data.py later puts to
the present code. outrigger/tests/releases/README.md describes the sets.
"""

import contextlib
import json
import os
import shlex
import shutil
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal

ROOT = Path(__file__).resolve().parents[2]
RELEASES = ROOT / "outrigger/tests/releases"
# The nodes of a set try these ports until they learn their new ones. No test listens there.
RECORDED_PORT_BASE = 27900
HTTP_PORT = 3
PORTS_PER_NODE = 10
PATIENCE_S = 90
# A set has each kind of data three times: in a snapshot, before an upgrade, and at the end of its log.
PARTS = ("snapshot", "middle", "log")
EVENTS = "sql 'SELECT item, event FROM events ORDER BY 1, 2'"
QUARANTINE = "outrigger quarantine"

Kind = Literal["store", "own state", "executable", "python", "typescript"]
# The answer to each question. A question is a line of HTTP with its body, or a command of `outrigger`.
Answers = dict[str, Any]


@dataclass
class Recording:
    """The file NAME.json: how to run a set, and what its release has answered."""

    kind: Kind
    # The flags that name the program.
    program: list[str] = field(default_factory=list)
    names_edition: bool = False
    nodes: int = 1
    # Only this node is certain to have all acknowledged writes.
    leader: int = 1
    switches: list[str] = field(default_factory=list)
    # The commands `tick` whose clients were still waiting at the crash.
    unanswered: list[str] = field(default_factory=list)
    answers: Answers = field(default_factory=dict)
    # The answers of `as-of`, by the entry of the archive.
    moments: dict[str, Answers] = field(default_factory=dict)
    # What `finish_work` has returned.
    finished: Answers = field(default_factory=dict)

    def has_tables(self) -> bool:
        return self.kind in ("python", "typescript")


class Failed(Exception):
    """A command or a request has failed."""


def wait_until(what: str, is_so: Callable[[], object]) -> None:
    """A failure counts as "not yet", and the last one is the cause of the timeout."""
    deadline = time.monotonic() + PATIENCE_S
    failure = None
    while time.monotonic() < deadline:
        try:
            if is_so():
                return
        except Failed as error:
            failure = error
        time.sleep(0.2)
    raise TimeoutError(f"expected that {what}") from failure


@dataclass
class Site:
    """A directory with a cluster in `data`, its `program`, its `archive`, and the `switches` of that program."""

    outrigger: Path
    root: Path
    port_base: int
    variables: dict[str, str] = field(default_factory=dict)
    # The directory by which commands find the cluster.
    data: str = "data"
    # The commands that the nodes may ask of an operator before they serve.
    steps: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        for name in ("program", "switches"):
            (self.root / name).mkdir(parents=True, exist_ok=True)

    def environment(self) -> dict[str, str]:
        switches = self.root / "switches"
        own = {"SWITCHES": str(switches), "RECEIPTS": str(switches / "receipts")}
        return os.environ | own | self.variables

    def switch_on(self, *names: str) -> None:
        for name in names:
            (self.root / "switches" / name).touch()
        if "break" in names:
            self.steps.append(QUARANTINE)

    def install_typescript(self, sources: Path) -> None:
        package = self.root / "program/node_modules/outrigger"
        shutil.rmtree(package, ignore_errors=True)
        shutil.copytree(sources / "typescript/src", package / "src")
        shutil.copy(sources / "typescript/package.json", package)

    def run(self, *words: str | Path, **variables: str) -> str:
        done = subprocess.run(
            [self.outrigger, *words],
            cwd=self.root / "program",
            env=self.environment() | variables,
            capture_output=True,
            text=True,
            timeout=2 * PATIENCE_S,
            check=False,
        )
        if done.returncode != 0:
            raise Failed(f"outrigger {words[0]}: {done.stdout}{done.stderr}")
        return done.stdout

    def control(self, verb: str, *words: str | Path, **variables: str) -> str:
        return self.run(verb, "--data", self.root / self.data, *words, **variables)

    @contextlib.contextmanager
    def in_background(self, *words: str | Path) -> Iterator[None]:
        with (
            (self.root / "background.log").open("a") as log,
            subprocess.Popen(
                [self.outrigger, *words],
                cwd=self.root / "program",
                env=self.environment(),
                stdout=log,
                stderr=log,
            ) as process,
        ):
            try:
                yield
            finally:
                process.terminate()

    @contextlib.contextmanager
    def dev(self, *flags: str | Path) -> Iterator[None]:
        try:
            try:
                self.control("dev", "--detach", *flags)
            except Failed as failure:
                # If the nodes wait for an operator, `dev` names the step and fails, but they run.
                if not any(step in str(failure) for step in self.steps):
                    raise
            yield
        finally:
            # It fails if the cluster has not started, or was killed.
            with contextlib.suppress(Failed):
                self.control("stop")

    def http(self, line: str, body: str = "", node: int = 1, **headers: str) -> str:
        method, path = line.split()
        port = self.port_base + PORTS_PER_NODE * (node - 1) + HTTP_PORT
        url = f"http://127.0.0.1:{port}{path}"
        request = urllib.request.Request(url, body.encode() or None, headers, method=method)
        without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with without_proxy.open(request, timeout=PATIENCE_S) as reply:
                return str(reply.read().decode())
        except urllib.error.HTTPError as error:
            raise Failed(f"{line}: {error.read().decode()}") from error
        except OSError as error:
            raise Failed(f"{line}: {error}") from error

    def call(self, command: str, **args: object) -> Any:
        return json.loads(self.http(f"POST /v1/call/{command}", json.dumps(args)))

    def status(self, node: int = 1) -> Any:
        return json.loads(self.http("GET /v1/status", node=node))

    def take_steps(self) -> None:
        """Takes each step that the first node names, until it has applied its whole log."""

        def has_applied_all() -> bool:
            status = self.status()
            for step in self.steps:
                if step in json.dumps(status):
                    entry = [str(status["poison_index"])] if step == QUARANTINE else []
                    self.control(*step.split()[1:], *entry)
                    return False
            is_attached = status["state_machine"] == "attached"
            return bool(is_attached and status["applied_index"] == status["last_index"])

        if self.steps:
            wait_until("the node has applied its log", has_applied_all)

    def ask(self, question: str) -> Any:
        words = shlex.split(question)
        if words[0] in ("GET", "POST"):
            return parsed(self.http(" ".join(words[:2]), body="".join(words[2:])))
        return parsed(self.control(*words, OUTRIGGER_OUTPUT="json"))

    def ask_archive(self, entry: str, question: str) -> Any:
        words = ["as-of", str(self.root / "archive"), entry, *shlex.split(question)]
        # An old version finds `node_modules` at its recorded path, which is gone, or above the scratch node.
        scratch = str(self.root / "program")
        return parsed(self.run(*words, OUTRIGGER_OUTPUT="json", TMPDIR=scratch))


def parsed(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        return text


def order_of(item: str) -> dict[str, str]:
    return {"item": item, "price": "0.10", "due": "2030-01-01T12:00:00.250Z"}


def finish_work(site: Site, recording: Recording) -> Answers:
    """Lets the waiting effects succeed, and the waiting workflows end. Returns what they have left."""
    receipts = site.root / "switches/receipts"
    receipts.mkdir()
    site.switch_on("mail")

    for workflow in recording.answers.get("workflows", {}).get("workflows", []):
        site.call("arrive", item=workflow["id"])
    if "workflows" in recording.answers:
        wait_until("the workflows end", lambda: "running" not in site.ask("workflows")["counts"])
    wait_until("the effects end", lambda: not site.ask("effects")["effects"])

    if not recording.has_tables():
        return {"receipts": {file.name: file.read_text() for file in sorted(receipts.iterdir())}}
    waiting = "sql 'SELECT count(*) FROM outrigger_work WHERE outcome IS NOT NULL'"
    wait_until("the outcomes have run", lambda: site.ask(waiting)["rows"] == [[0]])
    questions = [EVENTS, "GET /v1/query/due?item=snapshot"]
    return {question: site.ask(question) for question in questions}
