#!/usr/bin/env python3
"""Adds the public Rust API of a release to proof/tests/api/paths.rs, which must keep compiling.

usage: scripts/checks/record-api.py COMMIT

Each path gets a `use`. Each function, method, constant, field and variant gets a line that uses it
with its types. A module `internal` is not recorded, because only Outrigger's own crates may use it.
The script reads rustdoc's JSON, whose format can change with the toolchain.
"""

import argparse
import json
import os
import re
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
OUTPUT = ROOT / "proof/tests/api/paths.rs"
HEAD = "// Written by scripts/checks/record-api.py. Never change or remove a line.\n{\n"
CRATES = ["protocol", "raft", "member", "raft_client", "state_machine", "replica"]
# Public paths of other crates' items, by the place of their definition. A bound needs them. The
# compiler infers the other types.
FOREIGN = {
    "bytes::bytes::Bytes": "bytes::Bytes",
    "clap_builder::derive::Parser": "clap::Parser",
    "serde_core::de::Deserialize": "serde::Deserialize",
    "serde_core::de::DeserializeOwned": "serde::de::DeserializeOwned",
    "serde_core::de::Deserializer": "serde::Deserializer",
    "serde_core::ser::Serialize": "serde::Serialize",
    "serde_json::value::Value": "serde_json::Value",
    "tarpc::transport::sealed::Transport": "tarpc::Transport",
}
# These crates define their items at the public path.
PLAIN = ("tarpc::", "tokio::process::", "tokio::sync::watch::")
PRELUDE = re.compile(
    r"^std::(?!io|fmt)\w+::"
    r"(?=(Box|Clone|Copy|Default|Eq|From|Into|Option|Ord|Partial\w+|Result|Send|String|Sync|Vec)$)"
)
# Internal to the compiler, or changed by almost each private field.
UNCHECKED_TRAITS = ("StructuralPartialEq", "TrivialClone", "Freeze", "Unpin", "UnwindSafe")

Json = Any


class Unnameable(Exception):
    """The test has no path for a type or trait."""


