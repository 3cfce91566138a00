"""A real S3 server on loopback, and a proxy before it that counts requests and makes faults.

The variable S3_SERVER names the server's program: `weed` of SeaweedFS, or `minio`.
"""

import contextlib
import http.client
import io
import json
import os
import socket
import subprocess
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import minio
import urllib3

from support.judge_node import until

PROGRAM = os.environ.get("S3_SERVER", "weed")
KEY_ID, SECRET = "archiver", "a-secret-that-no-message-may-show"
Fault = Callable[
    [str, str], str | None
]  # From a method and a path to "half", "down", "one key", or a code of S3.


class Server:
    """`read`, `write` and `files` pass the proxy by. Their paths begin with the bucket."""

    def __init__(self, s3: int, owner: str) -> None:
        self._client = minio.Minio(
            f"127.0.0.1:{s3}",
            access_key=owner,
            secret_key=SECRET,
            secure=False,
            region="us-east-1",
            http_client=urllib3.PoolManager(timeout=60, retries=False),
        )
        self.requests: list[tuple[str, str]] = []
        self.fault: Fault = lambda *_: None
        # As Amazon does for a bucket with Object Lock.
        self.needs_checksums = False
        # For nodes whose clocks are wrong on purpose. Only the bucket `open` of SeaweedFS takes such requests.
        self.drops_signatures = False
        self.ignores_conditions = False
        server = self

        class Proxy(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def handle_any(self) -> None:
                body, fault = (
                    self.rfile.read(int(self.headers.get("Content-Length", 0))),
                    server.fault(self.command, self.path),
                )
                server.requests.append((self.command, self.path))
                has_checksum = any(it.lower().startswith("x-amz-checksum-") for it in self.headers)
                if server.needs_checksums and self.command == "PUT" and not has_checksum:
                    fault = "InvalidRequest"
                if server.ignores_conditions and "If-None-Match" in self.headers:
                    # The header is signed, so the file goes in its place.
                    server.delete(self.path.lstrip("/"))
                if server.drops_signatures:
                    del self.headers["Authorization"]
                self.close_connection = fault in ("half", "down")
                if fault == "down":
                    return
                status, headers = 503, list[tuple[str, str]]()
                if fault in (None, "half"):
                    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", s3)) as behind:
                        behind.request(self.command, self.path, body or None, dict(self.headers))
                        answer = behind.getresponse()
                        status, headers, body = answer.status, answer.getheaders(), answer.read()
                elif fault == "one key":
                    # As Amazon refuses a `DeleteObjects`.
                    key = body.decode().split("<Key>")[1].split("</Key>")[0]
                    refusal = f"<Key>{key}</Key><Code>AccessDenied</Code><Message>No</Message>"
                    status, body = (
                        200,
                        f"<DeleteResult><Error>{refusal}</Error></DeleteResult>".encode(),
                    )
                else:
                    status, body = (
                        503 if fault.startswith("SlowDown") else 403,
                        f"<Error><Code>{fault}</Code><Message>Not for {SECRET}.</Message></Error>".encode(),
                    )
                self.send_response_only(status)
                for name, value in headers:
                    if name.lower() not in ("content-length", "transfer-encoding"):
                        self.send_header(name, value)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                if self.command != "HEAD":
                    self.wfile.write(body[: len(body) // 2] if fault == "half" else body)

            do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = handle_any

        self.proxy = ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
        self.proxy.handle_error = lambda *_: (
            None
        )  # A client that reads only a head closes its connection.
        self.endpoint = f"http://127.0.0.1:{self.proxy.server_port}"

    def read(self, path: str) -> bytes:
        bucket, name = path.split("/", 1)
        with contextlib.closing(self._client.get_object(bucket, name)) as answer:
            return answer.read()

    def write(self, path: str, content: bytes) -> None:
        bucket, name = path.split("/", 1)
        self._client.put_object(bucket, name, io.BytesIO(content), len(content))

    def delete(self, path: str) -> None:
        self._client.remove_object(*path.split("/", 1))

    def files(self, folder: str) -> list[str]:
        bucket, prefix = folder.split("/", 1)
        found = self._client.list_objects(bucket, f"{prefix}/", recursive=True)
        return [f"{bucket}/{file.object_name}" for file in found]

    def takes_files(self, bucket: str) -> bool:
        """Creates the bucket. A server that is starting answers before it can store anything."""
        try:
            if not self._client.bucket_exists(bucket):
                self._client.make_bucket(bucket)
            self.write(f"{bucket}/first", bytes(100_000))
        except (urllib3.exceptions.HTTPError, minio.error.MinioException):
            return False
        return True


def _free_ports(count: int) -> list[int]:
    with contextlib.ExitStack() as stack:
        return [
            stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
            for _ in range(count)
        ]


@dataclass
class _Launch:
    """How a server starts."""

    command: list[str]
    port: int
    # The id of a key that may create buckets.
    owner: str
    variables: dict[str, str] = field(default_factory=dict)


def _seaweedfs(folder: Path) -> _Launch:
    # An owner's first file would create a bucket whose name has a typo.
    actions = {KEY_ID: ["Read", "Write", "List"], "owner": ["Admin"]}
    identities = [
        {"name": name, "credentials": [{"accessKey": name, "secretKey": SECRET}], "actions": rights}
        for name, rights in actions.items()
    ]
    identities.append({"name": "anonymous", "actions": ["Read:open", "Write:open", "List:open"]})
    (folder / "s3.json").write_text(json.dumps({"identities": identities}))

    names = [
        f"{part}.port{end}" for part in ("filer", "s3", "master", "volume") for end in ("", ".grpc")
    ]
    ports = dict(zip(names, _free_ports(len(names)), strict=True))
    flags = [f"-{name}={port}" for name, port in ports.items()] + [
        f"-{it}.localSocket={it}.sock" for it in ("filer", "s3")
    ]
    flags += [
        "-ip=127.0.0.1",
        "-ip.bind=127.0.0.1",
        "-dir=.",
        "-s3",
        "-s3.config=s3.json",
        "-s3.port.iceberg=0",
        "-master.telemetry=false",
        "-master.volumeSizeLimitMB=1000",
        "-volume.max=30",
    ]
    return _Launch(["weed", "server", *flags], ports["s3.port"], owner="owner")


def _minio(folder: Path) -> _Launch:
    (port,) = _free_ports(1)
    variables = {
        "HOME": str(folder),
        "MINIO_ROOT_USER": KEY_ID,
        "MINIO_ROOT_PASSWORD": SECRET,
        "MINIO_BROWSER": "off",
        "MINIO_UPDATE": "off",
    }
    command = ["minio", "server", "--quiet", f"--address=127.0.0.1:{port}", "data"]
    return _Launch(command, port, owner=KEY_ID, variables=variables)


@contextlib.contextmanager
def running(folder: Path, bucket: str) -> Iterator[Server]:
    launch = {"weed": _seaweedfs, "minio": _minio}[PROGRAM](folder)
    with (
        (folder / "log").open("w") as log,
        subprocess.Popen(
            launch.command, cwd=folder, env=os.environ | launch.variables, stdout=log, stderr=log
        ) as process,
    ):
        server = Server(launch.port, launch.owner)
        threading.Thread(target=server.proxy.serve_forever, daemon=True).start()

        def is_ready() -> bool:
            assert process.poll() is None, (folder / "log").read_text()
            return server.takes_files(bucket)

        try:
            until(is_ready)
            yield server
        finally:
            server.proxy.shutdown()
            server.proxy.server_close()
            process.kill()
