"""The modules of the package, and the one-file library that is made of some of them."""

import ast
import collections
import io
import runpy
import subprocess
import sys
import tokenize
from pathlib import Path

import outrigger

ROOT = Path(__file__).resolve().parents[2]
PACKAGE = ROOT / "python/outrigger"
LIBRARY = ROOT / "examples/python/outrigger.py"
MOST_LINES_OF_CODE = 600
# From the ground to the top.
LAYERS = (
    "_base _values _functions _workflows _client _program dbapi _sandbox _orm _dialect sqlalchemy "
    "alembic fastapi _own_state __init__"
)


def defined_names(file: Path) -> list[str]:
    names = []
    for node in ast.parse(file.read_text()).body:
        if isinstance(node, (ast.ClassDef, ast.FunctionDef)):
            names.append(node.name)
        elif isinstance(node, ast.Assign):
            names += map(ast.unparse, node.targets)
    return names


def imported_rooms(file: Path) -> set[str]:
    """Returns the rooms and modules at the top of the package, also those for types or within a function."""
    found = set()
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.ImportFrom) and node.level:
            folder = file.parents[node.level - 1].relative_to(PACKAGE).parts
            module = node.module.split(".") if node.module else []
            found |= {[*folder, *module, alias.name][0] for alias in node.names}
    return found


def room_of(file: Path) -> str:
    return file.relative_to(PACKAGE).parts[0].partition(".")[0]


def lines_of_code(text: str) -> int:
    """Comments, docstrings and empty lines do not count."""
    lines: set[int] = set()
    for token in tokenize.generate_tokens(io.StringIO(text).readline):
        if token.type != tokenize.COMMENT and token.string.strip():
            lines.update(range(token.start[0], token.end[0] + 1))

    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Expr) and isinstance(getattr(node.value, "value", None), str):
            lines -= set(range(node.lineno, (node.end_lineno or 0) + 1))
    return len(lines)


def test_no_file_outgrows_its_limit() -> None:
    lines = {file: lines_of_code(file.read_text()) for file in PACKAGE.rglob("*.py")}
    assert {file: count for file, count in lines.items() if count > MOST_LINES_OF_CODE} == {}


def test_only_code_counts_towards_the_limit() -> None:
    assert lines_of_code('"""Head.\n\nMore."""\n\n# Why.\nname = [  # What.\n    1,\n]\n') == 3


def test_no_room_imports_from_a_higher_one() -> None:
    height = LAYERS.split().index
    upward = [
        f"{file.relative_to(PACKAGE)} imports {room}"
        for file in PACKAGE.rglob("*.py*")
        if file.suffix != ".pyc"
        for room in imported_rooms(file)
        if height(room) > height(room_of(file))
    ]
    assert upward == []
    assert imported_rooms(PACKAGE / "_orm/guards.py") == {"_orm", "_values", "dbapi"}


def test_only_the_list_of_names_imports_the_room_for_own_state() -> None:
    files = list(PACKAGE.rglob("*.py"))
    importing = {room_of(file) for file in files if "_own_state" in imported_rooms(file)}
    assert importing == {"__init__", "_own_state"}


def test_one_file_library_is_current() -> None:
    generate = runpy.run_path(str(ROOT / "scripts/checks/one_file.py"))["generate"]
    assert LIBRARY.read_text() == generate(), "run scripts/checks/one_file.py"


def test_one_file_library_defines_each_name_once_and_needs_no_other_package() -> None:
    counts = collections.Counter(defined_names(LIBRARY))
    assert [name for name, count in counts.items() if count > 1] == []
    subprocess.run([sys.executable, "-I", "-S", LIBRARY], check=True)


def test_package_has_all_public_names_of_the_one_file_library() -> None:
    public = [it for it in defined_names(LIBRARY) if it[0] != "_"]
    assert "Machine" in public and set(public) <= set(outrigger.__all__)
