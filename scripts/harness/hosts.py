"""Bare hosts with systemd and sshd: containers on a network of their own, which reaches nothing else."""

import os
import shutil
import socket
import subprocess
from pathlib import Path

from .run import REPOSITORY, Run, fail, until

IMAGE, USER = "outrigger-host", "admin"
BOOT = "chmod 700 /var/lib/private; umount -R /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup; exec /sbin/init"
DEBIAN = {"12": "bookworm", "13": "trixie"}
# A host of a killed run ends by itself.
LIFE_S = 5400


def docker(*words: str, given: str | None = None) -> str:
    done = subprocess.run(
        ["docker", *words], input=given, capture_output=True, text=True, check=False
    )
    if done.returncode:
        fail(f"docker {' '.join(words)}: {done.stdout}{done.stderr}")
    return done.stdout.strip()


def _engine_answers() -> bool:
    return subprocess.run(["docker", "version"], capture_output=True, check=False).returncode == 0


def prepare_engine(run: Run, systems: list[str]) -> bool:
    """Starts an engine if none runs, and builds the images. Returns whether this machine can do that."""
    if not all(map(shutil.which, ("docker", "ssh", "ssh-keygen"))):
        return False
    if not _engine_answers():
        if os.geteuid() or not shutil.which("dockerd"):
            return False
        if "ACCEPT" in subprocess.getoutput("iptables -S FORWARD").partition("\n")[0]:
            # The engine sets it to DROP.
            run.stack.callback(subprocess.call, ["iptables", "-P", "FORWARD", "ACCEPT"])
        run.start_server("dockerd", ["dockerd"], _engine_answers)
    for system in systems:
        code = subprocess.call([REPOSITORY / "scripts/harness/host-image.sh", DEBIAN[system]])
        if code == 77:
            return False
        if code:
            fail(f"the image of Debian {system} cannot be built")
    return True


class Host:
    def __init__(self, name: str, container: str) -> None:
        self.name, self.container = name, container
        self.address = docker(
            "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", container
        )

    def shell(self, script: str) -> str:
        """Runs it as root, behind the back of ssh."""
        return docker("exec", "-i", self.container, "sh", "-e", given=script)

    def put(self, file: Path, to: str) -> None:
        docker("cp", "--follow-link", str(file), f"{self.container}:{to}")

    def accepts_ssh(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((self.address, 22)) == 0

    def destroy(self) -> None:
        subprocess.run(["docker", "rm", "-fv", self.container], capture_output=True, check=False)


class Network:
    """`ssh` in the directory `bin` knows the hosts by their names, and no other host.

    New hosts get the versions of Debian in `systems`, in turn.
    """

    def __init__(self, run: Run, systems: list[str]) -> None:
        self.images = [f"{IMAGE}:{DEBIAN[system]}" for system in systems]
        # Certificates of authorities that new hosts trust, as they trust the public ones.
        self.authorities = ""
        self.run, self.name, self.count = run, f"outrigger-{run.root.name}", 0
        docker("network", "create", "--internal", self.name)
        run.stack.callback(docker, "network", "rm", self.name)
        self.gateway = docker(
            "network", "inspect", "-f", "{{(index .IPAM.Config 0).Gateway}}", self.name
        )
        self.bin, self.settings = run.root / "bin", run.root / "ssh_config"
        self.key, self.known = run.root / "ssh_key", run.root / "known_hosts"
        subprocess.check_call(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", self.key])
        self.settings.write_text(
            f"IdentityFile {self.key}\nIdentitiesOnly yes\nUserKnownHostsFile {self.known}\n"
        )
        self.bin.mkdir()
        (self.bin / "ssh").write_text(
            f'#!/bin/sh\nexec {shutil.which("ssh")} -F {self.settings} "$@"\n'
        )
        (self.bin / "ssh").chmod(0o755)

    def add(self, count: int, node_js: Path | None = None) -> list[Host]:
        """`node_js`: an installation of Node.js, which the hosts get."""
        hosts = [self._start(node_js) for _ in range(count)]
        for host in hosts:
            until(f"{host.name} has booted", host.accepts_ssh)
            public = host.shell(f"""
                useradd --create-home {USER}; echo '{USER} ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/{USER}
                mkdir ~{USER}/.ssh; echo '{self.key.with_suffix(".pub").read_text()}' >~{USER}/.ssh/authorized_keys
                rm -f /run/nologin; systemd-run --quiet --on-active={LIFE_S} systemctl poweroff
                [ ! -d /opt/node ] || ln -s /opt/node/bin/node /opt/node/bin/npm /usr/local/bin
                echo '{self.authorities}' >>/etc/ssl/certs/ca-certificates.crt
                cat /etc/ssh/ssh_host_ed25519_key.pub""")
            with self.known.open("a") as known, self.settings.open("a") as settings:
                print(host.name, public, file=known)
                lines = (
                    f"Host {host.name}",
                    f"HostName {host.address}",
                    f"HostKeyAlias {host.name}",
                )
                print(*lines, sep="\n", file=settings)
        return hosts

    def serve_by_name(self, name: str, port: int, at_gateway: int) -> None:
        """Lets the hosts reach a port of the gateway as `name`, which only their name server knows."""
        listen = ["systemd-socket-activate", f"--listen={port}"]
        forward = ["/lib/systemd/systemd-socket-proxyd", f"{self.gateway}:{at_gateway}"]
        flags = ["--detach", "--rm", "--network", self.name, "--network-alias", name]
        command = ["timeout", str(LIFE_S), *listen, *forward]
        container = docker("run", *flags, self.images[0], *command)
        self.run.stack.callback(Host(name, container).destroy)

    def _start(self, node_js: Path | None) -> Host:
        image = self.images[self.count % len(self.images)]
        self.count += 1
        name = f"host{self.count}"
        flags = f"""--detach --rm --network {self.name} --hostname {name} -e container=docker --cgroupns=private
            --cap-add SYS_ADMIN --cap-add NET_ADMIN --cap-add SYS_PTRACE --security-opt apparmor=unconfined --tmpfs /run --tmpfs /run/lock""".split()
        # The data lies on a real file system. On Docker's overlay, systemd does not mount it as on a real host.
        flags += ["--volume", "/var/lib/private"]
        flags += ["-v", f"{node_js}:/opt/node:ro"] if node_js else []
        host = Host(name, docker("run", *flags, image, "sh", "-c", BOOT))
        self.run.stack.callback(host.destroy)
        return host
