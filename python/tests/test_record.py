"""The record of the long stages, in a small repository of its own."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.first_python

SCRIPT = Path(__file__).resolve().parents[2] / "scripts/checks/record.py"


class Repository:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.page = root / "docs/internals/long-stages.md"
        self.page.parent.mkdir(parents=True)
        checks = root / "scripts/checks"
        checks.mkdir(parents=True)
        shutil.copy(SCRIPT, checks)
        (checks / "long.sh").write_text(
            "long_old_data() {\n}\nlong_shop() {\n}\nlong_mac() { :; }\n"
        )
        (root / ".gitignore").write_text("output\n")
        self.set_release("0.1.0")
        subprocess.check_call(["git", "init", "--quiet"], cwd=root)

    def set_release(self, release: str) -> None:
        (self.root / "Cargo.toml").write_text(f'version = "{release}"\n')

    def run(self, *words: str) -> "subprocess.CompletedProcess[str]":
        command = [sys.executable, "scripts/checks/record.py", *words]
        return subprocess.run(command, cwd=self.root, capture_output=True, text=True, check=False)

    def says(self, *words: str) -> str:
        done = self.run(*words)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def passes(self, stage: str, seconds: int = 61, output: str = "") -> None:
        (self.root / "output").write_text(output)
        self.says("write", stage, self.says("code"), str(seconds), "4711", "output")

    def rows(self) -> list[str]:
        return [line for line in self.page.read_text().splitlines() if line.startswith("| `")]


@pytest.fixture
def repository(tmp_path: Path) -> Repository:
    return Repository(tmp_path)


def test_row_replaces_the_earlier_one_and_has_the_counts(repository: Repository) -> None:
    repository.passes("shop", output="counted: 3 orders\n")
    repository.passes("shop", output="not counted: this\n..counted: 5 orders\ncounted: a | b\n")

    (row,) = repository.rows()
    assert row.startswith(f"| `shop` | 0.1.0 | {repository.says('code')} | ")
    assert row.endswith(" | 2 | 4711 | 5 orders; a / b |")
    assert "no row yet: `old-data`, `mac`." in repository.page.read_text()


def test_release_needs_its_own_row_for_each_stage(repository: Repository) -> None:
    repository.passes("shop")
    repository.set_release("0.1.1")
    repository.passes("mac")

    refusal = repository.run("check", "0.1.1")
    assert refusal.returncode == 1 and refusal.stderr.endswith("--long old-data shop\n")

    repository.passes("shop")
    repository.passes("old-data")
    assert repository.run("check", "0.1.1").returncode == 0


def test_stages_without_a_row_come_first_and_then_the_oldest(repository: Repository) -> None:
    repository.passes("shop", seconds=600)
    repository.set_release("0.1.1")
    repository.passes("old-data", seconds=60)

    assert repository.says("oldest").splitlines() == ["mac 0", "shop 10", "old-data 1"]


def test_hash_follows_the_code_and_not_the_docs(repository: Repository) -> None:
    before = repository.says("code")
    repository.passes("shop")
    (repository.root / "README.md").write_text("words")
    assert repository.says("code") == before

    (repository.root / "new.rs").write_text("code")
    assert repository.says("code") != before


def test_merge_keeps_the_new_row_of_each_page(repository: Repository) -> None:
    repository.passes("shop", output="counted: old")
    repository.passes("mac", output="counted: old")
    committed = repository.page.read_text()
    for stage in ("shop", "mac"):
        repository.passes(stage, output="counted: new")
        shutil.copy(repository.page, repository.root / f"{stage}.md")
        repository.page.write_text(committed)

    repository.says("merge", "shop.md", "mac.md")

    assert [row.endswith("| new |") for row in repository.rows()] == [True, True]
