"""Which files belong to the version of a program."""

from __future__ import annotations

import ast
import binascii
import collections
import contextlib
import itertools
import os
import re
import sys
import warnings
from collections.abc import Iterator
from typing import Any

from .errors import Refused

_SAMPLE_BYTES = 1 << 17  # Of a larger file, the digest covers this much at each end, and its size.
# Installers load these at the start of Python. They differ between machines, and have no rules.
_START_HOOKS = ("__editable__", "_editable_", "_distutils_hack", "_virtualenv", "sitecustomize",
                "usercustomize", "apport_python_hook")


def _loaded_modules() -> Iterator[tuple[str, str, dict[str, Any]]]:
    """Yields name, file and variables of each loaded module outside of the standard library."""
    # Not all of a prefix is installed: a program can be in /usr/src, or beside its pyvenv.cfg.
    library = tuple(
        os.path.join(prefix, name, f"python{sys.version_info.major}")
        for prefix in (sys.prefix, sys.base_prefix, sys.base_exec_prefix)
        for name in ("lib", sys.platlibdir))
    for name, module in list(sys.modules.items()):
        with contextlib.suppress(AttributeError, KeyError, TypeError):  # It has no file.
            fields = object.__getattribute__(module, "__dict__")  # Does not load a lazy module.
            path = os.path.abspath(os.fsdecode(fields["__file__"]))
            if (_installed(path) or not path.startswith(library)) and os.path.isfile(path):
                yield str(getattr(fields.get("__spec__"), "name", name)), path, fields


def _own_modules():
    """Returns the files of loaded modules that are not installed, each with its bytecode file."""
    files = {}
    for _, path, fields in _loaded_modules():
        if not _installed(path):
            files[path] = files.get(path) or getattr(fields.get("__spec__"), "cached", None)
    return files


def _installed(path: str) -> str | None:
    """Returns the installed package that contains a file: a directory, or the file itself."""
    found = re.match(r".*/(site|dist)-packages/[^/]+", path)
    return found[0] if found else None


def _package_of(name: str, path: str) -> str | None:
    """Returns the directory or file that `import` finds for the first part of a module's name."""
    for _ in range(name.count(".") + os.path.basename(path).startswith("__init__.")):
        path = os.path.dirname(path)
    return path if _import_name(path) == name.partition(".")[0] else None


def _import_name(package: str) -> str:
    return os.path.basename(package).partition(".")[0]


def _files_of(package: str) -> list[str]:
    """Returns all files of an installed package. Of another one, only the modules."""
    files, is_installed = [package] if os.path.isfile(package) else [], _installed(package)
    for directory, below, names in os.walk(package):
        below[:] = [it for it in below if it != "__pycache__" and it[0] != "."
                    and (is_installed or it.isidentifier())]
        files += [os.path.join(directory, it) for it in names if it[0] != "."
                  and not it.endswith(".pyc") and (is_installed or it.endswith((".py", ".so")))]
    return sorted(filter(os.path.isfile, files))


def _imported_by(path: str, roots: list[str]) -> Iterator[str]:
    """Yields the files that the `import` statements of a file name, also those in functions."""
    try:
        with open(path, "rb") as source, warnings.catch_warnings():
            warnings.simplefilter("ignore")
            tree = ast.parse(source.read())
    except (OSError, SyntaxError, ValueError, RecursionError):
        return
    for node in ast.walk(tree):
        if isinstance(node, (ast.Import, ast.ImportFrom)):
            level, module = getattr(node, "level", 0), getattr(node, "module", None) or ""
            starts = [os.path.normpath(path + "/.." * level)] if level else roots
            for place, alias in itertools.product(starts, node.names):
                for part in filter(None, f"{module}.{alias.name}".split(".")):
                    place = os.path.join(place, part)
                    yield from filter(os.path.isfile, (f"{place}.py", f"{place}/__init__.py"))


def _digest(package: str) -> str:
    """Depends on the names and the content of its files, and not on their place or time."""
    digest = 0
    for path in _files_of(package):
        with contextlib.suppress(OSError), open(path, "rb") as file:
            size = os.fstat(file.fileno()).st_size
            data = os.fsencode(f"{path[len(package):]} {size} ") + file.read(_SAMPLE_BYTES)
            file.seek(max(size - _SAMPLE_BYTES, _SAMPLE_BYTES))
            digest = binascii.crc32(data + file.read(_SAMPLE_BYTES), digest)
    return f"{digest:08x}"


def _stamp(path: str) -> Any:
    with contextlib.suppress(OSError):
        status = os.stat(path)
        return status.st_ino, status.st_size, status.st_mtime_ns
    return None


class _Files:
    """The files of the program's version, and its surroundings. See docs/operate/upgrade.md."""

    def __init__(self, machine: Any) -> None:
        self.loaded = list(_loaded_modules())
        self.package, self.roots = None, []  # Modules below the roots are the program's own.
        for name, path, fields in self.loaded:
            is_main = fields.get("__name__") == "__main__"
            if is_main and not fields.get("__spec__"):
                self.roots.append(os.path.dirname(os.path.realpath(path)))
            elif fields.get("__name__") == type(machine).__module__ != Refused.__module__:
                self.package = _package_of(name, path)
        if self.package and not _installed(self.package):
            root = os.path.dirname(self.package)
            if root not in self.roots:
                self.roots.append(root)
            elif os.path.isfile(self.package):
                self.package = None  # A module like any other beside the script.
        self.own = {*_own_modules(), *(_files_of(self.package) if self.package else ())}
        unread = [path for path in self.own if self.is_below_root(path) and path != __file__]
        while unread:
            found = set(_imported_by(unread.pop(), self.roots)) - self.own
            self.own |= found
            unread += found
        late = self.own - {path for _, path, _ in self.loaded}
        self.late = {path: _stamp(path) for path in late if path.endswith((".py", ".so"))}
        self.late_names = {_import_name(part) for path in self.late for part in path.split(os.sep)}

    def is_below_root(self, path: str) -> bool:
        roots = tuple(os.path.join(root, "") for root in self.roots)
        return path.startswith(roots) and not _installed(path)

    def for_hello(self) -> dict[str, Any]:
        answer: dict[str, Any] = {"modules": [], "surroundings": self.surroundings()}
        for path in sorted(self.own):
            with contextlib.suppress(UnicodeError):  # JSON cannot name such a file.
                answer["modules"].append(os.fsencode(path).decode())
        with contextlib.suppress(UnicodeError):
            if self.package:
                answer["package"] = {"python": os.fsencode(self.package).decode()}
        return answer

    def surroundings(self) -> dict[str, str]:
        packages, versions = collections.defaultdict(set), {}
        for name, path, fields in self.loaded:
            package = _installed(path) or _package_of(name, path) or path
            if package != self.package and not self.is_below_root(path):
                packages[_import_name(package)].add(package)
                if name == _import_name(package) and type(fields.get("__version__")) is str:
                    versions[name] = [fields["__version__"][:40]]
        found = {name: " ".join(versions.get(name, []) + sorted(map(_digest, places)))
                 for name, places in packages.items() if not name.startswith(_START_HOOKS)}
        return {**found, "python": f"{sys.implementation.name} {sys.version.split()[0]}"}

    def find_spec(self, name: str, *_: Any) -> None:
        """Python calls it before each first import. The next start runs the copy of the version."""
        if name.rpartition(".")[2] in self.late_names:
            for path in (path for path, stamp in self.late.items() if _stamp(path) != stamp):
                print(f"{path} has changed since the start", file=sys.stderr, flush=True)
                os._exit(1)  # The program could catch an exception.
