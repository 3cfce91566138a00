"""Makes a Python wheel with the package and a built program: wheel.py PROGRAM VERSION DIRECTORY

`pip install` then puts the program on the path. pyproject.toml gives the same from the sources.
"""

import base64
import hashlib
import pathlib
import platform
import sys
import zipfile

program, version, directory = sys.argv[1:]
tag = f"py3-none-linux_{platform.machine()}"
info = f"outrigger-{version}.dist-info"
package = pathlib.Path(__file__).resolve().parents[1] / "python/outrigger"
sources = [it for it in sorted(package.rglob("*")) if it.is_file() and it.suffix != ".pyc"]
files = {
    **{str(it.relative_to(package.parent)): it.read_bytes() for it in sources},
    f"outrigger-{version}.data/scripts/outrigger": pathlib.Path(program).read_bytes(),
    f"{info}/METADATA": f"""Metadata-Version: 2.1
Name: outrigger
Version: {version}
Summary: Replicates your program with Raft
License: MIT OR Apache-2.0
Requires-Dist: msgspec>=0.19; python_version >= "3.10"
""".encode(),
    f"{info}/WHEEL": f"""Wheel-Version: 1.0
Generator: outrigger
Root-Is-Purelib: false
Tag: {tag}
""".encode(),
}
record = ""
with zipfile.ZipFile(f"{directory}/outrigger-{version}-{tag}.whl", "w", zipfile.ZIP_DEFLATED) as wheel:
    for name, content in files.items():
        entry = zipfile.ZipInfo(name, (2020, 1, 1, 0, 0, 0))
        entry.external_attr = 0o100755 << 16  # A file that can be run.
        entry.compress_type = zipfile.ZIP_DEFLATED
        wheel.writestr(entry, content)
        digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
        record += f"{name},sha256={digest},{len(content)}\n"
    wheel.writestr(f"{info}/RECORD", record + f"{info}/RECORD,,\n")
