"""The client for HTTP: sessions, retries and connections. It knows only text and bytes."""

from __future__ import annotations

import base64
import collections
import contextlib
import functools
import importlib
import io
import ipaddress
import itertools
import json
import math
import os
import re
import select
import threading
import time
import urllib.parse
import warnings
from collections.abc import Iterator
from typing import Any, NamedTuple

from .._base.errors import Committed, Refused, Unavailable, Unknown


class Answer(NamedTuple):
    """Of a query with `after_index`."""

    result: Any
    index: int  # type: ignore[assignment]  # The result contains all entries up to this one.


class Client:
    """Sends commands and queries to a cluster, through the HTTP port of any node.

    `endpoints` is a list, or one text with commas. An endpoint is the `host:port` of a node, or a
    URL. Always name a proxy by its URL, such as `https://user:password@proxy/path`. Nodes other than
    those of `outrigger dev` need a `token`, or a `token_file`, which is read again for each request.
    `ca_file` has the certificates to trust. With it, `host:port` means HTTPS. With a token,
    `host:port` means HTTPS unless the host is `localhost` or a loopback address.

    The client repeats a request until it gets an answer, for at most `timeout` seconds. A repeated
    command is applied only once. Create one client and keep it. Threads can share it: it sends up
    to 32 requests at a time, besides those that wait for a change. In a forked process, and as a
    copy, it opens its own session.
    """

    def __init__(self, endpoints=("127.0.0.1:6003",), timeout=30, token=None, *,
                 ca_file=None, token_file=None):
        _http()  # Not in the first request, when other threads may fork.
        endpoints = endpoints.split(",") if isinstance(endpoints, str) else endpoints
        self._urls = [_parse_endpoint(text.strip()) for text in endpoints if text.strip()]
        if not self._urls:
            raise ValueError("no endpoints: name at least one node, as host:port")
        self._timeout, self._token = timeout, token
        self._ca_file = self._token_file = None
        self._links = {}  # By process.

        if token and token_file:
            raise ValueError("pass only one of token and token_file")
        if token_file:
            self._token_file = os.path.abspath(token_file)
            _read_token(self._token_file)
        if ca_file:
            self._ca_file = os.path.abspath(ca_file)
            _trusting(self._ca_file)
            if any(url.scheme == "http" for url in self._urls):
                raise ValueError("an endpoint with http:// does not use ca_file: write https://")

    def __getstate__(self):
        return {**vars(self), "_links": {}}

    def submit(self, command):
        """Sends a command. Returns the result: str if the command is str, bytes if it is bytes.

        Raises `Refused`, `Committed` or `Unknown`, and no other error of the cluster or network.
        """
        return self._call(_Link.submit, command).result

    def query(self, query="", after_index=None, *, max_stale_ms=None):
        """Reads the newest state. Returns a result like `submit`.

        With `after_index`, it first waits for an entry after that index, or for a third of the
        timeout. It then returns an `Answer`, with the index for the next call. Begin with 0.

        With `max_stale_ms`, the result may miss the commands of the last milliseconds. The node
        then answers from its own copy, even without a leader.

        Raises `Refused`, or `Unknown` if no node answered. You can always repeat a query.
        """
        if after_index is None:
            return self._call(_Link.query, query, max_stale_ms).result
        if max_stale_ms is not None:
            raise ValueError("pass only one of after_index and max_stale_ms")
        return self._call(_Link.wait, query, int(after_index))

    def watch(self, query: Any = "", stop: threading.Event | None = None) -> Iterator[Any]:
        """Yields the result of a query now, and again whenever it has changed.

        A slow reader misses results, but gets the newest. While no node answers, it keeps trying.
        Raises `Refused` if the query is refused. To end it, leave the loop. Or set `stop` in
        another thread: it then ends after the request in progress.
        """
        stop, last, index = stop or threading.Event(), None, 0
        while not stop.is_set():
            try:
                # The index is taken as it comes: it can go back when a cluster begins again.
                result, index = self.query(query, after_index=index)
            except (Unknown, Committed):
                stop.wait(0.2)
                continue
            if result != last and not stop.is_set():
                last = result
                yield result

    def close(self):
        """Closes the idle connections. The next request opens them again."""
        for node in self._link().nodes:
            while connection := node.take_idle():
                connection.http.close()

    def _call(self, method, body, *arguments):
        data = _to_bytes(body)
        _check_body_size(data)
        result, index = method(self._link(), data, time.monotonic() + self._timeout, *arguments)
        return Answer(result if data is body else result.decode(errors="replace"), index)

    def _link(self):
        # No lock: a thread that held it at a fork does not exist in the child.
        process, links = (os.getpid(), len(_forks)), self._links
        if process not in links:
            nodes = [_Node(url, self._token, self._ca_file, self._token_file) for url in self._urls]
            link = _Link(nodes, self._timeout / 3)
            self._links = {process: links.setdefault(process, link)}
        return links[process]


