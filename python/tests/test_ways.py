"""Runs every code block on an author's way through the manual. Needs `outrigger` on the path, and curl.

A page either begins a project with `outrigger init`, or continues the project of the latest page that does. It then gets
that project's files, and a running node if it has commands for a shell. Its blocks are taken in order:

- A block whose first line is a comment with a file's name is that file.
- Another block of Python is added to the latest file of tests if it has a test, and otherwise to app.py. Its definitions
  replace those of the same name.
- Each line of `sh`, and each `$` line of `console`, must succeed. Output is compared if the page shows some, where `…`
  stands for any text.

Each state of app.py must start in a sandbox, and at the end of the page all tests must pass.
"""

import ast
import builtins
import contextlib
import importlib
import os
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "scripts"))
harness, manual = map(importlib.import_module, ("harness.run", "manual"))

pytestmark = pytest.mark.first_python

INSTALL = "start/install"
PAGES = [
    it for it in (*manual.AUTHOR.split(), "write/cancel", "write/workflow-changes") if it != INSTALL
]
PAGES.insert(1, "index")  # Its example belongs to the tutorial's project.
# The blocks of INSTALL need a registry or Docker: the words of a block, the script that runs it, and its words there.
ELSEWHERE = [
    (
        "pip install --no-index --no-deps --find-links PACKAGES outrigger-db",
        "scripts/scenarios/packages.sh",
        '--no-index --no-deps --find-links "$packages" outrigger-db',
    ),
    (
        "npm install --global ./PACKAGES/outrigger-*.tgz",
        "scripts/scenarios/packages.sh",
        'npm install --global ./"$packages"/outrigger-*.tgz',
    ),
    (
        'docker run --rm -it -v "$PWD":/app',
        "scripts/scenarios/images.sh",
        'docker run --detach --volume "$project:/app"',
    ),
]
MAIN = 'if __name__ == "__main__":'
# What these commands show can lag behind, and they change nothing. So they are repeated until it fits.
READS = r"outrigger (effects$|timers$|sql 'SELECT)|curl .*/v1/query/"
PATIENCE_S = 120

Block = tuple[str, str]


def blocks(page: str) -> list[Block]:
    text = (manual.DOCS / f"{page}.md").read_text()
    found = re.findall(r"(?ms)^```(\w*)\n(.*?)^```$", text)
    assert len(re.findall("```|~~~", text)) == 2 * len(found), (
        "a block is indented, or has another fence"
    )
    return found


def commands(language: str, text: str) -> list[tuple[str, str]]:
    """Returns each command with the output that the page shows."""
    if language == "sh":
        return [(line, "") for line in text.splitlines()]
    before, *parts = re.split(r"(?m)^\$ ", text)
    assert not before, "output without a command"
    return [(line, shown) for line, _, shown in (it.partition("\n") for it in parts)]


def fits(shown: str, output: str) -> bool:
    pattern = ".*".join(re.escape(it.strip()) for it in " ".join(shown.split()).split("…"))
    return not shown or bool(re.fullmatch(pattern, " ".join(output.split())))


def added(program: str, more: str) -> str:
    def definitions(text: str) -> list[ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef]:
        return [
            it
            for it in ast.parse(text).body
            if isinstance(it, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef)
        ]

    lines, names = program.splitlines(keepends=True), {it.name for it in definitions(more)}
    for old in reversed(definitions(program)):
        if old.name in names:
            del lines[min(it.lineno for it in (old, *old.decorator_list)) - 1 : old.end_lineno]
    start, main, end = "".join(lines).partition(MAIN)
    return f"{start}\n{more}\n{main}{end}"


def undefined(program: str) -> set[str]:
    """A sandbox runs no effect, so it would not notice a name that an effect lacks."""
    nodes = list(ast.walk(ast.parse(program)))
    used = {it.id for it in nodes if isinstance(it, ast.Name) and isinstance(it.ctx, ast.Load)}
    bound = {it.id for it in nodes if isinstance(it, ast.Name) and isinstance(it.ctx, ast.Store)}
    named = {
        name.partition(".")[0]
        for it in nodes
        for field in ("name", "asname", "arg")
        if (name := getattr(it, field, None))
    }
    return used - bound - named - set(dir(builtins))


