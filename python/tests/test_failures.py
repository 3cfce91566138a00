"""What becomes of an exception in a command: in its answer, in the log, and at the client."""

import builtins
import json
import re
import select
import subprocess
import sys
import traceback
from datetime import timedelta
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from outrigger._base.tracebacks import Tracebacks, traceback_of
from outrigger._functions.refusals import refusal

import outrigger

PROGRAM = """
from outrigger import App, Reader, Refused, Transaction

app = App("test", {"t": "CREATE TABLE t (v)"})

@app.command
def do(tx: Transaction, code: str) -> None:
    exec(code)

@app.query
def look(db: Reader, code: str) -> None:
    exec(code)

@app.effect
def hook(effect) -> None:
    raise OSError("down")

@app.effect
async def async_hook(effect) -> None:
    raise OSError("down")

app.run()
"""
MISSING, FULL, BUG = "import nowhere", "raise OSError(28, 'full')", "{}['key']"


class CommandFailed(outrigger.Refused):
    """A program can have had this name before the package."""


def call(code: str, **more: object) -> dict[str, object]:
    return {"op": "run", "kind": "command", "name": "do", "args": {"code": code}, **more}


def answer(directory: Path, *calls: dict[str, object]) -> tuple[list[Any], str]:
    """Returns the answers, and the log."""
    (directory / "app.py").write_text(PROGRAM)
    requests = "".join(json.dumps(it) + "\n" for it in calls)
    ended = subprocess.run([sys.executable, directory / "app.py"], input=requests, text=True,
                           capture_output=True, check=True)
    return [json.loads(line) for line in ended.stdout.splitlines()], ended.stderr


def run(directory: Path, level: int, *codes: str) -> tuple[list[str | None], str]:
    """Returns the kind of each error, and the log."""
    answers, log = answer(directory, *(call(it, level=level) for it in codes))
    assert all("error" in it for it in answers)
    return [it.get("kind") for it in answers], log


def test_program_blames_its_machine_only_where_a_command_runs_once(tmp_path: Path) -> None:
    assert run(tmp_path, 14, MISSING, FULL, BUG)[0] == ["machine", "machine", None]
    assert run(tmp_path, 8, MISSING, FULL, BUG)[0] == [None, None, None]


def test_burst_of_equal_exceptions_logs_one_traceback(tmp_path: Path) -> None:
    assert run(tmp_path, 8, *[BUG] * 20, MISSING)[1].count("Traceback") == 2


def test_traceback_is_logged_again_after_a_minute(capsys: pytest.CaptureFixture[str]) -> None:
    tracebacks = Tracebacks(iter([0, 1, 59, 60]).__next__)
    for key in "abcd":
        tracebacks.log(KeyError(key))
    assert capsys.readouterr().err.splitlines() == [
        "KeyError: 'a'", "KeyError: 'd'", "(and 2 more like it since the last one in this log)"]


@pytest.mark.parametrize(("code", "reason", "kind"), [
    ("refused-by-machine", "not applied: the program raised an exception: KeyError", outrigger.CommandFailed),
    ("refused-by-machine", "no room for writes: the writes of entry 7 do not fit", outrigger.Unavailable),
    ("refused-by-machine", "paused: ann has paused book", outrigger.Unavailable),
    ("refused-by-machine", '{"error": "CommandFailed", "detail": "its own"}', CommandFailed),
    ("denied", "paused: any text", outrigger.Refused),
    ("failed", "any text", outrigger.CommandFailed),
    *((code, "any text", outrigger.Unavailable) for code in ("no-room", "paused", "replaced")),
])
def test_client_tells_a_failure_from_a_refusal(code: str, reason: str, kind: type) -> None:
    assert type(refusal(code, reason, {})) is kind
    assert issubclass(kind, outrigger.Refused)


def test_traceback_has_the_frames_and_causes_of_the_program_and_each_own_message(tmp_path: Path) -> None:
    code = "try: {{}}[{0!r}]\nexcept KeyError as it: raise ValueError({0!r}) from it"
    first, second = (it["traceback"] for it in answer(tmp_path, *(call(code.format(it)) for it in ("one", "two")))[0])
    assert re.findall(r'File "(.*)"|^(\w+Error.*)', first, re.MULTILINE) == [
        ("<string>", ""), ("", "KeyError: 'one'"), (str(tmp_path / "app.py"), ""), ("<string>", ""), ("", "ValueError: one")]
    assert "    exec(code)\n" in first and "direct cause" in first
    assert second == first.replace("'one'", "'two'").replace(": one", ": two")


