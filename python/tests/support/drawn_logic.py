"""Changes of the logic of `judge_invoicing`, and changes that only spell the same logic otherwise.

Each rule looks at each node of the program's syntax tree, and yields what could stand in its place.
So a new statement of the program is changed in each way at once.
"""

import ast
import copy
import random
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

FILE = Path(__file__).with_name("judge_invoicing.py")
SOURCE = ast.unparse(ast.parse(FILE.read_text()))
TABLES = re.findall(r"CREATE TABLE (\w+)", SOURCE)
WITHOUT_ROWID = ("usage", "payments")
# What each method plans. Its first arguments name the function, and the others are for that function.
PLANS = {"tx.after": "timer", "tx.effect": "effect", "tx.start": "workflow", "tx.send": "message"}
PLANS |= {"flow.call": "step", "flow.effect": "step", "tx.cancel_workflow": "cancellation"}
NUMBERS = re.compile(r"\d+|number|case|(paid\.)?cents.*")
TEXTS = re.compile(r"who|'.*'")
KEYWORDS = re.compile(r"\b(SELECT|INSERT|INTO|VALUES|UPDATE|SET|DELETE|FROM|WHERE|AND)\b")
RULES = ["31 4 29 2 *", "30 5 29 2 *", "30 4 28 2 *", "30 4 29 * *", "30 4,16 29 2 *"]
TRIGGER_EDITS = [
    ("new.balance - old.balance", "old.balance - new.balance"),
    ("new.balance - old.balance", "new.balance"),
    ("new.balance <> old.balance", "new.balance > old.balance"),
    ("OF balance ON accounts WHEN new.balance <> old.balance", "ON accounts"),
]


class Change(NamedTuple):
    kind: str
    place: str  # Such as "outcome debited".
    title: str
    source: str

    def __str__(self) -> str:
        return f"{self.kind} in {self.place}: {self.title}"


class Edit(NamedTuple):
    kind: str
    code: str  # It stands in place of the node.


Rule = Callable[[ast.AST, random.Random], Iterator[Edit]]


def _called(node: ast.AST) -> str:
    """Returns the function of a call, or of a statement that is only a call."""
    call = node.value if isinstance(node, ast.Expr) else node
    return ast.unparse(call.func) if isinstance(call, ast.Call) else ""


def _sql_of(node: ast.AST) -> str:
    """Returns the SQL of a statement `tx.sql(…)`, or an empty text."""
    is_write = isinstance(node, ast.Expr) and _called(node) == "tx.sql"
    return node.value.args[0].value if is_write else ""


def _table_of(node: ast.AST) -> str:
    found = re.search(r"(?:INTO|UPDATE|FROM) (\w+)", _sql_of(node))
    return found[1] if found else ""


def _values_of(statement: ast.AST) -> list[str]:
    return [ast.unparse(value) for value in statement.value.args[1:]]


def _write(sql: str, values: list[str]) -> str:
    return f"tx.sql({', '.join([repr(sql), *values])})"


# Changes of the logic


def _factor(node: ast.AST, chance: random.Random) -> Iterator[Edit]:
    if isinstance(node, ast.BinOp) and isinstance(node.op, ast.Mult):
        for factor in (node.right.value + chance.randint(1, 9), node.right.value * 100):
            yield Edit("factor", f"{ast.unparse(node.left)} * {factor}")


def _lost_condition(node: ast.AST, _: random.Random) -> Iterator[Edit]:
    if isinstance(node, ast.If):
        is_guard = isinstance(node.body[0], ast.Raise)
        yield Edit("lost condition", "pass" if is_guard else ast.unparse(node.body))


def _lost_where(node: ast.AST, _: random.Random) -> Iterator[Edit]:
    sql = _sql_of(node)
    table = " without rowid" * (_table_of(node) in WITHOUT_ROWID)
    for word in (" WHERE ", " AND "):
        if word in sql:
            rest = sql.partition(word)[0]
            kind = f"lost {word.strip()} of {sql.split()[0]}{table}"
            yield Edit(kind, _write(rest, _values_of(node)[: rest.count("?")]))


