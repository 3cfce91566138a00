"""Reads `CREATE TABLE` and `CREATE INDEX`, and keeps the text of each part.

SQLAlchemy's reflection loses clauses, so a table that is rebuilt from it would lose them, too.

A table can have more than its model declares, such as a `CHECK` that was written by hand. So each
part that comes from a model has a comment, which SQLite keeps in the schema. Without the
comment, nothing could tell a part that a model has lost from a part that it has never had.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Container, Iterator, Sequence

MODEL_COMMENT = "/* model */"
LIMIT_COMMENT = "/* model: limit */"  # Before the check that stands for the limit of a type.
_TOKEN = re.compile(
    r"""(?:'[^']*')+|(?:"[^"]*")+|`[^`]*`|\[[^]]*]|--.*|/\*(?s:.*?)\*/|\d+\.\d*|[\w$]+|[!=<>]=|<>|\S"""
)
_AMOUNT = re.compile(r"DECIMAL_TEXT(?P<size>\((?P<precision>\d+)(?:, *(?P<scale>\d+))?\))?")
_TYPE_IN_COMMENT = re.compile(r"\s*/\* (DECIMAL_TEXT\(\d+, \d+\)) \*/")
_OF_TABLE = {"CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN"}
_OF_COLUMN = _OF_TABLE | {"NOT", "NULL", "DEFAULT", "COLLATE", "REFERENCES", "GENERATED", "AS"}
_KINDS = {"NOT": "NOT NULL", "FOREIGN": "REFERENCES", "AS": "GENERATED"}
_DETAILS = re.compile(
    r"ON (?:DELETE|UPDATE) (?:SET \w+|CASCADE|RESTRICT)|ON CONFLICT \w+|AUTOINCREMENT|DEFERRED|STORED"
)
_SYNONYMS = {"==": "=", "!=": "<>", "true": "1", "false": "0"}
_SYNONYMS["datetime('now')"] = "current_timestamp"
_OPERATORS = {"and", "or", "not", "in", "is", "between", "case", "when", "then", "else", "like"}


@dataclasses.dataclass
class _Item:
    """A token, or a pair of brackets with all that is between them."""

    source: str
    start: int
    end: int
    comment: str | None
    inner: list[_Item] | None = None

    @property
    def word(self) -> str:
        return "(" if self.inner is not None else self.source[self.start : self.end].upper()

    @property
    def name(self) -> str:
        text = self.source[self.start : self.end]
        return text[1:-1].replace(text[0] * 2, text[0]) if text[0] in "\"'`[" else text


def _items(sql: str) -> list[_Item]:
    levels: list[list[_Item]] = [[]]
    comment = None
    for token in _TOKEN.finditer(sql):
        if token[0].startswith(("--", "/*")):
            found = re.fullmatch(r"/\* model(?:: (.*))? \*/", token[0])
            comment = found[1] or "" if found else comment
            continue
        if token[0] == ")":
            levels.pop()
            levels[-1][-1].end = token.end()
        else:
            levels[-1].append(item := _Item(sql, token.start(), token.end(), comment))
            if token[0] == "(":
                item.inner = []
                levels.append(item.inner)
        comment = None
    return levels[0]


def _text(items: Sequence[_Item]) -> str:
    return items[0].source[items[0].start : items[-1].end] if items else ""


def _listed(brackets: _Item) -> list[list[_Item]]:
    parts: list[list[_Item]] = [[]]
    for it in brackets.inner or ():
        if it.word == ",":
            parts.append([])
        else:
            parts[-1].append(it)
    return parts


def _firsts(brackets: _Item) -> tuple[str, ...]:
    return tuple(it[0].name.lower() for it in _listed(brackets))


def _names(items: Sequence[_Item]) -> Iterator[str]:
    for it in items:
        if it.inner is not None:
            yield from _names(it.inner)
        elif it.word[0] != "'":
            yield it.name.lower()


def names_in(sql: str) -> frozenset[str]:
    """Returns all that may be the name of a table or a column, in lower case."""
    return frozenset(_names(_items(sql)))


def _unwrapped(items: Sequence[_Item]) -> list[_Item]:
    """Removes what only gives an amount its type and its order, because that differs by release."""
    found: list[_Item] = []
    for it in items:
        inner = it.inner or []
        words = [part.word for part in inner]
        if words == ["CAST", "(", "COLLATE", "DECIMAL"]:
            found += _unwrapped((inner[1].inner or [])[:-2])  # Without AS TEXT.
        elif words == ["(", "COLLATE", "BINARY"]:
            found += _unwrapped(inner[0].inner or [])
        elif found and found[-1].word == "DECIMAL_ADD" and words[-2:] == [",", "0"]:
            found[-1:] = _unwrapped(inner[:-2])
        else:
            found.append(dataclasses.replace(it, inner=_unwrapped(inner)) if inner else it)
    return found


