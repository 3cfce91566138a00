"""Gives FastAPI the right answers for the errors of a client."""

from __future__ import annotations

import logging

from fastapi import FastAPI, WebSocket, status
from fastapi.requests import HTTPConnection
from fastapi.responses import JSONResponse
from fastapi.websockets import WebSocketState

from ._base.errors import Committed, Refused, Unavailable, Unknown
from ._functions.refusals import is_of_cluster, kind_of
from ._functions.transaction import CommandFailed, NotFound, QueryFailed

__all__ = ["add_error_handlers"]

_log = logging.getLogger("outrigger")
_CLOSE_CODES = {500: status.WS_1011_INTERNAL_ERROR, 503: status.WS_1013_TRY_AGAIN_LATER}
_MAX_REASON_BYTES = 123  # Of a WebSocket.


def add_error_handlers(api: FastAPI) -> None:
    """Answers a refusal with 422, a bug of the program with 500, and no answer of the cluster with 503.

    `NotFound` gets 404, and a refusal that brings an attribute `status` from 400 to 499 gets that.
    An open WebSocket is closed with 1008, 1011 or 1013.

    ```python
    from fastapi import FastAPI

    api = FastAPI()
    add_error_handlers(api)
    ```
    """
    for kind in Refused, Unknown, Committed:
        api.add_exception_handler(kind, _answer)  # type: ignore[arg-type]


async def _answer(connection: HTTPConnection, error: Exception) -> JSONResponse | None:
    code, kind, detail = _problem(error)
    if code >= 500:  # These texts can have a traceback, or the addresses of nodes.
        method = connection.scope.get("method", "WebSocket")
        _log.error("%s %r: %r", method, connection.url.path, error)

    headers = {"Retry-After": "1"} if code == 503 else None
    answer = JSONResponse({"error": kind, "detail": detail}, code, headers)
    if not isinstance(connection, WebSocket):
        return answer
    if connection.application_state == WebSocketState.CONNECTING:
        return answer
    if connection.application_state == connection.client_state == WebSocketState.CONNECTED:
        reason = detail.encode()[:_MAX_REASON_BYTES].decode(errors="ignore")
        await connection.close(_CLOSE_CODES.get(code, status.WS_1008_POLICY_VIOLATION), reason)
    return None


def _problem(error: Exception) -> tuple[int, str, str]:
    """Returns the status, and what the visitor may read."""
    if isinstance(error, (CommandFailed, QueryFailed)) or is_of_cluster(error):
        return 500, "Failed", "the service has failed"
    if isinstance(error, Unavailable) or not isinstance(error, Refused):
        detail = "the service has not answered. Repeat the request, with the same Idempotency-Key"
        return 503, "Unavailable", detail

    code = getattr(error, "status", None)
    if not (isinstance(code, int) and 400 <= code < 500):
        code = 404 if isinstance(error, NotFound) else 422
    return code, kind_of(error), str(error)