_MAX_BODY_BYTES = 1 << 20
_MAX_REQUESTS = 32  # At a time. A node serves 512 connections.
_WINDOW = 1024  # Of a session: from the lowest unanswered sequence number.
_MANY_CLIENTS = 100
_clients = itertools.count(1)  # Those that have submitted a command.
# A process can get the id of an ancestor. But a server that forks in C may not call this hook.
_forks = []
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: _forks.append(None))


def _to_bytes(body: str | bytes) -> bytes:
    if not isinstance(body, (str, bytes)):
        raise TypeError(f"commands and queries are str or bytes, not {type(body).__name__}")
    return body.encode() if isinstance(body, str) else body


def _check_body_size(body: bytes) -> None:
    if len(body) > _MAX_BODY_BYTES:
        reason = f"too large: {len(body)} bytes; the limit is {_MAX_BODY_BYTES}"
        raise _with_code(Refused(reason), "too-large")


def _with_code(error: Exception, code: str) -> Exception:
    """`code` ends the `type` of a problem document. The client of an `App` chooses a class by it."""
    vars(error)["_outrigger_code"] = code
    return error


def _read_token(file: str) -> str:
    with open(file, encoding="utf-8-sig", errors="replace") as lines:
        token = lines.read(1 << 16).strip()
    if not re.fullmatch("[!-~]+", token):
        raise ValueError(f"{file} must have the one line that `outrigger token` prints")
    return token


@functools.cache
def _trusting(ca_file: str) -> Any:
    """Returns the settings of TLS. To load the file for each connection would be slow."""
    with open(ca_file, encoding="ascii", errors="ignore") as file:
        certificates = file.read()
    if "-----BEGIN CERTIFICATE-----" not in certificates:
        raise ValueError(f"{ca_file} has no certificate in the format PEM, as outrigger.pem has")
    return importlib.import_module("ssl").create_default_context(cadata=certificates)


def _parse_endpoint(text):
    host, _, port = text.rpartition(":")
    if ":" in host and not set(host) & set("[/@"):
        text = f"[{host}]:{port}"
    with contextlib.suppress(ValueError):
        url = urllib.parse.urlsplit(text if "://" in text else f"//{text}")
        has_more = url.query or url.fragment or "@" in url.path
        if url.scheme in ("", "http", "https") and url.hostname and url.port != 0 and not has_more:
            return url
    shown = text.rpartition("@")[2]  # Without the password.
    raise ValueError(f"invalid endpoint {shown!r}: use host:port or http://host:port")