def _other_row(node: ast.AST, _: random.Random) -> Iterator[Edit]:
    """The effect then gets an id that looks random, but that an earlier command has stored."""
    if isinstance(node, ast.Constant) and " LIMIT " in str(node.value):
        yield Edit("other stored id", repr(node.value.replace(" LIMIT ", " DESC LIMIT ")))


def _missing(node: ast.AST, _: random.Random) -> Iterator[Edit]:
    if isinstance(node, ast.Expr) and _called(node) in (*PLANS, "tx.sql"):
        yield Edit(f"missing {PLANS.get(_called(node), 'write')}", "pass")


def _repeated(node: ast.AST, _: random.Random) -> Iterator[Edit]:
    if isinstance(node, ast.Expr) and _called(node) in ("tx.after", "tx.effect"):
        yield Edit(f"repeated {PLANS[_called(node)]}", ast.unparse([node, node]))


def _delay(node: ast.AST, chance: random.Random) -> Iterator[Edit]:
    is_stored = isinstance(node, ast.BinOp) and _called(node.right) == "timedelta"
    is_waited = _called(node) == "timedelta"
    if is_stored or is_waited:
        kind = "other stored time" if is_stored else "other delay"
        for unit in ("days", "seconds"):
            yield Edit(kind, f"{ast.unparse(node)} + timedelta({unit}={chance.randint(1, 30)})")


def _argument(node: ast.AST, chance: random.Random) -> Iterator[Edit]:
    """It leaves the random values alone, because no comparison of two runs can judge them."""
    planned = {**PLANS, "Paid": "message"}.get(_called(node))
    if not isinstance(node, ast.Call) or planned is None:
        return

    for at, argument in enumerate(map(ast.unparse, node.args)):
        if NUMBERS.fullmatch(argument):
            other = f"{argument} + {chance.randint(1, 9)}"
        elif TEXTS.fullmatch(argument):
            other = f"{argument} + {chance.choice('xyz')!r}"
        else:
            continue
        call = copy.deepcopy(node)
        call.args[at] = ast.parse(other, mode="eval").body
        yield Edit(f"other argument of {planned}", ast.unparse(call))


def _key(node: ast.AST, chance: random.Random) -> Iterator[Edit]:
    if not isinstance(node, ast.Call) or _called(node) != "app.effect":
        return

    key = node.keywords[0].value
    is_random = ast.unparse(key.body) == "payment"  # Then each run has another key anyway.
    yield Edit("no random key" if is_random else "no key", "app.effect")
    if not is_random:
        yield Edit("other key", f"app.effect(key={ast.unparse(key)} + '/{chance.randint(1, 9)}')")


def _rule(node: ast.AST, chance: random.Random) -> Iterator[Edit]:
    if _called(node) == "app.every":
        for rule in chance.sample(RULES, 2):
            yield Edit("other rule", f"app.every({rule!r})")
        yield Edit("other zone", f"app.every({ast.unparse(node.args[0])}, zone='Asia/Tokyo')")


# Other spellings of the same logic


def _comment(node: ast.AST, chance: random.Random) -> Iterator[Edit]:
    if _sql_of(node):
        yield Edit("comment", f"# See ticket {chance.randint(1, 999)}.\n{ast.unparse(node)}")


def _renamed_locals(node: ast.AST, _: random.Random) -> Iterator[Edit]:
    if not isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
        return

    function = copy.deepcopy(node)
    names = [name for name in ast.walk(function) if isinstance(name, ast.Name)]
    assigned = {name.id for name in names if isinstance(name.ctx, ast.Store)}
    for name in names:
        name.id = f"the_{name.id}" if name.id in assigned else name.id
    if assigned:
        yield Edit("renamed locals", ast.unparse(function))


def _other_spelling(node: ast.AST, _: random.Random) -> Iterator[Edit]:
    if sql := _sql_of(node):
        table = _table_of(node)
        spelled = KEYWORDS.sub(lambda word: word[0].lower(), sql).replace(table, f'"{table}"', 1)
        spelled = re.sub(r"(\w+) = \?", r"\1=(?)", spelled)
        yield Edit("other spelling", _write(spelled, _values_of(node)))


