"""Each main method has an example in its docstring, and each example runs.

The examples of `App` together are a program, and the other examples use that program.
Needs `outrigger` on the path.
"""

import ast
import asyncio
import contextlib
import inspect
import re
import textwrap
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest
from support.cluster import dev

import outrigger
from outrigger import AppClient, AsyncAppClient, Effect, Sandbox

CLASSES = "App Reader Transaction Flow Step Effect Sandbox AppClient AsyncAppClient"
BASES = "Caller _Remote"
# An editor shows their own docstring, and not only those of their methods.
WITH_OWN_EXAMPLE = "App Step Effect Sandbox AppClient AsyncAppClient"
TABLE = """CREATE TABLE seats (
    seat INTEGER PRIMARY KEY, guest TEXT NOT NULL, paid INTEGER NOT NULL DEFAULT 0)"""
PROGRAM = """
from dataclasses import dataclass
from datetime import timedelta
from types import SimpleNamespace
from outrigger import *

payments = SimpleNamespace(charge=lambda seat, idempotency_key: "paid", statements=lambda: ["1"])

@dataclass
class Confirmed:
    by: str

{App}

@app.command
def hold(tx: Transaction, seat: int, guest: str) -> None:
    book(tx, seat, guest)
    tx.start(checkout, seat, id=f"checkout/{{seat}}")

@app.command
def confirm(tx: Transaction, seat: int) -> None:
    tx.send(f"checkout/{{seat}}", Confirmed("ann"))

{run}
"""
IN_A_QUERY = "@app.query\ndef example(db: Reader, seat: int, guest: str) -> None:"
IN_A_COMMAND = "@app.command\ndef example(tx: Transaction, seat: int, guest: str) -> None:"
IN_A_WORKFLOW = """
@app.command
def begin(tx: Transaction) -> None:
    tx.start(example, 7, "ann", id="example")

@app.workflow
async def example(flow: Flow, seat: int, guest: str) -> None:"""


def docstrings() -> Iterator[tuple[str, str]]:
    """Reads what an editor reads: a stub, if the module has one."""
    for file in sorted(Path(outrigger.__file__).parent.rglob("*.py")):
        stub = file.with_suffix(".pyi")
        for kind in ast.parse((stub if stub.exists() else file).read_text()).body:
            if isinstance(kind, ast.ClassDef) and kind.name in f"{CLASSES} {BASES}".split():
                if kind.name in WITH_OWN_EXAMPLE.split():
                    yield kind.name, ast.get_docstring(kind) or ""
                for it in kind.body:
                    if isinstance(it, (ast.FunctionDef, ast.AsyncFunctionDef)):
                        yield f"{kind.name}.{it.name}", ast.get_docstring(it) or ""


def example_in(docstring: str) -> str:
    found = re.search(r"```python\n(.*?)```", docstring, re.DOTALL)
    return found[1] if found else ""


# Of the overloads of a method, the last one has the docstring.
EXAMPLES = {name: example_in(text) for name, text in docstrings() if "._" not in name}


def of(*classes: str) -> list[str]:
    return [it for it in EXAMPLES if it.partition(".")[0] in classes]


