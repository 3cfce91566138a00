"""The order in Temporal. The worker shares its process and its client with the callers, as an eager start needs."""

import asyncio
import sys
from datetime import timedelta

from psycopg_pool import AsyncConnectionPool
from shop import BOOKS, ITEMS, Load
from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

# Also the default for a workflow task. An overloaded server loses a few tasks, and only this timeout repeats them.
TIMEOUT = timedelta(seconds=10)
# An activity can run twice, so only a new order takes from the stock.
RESERVE = """WITH new AS (INSERT INTO orders (id, item) VALUES (%s, %s) ON CONFLICT DO NOTHING RETURNING item)
    UPDATE stock SET count = count - 1 WHERE item IN (SELECT item FROM new)"""

load = Load()
pool = AsyncConnectionPool(f"postgresql://bench@127.0.0.1:{load.port}/shop", min_size=40, open=False,
                           kwargs={"autocommit": True})


@activity.defn
async def reserve(order: int) -> None:
    async with pool.connection() as db:
        await db.execute(RESERVE, [order, order % ITEMS])


@activity.defn
async def charge(order: int, call_ms: int) -> str:
    await asyncio.sleep(call_ms / 1000)
    return f"receipt-{order}"


@activity.defn
async def mark_paid(order: int, receipt: str) -> None:
    async with pool.connection() as db:
        await db.execute("UPDATE orders SET receipt = %s WHERE id = %s", [receipt, order])


@workflow.defn
class Checkout:
    @workflow.run
    async def run(self, order: int, call_ms: int) -> None:
        await workflow.execute_local_activity(reserve, order, start_to_close_timeout=TIMEOUT)
        receipt = await workflow.execute_activity(charge, args=[order, call_ms], start_to_close_timeout=TIMEOUT)
        await workflow.execute_local_activity(mark_paid, args=[order, receipt], start_to_close_timeout=TIMEOUT)


async def books() -> list[int]:
    async with pool.connection() as db:
        return list(await (await db.execute(BOOKS)).fetchone())


async def main() -> None:
    client, places = await Client.connect(f"127.0.0.1:{sys.argv[4]}"), 2 * load.at_once + 100

    async def order(order: int, call_ms: int) -> None:
        await client.execute_workflow(Checkout.run, args=[order, call_ms], id=f"order/{order}", task_queue="shop",
                                      request_eager_start=True)

    worker = Worker(
        client, task_queue="shop", workflows=[Checkout], activities=[reserve, charge, mark_paid],
        workflow_runner=UnsandboxedWorkflowRunner(), max_cached_workflows=places,
        max_concurrent_workflow_tasks=places, max_concurrent_activities=places,
        max_concurrent_local_activities=places, max_concurrent_workflow_task_polls=8,
        max_concurrent_activity_task_polls=8, sticky_queue_schedule_to_start_timeout=6 * TIMEOUT,
    )
    async with pool, worker:
        await load.measure(order, books)


if __name__ == "__main__":
    asyncio.run(main())