class Reader:
    """Does what a page says, with ports and a cluster of its own."""

    def __init__(self, directory: Path, port: int) -> None:
        self.directory, self.port, self.data = directory, port, f"--data={directory / 'data'}"
        self.tests, self.scripts_not_run = "test_app.py", set[str]()

    def with_own_ports(self, text: str) -> str:
        """The nodes are at 6000 and above, and the tutorial's mail server at 8025."""
        return re.sub(
            r"(?<=127\.0\.0\.1:)\d+",
            lambda it: str(self.port + {6003: 3, 6013: 13, 6023: 23, 8025: 90}[int(it[0])]),
            text,
        )

    def shell(self, line: str) -> str:
        line = re.sub(
            r"^curl ", "curl --silent --show-error --noproxy '*' ", self.with_own_ports(line)
        )
        line = re.sub(
            r"\boutrigger (?!dev|init|check)", f"outrigger {shlex.quote(self.data)} ", line
        )
        line = line.replace(
            "outrigger dev ", f"outrigger dev {shlex.quote(self.data)} --port-base={self.port} "
        )
        path = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
        variables = {
            **os.environ,
            "PATH": path,
            "PYTEST_ADDOPTS": "",
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        }
        ended = subprocess.run(
            ["bash", "-ec", line],
            cwd=self.directory,
            env=variables,
            capture_output=True,
            text=True,
            timeout=PATIENCE_S,
            check=False,
        )
        assert ended.returncode == 0, f"$ {line}\n{ended.stdout}{ended.stderr}"
        return ended.stdout

    def type(self, line: str, shown: str = "") -> None:
        if line.startswith("cd "):
            self.directory /= line[3:]
            return
        self.scripts_not_run -= {*line.split()}
        deadline = time.monotonic() + PATIENCE_S
        while not fits(shown, output := self.shell(line)):
            assert re.match(READS, line) and time.monotonic() < deadline, (
                f"$ {line}\n{output}\nThe page shows:\n{shown}"
            )
            time.sleep(0.05)

    def write(self, language: str, text: str) -> str:
        """Returns the name of the file."""
        text = self.with_own_ports(text)
        if named := re.match(r"(?:#|--) (migrations/\w+\.sql|\w+\.py)\n", text):
            name = named[1]
        else:
            assert language == "python", f"nothing runs this block:\n{text}"
            name = self.tests if "def test_" in text else "app.py"
            text = added((self.directory / name).read_text(), text)
        (self.directory / name).write_text(text)
        assert language == "sql" or not undefined(text)
        if name.startswith("test_"):
            self.tests = name
        elif language == "python" and name != "app.py":
            self.scripts_not_run.add(name)
        return name

    def follow(self, page: list[Block]) -> None:
        written = set[str]()
        for language, text in page:
            if language in ("sh", "console"):
                for line, shown in commands(language, text):
                    self.type(line, shown)
                continue
            written.add(name := self.write(language, text))
            if name == "app.py":
                self.shell("python3 -c 'import app, outrigger; outrigger.Sandbox(app.app).close()'")
        assert not self.scripts_not_run
        if written:
            self.shell("python3 -m pytest -q")

    def take_project(self, page: list[Block]) -> None:
        for line, _ in commands(*page[0]):
            self.type(line)
        for language, text in page:
            if language in ("python", "sql"):
                self.write(language, text)


@pytest.fixture
def reader(tmp_path: Path) -> Iterator[Reader]:
    with contextlib.ExitStack() as stack:
        reader = Reader(tmp_path, harness.reserve_ports(stack))
        stack.callback(
            subprocess.run, ["outrigger", "stop", reader.data], capture_output=True, check=False
        )
        yield reader


@pytest.mark.parametrize("page", PAGES)
def test_page_works_as_it_is_printed(page: str, reader: Reader) -> None:
    start = next(
        it for it in PAGES[PAGES.index(page) :: -1] if "outrigger init" in blocks(it)[0][1]
    )
    if start != page:
        reader.take_project(blocks(start))
        if any(language in ("sh", "console") for language, _ in blocks(page)):
            reader.type("outrigger dev --detach --nodes 1 -- python3 app.py")
    reader.follow(blocks(page))


def test_scripts_run_the_blocks_that_install() -> None:
    for (_, block), (words, script, words_there) in zip(blocks(INSTALL), ELSEWHERE, strict=True):
        assert words in block
        assert words_there in (ROOT / script).read_text()


@pytest.mark.parametrize(
    "block",
    [
        ("text", "hello\n"),
        ("sql", "SELECT 1;\n"),
        ("python", "# forgotten.py\n"),
        ("python", "# test_app.py\nbank.charge()\n"),
        ("sh", "false\n"),
        ("console", "hello\n"),
        ("console", "$ echo hello\nhello, …\n"),
    ],
)
def test_block_that_is_wrong_or_not_run_fails(block: Block, tmp_path: Path) -> None:
    with pytest.raises(AssertionError):
        Reader(tmp_path, 0).follow([block])
