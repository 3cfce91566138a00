#!/usr/bin/env python3
"""Checks the manual, generates its reference of the command line, and builds its site.

manual.py check [PAGE…]               links, words and budgets; with pages, also their counts
manual.py reference OUTRIGGER [FILE]  writes the help of this executable [docs/reference/command-line.md]
manual.py site DIRECTORY              builds the site with mdBook, after the check
"""

import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
DOCS = ROOT / "docs"
GENERATED = DOCS / "reference/command-line.md"
BESIDE = (
    "README.md",
    "ARCHITECTURE.md",
    "CONTRIBUTING.md",
    "CHANGELOG.md",
    "examples/README.md",
    "typescript/README.md",
    "scripts/README.md",
)

# What an author and an operator read first. python/tests/test_ways.py and scripts/scenarios/deploy.py run their examples.
AUTHOR = (
    "start/install start/tutorial write/commands write/migrations write/clients write/testing write/timers \
          write/effects write/workflows"
)
OPERATOR = "operate/deploy operate/upgrade operate/rollback operate/watching operate/backups operate/restore"
# Most words: of one page for users, and on each way.
PAGE_WORDS, WAY_WORDS = 1_700, 8_000

# An option of so many commands stands only once in the reference.
SHARED_FROM = 15

OTHER_WORDS = {
    r"(?<!-)\btrials?\b(?!-)": "dry run",
    r"\bcutovers?\b": "switch",
    r"\bdead[- ]letters?\b": "failed work",
    r"\breplicas?\b": "copy",
    r"\bconsistency checks?\b": "comparison",
    r"\bfeature levels?\b": "level",
}
# An author or an operator with tables meets none of these.
ELSEWHERE = r"key-value|\betcd\b|owns? (its|their) state|own state|\blevel \d|without the edition"
MAY_COMPARE = ("start/choosing.md", "operate/upgrade-outrigger.md", "operate/containers.md")

BLOCK = re.compile(r"(?ms)^ *```.*?^ *```$")
LINK = re.compile(r"(!?)\[((?:[^][]|\[[^][]*\])*)\]\(([^()\s]+)\)")


def prose(text: str) -> str:
    return BLOCK.sub("", text)


def headings(page: Path) -> list[str]:
    return re.findall(r"(?m)^#+ (.*)", prose(page.read_text()))


def anchors(page: Path) -> set[str]:
    """As git hosts and mdBook make them."""
    names = Counter(
        re.sub(r"[^\w -]", "", LINK.sub(r"\2", it).lower()).replace(" ", "-")
        for it in headings(page)
    )
    return {
        name + (f"-{number}" if number else "")
        for name, count in names.items()
        for number in range(count)
    }


def contents() -> Iterator[tuple[str, str, Path]]:
    """Returns the section, the title and the file of each page."""
    section = "Start"
    for line in (DOCS / "SUMMARY.md").read_text().splitlines()[1:]:
        if line.startswith("# "):
            section = line[2:]
        elif link := LINK.search(line):
            yield section, link[2], DOCS / link[3]


def words(page: Path) -> int:
    return len(page.read_text().split())


def broken_links(page: Path) -> Iterator[str]:
    for _, _, target in LINK.findall(re.sub(r"`[^`\n]*`", "code", prose(page.read_text()))):
        path, _, anchor = target.partition("#")
        file = (page.parent / path).resolve() if path else page
        if "://" in target:
            continue
        if not file.exists():
            yield f"{target} is missing"
        elif anchor and anchor not in anchors(file):
            yield f"{target} is no heading"


def wrong_words(page: Path) -> Iterator[str]:
    text = re.sub(r"`[^`\n]*`", "", LINK.sub(r"\2", prose(page.read_text())))
    for pattern, word in OTHER_WORDS.items():
        yield from (
            f'write "{word}", not "{it[0]}"' for it in re.finditer(pattern, text, re.IGNORECASE)
        )
    if page.parent.name in ("start", "write", "operate") and not str(page).endswith(MAY_COMPARE):
        yield from (
            f'"{it[0]}" belongs to another section'
            for it in re.finditer(ELSEWHERE, text, re.IGNORECASE)
        )


