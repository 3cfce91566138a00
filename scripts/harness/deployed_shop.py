"""The shop on hosts, with a library, a secret and an archive, and clients that know each answer."""

import contextlib
import importlib
import os
import shutil
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .hosts import Host, Network
from .project import Project
from .run import REPOSITORY, Run, Server, fail, until

sys.path[:0] = [str(REPOSITORY / "python"), str(REPOSITORY / "python/tests")]
outrigger: Any = importlib.import_module("outrigger")
s3_server: Any = importlib.import_module("support.s3_server")

ADDITIONS = """
import os, rates

@app.command
def count(tx: Transaction) -> int:
    return restock(tx, "load", Decimal(1), 1)

@app.query
def about(db: Reader) -> list[str]:
    return ["code 0", rates.name(), os.environ.get("BANK_KEY", "")]

if __name__ =="""
BUCKET_HOST = "s3.buckets.test"
SECRET = 'it\'s "a" $HOME `id` \\n %h\n# second line '


def count(tx: object) -> int:
    raise NotImplementedError


def about(db: object) -> list[str]:
    raise NotImplementedError


# So the client knows their names and types.
_known = outrigger.App("shop", migrations={})
_known.command(count)
_known.query(about)


def library(version: str) -> str:
    return f"def name(): return 'rates {version}'\n"


def certify(folder: Path, name: str) -> ssl.SSLContext:
    """Returns the TLS of a server with this name. Its authority is `folder/authority.pem`."""
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
    authority = "-subj /CN=authority -keyout authority.key -out authority.pem"
    server = f"""-subj /CN={name} -CA authority.pem -CAkey authority.key -keyout server.key -out server.pem
        -addext subjectAltName=DNS:{name} -addext basicConstraints=critical,CA:FALSE"""
    for flags in (authority, server):
        subprocess.run(f"{new} {flags}".split(), cwd=folder, capture_output=True, check=True)

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(folder / "server.pem", folder / "server.key")
    return tls


def bucket(run: Run, network: Network) -> str:
    """Starts a bucket that later hosts reach by its name, over HTTPS. Returns its lines for the file of secrets."""
    (folder := run.root / "bucket").mkdir()
    behind = run.stack.enter_context(s3_server.running(folder, "backups")).proxy

    front = Server((network.gateway, 0), behind.RequestHandlerClass)
    front.handle_error = behind.handle_error  # type: ignore[method-assign]
    front.socket = certify(folder, BUCKET_HOST).wrap_socket(
        front.socket, server_side=True, do_handshake_on_connect=False
    )
    run.thread(front.serve_forever)
    network.serve_by_name(BUCKET_HOST, 443, front.server_address[1])
    network.authorities += (folder / "authority.pem").read_text()

    return (
        f"OUTRIGGER_BUCKET_KEY_ID={s3_server.KEY_ID}\nOUTRIGGER_BUCKET_SECRET={s3_server.SECRET}\n"
        f"OUTRIGGER_BUCKET_ENDPOINT=https://{BUCKET_HOST}\n"
    )


class Shop(Project):
    def __init__(self, run: Run, network: Network, name: str, hosts: list[Host]) -> None:
        super().__init__(run, network, name)
        shutil.rmtree(self.directory / "migrations")
        shutil.copytree(REPOSITORY / "examples/shop/migrations", self.directory / "migrations")
        code = (REPOSITORY / "examples/shop/shop.py").read_text()
        self.write("app.py", code.replace("\nif __name__ ==", ADDITIONS))
        self.append("outrigger.toml", 'watch = "2s"\n')
        self.lock_library("1", library("1"))
        self.list_hosts(hosts)
        self.code, self.counted, self.longest_wait_s = 0, 0, 0.0
        self.errors: list[str] = []
        self.client: Any = None

    def change_code(self) -> None:
        self.replace("app.py", f'"code {self.code}"', f'"code {self.code + 1}"')
        self.code += 1

    def connect(self, hosts: list[Host], token: str) -> None:
        os.environ["SSL_CERT_FILE"] = str(self.directory / "outrigger.pem")
        self.client = outrigger.AppClient([f"https://{it.address}:6003" for it in hosts], 60, token)

    def about(self) -> list[str]:
        return list(self.client.query(about))

    def expect(self, rates: str, secret: str = "") -> None:
        if (found := self.about()) != [f"code {self.code}", f"rates {rates}", secret]:
            fail(f"the shop runs {found}, not code {self.code} with rates {rates} and {secret!r}")

    def count(self) -> None:
        began = time.monotonic()
        self.counted += 1
        if (found := self.client.call(count)) != self.counted:
            self.errors.append(f"write {self.counted} has the answer {found}")
        self.longest_wait_s = max(self.longest_wait_s, time.monotonic() - began)

    @contextlib.contextmanager
    def load(self) -> Iterator[None]:
        """No write may fail. Queries may, because a version can break them."""
        ends = threading.Event()

        def write() -> None:
            while not ends.wait(0.05) and not self.errors:
                try:
                    self.count()
                except Exception as error:  # noqa: BLE001
                    self.errors.append(f"write {self.counted} has failed: {error!r}")
                with contextlib.suppress(outrigger.QueryFailed):
                    self.about()

        thread, first = self.run.thread(write), self.counted
        try:
            until("the load has begun", lambda: self.counted > first + 5 or self.errors)
            yield
        finally:
            ends.set()
        thread.join()
        if self.errors:
            fail(self.errors[0])
        self.run.say(
            f"{self.counted - first} writes, none failed; the longest took {self.longest_wait_s:.1f} s"
        )
