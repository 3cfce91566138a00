"""Makes a Python wheel with the package and a built program: wheel.py PROGRAM VERSION DIRECTORY

It prints the wheel's name. `pip install` then puts the program and `raft-client` on the path. pyproject.toml gives the
same from the sources, but as `outrigger`: on PyPI, that name belongs to another project.
"""

import base64
import hashlib
import pathlib
import re
import sys
import zipfile

NAME = "outrigger_db"
ELF_MACHINES = {62: "x86_64", 183: "aarch64"}
MACH_O_FOR_ARM = bytes.fromhex("cffaedfe0c000001")


def platforms_of(executable: bytes) -> list[str]:
    if executable.startswith(MACH_O_FOR_ARM):
        return ["macosx_11_0_arm64"]
    machine = ELF_MACHINES.get(int.from_bytes(executable[18:20], "little"))
    if not executable.startswith(b"\x7fELF") or not machine:
        sys.exit("wheel.py: this is no executable for Linux on x86-64 or ARM64, or for macOS on ARM64")
    # The path of the dynamic loader follows the first headers.
    if b"/ld-" not in executable[:4096]:
        return [f"manylinux_2_17_{machine}", f"musllinux_1_1_{machine}"]
    if b"/ld-musl" in executable[:4096]:
        return [f"musllinux_1_2_{machine}"]
    glibc = max([17, *map(int, re.findall(rb"GLIBC_2\.(\d+)", executable))])
    return [f"manylinux_2_{glibc}_{machine}"]


program, version, directory = sys.argv[1:]
root, executable = pathlib.Path(__file__).resolve().parents[1], pathlib.Path(program).read_bytes()
platforms, info, package = platforms_of(executable), f"{NAME}-{version}.dist-info", root / "python/outrigger"
sources = [it for it in sorted(package.rglob("*")) if it.is_file() and it.suffix != ".pyc"]
files = {
    **{str(it.relative_to(package.parent)): it.read_bytes() for it in sources},
    f"{NAME}-{version}.data/scripts/outrigger": executable,
    f"{NAME}-{version}.data/scripts/raft-client": (root / "packaging/wheel-data/scripts/raft-client").read_bytes(),
    **{f"{info}/licenses/{it}": (root / it).read_bytes() for it in ("LICENSE-APACHE", "LICENSE-MIT")},
    f"{info}/METADATA": f"""Metadata-Version: 2.4
Name: {NAME.replace("_", "-")}
Version: {version}
Summary: Replicates your program with Raft
License-Expression: MIT OR Apache-2.0
License-File: LICENSE-APACHE
License-File: LICENSE-MIT
Requires-Dist: msgspec>=0.19; python_version >= "3.10"
Provides-Extra: pydantic
Requires-Dist: pydantic>=2.11; extra == "pydantic"
Provides-Extra: sqlalchemy
Requires-Dist: sqlalchemy[asyncio]>=2.0.30; extra == "sqlalchemy"
Requires-Dist: alembic>=1.13; extra == "sqlalchemy"
Description-Content-Type: text/markdown

{(root / "README.md").read_text(encoding="utf-8")}""".encode(),
    f"{info}/entry_points.txt": b"[sqlalchemy.dialects]\nsqlite.outrigger = outrigger._dialect:Dialect\n",
    f"{info}/WHEEL": "".join(
        ["Wheel-Version: 1.0\nGenerator: outrigger\nRoot-Is-Purelib: false\n"]
        + [f"Tag: py3-none-{it}\n" for it in platforms]
    ).encode(),
}
record, file = "", f"{NAME}-{version}-py3-none-{'.'.join(platforms)}.whl"
with zipfile.ZipFile(f"{directory}/{file}", "w", zipfile.ZIP_DEFLATED) as wheel:
    for name, content in files.items():
        entry = zipfile.ZipInfo(name, (2020, 1, 1, 0, 0, 0))
        entry.external_attr = 0o100755 << 16  # A file that can be run.
        entry.compress_type = zipfile.ZIP_DEFLATED
        wheel.writestr(entry, content)
        digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
        record += f"{name},sha256={digest},{len(content)}\n"
    wheel.writestr(f"{info}/RECORD", record + f"{info}/RECORD,,\n")
print(file)
