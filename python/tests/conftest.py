"""What all tests of the package share."""

import gc
from collections.abc import Iterator

import judge_postgres
import pytest


def pytest_collection_finish() -> None:
    """Some tests collect the garbage, which would otherwise visit all imported libraries."""
    gc.freeze()


@pytest.fixture(scope="session")
def postgres() -> Iterator[judge_postgres.Postgres]:
    programs = judge_postgres.programs()
    if programs is None:
        pytest.skip("the judges of SQL, migrations and imports: PostgreSQL is not installed")
    with judge_postgres.running(programs) as server:
        yield server
