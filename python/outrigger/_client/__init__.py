"""Calls a cluster over HTTP.

- `app_clients`: `AppClient` and `AsyncAppClient`
- `http`: `Client`: sessions, retries and connections
- `async_link`, `connection`: the same for asyncio
- `watch`, `events`: live queries, and their server-sent events
"""

# Up to 0.1.20, a pickle of a client named this module.
from .app_clients import AppClient, AsyncAppClient

__all__ = ["AppClient", "AsyncAppClient"]
