"""`AsyncAppClient`: against servers that follow a script, and against a real cluster. Needs `outrigger` on the path."""

import asyncio
import collections
import concurrent.futures
import contextlib
import copy
import gc
import http.server
import json
import os
import random
import re
import resource
import shutil
import signal
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from decimal import Decimal
from pathlib import Path
from types import SimpleNamespace
from typing import Any, NamedTuple, TypeVar

import pytest
from outrigger._client.connection import address_of
from support.cluster import ROOT, dev, harness, shop

from outrigger import (
    AppClient,
    AsyncAppClient,
    Committed,
    Reader,
    Refused,
    Transaction,
    Unavailable,
    Unknown,
)

T = TypeVar("T")
TIMEOUT_S = 900  # No attempt reaches its third of this, even on a machine that stalls.
INPUTS = int(os.environ.get("JUDGE_INPUTS") or 0)
CLOSE = b"Connection: close\r\n"
INDEX = b"Outrigger-Index: 7\r\n"


def write(tx: Transaction, text: str = "") -> str:
    raise NotImplementedError


def read(db: Reader, text: str = "") -> str:
    raise NotImplementedError


def reply(status: int, body: str = "", header: bytes = b"") -> bytes:
    return b"HTTP/1.1 %d X\r\n%bContent-Length: %d\r\n\r\n%b" % (status, header, len(body.encode()), body.encode())


def problem(status: int, outcome: str, detail: str = "the reason", code: str = "other") -> bytes:
    return reply(status, json.dumps({"type": f"urn:outrigger:problem:{code}", "outcome": outcome, "detail": detail}))


class Request(NamedTuple):
    route: str
    session: str | None
    sequence: str | None
    acked_below: str | None
    body: bytes
    authorization: str | None


