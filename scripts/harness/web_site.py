"""The site of `outrigger init --web` on three hosts: in a browser, and under load behind the manual's Caddy."""

import contextlib
import http.client
import importlib
import itertools
import json
import os
import re
import shutil
import socket
import ssl
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .hosts import Host, Network
from .project import Project
from .run import REPOSITORY, Run, count, fail, skip, until

PRIVATE_FILES = (
    "/etc/outrigger/cluster.key /etc/outrigger/archive.key /etc/outrigger/node.pem /etc/outrigger/program.env "
    "/var/lib/outrigger/cluster.key /var/lib/private/outrigger/machine/tables/tables.sqlite "
    "/proc/$(systemctl show --value -p MainPID outrigger)/environ"
)
OF_ADMINS = [
    "pause add",
    "resume add",
    "rollback",
    "sql --write 'DELETE FROM notes'",
    "transfer host2",
    "campaign host2",
    "leave host2",
    "snapshot",
    "save /tmp/backup --endpoints $OUTRIGGER_ENDPOINTS",
    "export /tmp/tables --endpoints $OUTRIGGER_ENDPOINTS",
    "log --results",
    "log-filter debug",
    "revoke app",
    "recompute",
    "effects resume",
    "pause --effects",
]


@dataclass
class Language:
    flags: list[str]
    file: str
    # Lines for the head of that file. They may ask whether the server has its real port, or is on trial.
    dies: str
    dies_on_real_port: str
    never_listens: str
    needs_secret: str
    dies_later: str


PYTHON = Language(
    [],
    "web.py",
    "raise SystemExit('no bank')",
    "import os; assert os.environ['PORT'] != '8000', 'no bank'",
    "import time; time.sleep(600)",
    "import os; os.environ['BANK_KEY']",
    "import signal; signal.alarm(5)",
)
TYPESCRIPT = Language(
    ["--language", "typescript"],
    "web.ts",
    "throw new Error('no bank');",
    "if (process.env.PORT === '8000') throw new Error('no bank');",
    "await new Promise((wake) => setTimeout(wake, 600_000));",
    "process.env.BANK_KEY.length;",
    "setTimeout(() => process.exit(1), 3000);",
)


