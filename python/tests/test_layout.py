"""The modules of the package, and the one-file library that is made of some of them."""

import ast
import collections
import importlib
import importlib.metadata
import pickle
import re
import runpy
import subprocess
import sys
import traceback
import typing
from pathlib import Path

import pytest
from outrigger._files import _Files

import outrigger

ROOT = Path(__file__).resolve().parents[1]
PACKAGE = ROOT / "python/outrigger"
LIBRARY = ROOT / "examples/python/outrigger.py"
MOST_LINES = 720


def defined_names(file: Path) -> list[str]:
    names = []
    for node in ast.parse(file.read_text()).body:
        if isinstance(node, (ast.ClassDef, ast.FunctionDef)):
            names.append(node.name)
        elif isinstance(node, ast.Assign):
            names += map(ast.unparse, node.targets)
    return names


def imported_words(file: Path) -> set[str]:
    nodes = ast.walk(ast.parse(file.read_text()))
    statements = [ast.unparse(it) for it in nodes if isinstance(it, (ast.Import, ast.ImportFrom))]
    return set(" ".join(statements).replace(".", " ").replace(",", " ").split())


def test_no_file_outgrows_its_limit() -> None:
    lines = {it: len(it.read_text().splitlines()) for it in PACKAGE.rglob("*.py")}
    assert {file: count for file, count in lines.items() if count > MOST_LINES} == {}


def test_only_the_lists_of_names_import_the_room_for_own_state() -> None:
    importing = {it.name for it in PACKAGE.glob("*.py*") if "_own_state" in imported_words(it)}
    assert importing == {"__init__.py", "_helper.py"}
    assert [it for it in PACKAGE.rglob("*.py") if "_helper" in imported_words(it)] == []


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


def test_pickle_of_an_earlier_release_loads() -> None:
    error = pickle.loads(b"coutrigger._helper\nRefused\n(Vsold out\ntR.")
    assert (type(error), str(error)) == (outrigger.Refused, "sold out")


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
    script = Path(__file__).parents[1] / "packaging/wheel.py"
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
    assert needs == set(re.findall(r'"(\w+>=[\d.]+)"', project))
    [dialect] = installed.entry_points
    assert f'"{dialect.name}" = "{dialect.value}"' in project
