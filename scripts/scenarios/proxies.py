#!/usr/bin/env python3
"""The sites of `outrigger init --web` behind the manual's proxies, with careless visitors and many tabs.

Fails unless a body that is too long gets 413 within a second, no page of another visitor takes a
second meanwhile, and eight tabs of a browser work. Needs caddy, nginx, chromium, openssl and curl 8.
NEW_NODE names the directory of a Node.js that runs TypeScript, and OLD_CADDY is Debian's Caddy.
"""

import argparse
import contextlib
import importlib
import os
import re
import shutil
import socket
import ssl
import subprocess
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from harness.run import REPOSITORY, Run, begin, count, fail, until
from harness.web import listens

TABS = 8
ROUNDS = 5
LIMIT_S = 1.0
POST = ["--header", "Content-Type: application/json", "--header", "Idempotency-Key: long"]
UNKNOWN_LENGTH = ["--header", "Transfer-Encoding: chunked"]

WHO_IN_PYTHON = """
from fastapi import Request

@api.get("/who")
def who(request: Request) -> str:
    return f"{request.url.scheme}: {request.client.host}"
"""
WHO_IN_TYPESCRIPT = """if (pathname === '/who')
  return Response.json(`${new URL(request.url).protocol} ${request.headers.get('X-Forwarded-For')}`);
"""
# For each language, the file of its server, and a route that tells how it sees its visitor.
WHO = {"python": ("web.py", WHO_IN_PYTHON), "typescript": ("web.ts", WHO_IN_TYPESCRIPT)}

NGINX = """
daemon off; pid nginx.pid; user root; events {}
http {
    access_log off;
    client_body_temp_path nginx; proxy_temp_path nginx;
    fastcgi_temp_path nginx; scgi_temp_path nginx; uwsgi_temp_path nginx;
    %s
}
"""


def shell(command: str, directory: Path) -> None:
    done = subprocess.run(command, shell=True, cwd=directory, capture_output=True, check=False)
    if done.returncode:
        fail(f"{command}: {(done.stdout + done.stderr).decode()}")


