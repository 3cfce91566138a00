"""What all tests of the package share."""

import gc
from collections.abc import Iterator
from typing import Any

import pytest
from support import judge_postgres
from support.workflows import Shop, ShopWithoutEdition, version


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


@pytest.fixture
def shop_with() -> Iterator[Any]:
    shops: list[Shop] = []

    def open_shop(*program: str, without_edition: bool = False) -> Shop:
        kind = ShopWithoutEdition if without_edition else Shop
        shops.append(kind(version(*program)["app"]))
        return shops[-1]

    yield open_shop
    for it in shops:
        it.close()
