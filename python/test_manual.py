"""The programs of the README and the tutorial work as they are printed."""

import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]


def blocks(page: str, language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", (ROOT / page).read_text(), re.DOTALL)


def test_readme_shows_its_example() -> None:
    assert blocks("README.md", "python") == [(ROOT / "examples/seats.py").read_text().replace("\n\n\n", "\n\n")]


def test_cinema_of_the_tutorial_passes_its_test(tmp_path: Path) -> None:
    (tmp_path / "migrations").mkdir()
    for number, sql in enumerate(blocks("docs/tutorial.md", "sql"), 1):
        (tmp_path / f"migrations/{number}.sql").write_text(sql)
    first, sale, test, _ = blocks("docs/tutorial.md", "python")
    (tmp_path / "cinema.py").write_text(first.replace("if __name__", f"{sale}\nif __name__"))
    (tmp_path / "test_cinema.py").write_text(test)
    subprocess.run([sys.executable, "test_cinema.py"], cwd=tmp_path, check=True)
