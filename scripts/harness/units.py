"""The units of the Debian package, set up by hand on a host.

A node runs the kept versions of its program from its data directory. Found on Debian 13: systemd 257 mounts
that directory with `noexec`, so the dry run compared nothing, and the rollback failed.
"""

from dataclasses import dataclass
from pathlib import Path

from .hosts import Host, Network
from .run import REPOSITORY, Run, fail, until

EXAMPLE = REPOSITORY / "examples/python/tables_without_library.py"
SETUP = """
mkdir -p /etc/outrigger /opt/app/counts
{ echo '#!/usr/bin/python3'; cat /opt/example.py; } >/opt/app/run
chmod +x /opt/app/run
echo 'OUTRIGGER_NODE_FLAGS="-- /opt/app/run"' >/etc/default/outrigger

cp -L /usr/lib/*/libz.so.1 /opt/app/counts/native.so
echo 'import ctypes; ctypes.CDLL(__path__[0] + "/native.so")' >/opt/app/counts/__init__.py
sed 's|send(name=|send(package={"python": __file__.rpartition("/")[0]}, name=|' /opt/example.py >/opt/app/counts/__main__.py
echo 'PYTHONPATH=/opt/app' >/etc/outrigger/native.env
printf 'port_base = 6100\\nprogram = ["python3", "-m", "counts"]\\n' >/etc/outrigger/native.toml
"""


@dataclass
class Service:
    host: Host
    unit: str
    data: str
    # The file with the functions of its program.
    source: str

    def command(self, words: str) -> str:
        return self.host.shell(f"outrigger --data {self.data} {words} 2>&1")

    def add_one(self) -> int:
        return int(self.command("""call 'add {"name": "tea"}'"""))

    def change_step(self, old: int, new: int) -> None:
        self.host.shell(f"sed -i 's/amount={old})/amount={new})/' {self.source}")


def go_forward_and_back(service: Service) -> None:
    service.host.shell(f"outrigger new-cluster /var/lib/private/{Path(service.data).name}")
    service.host.shell(f"systemctl start {service.unit}")
    until(f"{service.unit} is healthy", lambda: "healthy" in service.command("health --wait 60s"))
    service.add_one()

    service.change_step(1, 10)
    said = service.command("upgrade --accept-differences")
    if "Nothing is compared" in said or service.add_one() != 11:
        fail(f"{service.unit} has not compared both versions, or has not switched:\n{said}")

    said = service.command("rollback")
    if service.add_one() != 12:
        fail(f"{service.unit} has not gone back:\n{said}")


def name_the_cause(service: Service) -> None:
    """A unit from before, or a disk, can still forbid programs in the data directory."""
    service.change_step(10, 1)
    service.host.shell(f"""
        sed -i 's/^ExecPaths=/NoExecPaths=/' /etc/systemd/system/{service.unit}.service
        systemctl daemon-reload; systemctl restart {service.unit}""")
    service.command("health --wait 60s")

    service.change_step(1, 100)
    said = service.command("upgrade --dry-run || true")
    if "noexec" not in said:
        fail(f"the dry run does not say why the old version cannot start:\n{said}")


def units(run: Run, network: Network) -> None:
    for host in network.add(len(network.images)):
        host.put(Path(run.given.outrigger), "/usr/bin/outrigger")
        host.put(EXAMPLE, "/opt/example.py")
        for name in ("outrigger.service", "outrigger@.service"):
            host.put(REPOSITORY / "packaging" / name, "/etc/systemd/system/")
        host.shell(SETUP)

        executable = Service(host, "outrigger", "/var/lib/outrigger", "/opt/app/run")
        native = Service(
            host, "outrigger@native", "/var/lib/outrigger-native", "/opt/app/counts/__main__.py"
        )
        # The directory of this one then belongs to its user, when root begins the cluster.
        said = host.shell("systemctl start outrigger || journalctl --sync; journalctl -u outrigger")
        if "outrigger new-cluster /var/lib/outrigger" not in said:
            fail(f"an empty node does not say what to type:\n{said}")

        for service in (executable, native):
            go_forward_and_back(service)
            run.say(f"{service.unit} on {host.name} has gone forward and back")
        name_the_cause(executable)
