"""Calls a cluster over HTTP.

- `app_clients`: `AppClient` and `AsyncAppClient`
- `http`: `Client`: sessions, retries and connections
- `async_link`, `connection`: the same for asyncio
- `watch`, `events`: live queries, and their server-sent events
"""
