"""The sets with programs, crashes and archives open, and give the answers that their release gave.

Their programs run under the present packages, as after `pip install -U`.
outrigger/tests/releases/README.md describes the sets. With `ALL_RELEASES=1`, each is opened in each way.
"""

import contextlib
import importlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from support.cluster import ROOT, harness

sys.path.append(str(ROOT / "scripts/checks"))
old_data = importlib.import_module("old_data")
wait_until = old_data.wait_until
pytestmark = pytest.mark.first_python

SETS = {
    f"{file.parent.name}/{file.stem}": old_data.Recording(**json.loads(file.read_text()))
    for file in sorted(old_data.RELEASES.glob("*/*.json"))
}
# The gate has each release and each way at least once. It does not build the examples in Rust.
OF_THE_GATE = {
    "9e7614db/crashed-store": ["dev"],
    "b8846d1d/own-state": ["load"],
    "cc7d8ecf/own-state": ["dev"],
    "9c647e73/python": ["load", "archive"],
    "9c647e73/typescript": ["load", "archive"],
    "3e42bcf2/python": ["dev"],
    "3e42bcf2/crashed-tables": ["dev"],
    "a4231c1b/typescript-edition": ["node"],
    "11a38790/python-edition": ["load", "archive"],
}

HOUR_S = 3600
# Below level 9, only a mark proves what a command has answered. A crash has taken the last marks of these sets, so
# another release asks before it runs those commands again.
UNMARKED = ["9c647e73/crashed-tables", "9c647e73/breaking-command"]
# The step of docs/reference/editions.md, for the two columns in which the program has stored times.
CONVERT_TIMES = "\n".join(
    f"UPDATE orders SET {it} = CASE WHEN {it} GLOB '*.000000*' THEN substr({it}, 1, 19) "
    f"WHEN {it} GLOB '*.???000*' THEN substr({it}, 1, 23) ELSE rtrim({it}, 'Z') END;"
    for it in ("due", "placed")
)


def cases(names: list[str], way: str) -> list[str]:
    if "ALL_RELEASES" in os.environ:
        return names
    return [name for name in names if way in OF_THE_GATE.get(name, [])]


@contextlib.contextmanager
def unpacked(name: str) -> Iterator[Any]:
    """Yields the site of a set, with free ports, and with the present packages or executable."""
    recording = SETS[name]
    outrigger = Path(shutil.which("outrigger") or "outrigger")
    if recording.kind == "typescript" and not shutil.which("node"):
        pytest.skip("the old data of TypeScript programs: Node.js is not installed")

    with contextlib.ExitStack() as stack:
        # pytest would keep its own directory, in which each node has reserved 100 MiB.
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        file = old_data.RELEASES / f"{name}.tar.xz"
        subprocess.run(["tar", "-xf", file], cwd=directory, check=True)
        site = old_data.Site(outrigger, directory, harness.reserve_ports(stack))
        move_ports(site)
        site.switch_on(*recording.switches)
        if recording.kind == "typescript":
            site.install_typescript(ROOT)
        if recording.kind == "executable":
            file = directory / "program" / recording.program[-1]
            file.symlink_to(outrigger.with_name(file.name))
            # The log names the old executable, of which the set has no copy that could run.
            site.steps.append("outrigger upgrade --recompute")
        if name in UNMARKED:
            site.steps.append("outrigger recompute")
        yield site