class Load:
    """Visitors who never repeat a request."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.numbers = itertools.count()
        self.added: list[str] = []
        self.pages = 0
        # When each failed request has begun, and why it has failed.
        self.failures: list[tuple[float, str]] = []
        # The authority is that of this run's own Caddy.
        self.tls = ssl.create_default_context()
        self.tls.check_hostname = False
        self.tls.verify_mode = ssl.CERT_NONE

    def request(self, path: str, text: str | None = None) -> tuple[int, str]:
        link = http.client.HTTPSConnection("localhost", self.port, timeout=90, context=self.tls)
        with contextlib.closing(link):
            if text is None:
                link.request("GET", path)
            else:
                headers = {"Content-Type": "application/json", "Idempotency-Key": text}
                link.request("POST", path, json.dumps({"text": text}), headers)
            answer = link.getresponse()
            return answer.status, answer.read().decode()

    def visit(self, stop: threading.Event) -> None:
        while not stop.wait(0.1):
            number = next(self.numbers)
            text = None if number % 3 else f"load {number}"
            began = time.monotonic()
            try:
                status, body = self.request("/api/call/add" if text else "/", text)
            except (OSError, http.client.HTTPException) as error:
                status, body = 0, repr(error)

            if status != 200:
                self.failures.append((began, f"{text or 'the page'}: {status} {body}"))
            elif text:
                self.added.append(text)
            else:
                self.pages += 1

    @contextlib.contextmanager
    def running(self, run: Run) -> Iterator[None]:
        stop = threading.Event()
        visitors = [run.thread(self.visit, stop) for _ in range(3)]
        try:
            yield
        finally:
            stop.set()
            for visitor in visitors:
                visitor.join()


class Site:
    def __init__(self, run: Run, network: Network, language: Language, hosts: list[Host]) -> None:
        self.run, self.language, self.hosts = run, language, hosts
        self.project = Project(run, network, "notes", "--web", *language.flags)
        self.code = self.project.read(language.file)
        self.load = Load(run.port_base + 1)
        self.notes = itertools.count()

    def start_caddy(self) -> None:
        manual = (REPOSITORY / "docs/operate/proxy.md").read_text()
        (text,) = re.findall(r"```caddyfile\n(.*?)```", manual, re.DOTALL)
        text = text.replace("shop.example.com", f"localhost:{self.load.port}")
        for number, host in enumerate(self.hosts, 1):
            text = text.replace(f"10.0.0.{number}:", f"{host.address}:")
        local = (
            "admin off\nskip_install_trust\nauto_https disable_redirects\ndefault_bind 127.0.0.1"
        )
        (self.run.root / "Caddyfile").write_text(f"{{\n{local}\n}}\n{text}")

        def answers() -> bool:
            with contextlib.suppress(OSError):
                return self.load.request("/")[0] == 200
            return False

        home = str(self.run.root / "caddy")
        self.run.start_server(
            "caddy", ["caddy", "run"], answers, XDG_DATA_HOME=home, XDG_CONFIG_HOME=home
        )

    def add_in_browser(self, writer: Any, reader: Any) -> None:
        text = f"<b>note {next(self.notes)}</b>"
        writer.get_by_label("Text of a note").fill(text)
        writer.get_by_role("button").click()
        reader.get_by_text(text, exact=True).wait_for(timeout=90_000)

    def set_heading(self, heading: str) -> None:
        page = self.project.read("index.html")
        self.project.write("index.html", re.sub("<h1>.*</h1>", f"<h1>{heading}</h1>", page))

    def begin_server_with(self, line: str) -> None:
        self.project.write(self.language.file, f"{line}\n{self.code}")

    def heading_at(self, host: Host) -> str | None:
        link = http.client.HTTPConnection(host.address, 8000, timeout=5)
        with contextlib.closing(link), contextlib.suppress(OSError, http.client.HTTPException):
            link.request("GET", "/")
            return link.getresponse().read().decode().partition("<h1>")[2].partition("<")[0]
        return None

    def expect_heading(self, heading: str | None, hosts: list[Host]) -> None:
        until(
            f"each host shows {heading}",
            lambda: all(self.heading_at(host) == heading for host in hosts),
        )

    def expect_warning(self, text: str) -> None:
        until(
            f"status says {text!r}",
            lambda: text in self.project.command("status", "--all", "--remote"),
            pause_s=0.5,
        )

    def check_rights(self) -> None:
        host = self.hosts[0]
        as_web = "setpriv --reuid outrigger_web --regid outrigger_web --clear-groups"
        users = host.shell(
            "ps -o user:20= -p $(pgrep -P $(systemctl show --value -p MainPID outrigger-web))"
        )
        if users.split() != ["outrigger_web"]:
            fail(f"the web server runs as {users}")

        # Root reads each file first, so that none passes because it is missing.
        readable = host.shell(f"""for file in {PRIVATE_FILES}; do
            head -c 1 $file >/dev/null; if {as_web} head -c 1 $file >/dev/null 2>&1; then echo $file; fi; done
            {as_web} find /etc/outrigger /var/lib/private -type f -readable 2>/dev/null || true""")
        if readable:
            fail(f"the web server can read {readable}")

        def with_token(words: str) -> str:
            script = f"""export OUTRIGGER_ENDPOINTS={host.address}:6004
                OUTRIGGER_TOKEN=$(cat /run/outrigger-web/token) outrigger {words} 2>&1; echo code $?"""
            return host.shell(f"{as_web} sh <<'END'\n{script}\nEND")

        if not with_token("query notes").endswith("code 0"):
            fail(f"the token of the web server does not work: {with_token('query notes')}")
        for words in OF_ADMINS:
            said = with_token(words)
            if said.endswith("code 0") or "admin" not in said:
                fail(f"the token of the web server is not refused for `{words}`: {said}")
        self.run.say(
            f"its files are closed to the web server, and so are {len(OF_ADMINS)} operations"
        )

    def change_under_load(self, page: Any) -> None:
        project = self.project

        def step(what: str) -> None:
            self.add_in_browser(page, page)
            if self.load.failures:
                fail(f"requests have failed at {what}: {self.load.failures[:5]}")

        self.set_heading("Second")
        project.deploy("new code", says="replace the web server, one host at a time")
        if [self.heading_at(host) for host in self.hosts] != ["Second"] * 3:
            fail("a host has the old code after the deployment")
        step("new code")

        self.set_heading("Third")
        project.write("migrations/002_author.sql", "ALTER TABLE notes ADD COLUMN author TEXT;")
        project.deploy("a migration", "--accept-differences")
        step("a migration")

        self.set_heading("Fourth")
        project.deploy("code for a rollback")
        project.command("rollback", "--remote")
        self.expect_heading("Third", self.hosts)
        step("a rollback")

        self.set_heading("Third")
        project.append("production.env", "BANK_KEY=first\n")
        project.deploy("a new key and a secret", "--new-key", "0s", says="replace the cluster key")
        variables = "cat /proc/$(pgrep -n -u outrigger_web)/environ"
        if not all("BANK_KEY=first" in host.shell(variables) for host in self.hosts):
            fail("a web server lacks the secret")
        step("a new key")

        self.set_heading("Broken")
        self.begin_server_with(self.language.dies)
        project.deploy("a server that does not start", code=1, says="no bank")
        self.begin_server_with(self.language.never_listens)
        project.deploy("a server that never listens", code=1, says="does not answer HTTP")
        self.begin_server_with(self.language.dies_on_real_port)
        project.deploy("a server that fails after its trial", code=1, says="has gone back")
        self.expect_heading("Third", self.hosts)
        step("broken servers")

        # After a migration, the cluster does not go back by itself. A second run must break no further host.
        project.write("migrations/003_tags.sql", "CREATE TABLE tags (name TEXT) STRICT;")
        for what in "the same with a migration", "the same again":
            project.deploy(what, code=1, says="keep their old web servers")
            self.expect_warning("is still that of the previous version")
            self.expect_heading("Third", self.hosts[1:])
        self.set_heading("Third")
        self.begin_server_with(self.language.needs_secret)
        project.deploy("its correction")

        project.replace("production.env", "BANK_KEY=first", "BANK_KEY=")
        self.set_heading("Broken")
        for what in "code and a bad secret", "the same again":
            project.deploy(what, code=1, says="No further host was changed")
            if [self.heading_at(host) for host in self.hosts].count("Third") != 2:
                fail("a bad secret has broken a second web server")
        project.replace("production.env", "BANK_KEY=", "BANK_KEY=second")
        self.set_heading("Third")
        project.deploy("its correction")
        step("a migration and a secret that break the server")

    def lose_host(self, page: Any) -> float:
        """Cuts the power of the host that has the page's stream. Returns when."""
        streams = "grep -c ':1F40 [0-9A-F:]* 01' /proc/net/tcp || true"

        def only_holder() -> Host | None:
            holders = [host for host in self.hosts if host.shell(streams) != "0"]
            return holders[0] if len(holders) == 1 else None

        host = until("only the stream is open", only_holder)
        # It only falls silent. If its container went, Chromium would see another network, and connect again at once.
        host.shell("iptables -A OUTPUT -j DROP; iptables -A INPUT -j DROP")
        lost_at = time.monotonic()

        self.add_in_browser(page, page)
        self.run.say(f"the page goes on {time.monotonic() - lost_at:.0f} s after its host is lost")
        host.destroy()
        self.project.list_hosts([other for other in self.hosts if other is not host] + [host])
        return lost_at

    def meet_trouble(self) -> None:
        project, hosts = self.project, self.hosts
        hosts[1].shell("pkill -KILL -u outrigger_web")
        self.expect_warning("the web server has ended")
        self.expect_heading("Third", hosts)
        project.command(
            "logs", "--lines", "200", "--remote", says="the web server has ended (signal: 9"
        )
        hosts[1].shell("systemctl stop outrigger-web")
        self.expect_warning("systemctl start outrigger-web")

        project.deploy("a stopped service", says="start the web server on port 8000 of host2")

        self.begin_server_with(self.language.dies_later)
        project.write("outrigger.toml", 'watch = "20s"\n' + project.read("outrigger.toml"))
        project.deploy("a server that ends again and again", code=1, says="has gone back")
        project.replace("outrigger.toml", 'watch = "20s"', 'watch = "1s"')
        self.begin_server_with("")
        self.set_heading("Fifth")
        project.deploy("its correction")

        # It must never show the version that was taken back.
        hosts[2].shell("systemctl stop outrigger-web outrigger")
        project.command("rollback", "--remote")
        hosts[2].shell("systemctl start --no-block outrigger-web outrigger")
        first = until("the host is back", lambda: self.heading_at(hosts[2]))
        if first != "Third":
            fail(f"a host that has missed a rollback shows {first}")

        settings = project.read("outrigger.toml")
        project.append("outrigger.toml", "web_port = 8001\n")
        hosts[0].shell(
            "systemd-run --quiet --unit other python3 -m http.server 8001 --directory /srv"
        )
        until("the other program listens", lambda: accepts(hosts[0], 8001))
        project.deploy("a port in use", code=1, says="port 8001 is in use")

        project.write("outrigger.toml", settings.replace("\nweb = ", "\n# web = "))
        project.deploy("no web server", says="stop the web server on")
        self.expect_heading(None, hosts)
        project.write("outrigger.toml", settings)
        # These files have the version that was rolled back above.
        project.deploy("the web server again", "--force", says="The web server answers at")
        self.expect_heading("Fifth", hosts)

    def check_notes(self) -> None:
        statement = "SELECT text FROM notes WHERE text LIKE 'load %'"
        stored = re.findall(r"load \d+", self.project.command("sql", statement, "--remote"))
        if len(set(stored)) != len(stored) or not set(self.load.added) <= set(stored):
            fail(
                f"of {len(self.load.added)} notes, one is lost or stored twice: {len(stored)} rows"
            )


