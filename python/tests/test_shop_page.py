"""The page of the shop, behind a real web server, in a real browser. Needs `outrigger` on the path."""

import contextlib
import json
import os
import shutil
import socket
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path
from typing import NamedTuple

import pytest
from support.cluster import ROOT, dev, harness, shop
from support.pages import blocks

from outrigger import AppClient

NAME = "<img src=x onerror=alert(1)> & tea"


class Service(NamedTuple):
    url: str
    client: AppClient
    node_port: int

    def connections(self) -> set[str]:
        """Returns the local ends of the open connections to the node."""
        rows = map(str.split, Path("/proc/net/tcp").read_text().splitlines())
        return {it[1] for it in rows if it[2].endswith(f":{self.node_port:04X}") and it[3] == "01"}


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    pytest.importorskip("fastapi.sse")
    pytest.importorskip("gunicorn.asgi")
    with (dev(tmp_path_factory.mktemp("page"), ROOT / "examples/shop/shop.py") as (address, _),
          contextlib.closing(AppClient(address)) as client, socket.create_server(("127.0.0.1", 0)) as listener):
        words = [sys.executable, "-m", "gunicorn", "--worker-class=asgi", "--graceful-timeout=1", "--no-control-socket",
                 f"--bind=fd://{listener.fileno()}", f"--pythonpath={ROOT / 'examples/shop'}", "web:api"]
        with subprocess.Popen(words, env={**os.environ, "SHOP_NODES": address}, pass_fds=[listener.fileno()]) as server:
            try:
                yield Service(f"http://127.0.0.1:{listener.getsockname()[1]}/", client, int(address.partition(":")[2]))
            finally:
                server.terminate()


@pytest.mark.first_python
def test_visitor_gets_each_change_and_ends_the_watch_by_leaving(service: Service) -> None:
    service.client.call(shop.restock, NAME, Decimal("4.10"), 1)
    others = service.connections()
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"{service.url}stock", timeout=60) as stream:
        values = (json.loads(line[5:]) for line in stream if line.startswith(b"data:"))
        assert next(values) == [{"item": NAME, "price": "4.10", "count": 1}]
        (watch,) = service.connections() - others
        service.client.call(shop.place, NAME, "ann")
        assert next(values)[0]["count"] == 0
    harness.until("the watch has ended", lambda: watch not in service.connections())


@pytest.mark.first_python
def test_page_shows_names_as_text_and_changes_by_itself(service: Service) -> None:
    playwright = pytest.importorskip("playwright.sync_api")
    if not (chromium := shutil.which("chromium")):
        pytest.skip("chromium is not installed")
    service.client.call(shop.restock, NAME, Decimal("4.10"), 1)
    with playwright.sync_playwright() as it, contextlib.closing(it.chromium.launch(executable_path=chromium)) as browser:
        page = browser.new_page()
        page.goto(service.url)
        playwright.expect(page.locator("td")).to_have_text([NAME, "4.10", "1"], timeout=60_000)
        service.client.call(shop.place, NAME, "ann")
        playwright.expect(page.locator("td")).to_have_text([NAME, "4.10", "sold out"], timeout=60_000)
        assert page.locator("img").count() == 0


def test_manual_shows_the_code_of_the_shop() -> None:
    _, query, _ = blocks("docs/write/live.md", "python")
    assert query in (ROOT / "examples/shop/shop.py").read_text()