def variant(value: Json) -> tuple[str, Json]:
    """Returns the name and the content of a Rust enum in JSON."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def angled(parts: list[str]) -> str:
    return f"<{','.join(parts)}>" if parts else ""


@dataclass(frozen=True)
class Writer:
    """Writes the items of one crate as Rust."""

    crate: Json
    # The shortest public path for each place of a definition.
    public: dict[str, str]
    # What `Self` means, and the generics around it.
    this: str = ""
    outer: tuple[Json, ...] = ()

    def item(self, number: int) -> Json:
        return self.crate["index"][str(number)]

    def path(self, path: Json) -> str:
        parts = self.crate["paths"].get(str(path["id"]), {"path": ["?"]})["path"]
        place = "::".join(parts)
        name = place if place.startswith(PLAIN) else self.public.get(place)
        if parts[0] in ("std", "core", "alloc"):
            inner = [part for part in parts[2:-1] if part in ("atomic", "mpsc", "fd")]
            name = PRELUDE.sub("", "::".join(["std", parts[1], *inner, parts[-1]]))
        name = FOREIGN.get(place, name)
        if name is None:
            raise Unnameable(place)
        if path["args"] is None:
            return name
        kind, args = variant(path["args"])
        if kind == "parenthesized":
            return name + self.signature(args["inputs"], args["output"])
        given = [self.type(it["type"]) if "type" in it else it["lifetime"] for it in args["args"]]
        bound = [(it["name"], it["binding"]["equality"]["type"]) for it in args["constraints"]]
        return name + angled(given + [f"{name}={self.type(it)}" for name, it in bound])

    def signature(self, inputs: list[Json], output: Json) -> str:
        return f"({','.join(map(self.type, inputs))})" + (
            f"->{self.type(output)}" if output else ""
        )

    def type(self, value: Json) -> str:
        match variant(value):
            case "resolved_path", it:
                return self.path(it)
            case "generic", "Self":
                return self.this
            case "generic" | "primitive", it:
                return str(it)
            case "tuple", it:
                return f"({''.join(self.type(part) + ',' for part in it)})"
            case "slice", it:
                return f"[{self.type(it)}]"
            case "array", it:
                return f"[{self.type(it['type'])};{it['len']}]"
            case "borrowed_ref", it:
                marks = [it["lifetime"], "mut" if it["is_mutable"] else None]
                return "&" + "".join(f"{mark} " for mark in marks if mark) + self.type(it["type"])
            case "dyn_trait", it:
                parts = [self.path(bound["trait"]) for bound in it["traits"]] + [it["lifetime"]]
                return f"(dyn {'+'.join(filter(None, parts))})"
            case "impl_trait", it:
                return f"(impl {self.bounds(it)})"
            case "function_pointer", {"sig": it}:
                return "fn" + self.signature([type_ for _, type_ in it["inputs"]], it["output"])
            case "qualified_path", it:
                return f"{self.type(it['self_type'])}::{it['name']}"
        raise Unnameable(str(value))

    def hint(self, value: Json) -> str:
        """Returns a type for the body of a function."""
        try:
            return "_" if "impl_trait" in str(value) else self.type(value) if value else "()"
        except Unnameable:
            return "_"

    def bounds(self, bounds: list[Json]) -> str:
        def one(kind: str, it: Json) -> str:
            if kind == "outlives":
                return str(it)
            lifetimes = angled([param["name"] for param in it["generic_params"]])
            prefix = f"for{lifetimes} " if lifetimes else ""
            return prefix + ("?" if it["modifier"] == "maybe" else "") + self.path(it["trait"])

        return "+".join(one(*variant(bound)) for bound in bounds)

    def line(self, body: str, own: Json = None, inputs: str = "", prefix: str = "") -> str:
        """Returns a function with this body, in which all generics are declared."""
        names, clauses = [], []
        for generics in filter(None, [*self.outer, own]):
            for param in declared(generics):
                names.append(param["name"])
                if bounds := param["kind"].get("type", {}).get("bounds"):
                    clauses.append(f"{param['name']}:{self.bounds(bounds)}")
            for it in (it["bound_predicate"] for it in generics["where_predicates"]):
                clauses.append(f"{self.type(it['type'])}:{self.bounds(it['bounds'])}")
        names.sort(key=lambda name: not name.startswith("'"))
        where = f"where {','.join(clauses)}" if clauses else ""
        return f"{{{prefix}fn f{angled(names)}({inputs}){where}{{{body}}}}}"

    def value(self, type_: Json) -> str:
        return f"v::<{self.hint(type_)}>()".replace("::<_>", "")

    def member(self, path: str, item: Json) -> Iterator[str]:
        """Uses a function, a constant or an associated type."""
        match variant(item["inner"]):
            case "function", it:
                inputs, arguments = [], []
                for number, (_, type_) in enumerate(it["sig"]["inputs"]):
                    is_opaque = "impl_trait" in str(type_)
                    inputs += [f"a{number}:{self.type(type_)}"] if is_opaque else []
                    arguments.append(f"a{number}" if is_opaque else self.value(type_))
                types = [
                    each["name"] for each in declared(it["generics"]) if "type" in each["kind"]
                ]
                call = f"{path}{'::' * bool(types)}{angled(types)}({','.join(arguments)})"
                is_async = it["header"]["is_async"]
                body = f"let _:{self.hint(it['sig']['output'])}={call}{'.await' * is_async};"
                yield self.line(body, it["generics"], ",".join(inputs), "async " * is_async)
            case "constant" | "assoc_const" | "static", it:
                yield self.line(f"let _:&{self.hint(it['type'])}=&{path};")
            case "assoc_type", _:
                yield self.line(f"let _:&{path};")

    def fields(self, shape: Json) -> tuple[list[tuple[str, Json]], bool]:
        """Returns the public fields of a struct or variant, and whether it has no others."""
        kind, it = variant(shape)
        numbers = (it if kind == "tuple" else it["fields"]) if it is not None else []
        items = [self.item(number) for number in numbers if number is not None]
        is_stripped = None in numbers or isinstance(it, dict) and it["has_stripped_fields"]
        return [(it["name"], it["inner"]["struct_field"]) for it in items], not is_stripped

    def shape(self, path: str, item: Json, shape: Json) -> Iterator[str]:
        """Builds a struct or variant if users can, and else reads its fields."""
        fields, is_whole = self.fields(shape)
        if is_whole and "non_exhaustive" not in item["attrs"]:
            if variant(shape)[0] == "tuple":
                values = f"({','.join(self.value(type_) for _, type_ in fields)})"
            else:
                values = ",".join(f"{name}:{self.value(type_)}" for name, type_ in fields)
                values = "" if isinstance(shape, str) else f"{{{values}}}"
            hint = f":{self.this}" if self.outer[0]["params"] else ""
            yield self.line(f"let _{hint}={path}{values};")
            return
        for name, type_ in fields:
            pattern = f"{path}{{{name}:it,..}}=v::<&{self.this}>()"
            yield self.line(f"if let {pattern}{{let _:&{self.hint(type_)}=it;}}")

    def uses(self, path: str, item: Json) -> Iterator[str]:
        """Uses an item, and all that belongs to it."""
        kind, it = variant(item["inner"])
        if kind not in ("struct", "enum", "trait"):
            yield from self.member(path, item)
            return
        this = path + angled([param["name"] for param in declared(it["generics"])])
        if kind == "trait":
            bound = {"name": "This", "kind": {}}
            generics = {"params": [bound], "where_predicates": []}
            inner = replace(self, this="This", outer=(it["generics"], generics))
            for member in map(self.item, it["items"]):
                for line in inner.member(f"<This as {this}>::{member['name']}", member):
                    yield line.replace("This", f"This:{this}", 1)
            return
        inner = replace(self, this=this, outer=(it["generics"],))
        if kind == "struct":
            yield from inner.shape(path, item, it["kind"])
        else:
            variants = [
                (f"{path}::{each['name']}", each) for each in map(self.item, it["variants"])
            ]
            for name, each in variants:
                yield from inner.shape(name, each, each["inner"]["variant"]["kind"])
            if "non_exhaustive" not in item["attrs"]:
                arms = "".join(f"It::{each['name']}{{..}}=>()," for _, each in variants)
                yield inner.line(f"use {path} as It;match v::<{this}>(){{{arms}}}")
        blocks = [self.item(number)["inner"]["impl"] for number in it["impls"]]
        if not it["generics"]["params"] and (traits := sorted(self.traits(item["id"], blocks))):
            yield f"{{fn f()where {path}:{'+'.join(traits)}{{}}}}"
        for block in (block for block in blocks if block["trait"] is None):
            inner = replace(self, this=self.type(block["for"]), outer=(block["generics"],))
            for member in map(self.item, block["items"]):
                yield from inner.member(f"<{inner.this}>::{member['name']}", member)

    def traits(self, number: int, blocks: list[Json]) -> Iterator[str]:
        """Returns the traits that a type implements without generics."""
        for block in blocks:
            trait, owner = block["trait"], block["for"].get("resolved_path")
            is_own = owner and owner["id"] == number
            if trait and is_own and not block["generics"]["params"] and not block["is_negative"]:
                with suppress(Unnameable):
                    name = self.path(trait)
                    if not name.endswith(UNCHECKED_TRAITS) and "&" not in name:
                        yield name


def declared(generics: Json) -> list[Json]:
    """Returns the parameters, without those of `impl Trait`."""
    return [it for it in generics["params"] if not it["kind"].get("type", {}).get("is_synthetic")]


def public_items(crates: dict[str, Json]) -> list[tuple[str, str, str, Json]]:
    """Returns each public path, with the crate, the place of the definition and the item."""
    places = {
        "::".join(it["path"]): (name, crate["index"][number])
        for name, crate in crates.items()
        for number, it in crate["paths"].items()
        if it["crate_id"] == 0 and number in crate["index"]
    }

    def below(path: str, name: str, module: Json) -> Iterator[tuple[str, str, str, Json]]:
        for number in module["inner"]["module"]["items"]:
            item, owner = crates[name]["index"][str(number)], name
            use = item["inner"].get("use")
            inner = f"{path}::{use['name'] if use else item['name']}"
            if inner.endswith("::internal"):
                continue
            number = use["id"] if use else number
            place = "::".join(crates[name]["paths"].get(str(number), {"path": []})["path"])
            if use and str(number) in crates[name]["index"]:
                item = crates[name]["index"][str(number)]
            elif use:
                owner, item = places.get(place, (name, item))
            if use and use["is_glob"]:
                yield from below(path, owner, item)
            elif "impl" not in item["inner"]:
                yield inner, owner, place, item
                if "module" in item["inner"]:
                    yield from below(inner, owner, item)

    return [it for name in crates for it in below(name, name, places[name][1])]


def lines_of(crates: dict[str, Json]) -> set[str]:
    items = public_items(crates)
    items.sort(key=lambda it: (not it[0].startswith(f"{it[1]}::"), len(it[0]), it[0]))
    public: dict[str, str] = {}
    for path, _, place, _ in items:
        public.setdefault(place, path)
    lines = {f"use {path} as _;" for path, *_ in items}
    for path, owner, place, item in items:
        if public[place] == path:
            # A bound can name a private type. Then only the path is recorded.
            with suppress(Unnameable):
                lines.update(Writer(crates[owner], public).uses(path, item))
    return lines


def documentation(commit: str) -> dict[str, Json]:
    target = ROOT / "target/record-api"
    flags = "-Z unstable-options --output-format json --document-hidden-items --cap-lints allow"
    variables = os.environ | {"RUSTC_BOOTSTRAP": "1", "RUSTDOCFLAGS": flags}
    with tempfile.TemporaryDirectory() as sources:
        archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
        subprocess.run(["tar", "-xm"], input=archive, cwd=sources, check=True)
        command = ["cargo", "doc", "--locked", "--no-deps", "--lib", "--target-dir", str(target)]
        command += [f"--package={name.replace('_', '-')}" for name in CRATES]
        subprocess.run(command, cwd=sources, env=variables, check=True)
    return {name: json.loads((target / f"doc/{name}.json").read_text()) for name in CRATES}


def record(lines: set[str]) -> None:
    text = OUTPUT.read_text() if OUTPUT.exists() else HEAD + "}\n"
    known = text.removeprefix(HEAD).splitlines()[:-1]
    new = sorted(lines.difference(known))
    OUTPUT.write_text(HEAD + "".join(f"{line}\n" for line in known + new) + "}\n")
    print(f"{OUTPUT}: {len(new)} new lines")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("commit", help="the release")
    record(lines_of(documentation(parser.parse_args().commit)))


if __name__ == "__main__":
    main()
