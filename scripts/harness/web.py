"""HTTP requests. A failure is an answer with the status 0."""

import contextlib
import http.client
import socket
from typing import NamedTuple


class Answer(NamedTuple):
    status: int
    body: bytes

    @property
    def is_success(self) -> bool:
        return self.status // 100 == 2


class Connection(http.client.HTTPConnection):
    """Stays open between requests, and opens again after a failure."""

    def __init__(self, port: int, timeout_s: float = 5, host: str = "127.0.0.1") -> None:
        super().__init__(host, port, timeout_s)

    def ask(
        self, method: str, path: str, body: str | bytes = b"", headers: dict[str, str] | None = None
    ) -> Answer:
        try:
            self.request(method, path, body or None, headers or {})
            answer = self.getresponse()
            return Answer(answer.status, answer.read())
        except (OSError, http.client.HTTPException):
            self.close()
            return Answer(0, b"")

    def ask_once(self, method: str, path: str, body: str | bytes = b"") -> Answer:
        with contextlib.closing(self):
            return self.ask(method, path, body)

    def get(self, path: str) -> bytes:
        """Asks once. Returns nothing unless the status is 200."""
        status, body = self.ask_once("GET", path)
        return body if status == 200 else b""


def listens(port: int) -> bool:
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), 1):
        return True
    return False