def named_pages() -> Iterator[str]:
    """Messages and comments name pages, too."""
    search = [
        "git",
        "grep",
        "-IoE",
        r"docs/[a-z/-]+\.md(#[a-z0-9-]+)?",
        "--",
        ":!*.md",
    ]
    for line in subprocess.run(
        search, cwd=ROOT, capture_output=True, text=True, check=False
    ).stdout.splitlines():
        path, _, anchor = line.rpartition(":")[2].partition("#")
        if not (ROOT / path).exists() or (anchor and anchor not in anchors(ROOT / path)):
            yield f"{line} is missing"


def counts(name: str, pages: list[Path]) -> str:
    total, blocks = sum(map(words, pages)), sum(len(BLOCK.findall(it.read_text())) for it in pages)
    return (
        f"{name}: {len(pages)} pages, {total} words, {statistics.median(map(words, pages)):.0f} on the median page, "
        f"{total / sum(len(headings(it)) for it in pages):.0f} for each heading, {1000 * blocks / total:.1f} code blocks in 1,000"
    )


def over_budget(pages: list[Path]) -> Iterator[str]:
    for_users = [it for it in pages if it.parent.name != "internals" and it != GENERATED]
    budgets = [
        (f"an {name}'s way", [DOCS / f"{it}.md" for it in way.split()], WAY_WORDS)
        for name, way in (("author", AUTHOR), ("operator", OPERATOR))
    ]
    print(counts("the pages for users", for_users))
    print(*(counts(name, part) for name, part, _ in budgets), sep="\n")
    for name, part, most in budgets + [
        (str(it.relative_to(ROOT)), [it], PAGE_WORDS) for it in for_users
    ]:
        if (count := sum(map(words, part))) > most:
            yield f"{name}: {count} words are more than {most}. Cut what is said twice"


def check(chosen: list[Path]) -> None:
    titles = {page: title for _, title, page in contents()}
    errors: list[str] = []
    for page in chosen or [*titles, DOCS / "SUMMARY.md", *(ROOT / it for it in BESIDE)]:
        found = list(broken_links(page))
        if page in titles:
            found += [] if page.name in (GENERATED.name, "mutants.md") else wrong_words(page)
            found += (
                []
                if headings(page)[0] == titles[page]
                else [f'SUMMARY.md calls it "{titles[page]}"']
            )
        errors += (f"{page.relative_to(ROOT)}: {it}" for it in found)
    if chosen:
        print(*(counts(page.name, [page]) for page in chosen), sep="\n")
    else:
        strays = set(DOCS.rglob("*.md")) - {*titles, DOCS / "SUMMARY.md"}
        errors += [
            *(f"{it} is not in SUMMARY.md" for it in strays),
            *named_pages(),
            *over_budget(list(titles)),
        ]
    if errors:
        sys.exit("\n".join(errors))


def help_of(outrigger: str, *words: str) -> str:
    # Without the variables of this shell, whose values the help would show.
    command, variables = (
        [shutil.which(outrigger) or outrigger, *words, "--help"],
        {"COLUMNS": "100"},
    )
    text = subprocess.run(command, env=variables, capture_output=True, text=True, check=True).stdout
    return "".join(f"{line.rstrip()}\n" for line in text.splitlines())


def commands(outrigger: str, *words: str) -> Iterator[tuple[str, str, list[str]]]:
    """Returns a command and its subcommands, each with its name, its description, and an item for each argument."""
    text = help_of(outrigger, *words)
    lists = r"(?m)^(?!Examples?:|Usage:)(\w[\w ]*):\n((?:  .*\n|\n)+)"
    items, names = [], []
    for heading, listed in re.findall(lists, text.partition("\nUsage:")[2]):
        for name, about in re.findall(
            r"(?m)^ {2,6}(\S.*?)(?:  |\n)((?:.*\n)(?: {7}.*\n|\n)*)", listed + "\n"
        ):
            if heading == "Commands":
                names += [] if name == "help" else [name]
            elif "--help" not in name:
                plain = re.sub(
                    r"(`[^`]*`)|([][<*_\\])",
                    lambda it: it[1] or f"\\{it[2]}",
                    " ".join(about.split()),
                )
                items.append(f"- `{name}`: {plain}")
    about, usage, rest = text.partition("\nUsage:")
    yield " ".join(words), (about + usage + re.sub(lists, "", rest)).strip(), items
    for name in names:
        yield from commands(outrigger, *words, name)


