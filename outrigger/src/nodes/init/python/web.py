"""The web server. It keeps no state, so each host runs one. `outrigger dev --web` runs it here."""

from collections.abc import AsyncIterator
from contextlib import aclosing, suppress
from pathlib import Path
from typing import Annotated

from app import Note, add, notes
from fastapi import Body, FastAPI, Header
from fastapi.responses import FileResponse
from fastapi.sse import EventSourceResponse
from outrigger.fastapi import add_error_handlers
from starlette.middleware.body_limit import RequestBodyLimitMiddleware

from outrigger import AppClient, AsyncAppClient, Unknown

api = FastAPI()
add_error_handlers(api)
api.add_middleware(RequestBodyLimitMiddleware, max_body_size=1 << 20)  # A command has no more.

# They find the nodes and their token by themselves. Tests replace them with a `Sandbox`.
client = AppClient()
live = AsyncAppClient()


@api.get("/")
def page() -> FileResponse:
    return FileResponse(Path(__file__).with_name("index.html"))


@api.post("/api/call/add")
def add_note(
    text: Annotated[str, Body(embed=True)], idempotency_key: Annotated[str, Header()]
) -> Note:
    return client.with_key(f"form/{idempotency_key}").call(add, text)


@api.get("/api/query/notes", response_class=EventSourceResponse)
async def live_notes() -> AsyncIterator[list[Note]]:
    with suppress(Unknown):  # No node answers. The stream ends, and the page connects again.
        async with aclosing(live.watch(notes)) as changes:
            async for found in changes:
                yield found
