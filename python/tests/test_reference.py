"""The reference for Python has each public name of the package with its real signature, and no other name.

A page declares a name in a block "python signature", or in a row of a table that begins with `class`.
"""

import ast
import dataclasses
import functools
import importlib
import inspect
import re
import runpy
from collections.abc import Iterator
from datetime import datetime, timezone
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

import outrigger

DOCS = Path(__file__).resolve().parents[2] / "docs"
# All pages as one, in the order of the contents, because an example builds on the earlier ones.
PAGE = "\n".join((DOCS / it).read_text() for it in re.findall(r"\(((?:reference|own-state)/python[\w-]*\.md)\)",
                                                            (DOCS / "SUMMARY.md").read_text()))
MODULES = sorted(it.stem for it in Path(outrigger.__file__).parent.glob("[!_]*.py"))
# Only the package creates these objects, so their constructors are not public.
GIVEN = {"Reader", "Transaction", "Effect", "Flow", "Step", "Entry",
         "dbapi.Connection", "dbapi.SandboxConnection", "dbapi.Cursor"}
# Programs of earlier releases can still import these names.
OBSOLETE = {"FloatWarning"}
PROTOCOLS = {"__await__", "__enter__", "__exit__", "__getitem__", "__iter__"}
# The code does not annotate each attribute. The page may then name any type.
UNTYPED = "attribute"


def signature(function: Any, is_method: bool = False) -> str:
    found = inspect.signature(function)
    found = found.replace(parameters=[*found.parameters.values()][is_method:])
    return ("async " if inspect.iscoroutinefunction(function) else "") + str(found)


def public_names(module: ModuleType) -> list[str]:
    if hasattr(module, "__all__"):
        return [name for name in module.__all__ if name not in OBSOLETE]
    imported = {alias.asname or alias.name for node in ast.parse(inspect.getsource(module)).body
                if isinstance(node, (ast.Import, ast.ImportFrom)) for alias in node.names}
    return [name for name in vars(module) if name[0] != "_" and name not in imported]


@functools.cache
def class_definitions() -> dict[str, ast.ClassDef]:
    """`inspect.getsource` would look for a public class in `__init__.py`, because the class names that module."""
    files = Path(outrigger.__file__).parent.rglob("*.py")
    return {it.name: it for file in files if file.stem not in MODULES
            for it in ast.parse(file.read_text()).body if isinstance(it, ast.ClassDef)}


def members(kind: type) -> Iterator[tuple[str, str]]:
    """Yields what a class defines itself, whether public or not."""
    is_renamed = kind.__module__ == "outrigger"
    for node in ast.walk(class_definitions()[kind.__name__] if is_renamed else ast.parse(inspect.getsource(kind))):
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store) and ast.unparse(node.value) == "self":
            yield node.attr, UNTYPED
    for name, it in vars(kind).items():
        if isinstance(it, (property, functools.cached_property)):
            getter: Any = it.fget if isinstance(it, property) else it.func
            annotation = inspect.get_annotations(getter).get("return")
            yield name, f"attribute: {annotation}" if annotation else UNTYPED
        else:
            yield name, signature(it, is_method=True) if inspect.isfunction(it) else UNTYPED
    for name, it in inspect.get_annotations(kind).items():
        yield name, f"attribute: {getattr(it, '__forward_arg__', it)}"


def describe_class(name: str, kind: type, exported: list[Any]) -> Iterator[tuple[str, str]]:
    is_error = issubclass(kind, BaseException)
    bases = [it for it in kind.__bases__ if is_error or it in exported]
    yield f"class {name}", ", ".join(it.__name__ for it in bases)
    # The members of a private base class count as those of the public class.
    for owner in reversed(kind.__mro__):
        if owner.__module__.startswith("outrigger") and not any(issubclass(it, owner) for it in bases):
            for member, text in members(owner):
                if member[0] != "_" or member in PROTOCOLS:
                    yield f"{name}.{member}", text
                elif member == "__init__" and name not in GIVEN and not dataclasses.is_dataclass(kind):
                    yield name, text.removesuffix(" -> 'None'")