def _normal(items: Sequence[_Item], is_loose: bool = False) -> list[str]:
    """Gives the spellings of an expression one form.

    The loose form also lacks what the dialect writes around a decimal, which differs by release.
    """
    if len(items) == 1 and items[0].inner is not None:
        return _normal(items[0].inner, is_loose)
    atoms: list[str] = []
    for it in items:
        if it.inner is None:
            atom = _text([it]) if it.word[0] == "'" else it.name.lower()
            number = re.fullmatch(r"(-?)(\d+(\.\d*)?)", atom.strip("'") if is_loose else atom)
            if number:
                atoms += number[1]
                atom = number[2].rstrip("0").rstrip(".") if number[3] else number[2]
        elif atoms and atoms[-1].isidentifier() and atoms[-1] not in _OPERATORS:
            atom = _call(atoms.pop(), [_normal(part, is_loose) for part in _listed(it)], is_loose)
        else:
            atom = _bracketed(_normal(it.inner, is_loose))
        atoms.append(_SYNONYMS.get(atom, atom))
        if is_loose and atoms[-2:] == ["collate", "decimal"]:
            del atoms[-2:]
    return atoms


def _bracketed(atoms: list[str]) -> str:
    return atoms[0] if len(atoms) == 1 else f"({' '.join(atoms)})"


def _call(name: str, arguments: list[list[str]], is_loose: bool) -> str:
    if is_loose and name == "cast" and arguments[0][-2:] == ["as", "text"]:
        return _bracketed(arguments[0][:-2])
    if is_loose and name == "decimal_round":
        return _bracketed(arguments[0])
    return f"{name}({', '.join(map(' '.join, arguments))})"


@dataclasses.dataclass
class Expression:
    exact: str = ""
    unwrapped: str = ""
    loose: str = ""
    earlier: str | None = None  # Of a model: the loose form that an earlier release has written.
    spelled_out: Expression | None = None  # Of a model: with the functions of release 0.1.22.

    @classmethod
    def of(cls, items: Sequence[_Item]) -> Expression:
        plain = _unwrapped(items)
        exact, unwrapped, loose = _normal(items), _normal(plain), _normal(plain, True)
        return cls(_bracketed(exact), _bracketed(unwrapped), _bracketed(loose)) if items else cls()

    def is_like(self, wanted: Expression, is_exact: bool) -> bool:
        before = wanted.spelled_out or wanted
        if not is_exact:
            return self.loose in (wanted.loose, wanted.earlier, before.loose)
        # Release 0.1.22 has given each computed amount its collation, and no later release does.
        if wanted.spelled_out and "collate decimal" in self.exact:
            return self.unwrapped == before.unwrapped
        return self.exact in (wanted.exact, before.exact)


@dataclasses.dataclass
class Clause:
    """A constraint, a default, a collation or the formula of a column. Names are in lower case."""

    kind: str
    text: str
    owner: str | None  # The column in whose definition it stands.
    name: str | None
    columns: tuple[str, ...]  # Empty for a CHECK.
    mentions: frozenset[str]
    value: Expression
    parent: tuple[str, ...]  # Of a foreign key: the table, and its columns if they are named.
    details: frozenset[str]
    has_comment: bool
    is_limit: bool

    def __str__(self) -> str:
        if self.is_limit:
            return f"{LIMIT_COMMENT} {self.text}"
        return f"{MODEL_COMMENT} {self.text}" if self.has_comment else self.text


def _clause(items: list[_Item], owner: str | None) -> Clause:
    name = items[1].name.lower() if items[0].word == "CONSTRAINT" else None
    body = items[2:] if name is not None else items
    words = [it.word for it in body]
    kind = _KINDS.get(words[0], words[0])
    brackets = [it for it in body if it.inner is not None]
    columns = () if kind == "CHECK" else (owner,) if owner is not None else _firsts(brackets[0])
    value = body[1:] if kind in ("DEFAULT", "COLLATE") else []
    if kind in ("CHECK", "GENERATED"):
        value = brackets[:1]
    parent: tuple[str, ...] = ()
    if kind == "REFERENCES":
        table, *rest = body[words.index(kind) + 1 :]
        parent = (table.name.lower(), *(_firsts(rest[0]) if rest and rest[0].inner else ()))
    if kind == "PRIMARY" and brackets:
        words += [it.word for it in brackets[0].inner or ()]
    return Clause(
        kind=kind,
        text=_text(items),
        owner=owner,
        name=name,
        columns=columns,
        mentions=frozenset([*columns, *(_names(value) if kind in ("CHECK", "GENERATED") else ())]),
        value=Expression.of(value),
        parent=parent,
        details=frozenset(_DETAILS.findall(" ".join(words)) if kind != "DEFAULT" else ()),
        has_comment=items[0].comment is not None,
        is_limit=items[0].comment == "limit",
    )


