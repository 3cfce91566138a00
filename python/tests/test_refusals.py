"""A refusal brings its client the attributes that its class lists, and no others."""

import asyncio
import contextlib
import json
import runpy
import urllib.error
import urllib.request
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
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

if __name__ == "__main__":
    app.run()
"""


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


def test_each_client_of_a_cluster_gets_the_listed_attributes(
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

        with pytest.raises(urllib.error.HTTPError) as problem:
            urllib.request.urlopen(f"http://{address}/v1/call/pay", b"{}")
        with problem.value as answer:
            assert json.load(answer)["attributes"] == {"status": 409, "missing": "0.10"}
