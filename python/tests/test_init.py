"""The project of `outrigger init`, used with the commands that it prints. Needs `outrigger` on the path."""

import contextlib
import importlib
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "scripts"))
harness = importlib.import_module("harness.run")


def shell(script: str, directory: Path) -> str:
    """Runs lines of bash, in which `python3` is the Python of these tests."""
    path = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
    ended = subprocess.run(["bash", "-ec", script], cwd=directory, env={**os.environ, "PATH": path},
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    assert ended.returncode == 0, ended.stdout
    return ended.stdout


def init(name: str, directory: Path) -> list[str]:
    """Returns the commands that `outrigger init` prints."""
    output = subprocess.check_output(["outrigger", "init", "--", name], cwd=directory, text=True)
    return [line.strip() for line in output.splitlines() if line.startswith("  ")]


@pytest.mark.parametrize("name", ["Ann's \"shop\" $1", "-2.0", "商店"])
def test_project_passes_its_tests_in_any_directory(name: str, tmp_path: Path) -> None:
    enter, test, *_ = init(name, tmp_path)
    assert "Ran 2 tests" in shell(f"{enter}\n{test}", tmp_path)


@pytest.mark.first_python
def test_project_runs_and_answers_the_printed_calls(tmp_path: Path) -> None:
    enter, _test, dev, add, notes = init("shop", tmp_path)
    with contextlib.ExitStack() as stack:
        data, port = f"--data={tmp_path / 'data'}", harness.reserve_ports(stack)
        stack.callback(subprocess.run, ["outrigger", "stop", data], check=False)
        dev = dev.replace(" -- ", f" --detach {data} --port-base={port} -- ")
        assert "warning" not in shell(f"{enter}\n{dev}", tmp_path)
        answers = [shell(f"{call.replace(':6003', f':{port + 3}')} --silent", tmp_path) for call in (add, notes)]
        note = {"id": 1, "text": "hello"}
        assert [json.loads(answer) for answer in answers] == [note, [note]]