def clause(sql: str, owner: str) -> Clause:
    return _clause(_items(sql), owner)


def _divided(items: list[_Item], beginnings: set[str]) -> list[list[_Item]]:
    """Returns what stands before the first clause, and then each clause."""
    parts: list[list[_Item]] = [[]]
    for at, it in enumerate(items):
        before = [it.word for it in parts[-1]]
        goes_on = (
            (before[:1] == ["CONSTRAINT"] and len(before) < 3)
            or before[-1:] in (["NOT"], ["SET"], ["ALWAYS"], ["COLLATE"], ["REFERENCES"])
            or (before[-1:] == ["DEFAULT"] and before[-2:-1] != ["SET"])
            or [it.word for it in items[at : at + 2]] == ["NOT", "DEFERRABLE"]
        )
        if it.word in beginnings and not goes_on:
            parts.append([])
        parts[-1].append(it)
    return [parts[0], *(it for it in parts[1:] if it[0].word != "CONSTRAINT" or len(it) > 2)]


@dataclasses.dataclass
class Column:
    name: str
    spelling: str  # Of its name, in SQL.
    type: str
    comment: str | None  # The type of the model, where SQLite has one name for several types.
    type_in_comment: str = ""  # A STRICT table has the size of an amount only there.


@dataclasses.dataclass
class Table:
    name: str
    spelling: str
    columns: dict[str, Column]  # By their names in lower case.
    clauses: list[Clause]
    options: set[str]

    @classmethod
    def read(cls, sql: str) -> Table:
        items = _items(sql)
        at = [it.word for it in items].index("(")
        options = {it.word for it in items[at:]} & {"STRICT", "WITHOUT"}
        table = cls(items[at - 1].name, _text(items[at - 1 : at]), {}, [], options)
        for part in _listed(items[at]):
            if part[0].word in _OF_TABLE:
                table.clauses += [_clause(it, None) for it in _divided(part, _OF_TABLE)[1:]]
            else:
                table._read_column(part)
        return table

    def _read_column(self, items: list[_Item]) -> None:
        (kind, *parts), key = _divided(items[1:], _OF_COLUMN), items[0].name.lower()
        column = Column(
            items[0].name, _text(items[:1]), _text(kind), kind[0].comment if kind else None
        )
        self.columns[key] = column
        clauses = [it for it in (_clause(part, key) for part in parts) if it.kind != "NULL"]
        orders = [it for it in clauses if it.kind == "COLLATE" and it.value.exact == "decimal"]
        if kind and (found := _TYPE_IN_COMMENT.match(kind[0].source, kind[-1].end)):
            column.type_in_comment = found[1]
        if orders and column.type.upper().startswith("DECIMAL_TEXT"):
            column.type += f" {orders[0].text}"
            clauses = [it for it in clauses if it not in orders]
        self.clauses += clauses

    def find(self, kind: str, column: str | None = None) -> Clause | None:
        found = (it for it in self.clauses if it.kind == kind)
        return next((it for it in found if column is None or it.columns == (column,)), None)

    @property
    def key(self) -> tuple[str, ...]:
        return found.columns if (found := self.find("PRIMARY")) else ()

    @property
    def rowid_column(self) -> str | None:
        """The `INTEGER PRIMARY KEY`, which is another name of the rowid."""
        found = self.find("PRIMARY")
        if not found or len(found.columns) > 1 or "WITHOUT" in self.options:
            return None
        is_descending = found.owner is not None and "desc" in names_in(found.text)
        is_integer = self.columns[found.columns[0]].type.upper() == "INTEGER"
        return found.columns[0] if is_integer and not is_descending else None

    @property
    def limited(self) -> set[str]:
        """The columns that have a check for the limit of their type."""
        return {it.owner for it in self.clauses if it.is_limit and it.owner}

    def with_amounts(self, keys: Container[str]) -> Table:
        """Gives these columns the type of a model's amounts, if they are the amounts of a STRICT table."""
        table = dataclasses.replace(self, columns={**self.columns})
        for key, column in self.columns.items():
            order = self.find("COLLATE", key)
            is_amount = order and order.value.exact == "decimal" and column.type.upper() == "TEXT"
            if "STRICT" in self.options and key in keys and is_amount:
                type_ = f"{column.type_in_comment or 'DECIMAL_TEXT'} COLLATE decimal"
                table.columns[key] = dataclasses.replace(column, type=type_, type_in_comment="")
                table.clauses = [
                    it for it in table.clauses if (it.kind, it.owner) != ("COLLATE", key)
                ]
        return table

    def is_part_of_type(self, it: Clause) -> bool:
        """Whether this is the check that the node adds to a `NUMERIC(12, 2)`."""
        return bool(
            it.owner and re.match(r'CONSTRAINT ".* fits NUMERIC\(\d+, \d+\)" CHECK', it.text)
        )

    @property
    def has_counter(self) -> bool:
        return any("AUTOINCREMENT" in it.details for it in self.clauses)

    def with_counter(self, is_wanted: bool) -> Table:
        """Adds or removes `AUTOINCREMENT`, which SQLite allows only for the rowid."""
        key, is_wanted = self.find("PRIMARY"), is_wanted and self.rowid_column is not None
        if key is None or is_wanted == self.has_counter:
            return self

        if not is_wanted:
            text = re.sub(r"(?i)\s+AUTOINCREMENT\b", "", key.text)
        elif key.owner:
            text = f"{key.text} AUTOINCREMENT"
        else:
            text = " AUTOINCREMENT)".join(key.text.rsplit(")", 1))
        new = dataclasses.replace(key, text=text, details=key.details ^ {"AUTOINCREMENT"})
        return dataclasses.replace(self, clauses=[new if it is key else it for it in self.clauses])

    def column_sql(self, key: str) -> str:
        column = self.columns[key]
        # After a constraint with a name, SQLite would report a limit under that name.
        own = sorted((it for it in self.clauses if it.owner == key), key=lambda it: not it.is_limit)
        clauses = map(str, own)
        comment = f"/* model: {column.comment} */" if column.comment else ""
        type_ = column.type + f" /* {column.type_in_comment} */" * bool(column.type_in_comment)
        if "STRICT" in self.options and (found := _AMOUNT.match(type_)):  # As the node writes it.
            size = f" /* DECIMAL_TEXT({found['precision']}, {found['scale'] or 0}) */"
            type_ = f"TEXT{size if found['size'] else ''}{type_[found.end() :]}"
        return " ".join(filter(None, [column.spelling, comment, type_, *clauses]))

    def sql(self, spelling: str) -> str:
        lines = [*map(self.column_sql, self.columns)]
        lines += [str(it) for it in self.clauses if it.owner is None]
        body = ",\n    ".join(lines)
        options = ", ".join(sorted(self.options)).replace("WITHOUT", "WITHOUT ROWID")
        return f"CREATE TABLE {spelling} (\n    {body}\n) {options}".rstrip()


