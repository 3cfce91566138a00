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
from collections.abc import Callable, Iterator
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
    "9c647e73/typescript": ["load"],
    "3e42bcf2/python": ["dev"],
    "3e42bcf2/crashed-tables": ["dev"],
    "a4231c1b/typescript-edition": ["node"],
    "11a38790/python-edition": ["load", "archive"],
}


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
def by_dev(site: Any, recording: Any) -> Iterator[None]:
    with site.dev(*recording.program):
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
    site.data = "loaded"
    source = site.root / f"data/node{recording.leader}"
    with site.dev(
        "--nodes=1", f"--port-base={site.port_base}", "--load", source, *recording.program
    ):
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


def check_answers(ask: Callable[[str], Any], recorded: dict[str, Any]) -> None:
    assert recorded
    for question, answer in recorded.items():
        assert as_recorded(ask(question), answer) == answer, question


def check_work_goes_on(site: Any, recording: Any, way: str) -> None:
    """Effects and workflows end as they did under their release, with the same ids. New commands run."""
    if recording.finished:
        if way == "load":
            site.control("effects", "resume")
        assert old_data.finish_work(site, recording) == recording.finished

    if recording.has_tables():
        site.call("order", **old_data.order_of("new"))
        stored = site.ask("sql \"SELECT due FROM orders WHERE item = 'new'\"")
        assert stored["rows"] == [["2030-01-01 12:00:00.250"]]
    elif recording.kind == "store":
        site.http("PUT /v1/kv/new", "value")
        assert site.http("GET /v1/kv/new") == "value"


@pytest.mark.parametrize(("name", "way"), [(it, way) for way in WAYS for it in cases([*SETS], way)])
def test_set_opens_with_the_answers_of_its_release(name: str, way: str) -> None:
    recording = SETS[name]
    with unpacked(name) as site, WAYS[way](site, recording):
        if site.breaks():
            site.skip_breaking_command()
        wait_until("the cluster answers", lambda: site.ask(next(iter(recording.answers))))
        check_answers(site.ask, recording.answers)

        if recording.names_edition or not recording.has_tables():
            check_work_goes_on(site, recording, way)

        # A node rebuilds what it takes for damaged, and would then pass all other checks.
        assert not list(site.root.glob("*/node*/machine/damaged"))


@pytest.mark.parametrize("name", cases([it for it in SETS if SETS[it].moments], "archive"))
def test_archive_has_the_answers_of_three_moments(name: str) -> None:
    recording = SETS[name]
    assert len(recording.moments) == 3
    # The sets have no copies of an executable.
    flags = recording.program if recording.kind == "executable" else []

    with unpacked(name) as site:
        for entry, answers in recording.moments.items():
            check_answers(lambda it, entry=entry: site.ask_archive(entry, it, *flags), answers)