@pytest.mark.parametrize("op", ["perform", "begin"])
@pytest.mark.parametrize("name", ["hook", "async_hook"])
def test_traceback_of_an_effect_begins_in_the_effect(tmp_path: Path, op: str, name: str) -> None:
    (tmp_path / "app.py").write_text(PROGRAM)
    request = {"op": op, "effect": {"id": "1-0", "name": name, "time_ms": 0, "data": {}}}
    with subprocess.Popen([sys.executable, tmp_path / "app.py"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as it:
        print(json.dumps(request), file=it.stdin, flush=True)
        text = json.loads(it.stdout.readline())["traceback"]
    assert re.findall(r"line \d+, in (.*)", text) == [name] and text.endswith("OSError: down")


MUTE_PROGRAM = """
from dataclasses import dataclass
from outrigger import App, Refused

app = App("test", {})

class Mute(BASE):
    def __str__(self):
        BODY
    __repr__ = __str__

@dataclass
class Unreadable:
    def __post_init__(self):
        raise Mute("text")

def fail(_) -> None:
    raise Mute("text")

async def fail_async(_) -> None:
    raise Mute("text")

app.command(name="command")(lambda tx: fail(tx))
app.query(name="query")(lambda db: fail(db))
app.effect(fail)
app.effect(fail_async)

@app.effect
def unfit(effect, value: Unreadable) -> None: ...

@app.workflow
async def workflow(flow) -> None:
    fail(flow)

if __name__ == "__main__":
    app.run()
"""
UNREADABLE = {"value": {}}
MUTE_REQUESTS = [
    *({"op": op, "effect": {"id": "1-0", "name": name, "time_ms": 0, "data": data}}
      for op in ("begin", "perform") for name, data in {"fail_async": {}, "fail": {}, "unfit": UNREADABLE}.items()),
    *({"op": "run", "kind": kind, "name": name, "workflow": {"waits": [], "id": "1", "started_ms": 0}}
      for kind, name in {"command": "command", "step": "command", "query": "query", "workflow": "workflow"}.items()),
    {"op": "inspect", "kind": "effect", "name": "unfit", "args": UNREADABLE},
]


@pytest.mark.parametrize(("base", "body"), [
    ("Exception", "raise RuntimeError"), ("Exception", "raise SystemExit"), ("Refused", "return self.missing"), ("Refused", "return 7")])
def test_each_request_gets_its_answer_if_an_exception_has_no_text(tmp_path: Path, base: str, body: str) -> None:
    (tmp_path / "app.py").write_text(MUTE_PROGRAM.replace("BASE", base).replace("BODY", body))
    with subprocess.Popen([sys.executable, tmp_path / "app.py"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as program:
        for request in MUTE_REQUESTS:
            print(json.dumps({**request, "level": 14}), file=program.stdin, flush=True)
            assert select.select([program.stdout], [], [], 60)[0], request

            end = json.loads(program.stdout.readline())
            end.pop("traceback", None)
            assert "<exception str() failed>" in str(end), request
            assert ("refused" in str(end)) == (base == "Refused" and request["op"] != "inspect" and "kind': 'unfit" not in str(end))


def test_sandbox_raises_an_exception_that_has_no_text() -> None:
    program: dict[str, Any] = {"__name__": __name__}
    exec(MUTE_PROGRAM.replace("BASE", "Exception").replace("BODY", "raise RuntimeError"), program)  # noqa: S102
    command = program["app"].command(name="mute")(lambda tx: program["fail"](tx))
    with outrigger.Sandbox(program["app"]) as sandbox, pytest.raises(program["Mute"]):
        sandbox.call(command)


def test_timer_that_fires_before_a_failing_command_keeps_its_effect_in_a_sandbox() -> None:
    app = outrigger.App("test", {"t": "CREATE TABLE t (v)"})

    @app.effect
    def mail(effect: outrigger.Effect) -> None: ...

    @app.timer
    def remind(tx: outrigger.Transaction) -> None:
        tx.effect(mail)

    @app.command
    def plan(tx: outrigger.Transaction) -> None:
        tx.after(timedelta(), remind)

    @app.command
    def fail(tx: outrigger.Transaction) -> None:
        tx.sql("INSERT INTO t VALUES (1)")
        raise KeyError("a bug")

    with outrigger.Sandbox(app) as sandbox:
        sandbox.call(plan)
        assert sandbox.effects == []
        with pytest.raises(KeyError, match="a bug"):
            sandbox.call(fail)
        assert [it.name for it in sandbox.effects] == ["mail"]
        assert sandbox.sql("SELECT v FROM t") == []


def test_frames_of_a_place_are_formatted_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(traceback, "format_tb", format_tb := Mock(wraps=traceback.format_tb))
    for key in range(100):
        with pytest.raises(ValueError) as raised:
            try:
                {}[key]
            except KeyError:
                int("x")
        assert f"KeyError: {key}\n\nDuring handling" in traceback_of(raised.value)
    assert format_tb.call_count == 2


def test_odd_exception_has_a_traceback_of_limited_size() -> None:
    class Mute(Exception):
        def __str__(self) -> str:
            raise RuntimeError

    errors = [Mute(), *(ValueError("\ud800" * 99_999) for _ in range(2000))]
    for at, error in enumerate(errors):
        error.__cause__ = errors[at - 1]
    text = traceback_of(errors[0])
    assert len(text.encode()) < 17_000 and text.endswith("Mute: <exception str() failed>")


@pytest.mark.skipif(sys.version_info < (3, 11), reason="it has no groups of exceptions")
def test_traceback_shows_the_members_of_a_group() -> None:
    text = traceback_of(builtins.ExceptionGroup("tasks", [KeyError("a"), OSError("b")]))
    assert "| KeyError: 'a'" in text and "| OSError: b" in text


def test_traceback_is_logged_with_one_write(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stderr", stderr := Mock())
    tracebacks = Tracebacks(iter([0, 1, 60]).__next__)
    for _ in range(3):
        with pytest.raises(KeyError) as raised:
            {}["key"]
        tracebacks.log(raised.value)
    first, second = (it.args[0] for it in stderr.write.call_args_list)
    assert first.startswith("Traceback") and second.startswith(f"{first}(and 1 more")


def test_only_a_query_that_has_not_read_the_time_is_timeless(tmp_path: Path) -> None:
    codes = {"pass": True, "raise Refused('no')": True, "db.now": None, "raise Refused(db.now)": None, BUG: None}
    answers, _ = answer(tmp_path, *(call(it, kind="query", name="look") for it in codes), call("pass"))
    assert [it.get("timeless") for it in answers] == [*codes.values(), None]