@dataclasses.dataclass
class Index:
    name: str
    spelling: str
    table: str  # In lower case.
    sql: str
    is_unique: bool
    parts: list[tuple[Expression, frozenset[str]]]  # Each with its collation and its direction.
    where: Expression
    mentions: frozenset[str]
    has_expression: bool
    has_comment: bool

    @classmethod
    def read(cls, sql: str, is_of_model: bool = False) -> Index:
        items = _items(sql)
        at = [it.word for it in items].index("(")
        parts, has_expression = [], False
        for part in _listed(items[at]):
            order = set()
            if len(part) > 1 and part[-1].word in ("ASC", "DESC"):
                order = {part.pop().word} - {"ASC"}
            if len(part) == 1 and part[0].inner:
                part = part[0].inner
            if len(part) == 3 and part[1].word == "COLLATE":
                part, order = part[:1], {*order, part[2].name.lower()}
            has_expression |= len(part) > 1
            parts.append((Expression.of(part), frozenset(order)))
        where = items[at + 2 :]
        has_comment = is_of_model and bool(where or has_expression or any(it for _, it in parts))
        return cls(
            name=items[at - 3].name,
            spelling=_text(items[at - 3 : at - 2]),
            table=items[at - 1].name.lower(),
            sql=f"{_text(items[:at])} {MODEL_COMMENT} {_text(items[at:])}"
            if has_comment
            else _text(items),
            is_unique=items[1].word == "UNIQUE",
            parts=parts,
            where=Expression.of(where),
            mentions=frozenset(_names(items[at:])),
            has_expression=has_expression,
            has_comment=has_comment or items[at].comment is not None,
        )