class Node(http.server.ThreadingHTTPServer):
    """Answers a request as `script` says, and else with success. A request with "hang" waits for `release`."""

    request_queue_size = 128

    def __init__(self, script: Callable[[Request], bytes | None], tls: ssl.SSLContext | None) -> None:
        self.requests: list[Request] = []
        self.links: list[socket.socket] = []
        self.release, node = threading.Event(), self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def handle(self) -> None:
                node.links.append(self.connection)
                with contextlib.suppress(OSError):
                    super().handle()

            def parse_request(self) -> bool:
                if self.raw_requestline.startswith(b"\x16"):  # As a node without a certificate answers TLS.
                    self.wfile.write(reply(400))
                    return False
                return super().parse_request()

            def do_POST(self) -> None:
                numbers = [self.headers[f"Outrigger-{it}"] for it in ("Session", "Sequence", "Acked-Below")]
                request = Request(self.path.partition("?")[0], numbers[0], numbers[1], numbers[2],
                                  self.rfile.read(int(self.headers["Content-Length"])), self.headers["Authorization"])
                node.requests.append(request)
                if b"hang" in request.body:
                    node.release.wait()
                if (answer := script(request)) is None:
                    answer = node.success(request)
                self.wfile.write(answer)
                self.close_connection = not answer or CLOSE in answer

        super().__init__(("127.0.0.1", 0), Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.address = f"127.0.0.1:{self.server_port}"

    def success(self, request: Request) -> bytes:
        if request.route.endswith("sessions"):
            return reply(201, json.dumps({"session": f"s{self.count('sessions')}"}))
        if "/query/" in request.route:
            return b'HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\nid: 1\ndata: "watched"\n\n'
        return reply(200, json.dumps(json.loads(request.body.partition(b" ")[2]).get("text", "")), INDEX)

    def count(self, route: str) -> int:
        return sum(it.route.endswith(route) for it in self.requests)


@pytest.fixture
def serve() -> Iterator[Callable[..., Node]]:
    def start(script: Callable[[Request], bytes | None] = lambda _: None, tls: ssl.SSLContext | None = None) -> Node:
        node = stack.enter_context(Node(script, tls))
        threading.Thread(target=node.serve_forever, args=[0.01], daemon=True).start()
        stack.callback(node.shutdown)
        stack.callback(node.release.set)
        return node

    with contextlib.ExitStack() as stack:
        yield start


@pytest.fixture
def hanging() -> Iterator[str]:
    """As for a paused process, the system accepts connections, and nobody reads them."""
    with socket.create_server(("127.0.0.1", 0), backlog=1024) as listener:
        yield f"127.0.0.1:{listener.getsockname()[1]}"


class NoThreads(concurrent.futures.ThreadPoolExecutor):
    def submit(self, *args: Any, **kwargs: Any) -> Any:
        raise AssertionError("the default executor was used")


def run(test: Coroutine[Any, Any, T]) -> T:
    """Fails if the test uses a thread of asyncio, or if asyncio has anything to log."""
    async def guarded() -> T:
        loop = asyncio.get_running_loop()
        loop.set_default_executor(NoThreads())
        loop.set_exception_handler(lambda _, context: logged.append(context))
        return await asyncio.wait_for(test, TIMEOUT_S / 3)

    logged: list[Any] = []
    result = asyncio.run(guarded())
    gc.collect(1)
    assert logged == []
    return result


async def until(holds: Callable[[], object]) -> None:
    while not holds():
        await asyncio.sleep(0.005)


async def until_timeout_is_enough(holds: Callable[[float], Awaitable[bool]]) -> None:
    """For a call that must wait for its timeout. A short one is quick, and a slow machine needs a long one."""
    timeout = 0.2
    while not await holds(timeout):
        timeout *= 2


async def cancel(tasks: list[asyncio.Task[str]]) -> None:
    assert all([it.cancel() for it in tasks])  # noqa: C419 (It must cancel each.)
    await asyncio.wait(tasks)
    assert all(it.cancelled() for it in tasks)


ANSWERS = [
    *(problem(status, outcome) for status in (202, 408, 409, 410, 421, 503, 504, 507) for outcome in ("refused", "unknown")),
    *(problem(status, "committed") for status in (202, 409, 504)), problem(401, "refused"), problem(413, "refused"), problem(424, "unknown"),
    *(problem(422, "refused", it, "refused-by-machine") for it in ('{"error": "NotFound", "detail": "no row"}', "not applied: a bug")),
    problem(507, "refused", "no room for writes: full"), reply(204, "", INDEX),
    *(reply(status, "<html>a page of a proxy") for status in (200, 302, 401, 404, 413, 429, 502)),
    b"", b"no HTTP\r\n" + CLOSE + b"\r\n", reply(200, '"cut"', INDEX + CLOSE)[:-1], reply(200, '"last"', INDEX + CLOSE),
    b"HTTP/1.0 200 OK\r\n" + INDEX + CLOSE + b'\r\n"up to the end"',
    b"HTTP/1.1 200 OK\r\n" + INDEX + b'Transfer-Encoding: chunked\r\n\r\n2\r\n"a\r\n2\r\nb"\r\n0\r\n\r\n',
]


def test_both_clients_send_the_same_requests_and_raise_the_same_errors() -> None:
    """The released client is the judge. Each seed draws the answers for three calls."""
    def conversation(seed: int, kind: Any) -> tuple[list[Any], list[Request]]:
        draw = random.Random(seed)
        answers = [draw.choice(ANSWERS) if draw.random() < 0.7 else None for _ in range(5)]
        with Node(lambda _: answers.pop() if answers else None, None) as node:
            threading.Thread(target=node.serve_forever, args=[0.05]).start()
            endpoints = [node.address, f"http://ann:p%40ss@{node.address}/a", f"http://{node.address}/b/"]
            client, ends = kind(draw.sample(endpoints, draw.randint(1, 3)), TIMEOUT_S, "secret"), list[Any]()
            for _ in range(3):
                try:
                    end = client.call(write, "é") if draw.random() < 0.7 else client.query(read, "é")
                    ends.append(asyncio.run(end) if kind is AsyncAppClient else end)
                except Exception as error:  # noqa: BLE001 (Its class is what we compare.)
                    ends.append(type(error))
            client.close()
            node.shutdown()
        return ends, node.requests

    seeds, kinds = range(max(INPUTS, 60)), collections.Counter[Any]()
    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        right, found = (pool.map(conversation, seeds, [it] * len(seeds)) for it in (AppClient, AsyncAppClient))
        for seed, expected, it in zip(seeds, right, found, strict=True):
            assert it == expected, seed
            kinds.update(getattr(end, "__name__", "result") for end in it[0])
    print(kinds)
    assert {"result", "Refused", "Unavailable", "Unknown", "Committed", "CommandFailed"} <= set(kinds)


@pytest.mark.parametrize("kind", [AppClient, AsyncAppClient])
@pytest.mark.parametrize("route", ["sessions", "submit"])
@pytest.mark.parametrize(("code", "detail", "error"), [
    ("replaced", "any text", Unavailable), ("sequence-reused", "replaced: any text", Refused)])
def test_type_of_a_problem_chooses_the_class(serve: Any, kind: Any, route: str, code: str, detail: str, error: type) -> None:
    node = serve(lambda it: problem(409, "refused", detail, code) if it.route.endswith(route) else None)
    with pytest.raises(Refused, match=f"^{detail}$") as raised:
        run(kind(node.address, TIMEOUT_S).call(write)) if kind is AsyncAppClient else kind(node.address, TIMEOUT_S).call(write)
    assert raised.type is error


def end_of(call: Any) -> Any:
    """Returns the result of a call, or the first value of a watch, of either client."""
    async def first() -> Any:
        async with contextlib.aclosing(call):
            return await anext(call)

    if isinstance(call, (AsyncIterator, Awaitable)):
        return run(first() if isinstance(call, AsyncIterator) else call)
    return next(call) if isinstance(call, Iterator) else call


@pytest.mark.parametrize("kind", [AppClient, AsyncAppClient])
@pytest.mark.parametrize("page", [
    reply(200, "<html>Log in"), reply(200), reply(200, '"text"'), reply(201, '"text"'), reply(204), problem(200, "refused")])
def test_page_of_a_proxy_is_no_result(serve: Any, kind: Any, page: bytes) -> None:
    answers = [None, page, None, page, None, page, reply(401)]
    node = serve(lambda _: answers.pop(0))
    client = kind(node.address, TIMEOUT_S)
    assert [end_of(client.call(write, "a")), end_of(client.query(read, "b"))] == ["a", "b"]
    with pytest.raises(Unknown):  # The proxy may have passed the first attempt on.
        end_of(client.call(write))


@pytest.mark.parametrize("kind", [AppClient, AsyncAppClient])
@pytest.mark.parametrize("answer", [problem(409, "committed"), reply(204, "", INDEX)], ids=["node", "node of 0.1.22"])
def test_command_whose_result_is_lost_is_committed_and_not_repeated(serve: Any, kind: Any, answer: bytes) -> None:
    node = serve(lambda it: answer if it.session else None)
    with pytest.raises(Committed):
        end_of(kind(node.address, TIMEOUT_S).call(write))
    assert node.count("submit") == 1


@pytest.mark.parametrize("method", ["query", "watch"])
@pytest.mark.parametrize("kind", [AppClient, AsyncAppClient])
def test_token_reaches_another_machine_in_plain_text_only_if_the_address_says_so(
        serve: Any, kind: Any, method: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def ask(endpoint: str, timeout: float = TIMEOUT_S, **credentials: Any) -> Any:
        return end_of(getattr(kind(endpoint, timeout, **credentials), method)(read))

    node, file = serve(), tmp_path / "token"
    file.write_text("secret")
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: [(socket.AF_INET, socket.SOCK_STREAM, 0, "", node.server_address)])
    for endpoint, credentials in [("node.test:1", {"token": "secret"}), ("node.test:1", {"token_file": file}), ("ann:secret@node.test:1", {})]:
        reason, timeout = "", 0.05
        while "write http://node.test:1," not in reason:
            with pytest.raises(Unknown) as raised:
                ask(endpoint, timeout := timeout * 2, **credentials)
            reason = str(raised.value)
            assert re.search("handshake|timed out|in time|no time left", reason)
    assert node.requests == []

    for endpoint in "http://node.test:1", "localhost:1", node.address:
        ask(endpoint, token="secret")
    ask("node.test:1")
    assert [it.authorization for it in node.requests] == ["Bearer secret"] * 3 + [None]


@pytest.mark.parametrize(("host", "has_tls"), [
    ("LocalHost", False), ("127.8.9.1", False), ("[::1]", False), ("::1", False),
    ("127.0.0.1.test", True), ("localhost.test", True), ("192.0.2.1", True), ("[2001:db8::1]", True)])
def test_only_loopback_gets_a_token_without_tls(host: str, has_tls: bool) -> None:
    (node,) = AppClient(f"{host}:6003", token="secret")._client._link().nodes
    assert (address_of(node)[2] is not None) == has_tls


@pytest.mark.parametrize("count", [30, 1000])
def test_timeout_counts_from_the_call(hanging: str, count: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """The clock stands still, except for one step to the deadline."""
    async def turns_of_the_loop() -> None:
        for _ in range(200):
            await asyncio.sleep(0)

    async def test() -> list[Any]:
        client = AsyncAppClient(hanging, timeout=2)
        calls = asyncio.gather(*(it for _ in range(count // 2) for it in (client.call(write), client.query(read))), return_exceptions=True)
        await turns_of_the_loop()
        clock.now += 2
        await turns_of_the_loop()
        assert calls.done()
        return calls.result()

    clock = SimpleNamespace(now=1000.0)
    monkeypatch.setattr(time, "monotonic", lambda: clock.now)
    assert [*map(type, run(test()))] == [Unavailable, Unknown] * (count // 2)


@pytest.mark.parametrize("method", ["query", "watch"])
@pytest.mark.parametrize("kind", [AppClient, AsyncAppClient])
def test_attempt_that_the_deadline_cuts_short_hides_no_earlier_cause(serve: Any, kind: Any, method: str,
                                                                     monkeypatch: pytest.MonkeyPatch) -> None:
    """Found by CI: "timed out" stood in place of the error of a certificate."""
    def script(_: Request) -> bytes:
        if len(node.requests) > 1:
            node.release.wait()
        return problem(503, "refused", "no leader")

    def pause(_: float) -> None:
        """Leaves a moment for the second attempt."""
        clock.start = clock.start or time.monotonic() - (TIMEOUT_S - 0.05)

    async def pause_async(seconds: float) -> None:
        pause(seconds)

    node = serve(script)
    clock = SimpleNamespace(start=None, sleep=pause, monotonic=lambda: time.monotonic() - clock.start if clock.start else 0)
    for module in "async_link", "connection", "http", "watch":
        monkeypatch.setattr(f"outrigger._client.{module}.time", clock)
    monkeypatch.setattr(asyncio, "sleep", pause_async)
    with pytest.raises(Unknown, match="no leader"):
        end = getattr(kind(node.address, TIMEOUT_S), method)(read)
        next(end) if kind is AppClient else run(anext(end) if method == "watch" else end)


def test_calls_leave_a_hanging_node_even_if_each_is_cancelled_early(hanging: str, serve: Any) -> None:
    async def holds(timeout: float) -> bool:
        client = AsyncAppClient([hanging, serve().address], timeout)
        for _ in range(10):
            await asyncio.wait([task := asyncio.create_task(client.call(write, "a"))], timeout=timeout / 10)
            task.cancel()
            if await asyncio.gather(task, return_exceptions=True) == ["a"]:
                return True
        return False

    run(until_timeout_is_enough(holds))


def test_slow_queries_hold_up_no_command_and_take_few_connections(serve: Any) -> None:
    async def test() -> None:
        queries = asyncio.gather(*(client.query(read, f"hang {it}") for it in range(1000)))
        await until(lambda: node.count("query") == 32)
        assert await client.call(write, "a") == "a"
        node.release.set()
        assert await queries == [f"hang {it}" for it in range(1000)]

    client = AsyncAppClient((node := serve()).address, TIMEOUT_S)
    run(test())
    assert len(node.links) == 33


def test_cancelled_calls_send_nothing_more_and_leave_session_and_connections_usable(serve: Any) -> None:
    async def test() -> None:
        before = len(asyncio.all_tasks())
        tasks = [asyncio.create_task(client.call(write, f"hang {it}")) for it in range(100)]
        await until(lambda: node.count("submit") == 32)
        await cancel(tasks)
        node.release.set()
        await until(lambda: len(asyncio.all_tasks()) == before)
        assert node.count("submit") == 32
        assert await asyncio.gather(*(client.call(write, str(it)) for it in range(100))) == [*map(str, range(100))]
        await client.call(write)
        assert node.requests[-1][1:4] == ("s1", "133", "133")

    node = serve(lambda it: problem(504, "unknown") if b'"hang 0"' in it.body else None)
    client = AsyncAppClient(node.address, TIMEOUT_S)
    run(test())
    assert len(node.links) <= 33


def test_cancellation_at_any_moment_loses_no_place(serve: Any) -> None:
    async def test() -> None:
        draw = random.Random(1)
        for _ in range(30 if INPUTS else 10):
            tasks = [asyncio.create_task(client.call(write, str(it))) for it in range(100)]
            for task in draw.sample(tasks, 80):
                await asyncio.sleep(0)
                task.cancel()
            await asyncio.wait(tasks)
            assert all(task.cancelled() or task.result() == str(at) for at, task in enumerate(tasks))
        last = asyncio.gather(*(client.call(write, "hang") for _ in range(40)))
        await until(lambda: sum(b"hang" in it.body for it in node.requests) == 32)
        node.release.set()
        await last

    client = AsyncAppClient((node := serve()).address, TIMEOUT_S)
    run(test())
    assert node.count("sessions") == 1


def test_command_without_an_answer_holds_up_no_later_commands(serve: Any) -> None:
    async def test() -> None:
        old = asyncio.create_task(client.call(write, "hang"))
        await asyncio.gather(*(client.call(write) for _ in range(1100)))
        node.release.set()
        assert await old == "hang"

    client = AsyncAppClient((node := serve()).address, TIMEOUT_S)
    run(test())
    assert all(int(it.sequence) - int(it.acked_below) < 1024 for it in node.requests if it.session)
    assert node.count("sessions") == 2


def test_event_loops_share_session_and_connections_and_anybody_can_close_them(serve: Any) -> None:
    async def many() -> list[str]:
        return await asyncio.gather(*(client.call(write, str(it)) for it in range(100)))

    client = AsyncAppClient((node := serve()).address, TIMEOUT_S)
    assert [run(client.call(write, it)) for it in "ab"] == ["a", "b"]
    assert len(node.links) == 1
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        assert [*pool.map(run, [many() for _ in range(4)])] == [[*map(str, range(100))]] * 4
    assert sorted((it.session, int(it.sequence)) for it in node.requests[1:]) == [("s1", it + 1) for it in range(402)]
    client.close()
    run(until(lambda: all(it.fileno() < 0 for it in node.links)))
    assert run(client.query(read, "again")) == "again"


def test_client_keeps_no_connections_to_a_node_that_it_has_left(serve: Any) -> None:
    async def test() -> None:
        await asyncio.gather(*(client.query(read) for _ in range(10)))
        assert await client.query(read, "last") == "last"
        await until(lambda: all(it.fileno() < 0 for it in first.links))

    first = serve(lambda it: problem(503, "refused") if b"last" in it.body else None)
    client = AsyncAppClient([first.address, serve().address], TIMEOUT_S)
    run(test())


def test_connection_that_the_node_has_closed_is_not_used(serve: Any) -> None:
    node = serve(lambda it: problem(401, "refused") if b"second" in it.body else None)
    client = AsyncAppClient(node.address, TIMEOUT_S)
    run(client.call(write))
    node.links[0].shutdown(socket.SHUT_RDWR)
    with pytest.raises(Refused):  # After an attempt on the old connection, it would be `Unknown`.
        run(client.call(write, "second"))


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_forked_process_and_copy_open_their_own_sessions(serve: Any) -> None:
    client = AsyncAppClient(f"localhost:{(node := serve()).server_port}", TIMEOUT_S)
    run(client.call(write))
    if not (child := os.fork()):
        try:
            run(client.call(write))
        finally:
            os._exit(0)
    os.waitpid(child, 0)
    run(copy.deepcopy(client).call(write))
    run(client.call(write))
    assert [it[1:3] for it in node.requests if it.session] == [("s1", "1"), ("s2", "1"), ("s3", "1"), ("s1", "2")]
    assert len(node.links) == 3


def test_hanging_lookup_of_a_name_takes_one_thread_and_keeps_the_timeout(serve: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    def look_up(host: str, *_: Any, **__: Any) -> Any:
        names.append(host)
        if host == "slow.test":
            node.release.wait()
        if host != "node.test":
            raise socket.gaierror("no such name")
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", it) for it in (closed.getsockname(), node.server_address)]

    async def holds(timeout: float) -> bool:
        client = AsyncAppClient("slow.test:1,wrong.test:1,node.test:1", timeout)
        calls = anext(client.watch(read)), *(client.query(read) for _ in range(30))
        return await asyncio.gather(*calls, return_exceptions=True) == ["watched"] + [""] * 30

    node, names = serve(), list[str]()
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        monkeypatch.setattr(socket, "getaddrinfo", look_up)
        run(until_timeout_is_enough(holds))
    assert names.count("slow.test") == 1


@pytest.mark.skipif(not shutil.which("openssl"), reason="needs openssl")
def test_tls_checks_the_certificate_and_carries_large_values(serve: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def fails_with(text: str, endpoint: str, timeout: float) -> bool:
        with pytest.raises(Unavailable) as raised:
            await AsyncAppClient(endpoint, timeout).call(write)
        assert re.search(f"{text}|timed out|no time left", str(raised.value))
        return text in str(raised.value)

    async def test() -> None:
        await until_timeout_is_enough(lambda timeout: fails_with("set SSL_CERT_FILE", url, timeout))
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "cert"))
        await until_timeout_is_enough(lambda timeout: fails_with("mismatch", f"https://{node.address}", timeout))
        client = AsyncAppClient(url, TIMEOUT_S, "secret\n")
        await client.query(read)
        before = len(node.links)
        assert [await client.call(write, it) for it in ("é" * 500_000, "a")] == ["é" * 500_000, "a"]
        assert len(node.links) == before
        assert await anext(client.watch(read)) == "watched"
        assert {it.authorization for it in node.requests} == {"Bearer secret"}

    words = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out cert -subj /CN=localhost"
    subprocess.run(["openssl", *words.split(), "-addext", "subjectAltName=DNS:localhost"], cwd=tmp_path, check=True)
    (tls := ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)).load_cert_chain(tmp_path / "cert", tmp_path / "key")
    url = f"https://localhost:{(node := serve(tls=tls)).server_port}"
    run(test())


def test_bad_requests_are_not_sent(serve: Any) -> None:
    with pytest.raises(Refused, match="too large"):
        run(AsyncAppClient((node := serve()).address).call(write, "a" * (1 << 20)))
    with pytest.raises(ValueError, match="token"):
        run(AsyncAppClient(node.address, token="a\r\nb: c").query(read))
    assert node.requests == []


@pytest.mark.first_python
def test_many_commands_are_each_applied_once_although_the_leader_is_killed(tmp_path: Path) -> None:
    async def test() -> list[int]:
        calls = [asyncio.create_task(client.call(shop.restock, "tea", Decimal(1), 1)) for _ in range(count)]
        await calls[count // 5]
        os.kill(leader, signal.SIGKILL)  # `outrigger kill` would come after the answers to the calls in progress.
        assert not calls[-1].done()
        return await asyncio.gather(*calls)

    count = 1000 if INPUTS else 300  # More than the process may have descriptors.

    def status(option: str) -> Any:
        return json.loads(subprocess.run(["outrigger", "status", "--output=json", option], capture_output=True, check=False).stdout or "{}")

    def pid_of_leader() -> Any:
        named = status(f"--data={tmp_path / 'data'}").get("leader")
        found = status(f"--endpoints={named['address']}") if named else {}
        return found.get("role") == "leader" and found["pid"]

    with dev(tmp_path, ROOT / "examples/shop/shop.py", nodes=3) as (address, _), contextlib.ExitStack() as stack:
        endpoints = [f"localhost:{int(address.partition(':')[2]) + it}" for it in (0, 10, 20)]
        client = stack.enter_context(contextlib.closing(AsyncAppClient(endpoints, TIMEOUT_S)))
        leader, limits = harness.until("a node is the leader", pid_of_leader), resource.getrlimit(resource.RLIMIT_NOFILE)
        stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
        resource.setrlimit(resource.RLIMIT_NOFILE, (len(os.listdir("/dev/fd")) + 200, limits[1]))
        assert sorted(run(test())) == [*range(1, count + 1)]
        assert run(client.query(shop.stock))[0].count == count