def accepts(host: Host, port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((host.address, port)) == 0


def visit(site: Site) -> None:
    run, hosts = site.run, site.hosts
    site.project.list_hosts(hosts)
    site.project.deploy("three bare hosts", says=f"answers at http://{hosts[0].address}:8000/")

    playwright: Any = importlib.import_module("playwright.sync_api")
    with playwright.sync_playwright() as driver:
        browser = driver.chromium.launch(executable_path=shutil.which("chromium"))
        context = browser.new_context(ignore_https_errors=True)
        writer, page = context.new_page(), context.new_page()
        writer.goto(f"http://{hosts[0].address}:8000/")
        page.goto(f"http://{hosts[1].address}:8000/")
        site.add_in_browser(writer, page)
        writer.get_by_label("Text of a note").fill(" ")
        writer.get_by_role("button").click()
        writer.get_by_text("a note needs a text").wait_for()
        writer.close()
        run.say("a note from the page of one host shows on that of another")
        site.check_rights()

        site.start_caddy()
        page.goto(f"https://localhost:{site.load.port}/")
        with site.load.running(run):
            site.change_under_load(page)
        site.meet_trouble()

        site.add_in_browser(page, page)
        with site.load.running(run):
            lost_at = site.lose_host(page)

    if late := [why for began, why in site.load.failures if began > lost_at]:
        fail(f"requests have failed that began after the loss of the host: {late[:5]}")
    site.check_notes()
    load = site.load
    count(
        f"{len(load.added)} notes and {load.pages} pages, {len(load.failures)} failed at the lost host"
    )


def web(run: Run, network: Network) -> None:
    if not (shutil.which("caddy") and shutil.which("chromium")):
        return skip("a web server, which needs caddy and chromium")
    return visit(Site(run, network, PYTHON, network.add(3)))


def web_typescript(run: Run, network: Network) -> None:
    node = os.environ.get("NEW_NODE")
    if not (node and shutil.which("caddy") and shutil.which("chromium")):
        return skip("a web server in TypeScript, which needs NEW_NODE, caddy and chromium")
    return visit(Site(run, network, TYPESCRIPT, network.add(3, Path(node).parent)))
