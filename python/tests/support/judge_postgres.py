"""A real PostgreSQL for the judges. It listens only on a socket in its own directory."""

import contextlib
import dataclasses
import glob
import itertools
import os
import pwd
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

_NUMBERS = itertools.count()


def programs() -> Path | None:
    """Returns the directory of `initdb`, `pg_dump` and the others. Debian has none of them on the path."""
    found = max(glob.glob("/usr/lib/postgresql/*/bin/initdb"), default=shutil.which("initdb"))
    return Path(found).resolve().parent if found else None


@dataclasses.dataclass
class Postgres:
    programs: Path
    directory: Path

    def run(self, program: str, *words: str) -> bytes:
        """Runs a client, such as `psql` or `pg_dump`, and returns its output."""
        command = [
            f"{self.programs}/{program}",
            "-h",
            str(self.directory),
            "-U",
            "postgres",
            *words,
        ]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout

    def new_database(self) -> str:
        name = f"judge{next(_NUMBERS)}"
        self.run("createdb", name)
        return name

    def url(self, database: str) -> str:
        """For SQLAlchemy."""
        return f"postgresql+psycopg://postgres@/{database}?host={self.directory}"


@contextlib.contextmanager
def running(programs: Path) -> Iterator[Postgres]:
    with tempfile.TemporaryDirectory(prefix="postgres-") as directory:
        # The server refuses to run as root.
        user = pwd.getpwnam("nobody").pw_uid if os.getuid() == 0 else None
        if user is not None:
            os.chown(directory, user, -1)

        def run(program: str, *words: str) -> None:
            command = [f"{programs}/{program}", "-D", f"{directory}/data", *words]
            subprocess.run(command, check=True, user=user, cwd=directory, stdout=subprocess.DEVNULL)

        # Texts sort by their bytes, and all letters have a case.
        locale = "-E", "UTF8", "--locale=C", "--lc-ctype=C.UTF-8"
        run("initdb", "--no-sync", "--auth=trust", "-U", "postgres", *locale)
        settings = f"-k {directory} -c listen_addresses= -c fsync=off -c timezone=UTC"
        run("pg_ctl", "start", "-l", "log", "-o", settings)
        try:
            yield Postgres(programs, Path(directory))
        finally:
            run("pg_ctl", "stop", "-m", "immediate")
