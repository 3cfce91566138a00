"""pip replaces the command `outrigger` while a cluster runs."""

import os
import shutil
from pathlib import Path

import pytest
from support.billing import NOTES, Billing

pytestmark = pytest.mark.first_python


def test_node_restarts_from_the_new_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for folder in ("bin", "app"):
        (tmp_path / folder).mkdir()
    installed = Path(shutil.copy(str(shutil.which("outrigger")), tmp_path / "bin"))
    monkeypatch.setenv("PATH", str(installed.parent), prepend=os.pathsep)
    it = Billing(tmp_path / "app")
    with it.running():
        it.call("note", text="before")
        # As pip does: it keeps the old file elsewhere until the new one is in place.
        old = installed.rename(tmp_path / "old")
        shutil.copy(old, installed)
        old.unlink()
        assert "node1 was restarted, and works" in it.outrigger("upgrade")
        it.shows(NOTES, "before")
