"""The judge of generated migrations: a migration keeps each value, or stops where it must.

An input is a model, its rows, and a change of the model. The right answers come from:

- the rows that are read through the models before the change;
- PostgreSQL's `ALTER TABLE … USING`, where a type changes. On purpose, a migration stops where
  PostgreSQL rounds a number or cuts a time, and keeps a text that is too long for PostgreSQL;
- a table that SQLAlchemy creates from the changed model, which must accept the same new rows.

A stop is needed only if a value would be lost or invented, or if the manual promises no conversion.

Needs `outrigger` on the path. An input costs much more than in the other judges, so this judge
draws a tenth of `JUDGE_INPUTS`. The long form, with 500 drawn changes:

    JUDGE_INPUTS=5000 JUDGE_SEED=7 pytest -s python/tests/test_judge_migrations.py
"""

import dataclasses
import random
import re
from collections import Counter
from collections.abc import Iterator
from datetime import time
from decimal import Decimal
from typing import Any, NamedTuple

import pytest
import sqlalchemy as sa
from outrigger.alembic import next_migration
from outrigger.sqlalchemy import engine
from support.drawn_models import (
    NUMBERS,
    PROMISED,
    STRINGS,
    TEXTS,
    TYPES,
    Case,
    Conversion,
    covering,
    draw,
    table,
)
from support.judge_postgres import Postgres
from support.judge_run import DRAWN_INPUTS, SEED, naming_the_seed, print_counts

from outrigger import App, Sandbox

CASES_OF_SCHEMA = 12  # A sandbox takes long to start, and each statement longer in a large schema.
# Of a stop that looks for rows: its query, its table, and its column unless the table is dropped.
STOP = re.compile(r"INSERT INTO _stops (SELECT '(t\d+)(?:\.(\w+))?.*\n.*);")
WORDS = ["apple", "banana", "cherry", "damson"]
# What an author adds by hand, because no model can declare it.
BY_HAND = """
CREATE VIRTUAL TABLE {0}_search USING fts5(word, content = '{0}');
CREATE TRIGGER {0}_added AFTER INSERT ON {0} BEGIN
    INSERT INTO {0}_search (rowid, word) VALUES (new.rowid, new.word); END;
CREATE TRIGGER {0}_deleted AFTER DELETE ON {0} BEGIN
    INSERT INTO {0}_search ({0}_search, rowid, word) VALUES ('delete', old.rowid, old.word); END;
CREATE VIEW {0}_words AS SELECT word FROM {0};
CREATE INDEX {0}_lengths ON {0} (length(word) DESC);
"""
FOUND = """SELECT it.word FROM {0}_search JOIN {0} it ON it.rowid = {0}_search.rowid
    JOIN {0}_words words ON words.word = it.word WHERE {0}_search MATCH ?"""


class Verdict(NamedTuple):
    name: str
    detail: str = ""


# The right answers for the values of a column


def in_postgres(database: sa.Engine, old: str, new: str, value: Any) -> Any:
    """Returns the converted value, or the error."""
    before, after = (
        sa.Table("t", sa.MetaData(), sa.Column("it", TYPES[it][0])) for it in (old, new)
    )
    kind = after.c.it.type.compile(database.dialect)
    with database.connect() as connection:
        before.create(connection)
        connection.execute(before.insert(), {"it": value})
        try:
            connection.exec_driver_sql(f"ALTER TABLE t ALTER it TYPE {kind} USING it::{kind}")
            return connection.scalar(after.select())
        except (sa.exc.DBAPIError, LookupError) as error:
            return error


def exactly(number: Any) -> Decimal:
    return Decimal(repr(number) if type(number) is float else number)


def is_kept(database: sa.Engine, conversion: Conversion, before: Any, after: Any) -> bool:
    old, new, _ = conversion
    if (
        before is None
        or old == new
        or type(before) is type(after) is str
        and "json" not in (old, new)
    ):
        return bool(before == after)
    if old in NUMBERS and new in NUMBERS:
        return exactly(before) == exactly(after)
    if old in STRINGS and new in NUMBERS and new != "bool":  # PostgreSQL would round.
        if re.match(r"-?0\d", before):  # A postal code, for example.
            return False
        return Decimal(before) == exactly(after) == exactly(in_postgres(database, old, new, before))
    is_cut = (old, new) == ("datetime", "date") and before.time() != time()
    return not is_cut and after == in_postgres(database, old, new, before)


def can_hold(kind: str, number: Decimal) -> bool:
    if kind == "bool":
        return number in (0, 1)
    if kind == "float":
        return exactly(float(number)) == number
    if kind == "int":
        return number == int(number) and -(2**63) <= number < 2**63
    return -int(number.normalize().as_tuple().exponent) <= TYPES[kind][0].scale


def survives(database: sa.Engine, old: str, new: str, value: Any) -> bool:
    """Whether the new type can hold all that the value says, so that a stop is not needed."""
    if value is None or old == new:
        return True
    if (old, new) not in PROMISED:
        return False
    if old in NUMBERS and new in NUMBERS:
        return can_hold(new, exactly(value))
    if old in STRINGS and new in TEXTS and value in TEXTS[new][0]:
        return True
    there = in_postgres(database, old, new, value)
    return not isinstance(there, Exception) and in_postgres(database, new, old, there) == value


