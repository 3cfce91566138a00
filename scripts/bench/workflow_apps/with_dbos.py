"""The order in DBOS. Its callers are threads of the same process, and call the workflow directly.

Threads need less CPU for an order than `async` workflows with an `async` datasource.
"""

import asyncio
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from dbos import DBOS, SQLAlchemyDatasource
from shop import BOOKS, ITEMS, Load
from sqlalchemy import text

POOL = 40  # There are two pools, and PostgreSQL allows 100 connections.
TAKE = text("UPDATE stock SET count = count - 1 WHERE item = :item")
INSERT = text("INSERT INTO orders (id, item) VALUES (:id, :item)")
PAY = text("UPDATE orders SET receipt = :receipt WHERE id = :id")

load = Load()
url = f"postgresql+psycopg://bench@127.0.0.1:{load.port}/shop"
# Without `pool_pre_ping`, each use of a connection saves a round trip.
engine = {"pool_size": POOL, "max_overflow": 0, "pool_pre_ping": False, "pool_timeout": 120}
DBOS(config={"name": "shop", "system_database_url": url, "db_engine_kwargs": engine,
             "enable_otlp": False, "log_level": "WARNING"})
tables = SQLAlchemyDatasource.create(url, engine_kwargs=engine)


# The default, SERIALIZABLE, would repeat transactions, and these statements do not need it.
@tables.transaction(isolation_level="READ COMMITTED")
def reserve(order: int) -> None:
    tables.sql_session().execute(TAKE, {"item": order % ITEMS})
    tables.sql_session().execute(INSERT, {"id": order, "item": order % ITEMS})


@DBOS.step()
def charge(order: int, call_ms: int) -> str:
    time.sleep(call_ms / 1000)
    return f"receipt-{order}"


@tables.transaction(isolation_level="READ COMMITTED")
def mark_paid(order: int, receipt: str) -> None:
    tables.sql_session().execute(PAY, {"id": order, "receipt": receipt})


@DBOS.workflow()
def checkout(order: int, call_ms: int) -> None:
    reserve(order)
    mark_paid(order, charge(order, call_ms))


async def books() -> list[int]:
    with tables.engine.connect() as db:
        return list(db.execute(text(BOOKS)).one())


async def main() -> None:
    loop, threads = asyncio.get_running_loop(), ThreadPoolExecutor(load.at_once)
    # All threads start before the first cell, because a busy process starts threads slowly.
    barrier = threading.Barrier(load.at_once)
    await asyncio.gather(*(loop.run_in_executor(threads, barrier.wait) for _ in range(load.at_once)))
    await load.measure(lambda *order: loop.run_in_executor(threads, checkout, *order), books)


if __name__ == "__main__":
    DBOS.launch()
    try:
        asyncio.run(main())
    finally:
        DBOS.destroy()
