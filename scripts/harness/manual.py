"""Follows the operator's pages of the manual, block by block, as a reader with one host and a bucket would.

toml     sets its lines in outrigger.toml
ini      is added to production.env
diff     changes app.py
sh       each line is a command, and must succeed
console  likewise after `$ `, and each further line must appear in the output: `…` is any text, and numbers may differ
text     shows output that one host cannot give, and no command
"""

import os
import re
import subprocess
import textwrap
from collections.abc import Iterator

from .deployed_shop import bucket
from .hosts import USER, Host, Network
from .project import Project
from .run import REPOSITORY, Run, fail, until

PAGES = ("deploy", "upgrade", "rollback", "watching", "backups", "restore")
BLOCK = re.compile(r"(?ms)^ *```(\w*)\n(.*?)^ *```$")
ADDRESS = re.compile(rf"({USER}@)?(10\.0\.\d+\.\d+)")
NUMBER = r"\b[0-9a-f]{16}\b|\d+"


def commands(language: str, block: str) -> Iterator[tuple[str, list[str]]]:
    """Returns each command, and the lines that the page shows below it."""
    if language == "sh":
        yield from ((line, []) for line in block.splitlines())
        return
    before, *parts = re.split(r"(?m)^\$ ", block)
    if before:
        fail(f"this output has no command: {before}")
    for command, *shown in map(str.splitlines, parts):
        yield command, shown


def shows(output: str, lines: list[str]) -> bool:
    pattern = ".*".join(re.escape(re.sub(NUMBER, "0", it.strip())) for it in lines)
    return bool(re.search(pattern.replace("…", ".*"), re.sub(NUMBER, "0", output), re.DOTALL))


class Reader(Project):
    def __init__(self, run: Run, network: Network) -> None:
        super().__init__(run, network, "notes")
        self.append("outrigger.toml", 'watch = "1s"\n')
        (network.bin / "outrigger").symlink_to(self.executable)
        self.variables = os.environ | self.variables | {"no_proxy": "*"}
        self.hosts: dict[str, Host] = {}
        self.first_code = self.read("app.py")
        self.bucket = dict(it.split("=", 1) for it in bucket(run, network).splitlines())

    def localize(self, text: str) -> str:
        """Each address of the manual gets a host when it first appears."""

        def own(found: re.Match[str]) -> str:
            if found[2] not in self.hosts:
                (self.hosts[found[2]],) = self.network.add(1)
            host = self.hosts[found[2]]
            return found[1] + host.name if found[1] else host.address

        for name, value in self.bucket.items():
            text = re.sub(rf"{name}=\S+", f"{name}={value}", text)
        return ADDRESS.sub(own, text)

    def follow(self, language: str, block: str) -> None:
        if language in ("sh", "console"):
            for command, shown in commands(language, block):
                self.expect(self.localize(command), [ADDRESS.sub("…", it) for it in shown])
        elif language == "toml":
            for line in self.localize(block).splitlines():
                key, old = re.escape(line.partition("=")[0]), self.read("outrigger.toml")
                new, count = re.subn(rf"(?m)^{key}=.*", line, old)
                self.write("outrigger.toml", new if count else f"{old}{line}\n")
        elif language == "ini":
            self.append("production.env", self.localize(block))
        elif language == "diff":
            old, new = ("\n".join(re.findall(rf"(?m)^[ {it}](.*)", block)) for it in "-+")
            self.replace("app.py", old, new)
        elif language != "text" or re.search(r"(?m)^(\$|outrigger) ", block):
            fail(f"nothing runs this block of {language!r}:\n{block}")

    def expect(self, command: str, shown: list[str]) -> None:
        if command.startswith("outrigger status"):
            # A reader looks again while the first backup is made.
            until(
                f"`{command}` succeeds and shows {shown}", lambda: self.type(command, shown), 60, 1
            )
        elif not self.type(command, shown):
            fail(f"`{command}` must succeed and show {shown}")
        self.run.say(command)

        # As the page advises. Otherwise the next deployment would bring the version back.
        if command.startswith("outrigger rollback"):
            self.write("app.py", self.first_code)

    def type(self, command: str, shown: list[str]) -> bool:
        """Runs it in a shell, whose variables the next command gets."""
        kept = self.run.root / "variables"
        process = subprocess.Popen(
            ["bash", "-aeo", "pipefail", "-c", f'{command}\nenv -0 >"$0"', kept],
            cwd=self.directory,
            env=self.variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        output = self.finish(process, command)
        if process.returncode == 0:
            self.variables = dict(it.split("=", 1) for it in kept.read_text().split("\0") if it)
        return process.returncode == 0 and shows(output, shown)


def follow_pages(run: Run, network: Network) -> None:
    reader = Reader(run, network)
    for page in PAGES:
        text = (REPOSITORY / f"docs/operate/{page}.md").read_text()
        if not (blocks := BLOCK.findall(text)) or 2 * len(blocks) != text.count("```"):
            fail(f"{page}.md has no blocks, or one that is not recognized")
        run.say(f"-- {page}.md")
        for language, block in blocks:
            reader.follow(language, textwrap.dedent(block))
