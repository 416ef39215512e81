"""Fails if a release's crate had a public item that is gone. See tests/released/README.md.

rustdoc's JSON is not stable, but rust-toolchain.toml pins its version. The format is described in
https://doc.rust-lang.org/nightly/nightly-rustc/rustdoc_json_types/
"""

import argparse
import itertools
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from releases import RELEASED, Json

ITEMS_FILE = "items.txt"
EXCEPTIONS_FILE = "items-exceptions.txt"
UNSHIPPED_FOLDERS = {"tests", "xtask"}
RUSTDOC_FLAGS = "-Zunstable-options --output-format=json --document-hidden-items --cap-lints=allow"

# A field, a function and a module can have the same name.
SPELLINGS = {"struct_field": ".{}", "function": "{}()", "macro": "{}!"}


class Name(NamedTuple):
    """For example `latchkey::config::Config` and `.store`."""

    parent: str
    member: str


class Item(NamedTuple):
    crate: Json
    name: str
    kind: str
    details: Json


class Crates:
    """rustdoc's output for crates that may re-export each other's items."""

    def __init__(self, crates: list[Json]) -> None:
        self.crates = crates
        self.definitions: dict[tuple[str, ...], tuple[Json, int]] = {}
        for crate in crates:
            for number, summary in crate["paths"].items():
                if summary["crate_id"] == 0 and number in crate["index"]:
                    self.definitions[(summary["kind"], *summary["path"])] = (crate, int(number))

    def find(self, crate: Json, number: int | None) -> Item | None:
        """Returns `None` for what is private, or belongs to somebody else's crate."""
        item = crate["index"].get(str(number))
        if item and item["crate_id"] == 0:
            [(kind, details)] = item["inner"].items()
            return Item(crate, item["name"], kind, details)

        summary = crate["paths"].get(str(number))
        definition = summary and self.definitions.get((summary["kind"], *summary["path"]))
        return self.find(*definition) if definition else None

    def names(self) -> set[Name]:
        names: set[Name] = set()
        for crate in self.crates:
            root = self.find(crate, crate["root"])
            assert root
            names.update(self.members(root.name, root))
        return names

    def members(self, path: str, item: Item) -> Iterator[Name]:
        """All that a program can name below `path`, which leads to `item`."""
        if item.kind == "type_alias":
            number = item.details["type"].get("resolved_path", {}).get("id")
            if target := self.find(item.crate, number):
                yield from self.members(path, target)
            return

        for number in children(item):
            if child := self.find(item.crate, number):
                yield from self.names_of(path, child)

    def names_of(self, parent: str, item: Item) -> Iterator[Name]:
        if item.kind == "use":
            yield from self.reexported(parent, item)
        elif item.kind == "impl":
            yield from self.implemented(parent, item)
        else:
            yield Name(parent, SPELLINGS.get(item.kind, "{}").format(item.name))
            yield from self.members(f"{parent}::{item.name}", item)

    def reexported(self, parent: str, use: Item) -> Iterator[Name]:
        target = self.find(use.crate, use.details["id"])
        if not target:
            yield Name(parent, use.details["name"])
        elif use.details["is_glob"]:
            yield from self.members(parent, target)
        else:
            yield from self.names_of(parent, target._replace(name=use.details["name"]))

    def implemented(self, parent: str, block: Item) -> Iterator[Name]:
        trait = block.details["trait"]
        if not trait:
            yield from self.members(parent, block)
            return

        is_implied = block.details["is_synthetic"] or block.details["blanket_impl"]
        # One of our own traits may get another name, if a re-export keeps the old one.
        if is_implied or self.find(block.crate, trait["id"]):
            return
        name = block.crate["paths"][str(trait["id"])]["path"][-1]
        # Only the compiler can name these.
        if name not in ("StructuralPartialEq", "TrivialClone"):
            yield Name(parent, f"impl:{name}")


def children(item: Item) -> list[int | None]:
    if item.kind in ("module", "trait", "impl"):
        return item.details["items"]
    if item.kind == "enum":
        return item.details["variants"] + item.details["impls"]
    if item.kind == "struct":
        return fields(item.details["kind"]) + item.details["impls"]
    if item.kind == "variant":
        return fields(item.details["kind"])
    return []


def fields(shape: Json | str) -> list[int | None]:
    if isinstance(shape, str):
        return []
    [(kind, content)] = shape.items()
    return content if kind == "tuple" else content["fields"]


def document(source: Path, target: Path) -> Crates:
    """Runs rustdoc on the shipped libraries of a workspace."""
    metadata = ["cargo", "metadata", "--no-deps", "--format-version=1"]
    command = ["cargo", "doc", "--no-deps", "--lib", "--all-features", f"--target-dir={target}"]
    for package in json.loads(subprocess.check_output(metadata, cwd=source))["packages"]:
        if UNSHIPPED_FOLDERS.isdisjoint(Path(package["manifest_path"]).relative_to(source).parts):
            command.append(f"--package={package['name']}")

    # The file of a crate that is gone must not count.
    for file in target.glob("doc/*.json"):
        file.unlink()

    variables = {
        "RUSTC_BOOTSTRAP": "1",
        "RUSTDOCFLAGS": RUSTDOC_FLAGS,
        # As under Clippy, latchkey/build then builds neither the filter nor the dashboard.
        "CLIPPY_ARGS": "",
    }
    subprocess.run(command, cwd=source, env=os.environ | variables, check=True)
    return Crates([json.loads(file.read_text()) for file in target.glob("doc/*.json")])


def read(released: Path, file_name: str) -> set[Name]:
    """The names in this file of all releases."""
    names: set[Name] = set()
    for file in released.glob(f"*/{file_name}"):
        for line in file.read_text().splitlines():
            if line and not line.startswith("#"):
                parent, *members = line.split()
                names.update(Name(parent, member) for member in members)
    return names


def as_lines(names: set[Name]) -> str:
    lines = []
    for parent, group in itertools.groupby(sorted(names), key=lambda name: name.parent):
        lines.append(" ".join([parent, *(name.member for name in group)]) + "\n")
    return "".join(lines)


def gone(released: Path, today: set[Name]) -> set[Name]:
    return read(released, ITEMS_FILE) - read(released, EXCEPTIONS_FILE) - today


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--record", type=Path, help="writes the new items into this folder")
    options = parser.parse_args()

    # In the usual target folder, the variables of `document` would make Cargo build all again.
    source = RELEASED.parents[1]
    today = document(source, source / "target/public-items").names()

    if missing := gone(RELEASED, today):
        print("Released items are gone. Bring them back, in a module `deprecated`:")
        print(as_lines(missing), end="")
        return 1

    new = today - read(RELEASED, ITEMS_FILE)
    if options.record:
        (options.record / ITEMS_FILE).write_text(as_lines(new))
    print(f"No released item is gone. Of {len(today)} public items, {len(new)} are new.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
