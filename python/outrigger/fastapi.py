"""Gives FastAPI the right answers for the errors of a client."""

from __future__ import annotations

import logging

from fastapi import FastAPI, Request
from fastapi.responses import JSONResponse

from ._base.errors import Committed, Refused, Unavailable, Unknown
from ._functions.refusals import is_of_cluster, kind_of
from ._functions.transaction import CommandFailed, NotFound, QueryFailed

__all__ = ["add_error_handlers"]

_log = logging.getLogger("outrigger")


def add_error_handlers(api: FastAPI) -> None:
    """Answers a refusal with 422, a bug of the program with 500, and no answer of the cluster with 503.

    `NotFound` gets 404, and a refusal that brings an attribute `status` from 400 to 499 gets that.

    ```python
    from fastapi import FastAPI

    api = FastAPI()
    add_error_handlers(api)
    ```
    """
    for kind in Refused, Unknown, Committed:
        api.add_exception_handler(kind, _answer)


async def _answer(request: Request, error: Exception) -> JSONResponse:
    is_bug = isinstance(error, (CommandFailed, QueryFailed)) or is_of_cluster(error)
    if isinstance(error, Refused) and not is_bug and not isinstance(error, Unavailable):
        return _refusal(error)

    # These texts can have a traceback, or the addresses of nodes.
    _log.error("%s %r: %r", request.method, request.url.path, error)
    if is_bug:
        return JSONResponse({"error": "Failed", "detail": "the service has failed"}, 500)
    detail = "the service has not answered. Repeat the request, with the same Idempotency-Key"
    return JSONResponse({"error": "Unavailable", "detail": detail}, 503, {"Retry-After": "1"})


def _refusal(error: Refused) -> JSONResponse:
    status = getattr(error, "status", None)
    if not (isinstance(status, int) and 400 <= status < 500):
        status = 404 if isinstance(error, NotFound) else 422
    return JSONResponse({"error": kind_of(error), "detail": str(error)}, status)
