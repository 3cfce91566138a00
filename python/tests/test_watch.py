"""`watch` of both clients: against servers that follow a script, and against a real cluster."""

import asyncio
import contextlib
import http.server
import json
import queue
import socket
import subprocess
import threading
from collections.abc import Callable, Iterator
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from outrigger._client import watch as _watch
from outrigger._client.events import Event, Events, Response
from support.cluster import ROOT, dev, harness, shop

from outrigger import (
    AppClient,
    AsyncAppClient,
    InvalidArguments,
    QueryFailed,
    Reader,
    Refused,
    Unknown,
)

PATIENCE_S = 60
HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream; charset=utf-8\r\nTransfer-Encoding: chunked\r\n\r\n"
END = b"0\r\n\r\n"


def holds(db: Reader, guest: str) -> str:
    raise NotImplementedError


def chunk(text: str) -> bytes:
    return b"%x\r\n%b\r\n" % (len(text.encode()), text.encode())


def value(index: int, text: str) -> bytes:
    return chunk(f"id: {index}\ndata: {json.dumps(text, ensure_ascii=False)}\n\n")


def problem(status: int, **members: str) -> str:
    return json.dumps({"status": status, "outcome": "refused", "detail": "the reason", **members})


def plain(status: int, body: str) -> bytes:
    return f"HTTP/1.1 {status} X\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()


class Node(http.server.ThreadingHTTPServer):
    """Each connection gets the next answer, and the last answer is repeated. It never closes a connection."""

    def __init__(self, *answers: bytes) -> None:
        self.requests: list[tuple[str, Any, bytes]] = []
        self.links: list[socket.socket] = []
        self.left: queue.Queue[None] = queue.Queue()
        node = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                node.requests.append((self.path, self.headers, self.rfile.read(int(self.headers["Content-Length"]))))
                node.links.append(self.connection)
                with contextlib.suppress(OSError):
                    self.wfile.write(answers[min(len(node.requests), len(answers)) - 1])
                    self.rfile.read()
                node.left.put(None)

        super().__init__(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server_port}"

    def send(self, data: bytes) -> None:
        self.links[-1].sendall(data)


@pytest.fixture
def serve() -> Iterator[Callable[..., Node]]:
    def start(*answers: bytes) -> Node:
        node = stack.enter_context(Node(*answers))
        threading.Thread(target=node.serve_forever, args=[0.01], daemon=True).start()
        stack.callback(node.shutdown)
        return node

    with contextlib.ExitStack() as stack:
        yield start


@pytest.fixture(params=["sync", "async"])
def watch(request: pytest.FixtureRequest) -> Iterator[Callable[..., Any]]:
    """Starts a watch of either client. The event loop runs while the test waits, as in a web service."""
    def run(awaitable: Any) -> Any:
        async def wait() -> Any:
            return await awaitable

        return asyncio.run_coroutine_threadsafe(wait(), loop).result(PATIENCE_S)

    def without_await(values: Any) -> Iterator[Any]:
        try:
            while True:
                yield run(anext(values))
        finally:
            run(values.aclose())

    def start(*nodes: Node, **options: Any) -> Any:
        endpoints = [it.address for it in nodes]
        values = (AppClient(endpoints, **options).watch(holds, "ann") if request.param == "sync"
                  else without_await(AsyncAppClient(endpoints, **options).watch(holds, "ann")))
        return stack.enter_context(contextlib.closing(values))

    with contextlib.closing(asyncio.new_event_loop()) as loop, contextlib.ExitStack() as stack:
        (thread := threading.Thread(target=loop.run_forever)).start()
        stack.callback(thread.join)
        stack.callback(loop.call_soon_threadsafe, loop.stop)
        yield start