def move_ports(site: Any) -> None:
    """The nodes learn their new addresses by gossip."""
    old_digits = str(old_data.RECORDED_PORT_BASE // 100)
    new_digits = str(site.port_base // 100)
    for name, before in (("cluster.json", '"port_base": '), ("endpoints", ":"), ("port-base", "")):
        file = site.root / "data" / name
        if file.exists():
            file.write_text(file.read_text().replace(before + old_digits, before + new_digits))


# --- The ways to open a set -----------------------------------------------------------------------


@contextlib.contextmanager
def by_dev(site: Any, recording: Any, *flags: str) -> Iterator[None]:
    # `dev` waits this long for a switch that cannot go on, and then names the step.
    patience = ["--wait-s=20"] if site.steps and not recording.has_tables() else []
    with site.dev(*patience, *flags, *recording.program):
        yield


@contextlib.contextmanager
def by_node(site: Any, recording: Any) -> Iterator[None]:
    def start(node: int, *flags: str) -> None:
        directory = site.root / f"data/node{node}"
        # On its own machine, a node has its own copy. The first release had no key.
        with contextlib.suppress(FileNotFoundError):
            shutil.copy(site.root / "data/cluster.key", directory)
        port_base = site.port_base + old_data.PORTS_PER_NODE * (node - 1)
        words = ["node", directory, f"--port-base={port_base}", f"--name=node{node}", *flags]
        words.append("--raft-flags=--client-auth=remote")
        stack.enter_context(site.in_background(*words, *recording.program))

    site.data = "data/node1"
    with contextlib.ExitStack() as stack:
        start(1)
        # An earlier token would contain only the recorded addresses.
        address = f"127.0.0.1:{site.port_base + 4}"
        wait_until("the first node knows its address", lambda: address in site.control("members"))
        token = site.control("token", "join").splitlines()[0]
        for node in range(2, recording.nodes + 1):
            start(node, f"--join=127.0.0.1:{site.port_base}", f"--join-token={token}")
        yield


@contextlib.contextmanager
def by_load(site: Any, recording: Any) -> Iterator[None]:
    # A load runs the acknowledged commands of release 0.1.12 again, and this switch would break them, too.
    (site.root / "switches/break").unlink(missing_ok=True)
    site.data = "loaded"
    source = site.root / f"data/node{recording.leader}"
    with by_dev(site, recording, "--nodes=1", f"--port-base={site.port_base}", f"--load={source}"):
        yield


WAYS: dict[str, Callable[[Any, Any], contextlib.AbstractContextManager[None]]] = {
    "dev": by_dev,
    "node": by_node,
    "load": by_load,
}


# --- The checks -----------------------------------------------------------------------------------


def as_recorded(found: Any, recorded: Any) -> Any:
    """Leaves out the fields that the recording lacks, but never an item of a list."""
    if isinstance(found, dict) and isinstance(recorded, dict):
        return {name: as_recorded(found.get(name), recorded[name]) for name in recorded}
    if isinstance(found, list) and isinstance(recorded, list):
        return [*map(as_recorded, found, recorded), *found[len(recorded) :]]
    return found


def unsure_rows(recording: Any) -> list[list[str]]:
    """Returns the recorded rows that a running cluster may lack."""
    if not recording.has_tables():
        return []
    # An idempotency key lasts for a day, so only the moments of an archive must still have it.
    rows = next(iter(recording.answers.values()))["rows"]
    unsure = [row for row in rows if row[0] == "outrigger_keys"]
    unsure = [row for row in unsure if json.loads(row[1])[-1] / 1000 < time.time() + HOUR_S]
    # Tables without the edition refuse a command that has no result, which its release would have run.
    if not recording.names_edition:
        unsure += [["ticks", json.dumps([name])] for name in recording.unanswered]
    return unsure


def lines_of(answer: Any, unsure: Sequence[list[str]]) -> list[Any]:
    """Returns the rows of an answer, or its lines. pytest shows at which item two lists differ."""
    if isinstance(answer, dict) and "rows" in answer:
        return [row for row in answer["rows"] if row not in unsure]
    return json.dumps(answer, indent=1).splitlines()


def check_answers(
    ask: Callable[[str], Any], recorded: dict[str, Any], unsure: Sequence[list[str]] = ()
) -> None:
    assert recorded
    for question, answer in recorded.items():
        found = as_recorded(ask(question), answer)
        assert lines_of(found, unsure) == lines_of(answer, unsure), question[:80]


def check_loaded_moment(site: Any, recording: Any, entry: str) -> None:
    """Nothing proves what a timer of an own state does under another package, so `as-of` refuses to replay it."""
    site.data = f"moment-{entry}"
    site.steps = ["outrigger recompute"]
    source = [f"--load={site.root / 'archive'}", f"--until={entry}"]
    with by_dev(site, recording, "--nodes=1", f"--port-base={site.port_base}", *source):
        site.take_steps()
        check_answers(site.ask, recording.moments[entry])


def move_to_edition(site: Any, recording: Any, way: str) -> None:
    """Commands are refused, until a version names the edition and converts the stored times."""
    with pytest.raises(old_data.Failed, match="edition"):
        site.call("order", **old_data.order_of("early"))

    file = site.root / "program" / recording.program[-1]
    options = {"python": '"migrations", edition=2027', "typescript": "'migrations', edition: 2027"}
    named = options[recording.kind]
    code = file.read_text().replace(named.split(",")[0], named)
    # Release 0.1.12 had no column for amounts, and the edition refuses to guess.
    file.write_text(code.replace("price + ?", "decimal_add(price, ?)"))
    (site.root / "program/migrations/003_times.sql").write_text(CONVERT_TIMES)

    # The package of 0.1.12 has stored a field of a subclass, and the upgrade asks what becomes of it.
    if "hours" in json.dumps(recording.answers):
        with pytest.raises(old_data.Failed, match=r'@dropped\("hours"\)'):
            site.control("upgrade")
        dropped = '@outrigger.dropped("hours")\n@dataclass\nclass Letter'
        file.write_text(file.read_text().replace("@dataclass\nclass Letter", dropped))
    site.control("upgrade")

    # Each `node` stands for a machine, and the switch waits for all of them.
    for node in range(2, recording.nodes + 1) if way == "node" else ():
        site.run("upgrade", "--data", site.root / f"data/node{node}")


def check_work_goes_on(site: Any, recording: Any, way: str) -> None:
    """Effects and workflows end as they did under their release, with the same ids. New commands run."""
    if recording.finished:
        if way == "load":
            site.control("effects", "resume", "--old-cluster-is-off")
        assert old_data.finish_work(site, recording) == recording.finished

    if recording.has_tables():
        site.call("order", **old_data.order_of("new"))
        stored = site.ask("sql \"SELECT price, due FROM orders WHERE item = 'new'\"")
        assert stored["rows"] == [["0.30", "2030-01-01 12:00:00.250"]]
    elif recording.kind == "store":
        site.http("PUT /v1/kv/new", "value")
        assert site.http("GET /v1/kv/new") == "value"


@pytest.mark.parametrize(("name", "way"), [(it, way) for way in WAYS for it in cases([*SETS], way)])
def test_set_opens_with_the_answers_of_its_release(name: str, way: str) -> None:
    recording = SETS[name]
    with unpacked(name) as site, WAYS[way](site, recording):
        site.take_steps()
        # A new leader answers SQL a moment before it has listed the effects.
        wait_until("the cluster answers", lambda: None not in map(site.ask, recording.answers))
        check_answers(site.ask, recording.answers, unsure_rows(recording))

        if recording.has_tables() and not recording.names_edition:
            move_to_edition(site, recording, way)
        check_work_goes_on(site, recording, way)

        # A node rebuilds what it takes for damaged, and would then pass all other checks.
        assert not list(site.root.glob("*/node*/machine/damaged"))


@pytest.mark.parametrize("name", cases([it for it in SETS if SETS[it].moments], "archive"))
def test_archive_has_the_answers_of_three_moments(name: str) -> None:
    recording = SETS[name]
    assert len(recording.moments) == 3

    with unpacked(name) as site:
        for entry, answers in recording.moments.items():
            if recording.kind == "own state":
                check_loaded_moment(site, recording, entry)
            else:
                check_answers(partial(site.ask_archive, entry), answers)


def test_moment_of_an_earlier_level_is_read_without_firing_its_timers() -> None:
    """A scratch node that raised its level would get an entry with the present time."""
    with unpacked("3e42bcf2/python") as site:
        log = site.run("log", "--archive", site.root / "archive").splitlines()
        order = next(line for line in log if 'order {"item": "middle"' in line)
        counts = "SELECT (SELECT count(*) FROM orders), count(*) FROM events WHERE item = 'middle'"
        assert site.ask_archive(order.split()[0], f'sql "{counts}"')["rows"] == [[2, 0]]
