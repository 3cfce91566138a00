"""What a web server needs: the files of a client, the answers of FastAPI, and the examples of docs/write/web.md."""

import asyncio
import contextlib
import hmac
import http.server
import json
import os
import re
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from fastapi import FastAPI, WebSocket
from outrigger._functions.refusals import named_refusal, refusal
from outrigger.fastapi import add_error_handlers
from support.cluster import harness
from support.pages import blocks

import outrigger
from outrigger import App, AppClient, AsyncAppClient, Reader, Refused, Sandbox, Transaction

app = App(
    "site",
    {
        "1": """CREATE TABLE users (name TEXT PRIMARY KEY, salt BLOB, hash BLOB);
            CREATE TABLE sessions (digest TEXT PRIMARY KEY, name TEXT);
            CREATE TABLE payments (event TEXT UNIQUE, number INTEGER)"""
    },
)


@app.command
def register(tx: Transaction, name: str, salt: bytes, known: bytes) -> None:
    tx.execute("INSERT INTO users VALUES (?, ?, ?)", name, salt, known)


@app.query
def password_of(db: Reader, name: str) -> tuple[bytes, bytes] | None:
    return next(iter(db.sql("SELECT salt, hash FROM users WHERE name = ?", name)), None)


@app.command
def open_session(tx: Transaction, name: str, digest: str) -> None:
    tx.execute("INSERT INTO sessions VALUES (?, ?)", digest, name)


@app.query
def user_of(db: Reader, digest: str) -> str | None:
    return db.first(str, "SELECT name FROM sessions WHERE digest = ?", digest)


@app.command
def paid(tx: Transaction, event: str, order: int) -> None:
    tx.execute("INSERT OR IGNORE INTO payments VALUES (?, ?)", event, order)


@app.query
def total(_db: Reader, quantity: Decimal) -> Decimal:
    return quantity * Decimal("19.99")


def post(api: FastAPI, path: str, body: str = "", **headers: str) -> tuple[int, str]:
    """Returns the status, and the headers with the body."""
    sent: list[Any] = []

    async def receive() -> dict[str, Any]:
        return {"type": "http.request", "body": body.encode()}

    async def send(message: Any) -> None:
        sent.append(message)

    headers["content-type"] = "application/json"
    pairs = [(name.encode(), value.encode()) for name, value in headers.items()]
    scope = {"type": "http", "method": "POST", "path": path, "query_string": b"", "headers": pairs}
    asyncio.run(api(scope, receive, send))
    return sent[0]["status"], f"{sent[0]['headers']} {sent[1]['body'].decode()}"


class SoldOut(Refused):
    status = 409


@pytest.mark.parametrize(
    ("error", "status"),
    [
        (Refused("why"), 422),
        (outrigger.KeyReused("why"), 422),
        (SoldOut("why"), 409),
        (outrigger.NotFound("why"), 404),
        (outrigger.CommandFailed("why"), 500),
        (outrigger.QueryFailed("why"), 500),
        (named_refusal("UnknownName", "why", {}), 500),
        (refusal(None, "why: status 404, not from Outrigger", {}), 500),
        (refusal("too-large", "why", {}), 422),
        (outrigger.Unavailable("why"), 503),
        (outrigger.Unknown("why"), 503),
        (outrigger.Committed("why"), 503),
    ],
)
def test_error_gets_its_status_and_only_a_refusal_its_text(
    error: Exception, status: int, caplog: pytest.LogCaptureFixture
) -> None:
    api = FastAPI()
    add_error_handlers(api)

    @api.post("/")
    def fails() -> None:
        raise error

    found, answer = post(api, "/")
    assert (found, "why" in answer, "why" in caplog.text) == (status, status < 500, status >= 500)