@pytest.mark.parametrize("size", [1, 2, 3, 7, 1000])
def test_events_are_the_same_however_their_bytes_are_split(size: int) -> None:
    text = "\ufeffid: 7\r\ndata: [1,\r\ndata:\"é😀\u2028\"]\r\n\r\n: heartbeat\n\nevent: problem\rdata\r\rdata: a\n\ndata: cut"
    sent = b"HTTP/1.1 103 Early Hints\r\n\r\n" + HEAD + chunk(text[:20]) + chunk(text[20:]) + END
    response, events = Response(), Events()
    found = [it for at in range(0, len(sent), size) for it in events.feed(response.feed(sent[at:at + size]))]
    assert found == [Event(b"7", b"message", '[1,\n"é😀\u2028"]'.encode()), Event(b"7", b"problem", b""),
                     Event(b"7", b"message", b"a")]
    assert (response.status, response.is_complete) == (200, True)


def test_watch_sends_its_arguments_and_token_and_takes_a_large_value(serve: Any, watch: Any) -> None:
    node = serve(HEAD + value(1, "é" * (1 << 20)))
    values = watch(node, token="secret")
    assert next(values) == "é" * (1 << 20)
    node.send(chunk(": heartbeat\n\nevent: of-a-later-release\ndata: x\n\n") + value(2, "b"))
    assert next(values) == "b"
    ((path, headers, body),) = node.requests
    assert (path.partition("?")[0], body) == ("/v1/query/holds", b'{"guest":"ann"}')
    assert [headers[it] for it in ("Accept", "Authorization", "Last-Event-ID")] == ["text/event-stream", "Bearer secret", None]


def test_next_node_gives_neither_an_older_nor_a_repeated_value(serve: Any, watch: Any) -> None:
    nodes = [serve(it) for it in (
        HEAD + value(5, "a") + END, plain(503, problem(503)), b"no HTTP\r\n\r\n", HEAD + value(4, "older"),
        HEAD + chunk(f"event: problem\ndata: {problem(504)}\n\n"), HEAD + value(6, "a") + END, HEAD + value(7, "b"))]
    values = watch(*nodes)
    assert [next(values), next(values)] == ["a", "b"]
    assert [it.requests[0][1]["Last-Event-ID"] for it in nodes] == [None, *"555556"]


def test_event_that_is_cut_off_is_dropped(serve: Any, watch: Any) -> None:
    node = serve(HEAD + value(1, "a") + chunk('id: 2\ndata: "cut"\n'), HEAD + value(2, "b"))
    values = watch(node)
    assert next(values) == "a"
    node.links[0].shutdown(socket.SHUT_RDWR)
    assert next(values) == "b"


def test_watch_leaves_a_silent_node(serve: Any, watch: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_watch, "SILENCE_SECONDS", 0.05)
    values = watch(serve(HEAD + value(1, "a")), serve(HEAD + value(2, "b")))
    assert [next(values), next(values)] == ["a", "b"]


def test_slow_loop_gets_the_newest_value(serve: Any, watch: Any) -> None:
    node = serve(HEAD + value(1, "a"))
    values = watch(node)
    assert next(values) == "a"
    node.send(b"".join(value(it, str(it)) for it in range(2, 21)))
    assert next(values) == "20"


class NoLongerSold(Refused):
    """A client finds the class of a refusal by its name, so no other test may have this one."""


@pytest.mark.parametrize(("answer", "kind"), [
    (HEAD + chunk(f"event: problem\ndata: {problem(422, error='NoLongerSold')}\n\n"), NoLongerSold),
    (HEAD + chunk(f"event: problem\ndata: {problem(422, error='QueryFailed')}\n\n") + value(3, "b"), QueryFailed),
    (plain(422, problem(422, error="InvalidArguments")), InvalidArguments),
    (plain(404, problem(404, error="UnknownName")), Refused),
    (plain(401, problem(401)), Refused),
], ids=["refusal", "failure", "arguments", "name", "token"])
def test_watch_raises_what_a_query_raises(serve: Any, watch: Any, answer: bytes, kind: type[Exception]) -> None:
    values = watch(serve(HEAD + value(1, "a") + END, answer))
    assert next(values) == "a"
    with pytest.raises(kind, match="^the reason$") as raised:
        next(values)
    assert raised.type is kind


