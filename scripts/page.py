#!/usr/bin/env python3
"""Uses the page in headless Chromium, on real clusters. Needs `chromium`, and Playwright for Python."""

import argparse
import contextlib
import functools
import http.server
import json
import shutil
import subprocess
import sys
import threading
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from mishaps import begin, until
from playwright.sync_api import Page, expect, sync_playwright  # type: ignore[import-not-found, unused-ignore]

MARKUP = "<img src=x onerror=document.title='hacked'><b>bold</b>"
HELPER = Path(__file__).parent.parent / "examples/python/outrigger.py"
PROGRAM = """import os, outrigger

class Shop(outrigger.Machine):
    state = {"sold": 0}

    def apply(self, command, entry):
        if command == "crash":
            os._exit(3)
        if command != "sell":
            raise outrigger.Refused(f"no such thing: {command}")
        self.state["sold"] += 1
        entry.after("sell", hours=1)
        entry.effect("mail", to="<b>ann</b>")
        return self.state["sold"]

    def perform(self, effect):
        raise OSError("<b>no mail server</b>")

    def query(self, query):
        return self.state

outrigger.run(Shop())
"""
# Returns how each attempt to read has ended.
OF_ANOTHER_SITE = """async (node) => {
  await fetch(`${node}/v1/submit`, {method: "POST", mode: "no-cors", body: "PUT planted 1"}).catch(() => {});
  const frame = Object.assign(document.createElement("iframe"), {src: node});
  await new Promise((loaded) => document.body.append(Object.assign(frame, {onload: loaded})));
  const read = (path) => fetch(node + path).then(() => "read", () => "blocked");
  return Promise.all(["/v1/overview", "/v1/kv", "/"].map(read));
}"""


class Cluster:
    def __init__(self, program: str, data: Path, port_base: int) -> None:
        self.program, self.data, self.port_base = program, str(data), port_base

    def run(self, verb: str, *words: str) -> str:
        line = [self.program, "--data", self.data, verb, *words]
        return subprocess.run(line, capture_output=True, text=True, check=False).stdout

    def url(self, name: str) -> str:
        return f"http://127.0.0.1:{self.port_base + 10 * int(name[-1]) - 7}"

    @contextlib.contextmanager
    def running(self, *flags: str) -> Iterator["Cluster"]:
        line = ["dev", "--detach", "--data", self.data, "--port-base", str(self.port_base), *flags]
        try:
            subprocess.run([self.program, *line], check=True, stdout=subprocess.DEVNULL)
            yield self
        finally:
            self.run("stop")


def look(page: Page, name: str, screenshots: Path | None) -> None:
    """Checks both themes and a narrow screen."""
    for theme, width in [("light", 1200), ("dark", 1200), ("dark", 360)]:
        page.emulate_media(color_scheme="dark" if theme == "dark" else "light")
        page.set_viewport_size({"width": width, "height": 800})
        assert page.evaluate("document.documentElement.scrollWidth") <= width, f"{name} is too wide"
        assert page.locator("main img, main b").count() == 0 and "hacked" not in page.title()
        if screenshots:
            page.screenshot(path=screenshots / f"{name}-{theme}-{width}.png", full_page=True)
    page.set_viewport_size({"width": 1200, "height": 800})