def _is_loopback(host: str) -> bool:
    """Any other name can lead to another machine tomorrow, so it is not looked up."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


class _Session:
    """Numbers the commands of all threads."""

    def __init__(self, name: str) -> None:
        self.name, self.last, self.has_ended = name, 0, False
        self.unanswered: set[int] = set()
        self.answered = threading.Condition()

    @contextlib.contextmanager
    def next_command(self, deadline: float) -> Iterator[dict[str, str]]:
        """Yields the headers of a command. Afterwards, nobody asks for its result again."""
        def is_in_window() -> bool:
            return self.last + 1 - min(self.unanswered, default=self.last) < _WINDOW

        sequence = None
        try:
            with self.answered:
                if not self.answered.wait_for(is_in_window, deadline - time.monotonic()):
                    raise Refused("not sent: a much older command has no answer yet")
                self.last = sequence = self.last + 1
                self.unanswered.add(sequence)
                lowest = min(self.unanswered)
            yield {"Outrigger-Session": self.name, "Outrigger-Sequence": str(sequence),
                   "Outrigger-Acked-Below": str(lowest)}
        finally:
            with self.answered:
                self.unanswered -= {sequence}
                self.answered.notify_all()


class _Places:
    """A semaphore that serves threads in order. With that of Python, busy threads starve others."""

    def __init__(self, count: int) -> None:
        self.count, self.lock = count, threading.Lock()
        self.queue: list[object] = []  # The first `count` have a place. Each other one is an `Event`.

    @contextlib.contextmanager
    def take(self, deadline: float, error: type[Exception]) -> Iterator[None]:
        turn = object()
        try:
            with self.lock:
                if len(self.queue) >= self.count:
                    turn = threading.Event()
                self.queue.append(turn)
            if isinstance(turn, threading.Event) and not turn.wait(deadline - time.monotonic()):
                error = Unavailable if error is Refused else error
                raise error("not sent: earlier requests have no answer yet")
            yield
        finally:
            with self.lock:
                if turn in self.queue:
                    self.queue.remove(turn)
                for last in self.queue[self.count - 1:self.count]:
                    if isinstance(last, threading.Event):
                        last.set()


class _Link:
    """The session and the connections of one client in one process."""

    def __init__(self, nodes, attempt_seconds):
        self.nodes, self.in_use = nodes, 0  # A request begins at the node with this position.
        self.attempt_seconds = attempt_seconds
        self.session = None
        self.opening, self.places = _Places(1), _Places(_MAX_REQUESTS)

    def submit(self, data, deadline):
        answer = None
        with self.places.take(deadline, Refused):
            while answer is None:
                session = self.open_session(deadline)
                with session.next_command(deadline) as headers:
                    answer = self.request("submit?", data, deadline, Refused, headers, session)
        return answer

    def query(self, data, deadline, max_stale_ms):
        # Only in the first attempt: a query that breaks one copy must not break all.
        once = "" if max_stale_ms is None else f"max_stale_ms={int(max_stale_ms)}&"
        with self.places.take(deadline, Unknown):
            return self.request("query?", data, deadline, Unknown, {}, once=once)

    def wait(self, data: bytes, deadline: float, after_index: int) -> Any:
        """Takes none of the places: it would keep it for seconds."""
        return self.request(f"query?after_index={after_index}&", data, deadline, Unknown, {})

    def open_session(self, deadline):
        """Returns the session. If there is none, one thread opens it."""
        if (session := self.session) and not session.has_ended:
            return session
        with self.opening.take(deadline, Refused):
            if self.session and not self.session.has_ended:
                return self.session
            is_first = self.session is None
            try:
                body, _ = self.request("sessions?", b"", deadline, Refused, {})
                self.session = _Session(json.loads(body)["session"])
            except (Unknown, Committed) as error:
                raise Unavailable(f"not sent, because no session was opened: {error}") from error
            except (ValueError, LookupError, TypeError):
                name = self.nodes[self.in_use].name
                raise Refused(f"not sent: {name} is not an Outrigger node") from None
            if is_first and next(_clients) == _MANY_CLIENTS:
                warnings.warn(f"{_MANY_CLIENTS} Outrigger clients have each opened a session: "
                              "create one Client and keep it", stacklevel=5)
            return self.session

    def request(self, route, data, deadline, known, headers, session=None, once=""):
        """Repeats a request until an answer is final. Returns its body and its index.

        `known` is the error to raise if time runs out. It changes when an attempt may have been
        applied. Returns None if the session has expired and no attempt was applied. `once` has
        parameters for the first attempt.
        """
        retries = _Retries(self, deadline, known, session)
        while left := retries.time_left():
            node = self.nodes[retries.position]
            try:
                return node.post(route + once, data, headers, min(left, self.attempt_seconds))
            except _Failure as failure:
                once, end = "", failure.args
            if (pause := retries.pause_after(*end)) is None:
                return None
            time.sleep(min(pause, left))
        raise retries.last_error()


class _Retries:
    """Decides where a request goes next, and how it ends. It does no I/O. A command has a session."""

    def __init__(self, link, deadline, known, session):
        self.link, self.deadline, self.known, self.session = link, deadline, known, session
        self.reason, self.pause, self.rejections, self.position = None, 0.05, 0, link.in_use

    def time_left(self):
        """Returns 0 if it is too late for an attempt."""
        return left if (left := self.deadline - time.monotonic()) > 0.01 else 0

    def pause_after(self, error, reason, status, is_foreign, code=""):
        """Takes a `_Failure`, and raises it if it is final. Returns None for an expired session."""
        link, session = self.link, self.session
        if is_foreign:  # Another endpoint may work.
            is_rejected = error is Refused or not session
            self.rejections += is_rejected and 300 <= status < 500 and status not in _TRY_AGAIN
            is_final = self.rejections == len(link.nodes) or status == 413
        else:
            is_final = status < 500 and status not in _TRY_AGAIN
            if status in (413, 422):  # These hold for earlier attempts, too.
                raise _with_code(error(reason), code)
            if session and status in (409, 410):
                session.has_ended = True
                if status == 410 and self.known is Refused:
                    return None
        if error is not Refused and self.known not in (error, Committed):
            self.known, self.reason = error, reason
        if is_final:
            kind = self.known if session else Refused if is_foreign else error
            raise _with_code(kind(reason), code)
        # An attempt that the deadline has cut short would hide the cause behind "timed out".
        if status or self.time_left() or not self.reason:
            self.reason = reason
        failed, self.position = self.position, (self.position + 1) % len(link.nodes)
        if link.in_use == failed:  # Otherwise another request has moved on already.
            link.in_use = self.position
        pause, self.pause = self.pause, min(2 * self.pause, 1)
        return pause

    def last_error(self):
        return (Unavailable if self.known is Refused else self.known)(self.reason or "no time left")


_TRY_AGAIN = (202, 408, 421, 429)  # And all statuses from 500. Nodes of 0.1.22 send 202 for 504.
# Other statuses of a proxy, such as 302 and 404, can be its error page for a node that failed.
_NOT_FORWARDED = (401, 407, 413, 429)


class _Failure(Exception):
    """Of one attempt: its outcome, the reason, the status or 0, and whether no node answered.

    The code of the node's problem document can follow.
    """


@functools.cache
def _http() -> Any:
    """Only clients need it. It would be a third of the start of a program, for which writes wait."""
    return importlib.import_module("http.client")


# The head of a node's answer when all is well. `http.client` would read it with the parser for mails.
_USUAL_HEAD = re.compile(
    rb"HTTP/1\.1 200 OK\r\n(?:(?:content-length: (?P<length>\d{1,9})|outrigger-index: (?P<index>\d+)"
    rb"|(?:content-type|x-content-type-options|cache-control|date): [^\r\n]*)\r\n)+\r\n")


class _Resumed(io.RawIOBase):
    """A socket for `http.client`, from which the beginning of an answer was already read."""

    def __init__(self, beginning: bytes, sock: Any) -> None:
        self._beginning, self._sock = io.BytesIO(beginning), sock

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._beginning.readinto(buffer) or self._sock.recv_into(buffer)


class _Connection:
    """A kept connection. `http.client` follows no redirect and uses no proxy of the environment."""

    def __init__(self, url: urllib.parse.SplitResult, wait: float, tls: Any = None) -> None:
        kind = _http().HTTPSConnection if tls or url.scheme == "https" else _http().HTTPConnection
        self.http = kind(url.hostname or "", url.port or kind.default_port, timeout=min(wait, 2),
                         **({"context": tls} if tls else {}))
        self.usable_until = -math.inf

    def is_usable(self) -> bool:
        if time.monotonic() >= self.usable_until or not self.http.sock:
            return False
        # If it is readable, the other side has closed it. On Linux, `select` fails for a process with many files.
        if not hasattr(select, "poll"):
            return not select.select([self.http.sock], [], [], 0)[0]
        poll = select.poll()
        poll.register(self.http.sock, select.POLLIN)
        return not poll.poll(0)

    def post(self, request: bytes, wait: float) -> Any:
        """Returns the status, the body and the index of the answer."""
        sock = self.http.sock
        if sock.gettimeout() != wait:
            sock.settimeout(wait)
        try:
            sock.sendall(request)  # Sent one by one, the head and the body would wake the node twice.
        except OSError:  # A server can answer before it has read the body.
            sock.settimeout(0.1)

        # For the usual answer, `http.client` would be half of the client's work.
        beginning = sock.recv(1 << 14)
        head = _USUAL_HEAD.match(beginning)
        if head and head["length"] and head["index"]:
            length = int(head["length"])
            body = beginning[head.end():]
            if len(body) != length:
                body = _Resumed(body, sock).makefile("rb").read(length)
            if len(body) != length:
                raise _http().IncompleteRead(body, length - len(body))
            return 200, body, int(head["index"])

        with _http().HTTPResponse(_Resumed(beginning, sock), method="POST") as response:
            response.begin()
            while response.status in (102, 103):  # A proxy can send these before the answer.
                response.headers = None
                response.begin()
            body = response.read()
            if response.will_close:
                self.http.close()
            index = response.headers.get("Outrigger-Index", "")
            return response.status, body, int(index) if index.isdecimal() else None


class _Node:
    """An endpoint, and its connections that no request uses."""

    def __init__(self, url, token, ca_file=None, token_file=None):
        self.tls, self.token_file = ca_file and _trusting(ca_file), token_file
        self.url, self.idle = url, collections.deque()  # Its methods need no lock.
        self.name = url.netloc.rpartition("@")[2]
        self.path = urllib.parse.quote(url.path.rstrip("/"), safe="/%:!$&'()*+,;=")
        self.may_be_proxy = bool(url.scheme)
        has_secret = token or token_file or url.username
        if has_secret and not url.scheme and not _is_loopback(url.hostname):
            self.url = url._replace(scheme="https")
        self.headers = {"Authorization": f"Bearer {token.strip()}"} if token else {}
        if url.username:
            login = urllib.parse.unquote_to_bytes(f"{url.username}:{url.password or ''}")
            self.headers = {"Authorization": f"Basic {base64.b64encode(login).decode()}"}

    def credentials(self):
        """Returns their header. While the file of the token is being replaced, the last token counts."""
        if self.token_file:
            with contextlib.suppress(OSError, ValueError):
                self.headers = {"Authorization": f"Bearer {_read_token(self.token_file)}"}
        return self.headers

    def encode(self, route, wait, headers, body):
        """Returns a request, which asks the node to answer a little before `wait` seconds are over.

        `route` ends with `?` or `&`. To write the head with `http.client` would be a quarter of the client's work.
        """
        host = self.name if self.name.isascii() else self.name.encode("idna").decode()
        headers = {**self.credentials(), "Host": host, "Accept-Encoding": "identity",
                   "Content-Length": len(body), **headers}
        lines = [f"POST {self.path}/v1/{route}timeout_ms={int(wait * 900) + 1} HTTP/1.1"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        if not "".join(lines).isprintable():
            raise ValueError("the token must be the one line that `outrigger token` prints")
        return "\r\n".join([*lines, "", ""]).encode() + body

    def post(self, route, data, headers, wait):
        """Sends a request once. Returns the result and its index, or raises `_Failure`."""
        request, outcome = self.encode(route, wait, headers, data), Refused
        connection, status = None, 0
        try:
            while (connection := self.take_idle()) and not connection.is_usable():
                connection.http.close()
            if not connection:
                connection = _Connection(self.url, wait, self.tls)
                connection.http.connect()
            outcome = Unknown
            status, answer, index = connection.post(request, wait)
        except (OSError, _http().HTTPException) as error:
            raise self.broken(error, outcome) from None
        finally:
            # Only a complete answer makes it usable again: any exception can interrupt a request.
            if status in (200, 201, 422) and len(self.idle) < _MAX_REQUESTS:
                connection.usable_until = time.monotonic() + 20  # Firewalls forget idle ones.
                self.idle.append(connection)
            elif connection:
                connection.http.close()
        return self.result(route, status, answer, index), index

    def result(self, route, status, answer, index):
        """Returns the result in an answer, or raises `_Failure`.

        A proxy's own page can have any status. So a result needs the header Outrigger-Index. A new
        session has no index, and the caller knows it by its body.
        """
        is_result = status == 201 if route.startswith("sessions") else status == 200 and index is not None
        if is_result:
            return answer
        if status == 204 and index is not None:  # From a node of 0.1.22.
            raise _Failure(Committed, "the command has run, but its result is no longer kept", status, False)
        raise self.failure(status, answer)

    def take_idle(self) -> _Connection | None:
        try:
            return self.idle.pop()
        except IndexError:
            return None

    def broken(self, error, outcome):
        """Returns the `_Failure` of an attempt that has got no answer."""
        reason, port = self.explain(error, is_connected=outcome is Unknown), self.url.port or 0
        if outcome is Unknown and port % 10 == 4:
            reason += f". If this is the raft port, use {port - 1} for HTTP"
        return _Failure(outcome, reason, 0, True)

    def explain(self, error, is_connected):
        """Returns why a connection has failed, and for a handshake of TLS what to do."""
        reason = f"{self.name}: {str(error) or type(error).__name__}"
        if hasattr(error, "verify_code"):
            return f"{reason}. For your own certificate, pass ca_file, or set SSL_CERT_FILE"
        if is_connected or not (self.tls or self.url.scheme == "https"):
            return reason
        if not isinstance(error, (importlib.import_module("ssl").SSLError, ConnectionResetError)):
            return reason
        return (f"{reason}. The TLS handshake has failed: give the node a certificate with --http-certificate. "
                f"In a network that you trust, write http://{self.name}, which sends a token as plain text")

    def failure(self, status, answer):
        errors = {
            "refused": Refused, "committed": Committed, "applied": Committed, "unknown": Unknown,
        }
        try:
            problem = {} if status == 200 else json.loads(answer)  # A result can look like a problem.
            error, reason = errors[problem["outcome"]], problem["detail"]
        except (ValueError, LookupError, TypeError):
            meaning = _http().responses.get(status, "")
            reason = f"{self.name}: status {status} {meaning}, not from Outrigger"
            if status == 200:
                reason += ", or a proxy has removed the header Outrigger-Index"
            return _Failure(Refused if status in _NOT_FORWARDED else Unknown, reason, status, True)
        if status == 401 and self.token_file:  # After a new cluster key, the file gets a new token.
            return _Failure(Refused, reason, 503, False)
        if status == 424 and problem.get("index"):
            error = Committed
        # With these, `unknown` only means an earlier attempt. But a proxy can have made one.
        if status in (408, 421, 503) and not self.may_be_proxy:
            error = Refused
        code = str(problem.get("type")).removeprefix("urn:outrigger:problem:")
        return _Failure(error, reason, status, False, code)