def _split_update(node: ast.AST, _: random.Random) -> Iterator[Edit]:
    if found := re.fullmatch(r"(UPDATE \w+ SET )(.*), (.*)( WHERE .*)", _sql_of(node)):
        head, first, second, where = found.groups()
        values = _values_of(node)
        writes = [
            _write(head + first + where, values),
            _write(head + second + where, values[first.count("?") :]),
        ]
        yield Edit("split UPDATE", "\n".join(writes))


def _reordered_writes(node: ast.AST, _: random.Random) -> Iterator[Edit]:
    if not isinstance(node, (ast.FunctionDef, ast.If)):
        return

    tables = [*map(_table_of, node.body)]
    for at in range(len(tables) - 1):
        if tables[at] and tables[at + 1] and tables[at] != tables[at + 1]:
            block = copy.deepcopy(node)
            block.body.insert(at, block.body.pop(at + 1))
            yield Edit("reordered writes", ast.unparse(block))


def _removed_schedule(node: ast.AST, _: random.Random) -> Iterator[Edit]:
    if _called(node) == "app.every":
        yield Edit("removed schedule", "app.timer")
    if isinstance(node, ast.FunctionDef) and _called(node.decorator_list[0]) == "app.every":
        yield Edit("removed schedule and function", "")


def _replaced(node: ast.AST, code: str) -> str:
    lines = SOURCE.splitlines(keepends=True)
    is_function = hasattr(node, "decorator_list")
    first_line = node.decorator_list[0].lineno if is_function else node.lineno

    before = "".join(lines[: first_line - 1]) + lines[first_line - 1][: node.col_offset]
    after = lines[node.end_lineno - 1][node.end_col_offset :] + "".join(lines[node.end_lineno :])
    return before + code.replace("\n", "\n" + " " * node.col_offset) + after


def _changes_by(rules: list[Rule], chance: random.Random) -> Iterator[Change]:
    steps = re.findall(r"flow\.call\((\w+)", SOURCE)
    for function in ast.parse(SOURCE).body:
        if not isinstance(function, (ast.FunctionDef, ast.AsyncFunctionDef)):
            continue
        decorator = re.match(r"app\.(\w+)", ast.unparse(function.decorator_list[0]))[1]
        place = f"{'step' if function.name in steps else decorator} {function.name}"

        for node in ast.walk(function):
            for edit in (edit for rule in rules for edit in rule(node, chance)):
                title = f"{ast.unparse(node)} -> {edit.code}"
                yield Change(edit.kind, place, title, _replaced(node, edit.code))


def _migration(kind: str, sql: str) -> Change:
    source = SOURCE.replace("\napp = ", f"\nMIGRATIONS['2'] = {sql!r}\napp = ")
    return Change(kind, "migration 2", " ".join(sql.split()), source)


def changes_of_logic(chance: random.Random) -> list[Change]:
    """Some of them make no difference for a certain history. Only the judge's sandbox can tell."""
    rules = [_factor, _lost_condition, _lost_where, _other_row, _missing, _repeated]
    rules += [_delay, _argument, _key, _rule]
    trigger = re.search(r"CREATE TRIGGER.*?END;", FILE.read_text(), re.DOTALL)[0]
    return [
        *_changes_by(rules, chance),
        _migration("missing trigger", "DROP TRIGGER booked"),
        *(
            _migration("other trigger", f"DROP TRIGGER booked; {trigger.replace(old, new)}")
            for old, new in TRIGGER_EDITS
        ),
    ]


def harmless_changes(chance: random.Random) -> list[Change]:
    rules = [_comment, _renamed_locals, _other_spelling, _split_update, _reordered_writes]
    return [
        *_changes_by([*rules, _removed_schedule], chance),
        *(
            _migration("new column", f"ALTER TABLE {name} ADD COLUMN remark TEXT")
            for name in TABLES
        ),
    ]
