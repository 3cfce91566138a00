"""What becomes of an exception in a command: in its answer, in the log, and at the client."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from outrigger._client import refusal
from outrigger._tracebacks import Tracebacks

import outrigger

PROGRAM = """
from outrigger import App, Transaction

app = App("test", {"t": "CREATE TABLE t (v)"})

@app.command
def do(tx: Transaction, code: str) -> None:
    exec(code)

app.run()
"""
MISSING, FULL, BUG = "import nowhere", "raise OSError(28, 'full')", "{}['key']"


class CommandFailed(outrigger.Refused):
    """A program can have had this name before the package."""


def run(directory: Path, level: int, *codes: str) -> tuple[list[str | None], str]:
    """Returns the kind of each error, and the log."""
    (directory / "app.py").write_text(PROGRAM)
    command = {"op": "run", "kind": "command", "name": "do", "level": level}
    requests = "".join(json.dumps({**command, "args": {"code": it}}) + "\n" for it in codes)
    ended = subprocess.run([sys.executable, directory / "app.py"], input=requests, text=True,
                           capture_output=True, check=True)
    answers = [json.loads(line) for line in ended.stdout.splitlines()]
    assert all("error" in it for it in answers)
    return [it.get("kind") for it in answers], ended.stderr


def test_program_blames_its_machine_only_where_a_command_runs_once(tmp_path: Path) -> None:
    assert run(tmp_path, 9, MISSING, FULL, BUG)[0] == ["machine", "machine", None]
    assert run(tmp_path, 8, MISSING, FULL, BUG)[0] == [None, None, None]


def test_burst_of_equal_exceptions_logs_one_traceback(tmp_path: Path) -> None:
    assert run(tmp_path, 8, *[BUG] * 20, MISSING)[1].count("Traceback") == 2


def test_traceback_is_logged_again_after_a_minute(capsys: pytest.CaptureFixture[str]) -> None:
    tracebacks = Tracebacks(iter([0, 1, 59, 60]).__next__)
    for key in "abcd":
        tracebacks.log(KeyError(key))
    assert capsys.readouterr().err.splitlines() == [
        "KeyError: 'a'", "KeyError: 'd'", "(and 2 more like it since the last one in this log)"]


@pytest.mark.parametrize(("reason", "kind"), [
    ("not applied: the program raised an exception: KeyError", outrigger.CommandFailed),
    ("no token", outrigger.Refused),
    ("no room for writes: the writes of entry 7 do not fit", outrigger.Unavailable),
    ('{"error": "CommandFailed", "detail": "its own"}', CommandFailed),
])
def test_client_tells_a_failure_from_a_refusal(reason: str, kind: type) -> None:
    assert type(refusal(reason, {})) is kind
    assert issubclass(kind, outrigger.Refused)
