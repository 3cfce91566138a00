"""Programs of the README and the manual work as they are printed. test_ways.py has the pages on an author's way."""

import runpy
import subprocess
import sys
from datetime import timedelta
from pathlib import Path

from support.pages import blocks

from outrigger import Sandbox

ROOT = Path(__file__).resolve().parents[2]


def test_readme_shows_its_example() -> None:
    assert blocks("README.md", "python") == [(ROOT / "examples/seats.py").read_text().replace("\n\n\n", "\n\n")]


HEROES = {
    "heroes/__init__.py": "",
    "heroes/db.py": "client = engine = None",
    "heroes/models.py": """from sqlmodel import Field, SQLModel
class Hero(SQLModel, table=True):
    id: int = Field(primary_key=True)
    age: int""",
    "heroes/program.py": """from outrigger import App, Transaction
app = App("heroes", "migrations")
@app.command
def save(tx: Transaction, age: int) -> None:
    tx.sql("REPLACE INTO hero VALUES (1, ?)", age)""",
    "test_heroes.py": """from sqlmodel import Session
from heroes import db, models, program
def test_refresh():
    db.client.call(program.save, 30)
    hero = (session := Session(db.engine)).get_one(models.Hero, 1)
    db.client.call(program.save, 31)
    assert hero.age == 30
    session.refresh(hero)
    assert hero.age == 31""",
}


def test_package_from_postgresql_gets_its_migration_and_passes_its_test(tmp_path: Path) -> None:
    page = "docs/write/from-postgresql.md"
    (tmp_path / "heroes").mkdir()
    for name, text in {**HEROES, "conftest.py": blocks(page, "python")[0]}.items():
        (tmp_path / name).write_text(text)
    script = f"{blocks(page, 'sh')[0]}\npython -m pytest -q".replace("python", sys.executable)
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True)


def test_backfill_of_the_manual_goes_in_slices_and_misses_no_row() -> None:
    example = ROOT / "examples/backfill.py"
    assert blocks("docs/write/timers.md", "python")[-1] in example.read_text()
    program = runpy.run_path(str(example))
    with Sandbox(program["app"]) as users:
        connection = users.connect()
        connection.execute("""WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT 12000)
                              INSERT INTO users (id, email) SELECT 3 * i, i || '@old.org' FROM n""")
        connection.commit()
        users.call(program["backfill"])
        users.call(program["sign_up"], "ann@new.org")
        domains = "SELECT domain, count(*) FROM users GROUP BY 1 ORDER BY 1"
        assert users.sql(domains) == [(None, 7000), ("new.org", 1), ("old.org", 5000)]
        for _ in range(9):  # Found by its measurement: it followed the new rows for ever.
            users.advance(timedelta(milliseconds=50))
            users.call(program["sign_up"], "bob@new.org")
        assert users.sql(domains) == [("new.org", 10), ("old.org", 12000)]
        assert users.sql("SELECT count(*) FROM outrigger_work") == [(0,)]