def needs_stop(database: sa.Engine, case: Case, column: str) -> bool:
    if case.new is None:
        return True
    if conversion := case.conversions.get(column):
        old, new, values = conversion
        return not all(survives(database, old, new, value) for value in values)

    before = table("before", sa.MetaData(), case.old, {}).c.get(column)
    after = table("after", sa.MetaData(), case.new, {}).c.get(column)
    if before is None:
        return column == "made"  # SQL cannot call its factory.
    has_own_values = column != "empty" and before.computed is None
    return has_own_values and (after is None or after.computed is not None)


# The right answers for a table


def reactions(connection: sa.Connection, model: sa.Table) -> list[Any]:
    """Tries writes that meet each rule of the model, and undoes them."""
    rows: list[dict[str, Any]] = [{"id": 2}, {"word": "banana"}, {"word": "BANANA"}, {}]
    rows = [{"n": 5, **it} for it in rows] + [{"n": it} for it in (None, 0, 1, 2, 3, 9, 77)] + [{}]
    writes: list[Any] = [model.insert().values({"id": 50, "word": "new", **it}) for it in rows]
    found: list[Any] = []
    for write in writes:
        try:
            made = [it for it in model.c if not it.name.startswith("it")]
            found.append(connection.execute(write.returning(*made)).all())
        except sa.exc.IntegrityError:
            found.append("refused")
        connection.rollback()
    actions = "SELECT on_delete FROM pragma_foreign_key_list(?)"
    return [*found, connection.exec_driver_sql(actions, (model.name,)).all()]


def app_with(*migrations: str) -> App:
    return App("judged", {str(at): it for at, it in enumerate(migrations, 1) if it})


def old_table(name: str, models: sa.MetaData, case: Case) -> sa.Table:
    kinds = {column: conversion.old for column, conversion in case.conversions.items()}
    return table(name, models, case.old, kinds)


def new_table(name: str, models: sa.MetaData, case: Case) -> sa.Table | None:
    kinds = {column: conversion.new for column, conversion in case.conversions.items()}
    return case.new and table(name, models, case.new, kinds)


def metadata(cases: dict[str, Case], add_table: Any) -> sa.MetaData:
    found = sa.MetaData()
    sa.Table("parent", found, sa.Column("id", sa.Integer, primary_key=True))
    for name, case in cases.items():
        add_table(name, found, case)
    return found


def rows_of(connection: sa.Connection, model: sa.Table) -> Any:
    return connection.execute(model.select().order_by("id")).mappings().all()


def fill(connection: sa.Connection, model: sa.Table, case: Case) -> Any:
    """The deleted rows leave a gap in the rowids, and a counter above the last id."""
    rows = [
        {"id": id, "word": word, "n": n} | dict.fromkeys(case.conversions)
        for id, word, n in zip((1, 2, 3, 4, 8), [*WORDS, "last"], (4, 1, 2, 3, 5))
    ]
    for column, conversion in case.conversions.items():
        for row, value in zip(rows[1:], conversion.values):
            row[column] = value

    connection.execute(model.insert(), rows)
    connection.execute(model.delete().where(model.c.id.in_([1, 8])))
    connection.commit()
    return rows_of(connection, model)


