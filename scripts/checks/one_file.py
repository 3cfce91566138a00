#!/usr/bin/env python3
"""Writes examples/python/outrigger.py, the library in one file, from the modules of the package.

It joins the modules without their docstrings and imports, below one block of imports.
python/tests/test_layout.py fails if the file is out of date.
"""

import ast
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
LIBRARY = ROOT / "examples/python/outrigger.py"
SECTIONS = {
    "Errors": ["_base/errors"],
    "The replicated program": [
        "_own_state/machine",
        "_base/effect",
        "_own_state/program",
        "_base/process",
    ],
    "Timers and effects": ["_own_state/agenda"],
    "Tests of a program": ["_own_state/simulation"],
    "The files of the program": ["_base/files"],
    "Saving the state": ["_own_state/saving", "_own_state/values"],
    "The client": ["_client/http"],
}
HEAD = '''\
"""Replicate a Python program with Outrigger. Copy this file beside your program.

The program that is replicated:

    class Counter(Machine):
        state = 0

        def apply(self, command, entry):
            self.state += 1
            return self.state

    if __name__ == "__main__":
        run(Counter())  # Start it with: outrigger dev -- python3 counter.py

Its clients, anywhere:

    client = Client(["node1:6003", "node2:6003", "node3:6003"])
    client.submit("add")  # Returns "1".

Its tests need no cluster: see `Simulation`.

Needs Python 3.9 or later, and no other package.
"""

# In Outrigger's repository, scripts/checks/one_file.py generates this file from python/outrigger.

from __future__ import annotations
'''


def split(module: str) -> tuple[list[ast.stmt], str]:
    """Returns the docstring and the imports of a module, and the text after them."""
    text, head = (ROOT / f"python/outrigger/{module}.py").read_text(), []
    for node in ast.parse(text).body:
        is_for_types = isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING"
        if not (is_for_types or isinstance(node, (ast.Expr, ast.Import, ast.ImportFrom))):
            break
        head.append(node)
    return head, "\n".join(text.split("\n")[head[-1].end_lineno :]).strip()


def imports(nodes: list[ast.stmt]) -> str:
    """Joins the imports from the standard library."""
    names: dict[str, set[str]] = {}
    for node in nodes:
        if isinstance(node, ast.ImportFrom) and not node.level and node.module != "__future__":
            found = {it.name for it in node.names} - {"TYPE_CHECKING"}
            names.setdefault(str(node.module), set()).update(found)
    lines = sorted({ast.unparse(it) for it in nodes if isinstance(it, ast.Import)})
    lines += [f"from {it} import {', '.join(sorted(names[it]))}" for it in sorted(names)]
    return "\n".join(lines)


def generate() -> str:
    heads, sections = [], []
    for title, modules in SECTIONS.items():
        parts = [split(it) for it in modules]
        heads += [node for head, _ in parts for node in head]
        sections += [f"# ---- {title} ".ljust(99, "-"), *(text for _, text in parts)]
    return f"{HEAD}\n{imports(heads)}\n\n" + "\n\n\n".join(sections) + "\n"


if __name__ == "__main__":
    LIBRARY.write_text(generate())