def test_server_without_a_stream_is_passed_over_and_named_if_no_other_is_left(serve: Any, watch: Any) -> None:
    old = serve(plain(200, '"a"'))
    assert next(watch(old, serve(HEAD + value(1, "b")))) == "b"
    with pytest.raises(Refused, match="not from Outrigger"):
        next(watch(old))
    with pytest.raises(Refused, match="header Accept"):
        next(watch(serve(plain(200, '"a"').replace(b"\r\n", b"\r\nOutrigger-Index: 7\r\n", 1))))
    with pytest.raises(Refused, match="status 404 Not Found, not from Outrigger"):
        next(watch(serve(plain(404, "<html>"))))


@pytest.mark.parametrize("answer", [b"", HEAD, plain(503, problem(503))], ids=["silent", "no value", "no leader"])
def test_watch_without_a_first_value_gives_up_as_a_query_does(serve: Any, watch: Any, answer: bytes) -> None:
    with pytest.raises(Unknown):
        next(watch(serve(answer), timeout=0.2))


def test_failover_may_outlast_the_timeout_but_not_its_own_limit(
    serve: Any, watch: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The pauses after these answers add up to more than the timeout.
    outage = [plain(404, "<html>"), plain(200, '"old"'), *[plain(503, problem(503))] * 5]
    values = watch(serve(HEAD + value(1, "a") + END, *outage, HEAD + value(2, "b") + END, HEAD + value(1, "a")), timeout=1.5)
    assert [next(values), next(values)] == ["a", "b"]
    monkeypatch.setattr(_watch, "FAILOVER_SECONDS", 0)
    with pytest.raises(Unknown):
        next(values)


def test_break_closes_the_connection(serve: Any) -> None:
    node = serve(HEAD + value(1, "a"))
    for it in AppClient(node.address).watch(holds, "ann"):
        assert it == "a"
        break
    node.left.get(timeout=PATIENCE_S)


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_break_or_cancellation_closes_the_connection_of_an_async_watch(serve: Any, is_cancelled: bool) -> None:
    async def follow() -> None:
        async for it in AsyncAppClient(node.address).watch(holds, "ann"):
            seen.put_nowait(it)
            if not is_cancelled:
                break

    async def leave() -> None:
        task = asyncio.create_task(follow())
        assert await seen.get() == "a"
        assert task.cancel() == is_cancelled
        await asyncio.to_thread(node.left.get, timeout=PATIENCE_S)

    node, seen = serve(HEAD + value(1, "a")), asyncio.Queue[str]()
    asyncio.run(leave())


@pytest.mark.first_python
def test_watches_follow_the_shop_through_a_failover_until_their_token_is_revoked(tmp_path: Path) -> None:
    def outrigger(*words: str) -> str:
        return subprocess.check_output(["outrigger", *words, f"--data={tmp_path / 'data'}"], text=True).strip()

    with dev(tmp_path, ROOT / "examples/shop/shop.py", nodes=3) as (address, _):
        endpoints = [f"127.0.0.1:{int(address.partition(':')[2]) + it}" for it in (0, 10, 20)]
        client, token = AppClient(endpoints, harness.PATIENCE_S), outrigger("token", "read", "--name=kiosk")
        # Each watch begins at another node, so one of them is at the leader.
        watches = [AppClient(endpoints[at:] + endpoints[:at], token=token).watch(shop.stock) for at in range(3)]
        assert [next(it) for it in watches] == [[]] * 3
        client.call(shop.restock, "tea", Decimal("4.10"), 2)
        assert [next(it) for it in watches] == [[shop.Stock("tea", Decimal("4.10"), 2)]] * 3

        outrigger("kill", "leader")
        order = client.call(shop.place, "tea", "ann")
        assert [next(it)[0].count for it in watches] == [1] * 3

        progress = client.watch(shop.progress, order.id)
        assert next(progress).state == "running"
        client.call(shop.pay, order.id)
        assert next(it for it in progress if it.state != "running").state == "done"
        with pytest.raises(InvalidArguments, match="order"):
            next(client.watch(shop.progress, "no number"))
        with pytest.raises(Refused, match="holds"):
            next(client.watch(holds, "ann"))

        outrigger("revoke", "kiosk")
        for it in watches:
            with pytest.raises(Refused, match="revoked"):
                next(it)