@dataclasses.dataclass
class Migrated:
    """A table after its migration."""

    connection: sa.Connection
    model: sa.Table
    case: Case
    were: Any  # Its rows before.

    def column_faults(self, database: sa.Engine, column: str) -> Iterator[str]:
        conversion = self.case.conversions[column]
        id, values = self.model.c.id, self.model.c[column]
        are = self.connection.scalars(sa.select(values).order_by(id)).all()
        for was, value in zip(self.were, are, strict=True):
            if not is_kept(database, conversion, was[column], value):
                yield f"{was[column]!r} has become {value!r}"
            if value is None or conversion.new == "json":
                continue
            if was["id"] not in self.connection.scalars(sa.select(id).where(values == value)).all():
                yield f"{value!r} is stored in a spelling that no query finds"

    def table_faults(self) -> Iterator[str]:
        yield from self._unlike_fresh_table()

        if all(has["counts"] and has["key"] == ("id",) for has in (self.case.old, self.case.new)):
            added = self.model.insert().values(word="next", n=5).returning(self.model.c.id)
            if self.connection.scalar(added) != 9:
                yield "an id is used again"

        if self.case.has_search:
            self.connection.execute(self.model.insert().values(id=60, word="elder", n=4))
            for word in [*WORDS, "elder"]:
                search = self.connection.exec_driver_sql(FOUND.format(self.model.name), (word,))
                if (found := search.scalars().all()) != [word] * (word != "apple"):
                    yield f"a search for {word} finds {found}"
            self.connection.exec_driver_sql(f"DROP INDEX {self.model.name}_lengths")

    def _unlike_fresh_table(self) -> Iterator[str]:
        connection = self.connection
        without_conversions = dataclasses.replace(self.case, conversions={})
        fresh = metadata({"fresh": without_conversions}, new_table).tables["fresh"]
        fresh.create(connection)
        given = [{column: was[column] for column in ("id", "word", "n")} for was in self.were]
        connection.execute(fresh.insert(), given)
        connection.commit()
        fresh_rows = rows_of(connection, fresh)
        right = reactions(connection, fresh)
        fresh.drop(connection)
        connection.commit()

        # A column keeps its values, unless it is new or computed.
        are = rows_of(connection, self.model)
        for was, now, made in zip(self.were, are, fresh_rows, strict=True):
            for column in fresh.c:
                source = was if column.name in was and column.computed is None else made
                if now[column.name] != source[column.name]:
                    yield f"{column.name} is {now[column.name]!r}, and not {source[column.name]!r}"

        # The migration must have stopped if a column with values has gone.
        for column in self.were[0].keys() - {*self.model.c.keys(), "empty"}:
            if column != "computed" or self.case.old["computed"] == "by hand":
                yield f"{column} is dropped without a stop"
        if self.case.old["computed"] == "by hand" and self.case.new["computed"] != "by hand":
            yield "the values of computed are replaced without a stop"

        if (came := reactions(connection, self.model)) != right:
            yield f"new rows give {came}, and should give {right}"

    def verdict(self, what: Any, faults: Iterator[str]) -> Verdict:
        try:
            fault = next(faults, None)
        except (
            sa.exc.SQLAlchemyError,
            LookupError,
            TypeError,
            ValueError,
            ArithmeticError,
        ) as error:
            fault = repr(error)
        self.connection.rollback()
        return Verdict("different", f"{what}: {fault}") if fault else Verdict("equal")


def without(case: Case, stopped: list[str]) -> Case:
    """Takes back the changes at which the migration has stopped, so that the others can be judged."""
    conversions = {
        column: conversion._replace(new=conversion.old) if column in stopped else conversion
        for column, conversion in case.conversions.items()
    }
    has = case.new if all(column in conversions for column in stopped) else case.old
    return dataclasses.replace(case, new=has, conversions=conversions)


def verdicts(database: sa.Engine, cases: dict[str, Case]) -> Iterator[Verdict]:
    """Gives a verdict for each table, and for each of its conversions."""
    before = metadata(cases, old_table)
    first = next_migration(app_with(), before)
    first += "".join(BY_HAND.format(name) for name, case in cases.items() if case.has_search)
    first += "INSERT INTO parent VALUES (0), (1), (2), (3), (4), (5), (9);"

    with Sandbox(app_with(first)) as box, engine(box).connect() as connection:
        were = {name: fill(connection, before.tables[name], case) for name, case in cases.items()}
        after = metadata(cases, new_table)
        second = next_migration(app_with(first), after)

        # A migration ends at its first stop, so the judge asks each stop by itself.
        stopped: dict[str, list[str]] = {name: [] for name in cases}
        for select, name, column in STOP.findall(second):
            if box.sql(select):
                stopped[name].append(column)
                is_needed = needs_stop(database, cases[name], column)
                what = cases[name].conversions.get(column, cases[name])
                yield Verdict("stopped" if is_needed else "needlessly stopped", f"{what}: {select}")
        if any(stopped.values()):
            with pytest.raises(RuntimeError, match="delete this statement"):
                box.upgrade(app_with(first, second))
            cases = {name: without(case, stopped[name]) for name, case in cases.items()}
            after = metadata(cases, new_table)
            second = next_migration(app_with(first), after)

        box.upgrade(app := app_with(first, second))
        for name, case in cases.items():
            if case.new is None:
                yield Verdict("different", "a table with rows is dropped without a stop")
                continue
            migrated = Migrated(connection, after.tables[name], case, were[name])
            for column, conversion in case.conversions.items():
                if column not in stopped[name]:
                    yield migrated.verdict(conversion, migrated.column_faults(database, column))
            yield migrated.verdict((case.old, case.new), migrated.table_faults())
    assert next_migration(app, after) == ""


@pytest.mark.first_python
@naming_the_seed()
def test_generated_migration_keeps_each_value_or_stops_where_it_must(postgres: Postgres) -> None:
    drawn = [draw(random.Random(f"{SEED}/{number}")) for number in range(DRAWN_INPUTS // 10)]
    cases = [(f"t{number}", case) for number, case in enumerate([*covering(), *drawn])]

    database = sa.create_engine(postgres.url(postgres.new_database()))
    found: list[Verdict] = []
    for start in range(0, len(cases), CASES_OF_SCHEMA):
        found += verdicts(database, dict(cases[start : start + CASES_OF_SCHEMA]))
    database.dispose()

    wrong = [": ".join(verdict) for verdict in found if verdict.name not in ("equal", "stopped")]
    print(*wrong, sep="\n")
    print_counts("migrations", Counter(verdict.name for verdict in found))
    assert not wrong, f"{len(wrong)} changes are wrong. The first is {wrong[0]}"
