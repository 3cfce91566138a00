"""A project that `outrigger deploy` brings to hosts, as its author edits it."""

import hashlib
import json
import os
import shutil
import subprocess
import sys
import time
import zipfile
from pathlib import Path

from .hosts import USER, Host, Network
from .run import Run, fail

Done = subprocess.CompletedProcess[str]


def wheels(run: Run, lock: Path) -> Path:
    """Returns a directory with the libraries of `init`. Some are native, so it has them for the Python of each version of Debian."""
    directory = run.root / "wheels"
    if not directory.exists():
        pip = [sys.executable, "-m", "pip", "--disable-pip-version-check", "download"]
        for python in ("3.11", "3.13"):
            flags = ["--quiet", "--only-binary=:all:", f"--python-version={python}", "--no-deps"]
            subprocess.check_call([*pip, *flags, "-r", lock, "--dest", directory])
    return directory


class Project:
    def __init__(self, run: Run, network: Network, name: str, *flags: str) -> None:
        self.run, self.network, self.directory = run, network, run.root / name
        self.executable = os.path.abspath(run.given.outrigger)
        self.variables = {"PATH": f"{network.bin}:{os.environ['PATH']}"}
        run.outrigger("init", str(self.directory), *flags)
        if (lock := self.directory / "requirements.txt").exists():
            shutil.copytree(wheels(run, lock), self.directory / "wheels")
            self.append("outrigger.toml", 'packages = "wheels"\n')

    def read(self, path: str) -> str:
        return (self.directory / path).read_text()

    def write(self, path: str, text: str) -> None:
        (self.directory / path).write_text(text)

    def append(self, path: str, text: str) -> None:
        with (self.directory / path).open("a") as file:
            file.write(text)

    def replace(self, path: str, old: str, new: str) -> None:
        if old not in (text := self.read(path)):
            fail(f"{path} lacks {old}")
        self.write(path, text.replace(old, new))

    def list_hosts(self, hosts: list[Host]) -> None:
        line = next(it for it in self.read("outrigger.toml").splitlines() if it.startswith("hosts"))
        names = [f"{USER}@{it.name}" for it in hosts]
        self.replace("outrigger.toml", line, f"hosts = {json.dumps(names)}")

    def lock_library(self, version: str, code: str) -> None:
        """Makes a wheel of the library `rates`, and locks it in place of its earlier version."""
        wheel, info = f"wheels/rates-{version}-py3-none-any.whl", f"rates-{version}.dist-info"
        with zipfile.ZipFile(self.directory / wheel, "w") as files:
            files.writestr("rates.py", code)
            files.writestr(
                f"{info}/METADATA", f"Metadata-Version: 2.1\nName: rates\nVersion: {version}\n"
            )
            files.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
            files.writestr(f"{info}/RECORD", "")
        digest = hashlib.sha256((self.directory / wheel).read_bytes()).hexdigest()
        others = self.read("requirements.txt").partition("rates==")[0]
        self.write("requirements.txt", f"{others}rates=={version} --hash=sha256:{digest}\n")

    def start(self, *words: str) -> "subprocess.Popen[str]":
        """Runs a command as in CI, without a terminal, in a process group of its own."""
        return subprocess.Popen(
            [self.executable, *words],
            cwd=self.directory,
            env=os.environ | self.variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )

    def finish(self, process: "subprocess.Popen[str]", what: object) -> str:
        output = process.communicate(timeout=600)[0]
        with (self.run.root / "commands.log").open("a") as log:
            print(f"$ {what} -> {process.returncode}\n{output}", file=log)
        return output

    def command(self, *words: str, code: int = 0, says: str = "") -> str:
        process = self.start(*words)
        output = self.finish(process, words)
        if process.returncode != code or says not in output:
            fail(f"{words} must end with {code} and say {says!r}: {process.returncode}\n{output}")
        return output.strip()

    def deploy(self, what: str, *flags: str, code: int = 0, says: str = "") -> str:
        began = time.monotonic()
        output = self.command("deploy", *flags, code=code, says=says)
        self.run.say(f"{what}: {time.monotonic() - began:.1f} s")
        return output

    def token(self) -> str:
        return self.command("token", "write", "--name", "app", "--remote")

    def curl(self, host: Host, token: str, route: str, body: str = "{}") -> str:
        trust = ["--silent", "--show-error", "--noproxy", "*", "--cacert", "outrigger.pem"]
        call = ["-H", f"Authorization: Bearer {token}", "-d", body]
        url = f"https://{host.address}:6003/v1/{route}"
        return subprocess.check_output(["curl", *trust, *call, url], cwd=self.directory, text=True)