class Site:
    """Its three hosts are the same web server, and one port at which nothing listens."""

    def __init__(self, run: Run, language: str) -> None:
        self.run, self.language = run, language
        self.web, self.dead, self.port = (run.port_base + it for it in (20, 21, 22))
        self.url = f"https://localhost:{self.port}"

    @contextlib.contextmanager
    def serving(self) -> Iterator[None]:
        project, outrigger = (
            self.run.root / self.language,
            os.path.abspath(self.run.given.outrigger),
        )
        shell(f"{outrigger} init {self.language} --web --language {self.language}", self.run.root)
        name, route = WHO[self.language]
        code = (project / name).read_text()
        if self.language == "typescript":
            shell("npm ci --offline", project)
            code = code.replace("if (pathname !== '/')", route + "if (pathname !== '/')")
        (project / name).write_text(code + route if self.language == "python" else code)

        flags = f"--web={self.web} --nodes 1 --port-base {self.run.port_base}"
        shell(f"{outrigger} dev --detach --data data {flags}", project)
        try:
            yield
        finally:
            shell(f"{outrigger} stop --data data", project)
        if listens(self.web):
            fail("the web server has outlived its cluster")

    def settings(self, kind: str, has_dead_host: bool) -> str:
        manual = (REPOSITORY / "docs/operate/proxy.md").read_text()
        (text,) = re.findall(f"```{kind}\n(.*?)```", manual, re.DOTALL)
        text = text.replace(
            "10.0.0.3:8000", f"127.0.0.1:{self.dead if has_dead_host else self.web}"
        )
        return re.sub(r"10\.0\.0\.\d:8000", f"127.0.0.1:{self.web}", text)

    def caddy(self, program: str, is_old: bool) -> "subprocess.Popen[bytes]":
        text = self.settings("caddyfile", not is_old)
        if is_old:
            text = re.sub("# From Caddy.*# Up to here.", "", text, flags=re.DOTALL)
        local = (
            "admin off\nskip_install_trust\nauto_https disable_redirects\ndefault_bind 127.0.0.1"
        )
        text = text.replace("shop.example.com", f"localhost:{self.port}")
        (self.run.root / "Caddyfile").write_text(f"{{\n{local}\n}}\n{text}")

        home = str(self.run.root / f"caddy-{is_old}")
        return self.run.start_server(
            "caddy", [program, "run"], self.answers, XDG_DATA_HOME=home, XDG_CONFIG_HOME=home
        )

    def nginx(self) -> "subprocess.Popen[bytes]":
        root = self.run.root
        names = "-subj /CN=localhost -keyout privkey.pem -out fullchain.pem"
        shell(f"openssl req -x509 -newkey rsa:2048 -nodes {names}", root)
        text = self.settings("nginx", True).replace("443", f"127.0.0.1:{self.port}")
        text = text.replace("/etc/letsencrypt/live/shop.example.com", str(root))
        (root / "nginx.conf").write_text(NGINX % text)

        command = ["nginx", "-p", str(root), "-c", "nginx.conf", "-e", "stderr"]
        return self.run.start_server("nginx", command, self.answers)

    def ask(self, url: str, *flags: str) -> tuple[int, float, str]:
        """Returns the status, the seconds and the body."""
        command = ["curl", "--silent", "--insecure", "--ipv4", "--noproxy", "*", "--max-time", "30"]
        command += ["--write-out", "\n%{http_code} %{time_total}", *flags, url]
        said = subprocess.run(command, capture_output=True, text=True, check=False).stdout
        body, _, last = said.rpartition("\n")
        return int(last.split()[0]), float(last.split()[1]), body

    def answers(self) -> bool:
        return self.ask(self.url)[0] == 200

    def check_visitor(self, url: str, scheme: str) -> None:
        forged = ["--header", "X-Forwarded-For: 192.0.2.7", "--header", "X-Forwarded-Proto: https"]
        seen = self.ask(f"{url}/who", "--interface", "127.0.0.6", *forged)[2]
        if seen != f'"{scheme}: 127.0.0.6"':
            fail(f"{url} takes a visitor from 127.0.0.6 for {seen}")

    def break_upload_off(self) -> None:
        tls = ssl.create_default_context()
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        head = "POST /api/call/add HTTP/1.1\r\nHost: localhost\r\nIdempotency-Key: cut\r\n"
        for end in "Content-Length: 900\r\n\r\n{", "Transfer-Encoding: chunked\r\n\r\nzz\r\n":
            link = socket.create_connection(("127.0.0.1", self.port))
            with tls.wrap_socket(link, server_hostname="localhost") as upload:
                upload.sendall(f"{head}Content-Type: application/json\r\n{end}".encode())

    def send_too_much(self, url: str, versions: list[str]) -> float:
        """Returns the longest wait."""
        longest_s = 0.0
        for version in versions:
            for flags in [], UNKNOWN_LENGTH:
                for name in "1.1MB", "100MB":
                    body = ["--request", "POST", "--upload-file", str(self.run.root / name)]
                    status, seconds, _ = self.ask(
                        f"{url}/api/call/add", version, *POST, *flags, *body
                    )
                    if status != 413 or seconds > LIMIT_S:
                        fail(f"{name} with {version} {flags} gets {status} after {seconds} s")
                    longest_s = max(longest_s, seconds)
        return longest_s

    def check_careless_visitor(self) -> str:
        pages, has_ended = list[tuple[int, float, str]](), threading.Event()

        def visit() -> None:
            while not has_ended.is_set():
                pages.append(self.ask(self.url))

        visitor = self.run.thread(visit)
        try:
            waits = []
            for _ in range(ROUNDS):
                self.break_upload_off()
                waits.append(self.send_too_much(self.url, ["--http1.1", "--http2"]))
        finally:
            has_ended.set()
            visitor.join()

        slowest_s = max(seconds for _, seconds, _ in pages)
        if {status for status, _, _ in pages} != {200} or slowest_s > LIMIT_S:
            fail(f"other visitors get {[page[:2] for page in pages]}")
        return f"413 within {max(waits):.2f} s, {len(pages)} pages within {slowest_s:.2f} s"

    def check_tabs(self, browser: Any, url: str, text: str, hides: bool = False) -> None:
        """A driven browser calls each tab visible, so with `hides` the tabs are told otherwise."""
        tell = """(hidden) => {
            Object.defineProperty(document, 'hidden', { value: hidden, configurable: true });
            document.dispatchEvent(new Event('visibilitychange'));
        }"""
        with browser.new_context(ignore_https_errors=True) as context:
            tabs = [context.new_page() for _ in range(TABS)]
            for tab in tabs:
                tab.goto(url)
                tab.evaluate(tell, hides)

            tabs[-1].get_by_label("Text of a note").fill(text)
            tabs[-1].get_by_role("button").click()
            for tab in tabs:
                tab.evaluate(tell, False)
                tab.get_by_text(text, exact=True).wait_for()
                tab.evaluate(tell, hides)

            tabs[0].get_by_label("Text of a note").fill("a" * 1_100_000)
            tabs[0].get_by_role("button").click()
            tabs[0].get_by_text("The text is too long.").wait_for()


def visit(site: Site, browser: Any) -> None:
    direct = f"http://127.0.0.1:{site.web}"
    site.check_visitor(direct, "http")
    site.send_too_much(direct, ["--http1.1"])
    site.check_tabs(browser, direct, "no proxy", hides=True)

    proxies: dict[str, Callable[[], subprocess.Popen[bytes]]] = {
        "Caddy": lambda: site.caddy("caddy", is_old=False),
        "Debian's Caddy": lambda: site.caddy(os.environ["OLD_CADDY"], is_old=True),
        "nginx": site.nginx,
    }
    for name, start in proxies.items():
        proxy = start()
        site.check_visitor(site.url, "https")
        times = site.check_careless_visitor()
        site.check_tabs(browser, site.url, name)
        site.run.say(f"{site.language} behind {name}: {times}")

        proxy.terminate()
        proxy.wait()
        until("the proxy has left its port", lambda: not listens(site.port))


def main() -> None:
    with begin(argparse.ArgumentParser(description=__doc__), "proxies") as run:
        os.environ["PATH"] = f"{os.environ['NEW_NODE']}:{os.environ['PATH']}"
        os.environ["PYTHONPATH"] = str(REPOSITORY / "python")
        for name, size in ("1.1MB", 1_100_000), ("100MB", 100_000_000):
            (run.root / name).write_bytes(b'{"text": "' + b"a" * size + b'"}')

        playwright: Any = importlib.import_module("playwright.sync_api")
        with playwright.sync_playwright() as driver:
            browser = driver.chromium.launch(executable_path=shutil.which("chromium"))
            for language in WHO:
                site = Site(run, language)
                with site.serving():
                    visit(site, browser)
    count(f"{len(WHO)} languages, each behind 3 proxies with {TABS} tabs")


if __name__ == "__main__":
    main()
