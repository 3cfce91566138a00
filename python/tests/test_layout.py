"""The modules of the package, and the one-file library that is made of some of them."""

import ast
import collections
import importlib
import importlib.metadata
import io
import pickle
import re
import runpy
import subprocess
import sys
import tokenize
import traceback
import typing
from pathlib import Path

import pytest
from outrigger._base.files import _Files

import outrigger

ROOT = Path(__file__).resolve().parents[2]
PACKAGE = ROOT / "python/outrigger"
LIBRARY = ROOT / "examples/python/outrigger.py"
MOST_LINES_OF_CODE = 600
# From the ground to the top.
LAYERS = (
    "_base _values _functions _workflows _client _program dbapi _sandbox _orm _dialect sqlalchemy "
    "alembic fastapi _own_state _helper __init__"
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
    assert imported_rooms(PACKAGE / "_orm/decimals.py") == {"_orm", "_values", "dbapi"}


def test_only_the_lists_of_names_import_the_room_for_own_state() -> None:
    files = list(PACKAGE.rglob("*.py"))
    importing = {room_of(file) for file in files if "_own_state" in imported_rooms(file)}
    assert importing == {"__init__", "_helper", "_own_state"}
    assert [file for file in files if "_helper" in imported_rooms(file)] == []


def test_one_file_library_is_current() -> None:
    generate = runpy.run_path(str(ROOT / "scripts/checks/one_file.py"))["generate"]
    assert LIBRARY.read_text() == generate(), "run scripts/checks/one_file.py"


def test_one_file_library_defines_each_name_once_and_needs_no_other_package() -> None:
    counts = collections.Counter(defined_names(LIBRARY))
    assert [name for name, count in counts.items() if count > 1] == []
    subprocess.run([sys.executable, "-I", "-S", LIBRARY], check=True)


def test_package_has_all_names_of_the_one_file_library() -> None:
    names, helper = defined_names(LIBRARY), importlib.import_module("outrigger._helper")
    assert [it for it in names if not hasattr(helper, it)] == []
    public = [it for it in names if it[0] != "_"]
    assert "Machine" in public and set(public) <= set(outrigger.__all__)
    assert all(getattr(helper, it) is getattr(outrigger, it) for it in public)


@pytest.mark.parametrize(
    "path", ["_helper.Refused", "_tables.NotFound", "_types.InvalidValue", "_money.FloatWarning"]
)
def test_pickle_of_an_earlier_release_loads(path: str) -> None:
    module, name = path.split(".")
    stored = f"coutrigger.{module}\n{name}\n(Vsold out\ntR.".encode()
    # In a process that has not imported the package yet.
    code = f"import pickle; print(repr(type(error := pickle.loads({stored!r}))), error)"
    shown = subprocess.check_output([sys.executable, "-c", code], text=True, cwd=PACKAGE.parent)
    assert shown == f"<class 'outrigger.{name}'> sold out\n"


@pytest.mark.parametrize("path", ["_app.App", "_client.AppClient", "_client.AsyncAppClient"])
def test_pickled_class_of_an_earlier_release_loads(path: str) -> None:
    module, name = path.split(".")
    assert pickle.loads(f"coutrigger.{module}\n{name}\n.".encode()) is getattr(outrigger, name)


@pytest.mark.parametrize("name", sorted(set(outrigger.__all__) - {"dropped", "named", "run"}))
def test_class_shows_its_public_name_and_keeps_its_annotations(name: str) -> None:
    kind = getattr(outrigger, name)
    assert repr(kind) == f"<class 'outrigger.{name}'>"
    assert pickle.loads(pickle.dumps(kind)) is kind
    assert set(typing.get_type_hints(kind)) >= set(getattr(kind, "__annotations__", ()))
    if issubclass(kind, Exception):
        assert traceback.format_exception_only(kind("why")) == [f"outrigger.{name}: why\n"]


def test_package_does_not_take_itself_for_the_package_of_a_program() -> None:
    assert "package" not in _Files(outrigger.Machine()).for_hello()


@pytest.mark.parametrize(
    ("head", "tag"),
    [
        (b"\x7fELF" + bytes(14) + b"\xb7\0", "manylinux_2_17_aarch64.musllinux_1_1_aarch64"),
        (
            b"\x7fELF" + bytes(14) + b">\0/lib64/ld-linux GLIBC_2.4 GLIBC_2.34",
            "manylinux_2_34_x86_64",
        ),
        (bytes.fromhex("cffaedfe0c000001"), "macosx_11_0_arm64"),
    ],
)
def test_wheel_has_every_module_and_the_tag_of_its_program(
    head: bytes, tag: str, tmp_path: Path
) -> None:
    script = Path(__file__).parents[2] / "packaging/wheel.py"
    (program := tmp_path / "program").write_bytes(head)
    subprocess.run([sys.executable, script, program, "1.0", tmp_path], check=True)
    code = "import sys; sys.path[0] = sys.argv[1]; import outrigger; print(outrigger.__file__)"
    [wheel] = tmp_path.glob("*.whl")
    found = subprocess.check_output([sys.executable, "-c", code, wheel], text=True)
    assert found.startswith(str(wheel))
    assert wheel.name == f"outrigger_db-1.0-py3-none-{tag}.whl"
    # It asks for the same libraries as the wheel that pip builds, and has its dialect.
    [installed] = importlib.metadata.distributions(path=[str(wheel)])
    project = (script.parents[1] / "pyproject.toml").read_text()
    needs = {it.split(";")[0] for it in installed.requires or ()}
    assert needs == set(re.findall(r'"([\w\[\]]+>=[\d.]+)"', project))
    [dialect] = installed.entry_points
    assert f'"{dialect.name}" = "{dialect.value}"' in project
