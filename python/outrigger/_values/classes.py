"""Finds the class of a stored message or refusal by its name. No decorator tells the app of these classes."""

from __future__ import annotations

import functools
import inspect
import sys
from collections.abc import Callable, Iterator
from types import CodeType, FunctionType
from typing import Any

from .._base.errors import Refused

_LIBRARIES = {*sys.stdlib_module_names, "outrigger", "msgspec", "pydantic", "sqlalchemy"}
_PRIVATE_MODULES = f"{__name__.partition('.')[0]}._"
_MAX_ITEMS = 1000  # A larger container holds data.


def classes_named(name: str, functions: tuple[Callable[..., Any], ...]) -> list[type]:
    """Returns those that the code of these functions can reach, the nearest to the first function first.

    A test can have two versions of a program in one process, so not every loaded class counts.
    """
    return _classes(functions).get(name, [])


def knows_refusal(name: str, functions: tuple[Callable[..., Any], ...]) -> bool:
    if any(issubclass(it, Refused) for it in classes_named(name, functions)):
        return True
    kinds = [Refused]
    for kind in kinds:  # The list grows meanwhile.
        kinds += kind.__subclasses__()
    return any(it.__name__ == name and _is_of_library(it) for it in kinds)


def _is_of_library(kind: type) -> bool:
    if kind.__module__.startswith(_PRIVATE_MODULES):  # We have made it for one refusal.
        return False
    module = sys.modules.get(kind.__module__)
    return bool(module) and not any(type(it).__name__ == "App" for it in vars(module).values())


@functools.lru_cache(maxsize=64)
def _classes(functions: tuple[Callable[..., Any], ...]) -> dict[str, list[type]]:
    found: dict[str, list[type]] = {}
    seen: dict[int, Any] = {}
    for function in functions:
        left: list[Any] = [function]
        for it in left:  # The list grows meanwhile.
            if id(it) not in seen:
                seen[id(it)] = it
                left += _parts(it)
    for function in functions:
        scope = getattr(inspect.unwrap(function), "__globals__", {})
        seen.update((id(it), it) for it in scope.values())
    for it in seen.values():
        if issubclass(type(it), type):
            found.setdefault(it.__name__, []).append(it)
    return found


def _parts(it: Any) -> Iterator[Any]:
    """It reads no attribute of an unknown object, because that could run the program's code."""
    kind = type(it)
    if kind in (list, tuple, set, frozenset, dict) and len(it) <= _MAX_ITEMS:
        yield from [*it, *it.values()] if kind is dict else it
    elif kind in (staticmethod, classmethod):
        yield it.__func__
    elif issubclass(kind, type) and _is_own(it):
        yield from [*it.__bases__, *vars(it).values()]
    elif kind is FunctionType:
        yield vars(it).get("__wrapped__")
        if _is_own(it):
            yield from _used_by(it)
    elif _is_own(kind):
        yield kind


def _is_own(it: Any) -> bool:
    return str(it.__module__).partition(".")[0] not in _LIBRARIES - {"test"}


def _used_by(function: FunctionType) -> Iterator[Any]:
    names = dict.fromkeys(_names(function.__code__))
    used = [function.__globals__.get(it, sys.modules.get(it)) for it in names]
    used += [function.__defaults__, function.__kwdefaults__]
    for cell in function.__closure__ or ():
        try:
            used.append(cell.cell_contents)
        except ValueError:  # It has no value yet.
            continue
    modules = set()
    for it in used:  # The list grows meanwhile.
        if issubclass(type(it), type(sys)) and it not in modules:
            modules.add(it)
            used += [vars(it).get(name) for name in names]
    return iter(used)


def _names(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for it in code.co_consts:
        if isinstance(it, CodeType):
            yield from _names(it)