def reference(outrigger: str) -> str:
    listed = re.findall(r"(?m)^(\S.*):\n((?:  .*\n)+)", help_of(outrigger))
    names = {group: re.findall(r"(?m)^  (\S+)", rows) for group, rows in listed}
    names["The processes of a node"] = ["raft", "member", "state-machine"]
    groups = {
        group: [it for name in part for it in commands(outrigger, name)]
        for group, part in names.items()
    }
    uses = Counter(item for part in groups.values() for _, _, items in part for item in items)
    shared = [item for item, count in uses.items() if count >= SHARED_FROM]
    parts = [
        "# Command line",
        (
            "This page has the help of each command, from which `scripts/manual.py reference` generates it. `raft-client` has the\n"
            "commands that only talk to a cluster. [Connections and exit codes](connecting.md) says how a command finds its cluster."
        ),
        "## Shared options",
        "\n".join(shared),
    ]
    for group, part in groups.items():
        parts.append(f"## {group}")
        for name, about, items in part:
            own = [it for it in items if it not in shared]
            own += ["- [The shared options](#shared-options)"] if len(own) < len(items) else []
            parts += [f"### outrigger {name}", f"```text\n{about}\n```", "\n".join(own)]
    return "\n\n".join(filter(None, parts)) + "\n"


def stage(page: Path, source: Path) -> None:
    """Copies a page. A file outside of the manual comes along, and a link to anything else there becomes its path."""

    def within_site(link: re.Match[str]) -> str:
        file = (page.parent / link[3].partition("#")[0]).resolve()
        if "://" in link[3] or file.is_relative_to(DOCS) or not file.exists():
            return link[0]
        name = file.relative_to(ROOT)
        if file.is_dir() or file.suffix == ".md":
            return f"{link[2]} (`{name}` in the sources)"
        (copy := source / "sources" / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, copy)
        return f"[{link[2]}]({os.path.relpath(copy, staged.parent)})"

    staged = source / page.relative_to(DOCS)
    staged.write_text(LINK.sub(within_site, page.read_text()))


def index_for_models() -> str:
    """In the form of llmstxt.org. Each page is described by its first sentence."""

    def first_sentence(page: Path) -> str:
        paragraphs = (
            it
            for it in LINK.sub(r"\2", prose(page.read_text())).split("\n\n")
            if it.strip()[:1] not in "#|"
        )
        return " ".join(next(paragraphs, "").split()).partition(". ")[0].rstrip(".:") + "."

    text, last = f"# Outrigger\n\n> {first_sentence(DOCS / 'index.md')}\n", ""
    for section, title, page in contents():
        text += f"\n## {section}\n\n" if section != last else ""
        text += f"- [{title}]({page.relative_to(DOCS)}): {first_sentence(page)}\n"
        last = section
    return text


def site(directory: Path) -> None:
    check([])
    with tempfile.TemporaryDirectory() as name:
        book = Path(name)
        source = shutil.copytree(DOCS, book / "src", ignore=shutil.ignore_patterns("book.*"))
        for file in DOCS.glob("book.*"):
            shutil.copy(file, book)
        for page in DOCS.rglob("*.md"):
            stage(page, source)
        (source / "llms.txt").write_text(index_for_models())
        built = subprocess.run(
            ["mdbook", "build", book], capture_output=True, text=True, check=False
        )
        if built.returncode or re.search("WARN|ERROR", built.stderr):
            sys.exit(built.stderr)
        # With the pages as text: for llms.txt, and for the paths that messages name.
        for tree in (source, book / "book"):
            shutil.copytree(tree, directory, dirs_exist_ok=True)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["check", *pages]:
            check([Path(it).resolve() for it in pages])
        case ["reference", outrigger, *file]:
            Path(*file or [GENERATED]).write_text(reference(outrigger))
        case ["site", directory]:
            site(Path(directory))
        case _:
            sys.exit(__doc__)