def execute(name: str, scope: dict[str, Any]) -> None:
    code = compile(EXAMPLES[name], name, "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
    if inspect.iscoroutine(result := eval(code, scope)):
        asyncio.run(result)


@pytest.fixture(scope="module")
def file(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("cinema")
    (directory / "migrations").mkdir()
    (directory / "migrations/001_tables.sql").write_text(TABLE)
    functions = "\n".join(EXAMPLES[it] for it in of("App") if it != "App.run")
    (directory / "cinema.py").write_text(PROGRAM.format(App=functions, run=EXAMPLES["App.run"]))
    return directory / "cinema.py"


def load(file: Path, head: str = "", name: str = "") -> Any:
    """Returns the program, and in it the example with this name as the body of a function."""
    program = ModuleType("cinema")
    program.__file__ = str(file)
    text = f"{file.read_text()}\n{head}\n{textwrap.indent(EXAMPLES.get(name, ''), '    ')}"
    exec(text, vars(program))  # noqa: S102
    return program


@contextlib.contextmanager
def with_held_seat(program: Any) -> Iterator[Sandbox]:
    with Sandbox(program.app) as cinema:
        cinema.call(program.hold, 7, "ann")
        yield cinema


@pytest.fixture(scope="module")
def address(file: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with dev(tmp_path_factory.mktemp("node"), file) as (found, _):
        yield found


def test_each_main_method_has_an_example() -> None:
    assert [name for name, it in EXAMPLES.items() if not it] == []
    assert {it.partition(".")[0] for it in EXAMPLES} == set(f"{CLASSES} {BASES}".split())


def test_examples_of_app_are_a_program_that_sells_a_seat(file: Path) -> None:
    with with_held_seat(program := load(file)) as cinema:
        with pytest.raises(outrigger.Refused, match="seat 7 is taken"):
            cinema.call(program.book, 7, "bob")
        cinema.call(program.hold, 8, "bob")
        cinema.call(program.confirm, 7)
        (effect,) = cinema.effects
        cinema.finish(effect, program.charge(effect, **effect.data))
        cinema.advance(timedelta(minutes=15))
        assert [cinema.query(program.guest_of, it) for it in (7, 8)] == ["ann", None]
        cinema.call(program.book, 9, "eve")
        cinema.advance(timedelta(days=1))
        assert cinema.sql("SELECT * FROM seats") == []


def test_outcome_of_the_example_marks_the_seat_as_paid(file: Path) -> None:
    with with_held_seat(program := load(file, IN_A_COMMAND, "Transaction.effect")) as cinema:
        cinema.call(program.example, 7, "ann")
        cinema.finish(cinema.effects[0], "paid")
        assert cinema.sql("SELECT paid FROM seats") == [(1,)]


@pytest.mark.parametrize("name", of("Reader", "Transaction"))
def test_example_runs_in_a_query_or_a_command(file: Path, name: str) -> None:
    is_query = name in of("Reader")
    program = load(file, IN_A_QUERY if is_query else IN_A_COMMAND, name)
    with with_held_seat(program) as cinema:
        assert (cinema.query if is_query else cinema.call)(program.example, 7, "ann") is None


@pytest.mark.parametrize("name", of("Flow", "Step"))
def test_example_runs_in_a_workflow(file: Path, name: str) -> None:
    with with_held_seat(program := load(file, IN_A_WORKFLOW, name)) as cinema:
        cinema.call(program.begin)
        for effect in cinema.effects:
            cinema.finish(effect, "paid")
        cinema.advance(timedelta(days=30 if name == "Flow.again" else 3))
        end = ("running", 1) if name == "Flow.again" else ("done", 0)
        assert (found := cinema.workflow("example")) and (found.state, len(cinema.effects)) == end


@pytest.mark.parametrize("name", of("Effect", "Sandbox"))
def test_example_runs_in_a_test(file: Path, name: str) -> None:
    effect = Effect({"id": "1-0", "name": "charge", "time_ms": 0, "data": {}})
    given = {"effect": effect, "seat": 7, "next_version": load(file), "pytest": pytest}
    with with_held_seat(program := load(file)) as cinema:
        execute(name, {**vars(program), **given, "cinema": cinema})


@pytest.mark.parametrize("name", of("AppClient", "AsyncAppClient", *BASES.split()))
def test_example_runs_against_a_node(file: Path, address: str, name: str) -> None:
    kind: Any = AsyncAppClient if name in of("AsyncAppClient") else AppClient
    with contextlib.closing(kind(address, timeout=90)) as client:
        execute(name, {**vars(load(file)), "client": client, "asyncio": asyncio})