@pytest.mark.parametrize(
    ("error", "code"),
    [
        (Refused("é" * 99), 1008),
        (outrigger.QueryFailed("why"), 1011),
        (outrigger.Unknown(""), 1013),
    ],
)
def test_error_closes_a_websocket(error: Exception, code: int) -> None:
    api, sent = FastAPI(), list[Any]()
    add_error_handlers(api)

    @api.websocket("/")
    async def fails(link: WebSocket) -> None:
        await link.accept()
        raise error

    async def receive() -> dict[str, Any]:
        return {"type": "websocket.connect"}

    async def send(message: Any) -> None:
        sent.append(message)

    scope = {"type": "websocket", "path": "/", "query_string": b"", "headers": []}
    asyncio.run(api(scope, receive, send))
    assert (sent[-1]["type"], sent[-1]["code"]) == ("websocket.close", code)
    assert len(sent[-1]["reason"].encode()) <= 123 and "why" not in sent[-1]["reason"]


def test_huge_exponent_is_the_mistake_of_the_visitor() -> None:
    with Sandbox(app) as sandbox:
        assert sandbox.query(total, Decimal("1e3")) == 19_990
        with pytest.raises(outrigger.InvalidValue, match="more than 25000 digits"):
            sandbox.query(total, Decimal("1e999999"))


def test_sandbox_serves_async_handlers_beside_those_in_threads() -> None:
    async def handle(number: int) -> list[str | None]:
        live = sandbox.async_client()
        for _ in range(2):
            await live.with_key(f"{number}").call(open_session, f"user {number}", f"{number}")
        return [name async for name in live.watch(user_of, f"{number}")]

    with Sandbox(app) as sandbox, ThreadPoolExecutor(8) as threads:
        found = threads.map(lambda number: asyncio.run(handle(number)), range(40))
        assert [*found] == [[f"user {number}"] for number in range(40)]


EXAMPLE_HEAD = """
import hashlib, hmac, json, os, secrets
from typing import Annotated
from fastapi import Cookie, Depends, FastAPI, Header, HTTPException, Request, Response
from pydantic import BaseModel

class Login(BaseModel):
    name: str
    password: str

api, live = FastAPI(), client.async_client()
"""
EXAMPLE_END = """
@api.post("/me")
def me(name: Annotated[str, Depends(user)]) -> str:
    return name
"""