@functools.cache
def in_the_code(module: ModuleType) -> dict[str, str]:
    prefix = "" if module is outrigger else module.__name__.removeprefix("outrigger.") + "."
    values = {prefix + name: getattr(module, name) for name in public_names(module)}
    found: dict[str, str] = {}
    for name, value in values.items():
        if inspect.isfunction(value):
            found[name] = signature(value)
        elif inspect.isclass(value) and value.__module__.startswith("outrigger"):
            found.update(describe_class(name, value, [*values.values()]))
        else:
            found[name] = f"= {value!r}"
    return found


def read_declaration(text: str) -> tuple[str, str]:
    scope: dict[str, Any] = {"datetime": datetime, "timezone": timezone}
    if found := re.fullmatch(r"(class [\w.]+)(?:\((.*)\))?", text):
        return found[1], found[2] or ""
    if found := re.fullmatch(r"([\w.]+): (.+)", text):
        return found[1], f"attribute: {found[2]}"
    if found := re.fullmatch(r"([\w.]+) = (.+)", text):
        exec(f"from collections.abc import *\nfrom datetime import *\nfrom typing import Any\nit = {found[2]}", scope)  # noqa: S102
        return found[1], f"= {scope['it']!r}"
    found = re.fullmatch(r"(async )?([\w.]+)(\(.*)", text, re.DOTALL)
    assert found, f"this is no declaration: {text}"
    exec(f"from __future__ import annotations\n{found[1] or ''}def it{found[3]}: ...", scope)  # noqa: S102
    return found[2], signature(scope["it"])


def on_the_page(page: str, module: str) -> dict[str, str]:
    texts = re.findall(r"^\| `(class .*?)`", page, re.MULTILINE)
    for block in re.findall(r"```python signature\n(.*?)\n```", page, re.DOTALL):
        texts += re.split(r"\n+(?=\w)", block)
    found: dict[str, str] = {}
    for name, text in map(read_declaration, texts):
        assert name not in found, f"the page declares {name} twice"
        first = name.removeprefix("class ").split(".")[0]
        if module == (first if first in MODULES else ""):
            found[name] = text
    return found


def differences(page: str, module: str = "") -> list[str]:
    code = in_the_code(importlib.import_module(f"outrigger.{module}") if module else outrigger)
    told = on_the_page(page, module)
    return [f"{name}: the code has {code.get(name)!r}, and the page has {told.get(name)!r}"
            for name in sorted({*code, *told})
            if code.get(name) != told.get(name)
            and not (code.get(name) == UNTYPED and told.get(name, "").startswith(UNTYPED))]


@pytest.mark.parametrize("module", ["", *MODULES])
def test_page_has_the_real_signatures(module: str) -> None:
    if module in ("sqlalchemy", "alembic"):
        pytest.importorskip(module)
    assert differences(PAGE, module) == []


@pytest.mark.parametrize(("old", "new", "name"), [
    ("Sandbox.close() -> None\n", "", "Sandbox.close"),
    ("Sandbox.close() -> None\n", "Sandbox.close() -> None\nSandbox.open() -> None\n", "Sandbox.open"),
    ("Transaction.index: int\n", "", "Transaction.index"),
    ("Reader.now: datetime", "Reader.now: int", "Reader.now"),
    ("every(cron: str,", "every(when: str,", "App.every"),
    ("zone: str = 'UTC'", "zone: str = 'GMT'", "App.every"),
    ("zone: str = 'UTC', *,", "*, zone: str = 'UTC',", "App.every"),
    ("async AsyncAppClient.call", "AsyncAppClient.call", "AsyncAppClient.call"),
    ("class NotFound(Refused)", "class NotFound(Exception)", "class NotFound"),
])
def test_wrong_page_is_noticed(old: str, new: str, name: str) -> None:
    added = set(differences(PAGE.replace(old, new))) - set(differences(PAGE))
    assert [it.split(":")[0] for it in added] == [name]


def test_examples_of_the_page_pass_their_test(tmp_path: Path) -> None:
    (file := tmp_path / "seats.py").write_text("\n".join(re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)))
    runpy.run_path(str(file))["test_a_paid_seat_stays"]()
