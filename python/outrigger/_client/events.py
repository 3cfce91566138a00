"""Reads an HTTP response, and its server-sent events. It does no I/O, so both clients can use it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

_MAX_HEAD_BYTES = 1 << 16
_MAX_EVENT_BYTES = 32 << 20  # Twice the longest answer of a program.


class Response:
    """`status` is 0 until the whole head has come."""

    def __init__(self) -> None:
        self.status, self.media_type, self.is_complete = 0, "", False
        self.index: int | None = None  # The header Outrigger-Index.
        self.keeps_connection = False  # Whether another request may follow.
        self._unread = bytearray()
        self._is_chunked = False
        self._left: int | None = None  # Bytes of the chunk or the body. None: up to the end of the connection.

    def feed(self, data: bytes) -> bytes:
        """Returns the new bytes of the body. Empty data is the end of the connection. Raises `ValueError` for what is no HTTP."""
        self._unread += data
        while not self.status and (head := self._take_until(b"\r\n\r\n")) is not None:
            self._read_head(head.decode("latin-1").lower().split("\r\n"))
        if not self.status:
            return b""
        if not self._is_chunked:
            body = self._take_body()
            self.is_complete = self._left == 0 or (self._left is None and not data)
            return body
        parts = [self._take_body()]
        while not (self._left or self.is_complete) and (line := self._take_until(b"\r\n")) is not None:
            if line:  # An empty line is the end of the previous chunk.
                self._left = abs(int(line.partition(b";")[0], 16))
                self.is_complete = self._left == 0
                parts.append(self._take_body())
        return b"".join(parts)

    def _read_head(self, lines: list[str]) -> None:
        if not lines[0].startswith("http/1."):
            raise ValueError("the answer is no HTTP")
        if (status := int(lines[0][9:12])) < 200:
            return  # The real head follows.
        headers = {name: value.strip() for name, _, value in (it.partition(":") for it in lines[1:])}
        self._is_chunked = "chunked" in headers.get("transfer-encoding", "")
        length = headers.get("content-length", "")
        self._left = 0 if self._is_chunked or status in (204, 304) else int(length) if length.isdecimal() else None
        # After the last chunk, lines follow that this class does not read.
        self.keeps_connection = (lines[0].startswith("http/1.1") and not self._is_chunked
                                 and "close" not in headers.get("connection", ""))
        index = headers.get("outrigger-index", "")
        self.index = int(index) if index.isdecimal() else None
        self.status, self.media_type = status, headers.get("content-type", "").partition(";")[0].strip()

    def _take_until(self, end: bytes) -> bytes | None:
        if (at := self._unread.find(end)) < 0:
            if len(self._unread) > _MAX_HEAD_BYTES:
                raise ValueError("the answer is no HTTP")
            return None
        taken = bytes(self._unread[:at])
        del self._unread[:at + len(end)]
        return taken

    def _take_body(self) -> bytes:
        taken = bytes(self._unread[:self._left])
        del self._unread[:len(taken)]
        if self._left:
            self._left -= len(taken)
        return taken


class Event(NamedTuple):
    id: bytes
    type: bytes
    data: bytes


class Events:
    """Follows "Interpreting an event stream" of the HTML standard. It keeps bytes, so a character can be split."""

    def __init__(self) -> None:
        self._line, self._data = bytearray(), bytearray()
        self._id = self._type = b""
        self._is_after_cr = False

    def feed(self, data: bytes) -> Iterator[Event]:
        """Yields the events that this data completes. Raises `ValueError` if an event is too large."""
        if not data:
            return
        was_after_cr, self._is_after_cr = self._is_after_cr, data.endswith(b"\r")
        for part in (data.removeprefix(b"\n") if was_after_cr else data).splitlines(keepends=True):
            self._line += part
            if len(self._line) + len(self._data) > _MAX_EVENT_BYTES:
                raise ValueError(f"an event has more than {_MAX_EVENT_BYTES} bytes")
            if not part.endswith((b"\r", b"\n")):
                return
            line = bytes(self._line).rstrip(b"\r\n").removeprefix(b"\xef\xbb\xbf")
            self._line.clear()
            if line:
                self._read_field(line)
                continue
            if self._data:
                yield Event(self._id, self._type or b"message", bytes(self._data[:-1]))
            self._data, self._type = bytearray(), b""

    def _read_field(self, line: bytes) -> None:
        name, _, value = line.partition(b":")
        value = value.removeprefix(b" ")
        if name == b"data":
            self._data += value + b"\n"
        elif name == b"event":
            self._type = value
        elif name == b"id":
            self._id = value