def store(page: Page, cluster: Cluster, given: argparse.Namespace) -> None:
    nodes = json.loads(cluster.run("top", "--output", "json"))["nodes"]
    leader, follower, *_ = [it["name"] for it in sorted(nodes, key=lambda it: it["role"] != "leader")]
    page.goto(cluster.url(follower))
    expect(page.locator("#headline.well")).to_contain_text(f"{leader} leads")
    cluster.run("put", MARKUP, MARKUP)
    cluster.run("incr", MARKUP)
    expect(page.locator("tr.refused")).to_contain_text("not a whole number")
    expect(page.locator("tr.applied")).to_contain_text(MARKUP)
    look(page, "commands", given.screenshots)
    page.fill("#search", "WHOLE NUMBER")
    expect(page.locator("#command-rows tbody tr")).to_have_count(1)

    # With the keyboard alone.
    page.get_by_role("link", name="Keys").press("Enter")
    page.get_by_role("button", name=MARKUP).press("Enter")
    expect(page.locator("#value")).to_have_value(MARKUP)
    page.keyboard.press("Control+A")
    page.keyboard.type("grün")
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    expect(page.locator("#key-news")).to_contain_text("Saved")
    assert "grün" in cluster.run("get", MARKUP)
    look(page, "keys", given.screenshots)
    cluster.run("put", MARKUP, "newer")
    page.click("#save")
    expect(page.locator("#key-news")).to_contain_text("somebody else has changed the key")

    cluster.run("kill", leader)
    killed = time.monotonic()
    page.wait_for_selector("article.failing:has-text('unreachable')")
    took_ms = 1000 * (time.monotonic() - killed)
    print(f"the page showed the killed leader after {took_ms:.0f} ms")
    assert took_ms < given.late_ms
    expect(page.locator("#headline.attention")).to_contain_text(leader)
    page.get_by_role("link", name="Log").click()
    expect(page.locator("#log-rows")).to_contain_text("leader lost")
    look(page, "log", given.screenshots)

    other_site(page, cluster.url(follower), Path(cluster.data))
    cluster.run("kill", follower)
    expect(page.locator("#headline.failing")).to_contain_text(f"{follower} does not answer")


def other_site(ours: Page, node: str, root: Path) -> None:
    (root / "site").mkdir()
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=root / "site")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        page = ours.context.new_page()
        page.goto(f"http://localhost:{server.server_port}/")
        assert page.evaluate(OF_ANOTHER_SITE, node) == ["blocked"] * 3
        assert not any(frame.url.startswith(node) for frame in page.frames), "the page is framed"
        page.close()
        server.shutdown()
    with urllib.request.urlopen(f"{node}/v1/kv?prefix=planted") as answer:
        assert json.load(answer)["pairs"] == []


def program(page: Page, cluster: Cluster, given: argparse.Namespace) -> None:
    page.goto(cluster.url("node1"))
    cluster.run("submit", MARKUP)
    expect(page.locator("tr.refused")).to_contain_text(f"no such thing: {MARKUP}")
    until("a seat is sold", lambda: cluster.run("submit", "sell"))
    page.get_by_role("link", name="State machine").click()
    expect(page.locator("#effect-rows")).to_contain_text("<b>no mail server</b>")
    page.get_by_role("button", name="Ask the program").click()
    expect(page.locator("#query-answer")).to_contain_text("sold")

    def is_broken() -> bool:  # On a busy machine, an attempt can end before it reaches the log.
        cluster.run("submit", "--timeout-ms", "500", "crash")
        return page.locator("#headline.failing").count() > 0

    until("the program fails", is_broken)
    expect(page.locator("#headline.failing")).to_contain_text("Writes fail")
    expect(page.locator("#nodes")).to_contain_text("breaks the program each time")
    look(page, "program", given.screenshots)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port-base", type=int, default=19300, help="the first of 60 ports")
    parser.add_argument("--late-ms", type=int, default=1000, help="time to show a killed leader")
    parser.add_argument("--screenshots", type=Path, metavar="DIR", help="keep pictures there")
    given, root = begin(parser, "page")
    shutil.copy(HELPER, root)
    (root / "shop.py").write_text(PROGRAM)
    expect.set_options(timeout=30_000)
    errors: list[object] = []
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_context().new_page()
        page.on("pageerror", lambda error: errors.append(error))
        with Cluster(given.outrigger, root / "store", given.port_base).running() as cluster:
            store(page, cluster, given)
        shop = Cluster(given.outrigger, root / "shop", given.port_base + 30)
        with shop.running("--", sys.executable, str(root / "shop.py")) as cluster:
            program(page, cluster, given)
    assert not errors, errors
    shutil.rmtree(root)
    print("ok")


if __name__ == "__main__":
    main()
