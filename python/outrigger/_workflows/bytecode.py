"""Reads the code of a workflow before it runs. It needs no source, and sees only what the function names itself."""

from __future__ import annotations

import dis
import importlib
import inspect
import itertools
import os
import random
import sys
from collections.abc import Callable, Iterator
from datetime import date
from types import BuiltinFunctionType, CodeType, FunctionType, MethodType, ModuleType
from typing import Any

from .traps import NO_STEP

_LUCK = "it gives another value at each replay. Get the value from a command, with flow.call"
_CLOCK = "it gives another time at each replay. Write flow.now, or flow.sleep to wait"
_CLOCKS = ("time", "time_ns", "monotonic", "monotonic_ns", "perf_counter", "perf_counter_ns", "sleep")
# By the module of a function: its names, or None for all names, and the reason.
_FORBIDDEN: dict[str, tuple[tuple[str, ...] | None, str]] = {
    "random": (None, _LUCK), "secrets": (None, _LUCK), "uuid": (("uuid1", "uuid4", "uuid6", "uuid7"), _LUCK),
    "os": (("urandom",), _LUCK), "time": (_CLOCKS, _CLOCK), "datetime": (("now", "utcnow", "today"), _CLOCK),
    "asyncio": (None, NO_STEP)}
_MODULES = {"posix": "os", "_asyncio": "asyncio"}
_ATTRIBUTES = ("LOAD_ATTR", "LOAD_METHOD")


def changes(function: Callable[..., Any]) -> list[str]:
    """Returns the constants that the function gives to a method `changed`."""
    found = [it for _, _, it in _instructions(inspect.unwrap(function).__code__)]
    return sorted({name.argval for method, name in itertools.pairwise(found)
                   if method.opname in _ATTRIBUTES and method.argval == "changed"
                   and name.opname == "LOAD_CONST" and isinstance(name.argval, str)})


def flaws(function: Callable[..., Any]) -> list[str]:
    """Returns a text for each function that a replay cannot repeat."""
    found: dict[str, str] = {}
    for place, value in _named(inspect.unwrap(function)):
        module, name = _origin(value)
        names, reason = _FORBIDDEN.get(module, ((), ""))
        if names is None or name in names:
            found.setdefault(name, f"workflow {function.__name__} at {place} calls {module}.{name}, but {reason}")
    return [*found.values()]


def _instructions(code: CodeType) -> Iterator[tuple[CodeType, int, dis.Instruction]]:
    """Yields each instruction with its line, also those of nested functions."""
    lines, line = dict(dis.findlinestarts(code)), code.co_firstlineno
    for it in dis.get_instructions(code):
        line = lines.get(it.offset) or line
        if it.opname != "EXTENDED_ARG":
            yield code, line, it
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            yield from _instructions(inner)


def _named(function: Any) -> Iterator[tuple[str, object]]:
    """Yields what the code names through globals, closures and its own imports."""
    local: dict[str, object] = {}
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or ()):
        try:
            local[name] = cell.cell_contents
        except ValueError:  # It has no value yet.
            continue
    value: object = None
    imported: object = None
    for code, line, it in _instructions(function.__code__):
        # From Python 3.13 on, one instruction can have two variables.
        names: Any = it.argval if isinstance(it.argval, tuple) and "FAST" in it.opname else (it.argval,)
        if it.opname.startswith(("STORE_FAST", "STORE_DEREF")):
            local[names[0]] = value
        if it.opname == "LOAD_GLOBAL":
            value = function.__globals__.get(it.argval)
        elif "LOAD_FAST" in it.opname or it.opname == "LOAD_DEREF":
            value = local.get(names[-1])
        elif it.opname == "IMPORT_NAME":
            value = imported = importlib.import_module(it.argval) if it.argval in _FORBIDDEN else sys.modules.get(it.argval)
        elif it.opname == "IMPORT_FROM":
            value = _attribute(imported, it.argval)
        else:
            value = _attribute(value, it.argval) if it.opname in _ATTRIBUTES else None
        if value is not None and it.opname != "IMPORT_FROM":
            yield f"{os.path.basename(code.co_filename)}:{line}", value


def _attribute(owner: Any, name: str) -> object:
    """It asks no other objects, because a property or a proxy can do anything."""
    if issubclass(type(owner), ModuleType):
        return vars(owner).get(name)
    is_known = issubclass(type(owner), random.Random) or issubclass(type(owner), type) and issubclass(owner, date)
    return getattr(owner, name, None) if is_known else None


def _origin(value: Any) -> tuple[str, str]:
    """Returns the module and the name of a function or a class."""
    is_class = issubclass(type(value), type) and not issubclass(value, BaseException)
    if not is_class and type(value) not in (FunctionType, BuiltinFunctionType, MethodType):
        return "", ""
    owner, name = None if is_class else getattr(value, "__self__", None), getattr(value, "__name__", "")
    if isinstance(owner, random.Random):
        return "random", name
    if isinstance(owner, type) and issubclass(owner, date):
        return "datetime", name
    module = str(value.__module__).partition(".")[0]
    return _MODULES.get(module, module), name
