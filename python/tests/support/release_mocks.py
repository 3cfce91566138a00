"""Stands in for `gh`, `npm` and `docker` in test_publish.py: release_mocks.py TOOL WORD…

What they have published is in the directory WORLD, and its file `published` has a line for each time.
The first call that begins with a line of the file `faults` fails, and uses that line up.
It imports little, because each run of the release starts it twenty times.
"""

import hashlib
import os
import sys
from pathlib import Path

WORLD = Path(os.environ["WORLD"])
STATE = WORLD / "state"  # Of the release: `draft` or `public`.
ASSETS = WORLD / "assets"
NPM = WORLD / "npm.tgz"


def lines_of(name: str) -> list[str]:
    return (WORLD / name).read_text().splitlines() if (WORLD / name).exists() else []


def note(name: str, line: str) -> None:
    with (WORLD / name).open("a") as file:
        print(line, file=file)


def take_fault(call: str) -> bool:
    faults = lines_of("faults")
    left = [fault for fault in faults if not call.startswith(fault)]
    (WORLD / "faults").write_text("\n".join(left))
    return left != faults


def upload(words: list[str]) -> None:
    for file in [Path(word) for word in words if not word.startswith("--")]:
        if (ASSETS / file.name).exists() and "--clobber" not in words:
            sys.exit("asset under the same name already exists")
        (ASSETS / file.name).write_bytes(file.read_bytes())


def gh(words: list[str]) -> None:
    match words:
        case ["release", "create", _, "--draft", *_]:
            if STATE.exists():
                note("published", "a second draft")
            STATE.write_text("draft")
            ASSETS.mkdir(exist_ok=True)
        case _ if not STATE.exists():
            sys.exit("release not found")
        case ["release", "view", _, "--json", "isDraft", *_]:
            print("true" if STATE.read_text() == "draft" else "false")
        case ["release", "view", _, "--json", "assets", *_]:
            print(*os.listdir(ASSETS), sep="\n")
        case ["release", "upload", _, *files]:
            upload(files)
        case ["release", "delete-asset", _, name, "--yes"]:
            (ASSETS / name).unlink()
        case ["release", "edit", _, "--draft=false"]:
            STATE.write_text("public")
            note("published", "release")
        case ["release", "download", _, "--dir", directory]:
            os.makedirs(directory)
            for asset in ASSETS.iterdir():
                Path(directory, asset.name).write_bytes(asset.read_bytes())
        case _:
            sys.exit(f"the mock of gh does not know {words}")


def npm(words: list[str]) -> None:
    match words:
        case ["view", _, "dist.shasum"]:
            if not NPM.exists():
                sys.exit("npm error code E404")
            print(hashlib.sha1(NPM.read_bytes()).hexdigest())
        case ["publish", file] if file.startswith(("./", "/")):
            if NPM.exists():
                sys.exit("You cannot publish over the previously published versions")
            NPM.write_bytes(Path(file).read_bytes())
            note("published", "npm")
        case _:
            sys.exit(f"the mock of npm does not know {words}")


def docker(words: list[str]) -> None:
    match words:
        case ["login" | "tag", *_]:
            pass
        case ["load", "--input", file]:
            os.stat(file)
        case ["manifest", "inspect", image]:
            if image not in lines_of("published"):
                sys.exit("no such manifest")
        case ["manifest", "create", "--amend", _, *parts]:
            if not set(parts) <= set(lines_of("published")):
                sys.exit("no such manifest")
        case ["push", image] | ["manifest", "push", image]:
            note("published", image)
        case _:
            sys.exit(f"the mock of docker does not know {words}")


def main() -> None:
    tool, *words = sys.argv[1:]
    call = " ".join([tool, *words])
    note("calls", call)

    if take_fault(call):
        if call.startswith("gh release upload"):
            upload(words[3 : len(words) // 2])  # Some files have arrived.
        sys.exit(f"{tool}: the connection was reset")
    {"gh": gh, "npm": npm, "docker": docker}[tool](words)


if __name__ == "__main__":
    main()
