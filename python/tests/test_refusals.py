"""A refusal brings its client its class, whatever its text is, and the attributes that this class lists."""

import asyncio
import contextlib
import json
import runpy
import urllib.error
import urllib.request
from collections.abc import Callable
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from outrigger._functions.refusals import is_of_cluster
from support.cluster import dev, harness

from outrigger import App, AppClient, AsyncAppClient, Refused, Sandbox, Transaction

PROGRAM = """
from decimal import Decimal
from outrigger import App, Reader, Refused, Transaction

app = App("ledger", {"1": "CREATE TABLE t (n)"})

class Overdrawn(Refused):
    for_clients = ("status", "missing")
    status = 409

    def __init__(self, missing: Decimal) -> None:
        super().__init__("not enough")
        self.missing, self.balance = missing, "secret"

@app.command
def pay(tx: Transaction, kind: str = "") -> None:
    raise Overdrawn({"": Decimal("0.10"), "object": object(), "long": "9" * 20_000}[kind])

@app.query
def look(db: Reader) -> int:
    raise Overdrawn(Decimal("0.10"))

class Closed(Refused):
    pass

@app.command
def refuse(tx: Transaction, text: str) -> None:
    raise Closed(text)

@app.query
def refuse_to_read(db: Reader, text: str) -> int:
    raise Closed(text)

if __name__ == "__main__":
    app.run()
"""
BEGINNINGS = ["no room for writes: ", "paused: ", "replaced: ", "not applied: ", "too large: "]


@pytest.fixture(scope="module")
def program(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    file = tmp_path_factory.mktemp("refusals") / "app/ledger.py"
    file.parent.mkdir()
    file.write_text(PROGRAM)
    return {**runpy.run_path(str(file)), "file": file}


def check(refusal: Any) -> None:
    assert (str(refusal), refusal.status, refusal.missing) == ("not enough", 409, Decimal("0.10"))
    with pytest.raises(AttributeError, match=r"write for_clients = \('balance',\)"):
        _ = refusal.balance


def check_classes(program: dict[str, Any], calls: dict[Callable[..., Any], str]) -> None:
    """`calls` has the name of the function for each way to call one."""
    for call, name in calls.items():
        for text in BEGINNINGS:
            with pytest.raises(program["Closed"], match=f"^{text}$"):
                call(program[name], text)

        with pytest.raises(Refused, match=r"^too large: ") as refusal:
            call(program[name], "a" * (1 << 20))
        assert refusal.type is Refused and not is_of_cluster(refusal.value)


def test_text_of_a_refusal_does_not_choose_its_class_in_a_sandbox(program: dict[str, Any]) -> None:
    with Sandbox(program["app"]) as box:
        check_classes(program, {box.call: "refuse", box.query: "refuse_to_read"})


def test_sandbox_gets_the_listed_attributes(program: dict[str, Any]) -> None:
    with Sandbox(program["app"]) as box:
        with pytest.raises(program["Overdrawn"]) as refusal:
            box.call(program["pay"])
        check(refusal.value)

        with pytest.raises(
            TypeError, match=r"Overdrawn\.missing is in for_clients, but cannot be sent"
        ):
            box.call(program["pay"], "object")
        with pytest.raises(RuntimeError, match="more than 16 KiB"):
            box.call(program["pay"], "long")


class Short(Refused):
    for_clients: Any = frozenset({"missing", "limit"})
    limit: "Decimal" = Decimal(5)
    account: "OnlyForTypeCheckers"  # noqa: F821

    def __init__(self, missing: "Decimal", account: "OnlyForTypeCheckers" = None) -> None:  # noqa: F821
        super().__init__("not enough")
        self.missing = missing


class Declined(Short):
    for_clients = "status"
    status = 402

    def __init__(self) -> None:
        super().__init__(Decimal("0.10"))

    @property
    def detail(self) -> str:
        return self.missing.misspelled


def test_subclass_sends_its_own_attributes_and_those_of_its_base() -> None:
    app = App("ledger", {})

    @app.command
    def pay(tx: Transaction) -> None:
        raise Declined

    with Sandbox(app) as box, pytest.raises(Declined) as refusal:
        box.call(pay)

    sent = {name: vars(refusal.value).get(name) for name in ("missing", "limit", "status")}
    assert sent == {"missing": Decimal("0.10"), "limit": Decimal(5), "status": 402}
    with pytest.raises(AttributeError, match="misspelled"):
        _ = refusal.value.detail


def test_each_client_of_a_cluster_gets_the_class_and_the_listed_attributes(
    program: dict[str, Any], tmp_path: Path
) -> None:
    with (
        dev(tmp_path, program["file"]) as (address, _),
        contextlib.closing(AppClient(address, harness.PATIENCE_S)) as client,
    ):
        for call in (
            lambda: client.with_key("k").call(program["pay"]),
            lambda: client.with_key("k").call(program["pay"]),
            lambda: client.query(program["look"]),
            lambda: next(client.watch(program["look"])),
            lambda: asyncio.run(AsyncAppClient(address, harness.PATIENCE_S).call(program["pay"])),
        ):
            with pytest.raises(program["Overdrawn"]) as refusal:
                call()
            check(refusal.value)

        async_client = AsyncAppClient(address, harness.PATIENCE_S)
        calls = {
            client.call: "refuse",
            client.query: "refuse_to_read",
            lambda *args: next(client.watch(*args)): "refuse_to_read",
            lambda *args: asyncio.run(async_client.call(*args)): "refuse",
        }
        check_classes(program, calls)
        async_client.close()

        with pytest.raises(urllib.error.HTTPError) as problem:
            urllib.request.urlopen(f"http://{address}/v1/call/pay", b"{}")
        with problem.value as answer:
            assert json.load(answer)["attributes"] == {"status": 409, "missing": "0.10"}