def test_login_and_webhook_of_the_manual_work(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BANK_SECRET", "shared")
    with Sandbox(app) as sandbox:
        page = {**globals(), "client": sandbox}
        code = "\n".join([EXAMPLE_HEAD, *blocks("docs/write/web.md", "python"), EXAMPLE_END])
        exec(code, page)  # noqa: S102 (The manual is the code under test.)
        api = page["api"]
        sandbox.call(register, "ann", bytes(16), page["hash_password"]("right", bytes(16)))

        def log_in(name: str, password: str) -> tuple[int, str]:
            return post(api, "/login", json.dumps({"name": name, "password": password}))

        assert [log_in("ann", "wrong")[0], log_in("bob", "")[0], post(api, "/me")[0]] == [401] * 3
        session = log_in("ann", "right")[1].partition("session=")[2].partition(";")[0]
        assert post(api, "/me", cookie=f"session={session}")[1].endswith('"ann"')
        assert session not in str(sandbox.sql("SELECT * FROM sessions"))

        event = '{"id": "e1", "order": 7}'
        right = hmac.new(b"shared", event.encode(), "sha256").hexdigest()
        statuses = [post(api, "/hooks/bank", event, signature=it)[0] for it in ("é", right, right)]
        assert (statuses, sandbox.sql("SELECT number FROM payments")) == ([401, 200, 200], [(7,)])


def test_site_of_init_passes_its_tests(tmp_path: Path) -> None:
    subprocess.run(["outrigger", "init", "--web", tmp_path], check=True)
    test = [sys.executable, "-m", "unittest"]
    said = subprocess.run(test, cwd=tmp_path, stderr=subprocess.PIPE, text=True, check=False)
    assert (said.returncode, "Ran 5 tests" in said.stderr) == (0, True), said.stderr


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.mark.first_python
def test_detached_web_server_ends_with_its_supervisor(tmp_path: Path) -> None:
    def run(*words: str) -> tuple[int, str]:
        command = ["outrigger", *words, "--data=data"]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout + done.stderr

    def start(*server: str) -> tuple[int, str]:
        settings = {"program": [sys.executable, "app.py"], "web": [sys.executable, *server]}
        lines = [f"{name} = {json.dumps(words)}\n" for name, words in settings.items()]
        (tmp_path / "outrigger.toml").write_text("".join(lines))
        return run("dev", "--detach", f"--web={port}", "--nodes=1", f"--port-base={base}")

    subprocess.run(["outrigger", "init", tmp_path], check=True)
    with contextlib.ExitStack() as stack:
        base = harness.reserve_ports(stack)
        port = base + 9
        stack.callback(run, "stop")

        code, said = start("-c", "raise SystemExit('no bank')")
        assert (code, "no bank" in said, listens(base + 3)) == (1, True, False), said

        server = ["-m", "http.server", "--bind", "$HOST", "$PORT"]
        assert (start(*server)[0], listens(port)) == (0, True)
        assert (run("stop")[0], listens(port)) == (0, False)

        assert start(*server)[0] == 0
        (supervisor,) = re.findall(r"supervisor: process (\d+)", run("ps")[1])
        os.kill(int(supervisor), signal.SIGKILL)
        harness.until("the server has ended", lambda: not listens(port))


@contextlib.contextmanager
def node_that_wants_a_new_token(file: Path, seen: list[str | None]) -> Iterator[str]:
    class Node(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            seen.append(self.headers["Authorization"])
            file.write_text("new")
            status, body = 200, b"null"
            if seen[-1] == "Bearer old":
                status, body = 401, b'{"outcome": "refused", "detail": "the token is invalid"}'
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.send_header("Outrigger-Index", "7")
            self.end_headers()
            self.wfile.write(body)

    with http.server.HTTPServer(("127.0.0.1", 0), Node) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.mark.parametrize("kind", [AppClient, AsyncAppClient])
def test_client_without_endpoints_takes_the_variables_and_reads_its_token_again(
    kind: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "token"
    file.write_bytes(b"\xef\xbb\xbfold\r\n")
    seen: list[str | None] = []
    with node_that_wants_a_new_token(file, seen) as address:
        monkeypatch.setenv("OUTRIGGER_APP_ENDPOINTS", address)
        monkeypatch.setenv("OUTRIGGER_APP_TOKEN_FILE", os.fspath(file))
        for client in kind(), kind(address):
            with contextlib.closing(client):
                answer = client.query(user_of, "")
                assert (asyncio.run(answer) if kind is AsyncAppClient else answer) is None
    assert seen == ["Bearer old", "Bearer new", None]


@pytest.mark.parametrize("kind", [AppClient, AsyncAppClient])
def test_client_quotes_the_path_of_a_proxy_and_passes_over_its_hints(kind: Any) -> None:
    class Proxy(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            body = json.dumps(self.path.partition("/v1/")[0]).encode()
            self.wfile.write(b"HTTP/1.1 102 Processing\r\n\r\n")
            self.wfile.write(b"HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\n")
            head = f"HTTP/1.1 200 OK\r\nOutrigger-Index: 7\r\nContent-Length: {len(body)}\r\n\r\n"
            self.wfile.write(head.encode() + body)

    with http.server.HTTPServer(("127.0.0.1", 0), Proxy) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        with contextlib.closing(kind(f"http://127.0.0.1:{server.server_port}/é b%2F")) as client:
            answer = client.query(user_of, "")
            assert (asyncio.run(answer) if kind is AsyncAppClient else answer) == "/%C3%A9%20b%2F"
        server.shutdown()


def test_wrong_file_is_named_at_once(tmp_path: Path) -> None:
    file = tmp_path / "empty"
    file.touch()
    with pytest.raises(ValueError, match="empty has no certificate"):
        AppClient(ca_file=file)
    with pytest.raises(ValueError, match="empty must have the one line"):
        AppClient(token_file=file)
    with pytest.raises(FileNotFoundError):
        AppClient(token_file=tmp_path / "missing")
