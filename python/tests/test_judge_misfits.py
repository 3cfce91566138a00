"""The judge of generated migrations for rows that the changed model forbids. Needs `outrigger` on the path.

No migration can keep such rows, so each must fail and change nothing. Without those rows, it must succeed.
test_judge_migrations.py has the rows that fit.
"""

import itertools
from typing import Any, NamedTuple

import pytest
import sqlalchemy as sa
from outrigger.alembic import next_migration

from outrigger import App, Sandbox

pytestmark = pytest.mark.first_python
# With the last two, SQLite itself would drop or change a row without a word.
ON_CONFLICT = [None, "IGNORE", "REPLACE"]
Parts = list[Any]


class Change(NamedTuple):
    before: Parts
    after: Parts
    fitting: Any
    misfit: Any


def key() -> Any:
    return sa.Column("id", sa.Integer, primary_key=True)


def it(kind: Any = sa.Integer, *more: Any, **options: Any) -> Any:
    return sa.Column("it", kind, *more, **options)


def changes(on_conflict: str | None) -> dict[str, Change]:
    """The table has the value `fitting` in one row, and `misfit` in another one."""

    def of_numbers(misfit: Any, *after: Any) -> Change:
        return Change([key(), it()], [*after], 1, misfit)

    def as_key(misfit: Any) -> Change:
        column = it(primary_key=True, sqlite_on_conflict_primary_key=on_conflict)
        return of_numbers(misfit, sa.Column("id", sa.Integer), column)

    required = it(nullable=False, server_default="7", sqlite_on_conflict_not_null=on_conflict)
    unique = sa.UniqueConstraint("it", sqlite_on_conflict=on_conflict)
    found = {
        "NOT NULL": of_numbers(None, key(), required),
        "unique": of_numbers(1, key(), it(), unique),
        "key with a double": as_key(1),
        "key with NULL": as_key(None),
    }
    if on_conflict:
        return found

    any_case = sa.String(9, collation="NOCASE")
    return found | {
        "unique index": of_numbers(1, key(), it(), sa.Index("only", "it", unique=True)),
        "check": of_numbers(0, key(), it(), sa.CheckConstraint("it > 0")),
        "foreign key": of_numbers(9, key(), it(sa.Integer, sa.ForeignKey("t.id"))),
        "collation of a unique text": Change(
            [key(), it(sa.String(9), unique=True)], [key(), it(any_case, unique=True)], "a", "A"
        ),
        "enum from a text in any case": Change(
            [key(), it(any_case)], [key(), it(sa.Enum("new", native_enum=False))], "new", "NEW"
        ),
    }


def migration_to(parts: Parts, earlier: dict[str, str]) -> str:
    models = sa.MetaData()
    sa.Table("t", models, *parts)
    return next_migration(App("judged", earlier), models)


def execute(box: Sandbox, sql: str, *values: Any) -> None:
    connection = box.connect()
    connection.execute(sql, values)
    connection.commit()


@pytest.mark.parametrize(
    ("name", "on_conflict"), [(name, way) for way in ON_CONFLICT for name in changes(way)]
)
def test_migration_fails_at_a_row_that_the_model_forbids(name: str, on_conflict: Any) -> None:
    change = changes(on_conflict)[name]
    first = {"1": migration_to(change.before, {})}
    changed = App("judged", first | {"2": migration_to(change.after, first)})
    rows = [(1, change.fitting), (2, change.misfit)]

    with Sandbox(App("judged", first)) as box:
        execute(box, "INSERT INTO t (id, it) VALUES (?, ?), (?, ?)", *itertools.chain(*rows))
        with pytest.raises(RuntimeError):
            box.upgrade(changed)
        assert box.sql("SELECT id, it FROM t ORDER BY id") == rows

        execute(box, "DELETE FROM t WHERE id = 2")
        box.upgrade(changed)
        assert box.sql("SELECT id, it FROM t") == rows[:1]


BY_HAND = {
    "view": "CREATE VIEW large AS SELECT id FROM t WHERE it > 9",
    "trigger": "CREATE TRIGGER more AFTER INSERT ON t BEGIN UPDATE t SET it = it + 1; END",
}


@pytest.mark.parametrize("by_hand", BY_HAND)
@pytest.mark.parametrize("is_dropped", [False, True])
def test_migration_stops_at_sql_that_was_written_for_the_old_column(
    by_hand: str, is_dropped: bool
) -> None:
    first = {"1": migration_to([key(), it()], {}) + BY_HAND[by_hand]}
    second = migration_to([key()] if is_dropped else [key(), it(sa.Text)], first)
    with (
        Sandbox(App("judged", first)) as box,
        pytest.raises(RuntimeError, match="delete this statement"),
    ):
        box.upgrade(App("judged", first | {"2": second}))
