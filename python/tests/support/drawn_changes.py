"""Small changes of a program, for test_judge_upgrades.py: a typo in each statement, and each name changed.

Changes of one `kind` meet the same check of the dry run, so the short form needs only one of them.
"""

import ast
import functools
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
OF_THE_PACKAGE = ("app", "db", "effect", "flow", "outcome", "tx")
# A table, and a column.
PLACES = (r"(?:FROM|INTO|^\s*UPDATE) (\w+)", r"(?:SET|WHERE|BY|RETURNING|\w \()\s*([a-z]\w+)")


@dataclass
class Change:
    title: str
    kind: str
    has_former_name: bool
    old: str
    owner: str  # The function or the class that changes.
    edit: Callable[[ast.Module], None]

    @functools.cached_property
    def source(self) -> str:
        self.edit(tree := ast.parse(self.old))
        return ast.unparse(tree)

    @property
    def functions(self) -> dict[str, str]:
        """The kind of each function that uses the changed code."""
        return users(ast.parse(self.old), self.owner)


def changes(source: str) -> Iterator[Change]:
    """Of the members of one function or class, the last comes first, because it can have a default."""
    tree = ast.parse(source)

    def change(title: str, kind: str, owner: str, edit: Any, *args: Any) -> Iterator[Change]:
        for keeps in (False,) if edit is mistype else (False, True):
            own = f"{title}, with its former name" if keeps else title
            yield Change(
                own, kind, keeps, source, owner, lambda new, keeps=keeps: edit(new, keeps, *args)
            )

    def of_function(function: Any) -> Iterator[Change]:
        name, role = function.name, role_of(function, source)
        for at, node in enumerate(ast.walk(function)):
            text = str(node.value) if isinstance(node, ast.Constant) else ""
            for place in PLACES if re.match(r"\s*(SELECT|INSERT|UPDATE)", text) else ():
                if found := re.search(place, text):
                    title = f"typo in {found[1]} in line {node.lineno} of {name}"
                    yield from change(
                        title, f"typo in {role}", name, mistype, name, at, found.end(1)
                    )
        if not kind_of(function):
            return

        for arg in reversed(function.args.args[2 if role == "outcome" else 1 :]):
            title = f"parameter {arg.arg} of {name}"
            yield from change(title, f"parameter of {role}", name, rename_parameter, name, arg.arg)
        yield from change(f"{role} {name}", f"name of {role}", name, rename_definition, name)

    def of_class(kind: ast.ClassDef) -> Iterator[Change]:
        """Each class travels in other ways, so its changes are kinds of their own."""
        name = kind.name
        for field in reversed([field for field in fields_of(kind) if field not in renamed]):
            renamed.add(field)
            title = f"field {field} of {name}"
            yield from change(title, f"field of {name}", name, rename_field, field)
        yield from change(f"class {name}", f"name of {name}", name, rename_definition, name)

    renamed: set[str] = set()
    for it in tree.body:
        if isinstance(it, FUNCTIONS):
            yield from of_function(it)
        if isinstance(it, ast.ClassDef):
            yield from of_class(it)


def all_with_former_names(source: str) -> Change:
    """None of these changes may be refused, so one dry run can judge them all."""
    kept = [change for change in changes(source) if change.has_former_name]

    def edit(tree: ast.Module) -> None:
        # The other edits look for a definition by its old name.
        for change in sorted(kept, key=lambda change: change.kind.startswith("name of")):
            change.edit(tree)

    return Change("each name, with its former name", "all", True, source, kept[0].owner, edit)


def replaced(source: str, title: str, owner: str, old: str, new: str) -> Change:
    assert source.count(old) == 1, old

    def edit(tree: ast.Module) -> None:
        tree.body = ast.parse(source.replace(old, new)).body

    return Change(title, title, False, source, owner, edit)


def role_of(function: Any, source: str) -> str:
    """A dry run finds a step in the journal of its workflow, and other work in its own table."""
    if any("app.every" in ast.unparse(it) for it in function.decorator_list):
        return "schedule"
    is_step = re.search(rf"flow\.\w+\({function.name}\b", source)
    return "step" if is_step else kind_of(function) or "helper"


def kind_of(function: Any) -> str | None:
    found = re.search(r"app\.(\w+)", " ".join(map(ast.unparse, function.decorator_list)))
    return found and found[1].replace("every", "timer")


def fields_of(kind: ast.ClassDef) -> list[str]:
    declared = [ast.unparse(it.target) for it in kind.body if isinstance(it, ast.AnnAssign)]
    return declared + re.findall(r"self\.(\w+) =", ast.unparse(kind))


def users(tree: ast.Module, owner: str) -> dict[str, str]:
    """Follows helpers and classes. A function of the app runs by itself, and not in its callers."""
    definitions = {it.name: it for it in tree.body if isinstance(it, (*FUNCTIONS, ast.ClassDef))}
    names, found = [owner], {}
    for name in names:  # The list grows meanwhile.
        if kind := kind_of(definitions[name]):
            found[name] = kind
            continue
        for other, it in definitions.items():
            if other not in names and any(getattr(at, "id", "") == name for at in ast.walk(it)):
                names.append(other)
    return found


def definition(tree: ast.Module, name: str) -> Any:
    return next(it for it in tree.body if getattr(it, "name", "") == name)


def expression(text: str) -> Any:
    return ast.parse(text, mode="eval").body


def replace(tree: ast.AST, name: str) -> None:
    for it in ast.walk(tree):
        for place in ("id", "arg"):
            if not isinstance(it, ast.keyword) and getattr(it, place, None) == name:
                setattr(it, place, f"new_{name}")


def mistype(tree: ast.Module, _: bool, function: str, at: int, end: int) -> None:
    node: Any = [*ast.walk(definition(tree, function))][at]
    node.value = f"{node.value[:end]}x{node.value[end:]}"


def rename_definition(tree: ast.Module, keeps: bool, name: str) -> None:
    it = definition(tree, name)
    replace(tree, name)
    it.name = f"new_{name}"
    if keeps and isinstance(it, ast.ClassDef):
        it.decorator_list.insert(0, expression(f"named({name!r})"))
    elif keeps:
        old = it.decorator_list[-1]
        it.decorator_list[-1] = new = old if isinstance(old, ast.Call) else ast.Call(old, [], [])
        new.keywords.append(ast.keyword("name", ast.Constant(name)))


def rename_parameter(tree: ast.Module, keeps: bool, function: str, name: str) -> None:
    replace(it := definition(tree, function), name)
    if keeps:
        it.decorator_list.insert(0, expression(f"named(new_{name}={name!r})"))


def rename_field(tree: ast.Module, keeps: bool, name: str) -> None:
    """It changes each class that has the field, because it does not know the types of variables."""
    for kind in tree.body:
        if not (isinstance(kind, ast.ClassDef) and name in fields_of(kind)):
            continue
        is_struct = "Struct" in " ".join(map(ast.unparse, kind.bases))
        for it in kind.body:
            if isinstance(it, ast.AnnAssign) and ast.unparse(it.target) == name:
                it.target = ast.Name(f"new_{name}")
                if keeps and is_struct:
                    default = f", default={ast.unparse(it.value)}" if it.value else ""
                    it.value = expression(f"msgspec.field(name={name!r}{default})")
        if keeps and not is_struct:
            kind.decorator_list.insert(0, expression(f"named(new_{name}={name!r})"))
    for at in ast.walk(tree):
        is_ours = isinstance(at, ast.Attribute) and ast.unparse(at.value) not in OF_THE_PACKAGE
        if is_ours and at.attr == name:
            at.attr = f"new_{name}"
