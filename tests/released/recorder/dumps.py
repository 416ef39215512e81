"""Records a dump of each store, with an entry in every collection."""

import json
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import stores
from filling import VARIABLES, Filling
from releases import Json
from stage import Programs, Stage
from stores import Entry, Store, StorePrograms

# The collections that this version never writes, each with the reason.
NEVER_WRITTEN = {"aliases": "The search index has replaced it, and only the entries of older versions are still read."}

# A row of the list in `crates/state/src/collections.rs`.
ROW = re.compile(r'^    \w+: "(\w+)", ', re.MULTILINE)


def all_collections(source: Path) -> list[str]:
    """In the order of their numbers."""
    return ROW.findall((source / "crates/state/src/collections.rs").read_text())


def check_is_complete(file: str, entries: set[Entry], collections: list[str]) -> None:
    filled = {entry.collection for entry in entries}
    if empty := [it for it in collections if it not in filled and it not in NEVER_WRITTEN]:
        raise RuntimeError(f"{file} has no entry in {', '.join(empty)}. Add a step that writes one to filling.py.")
    if written := sorted(filled & set(NEVER_WRITTEN)):
        raise RuntimeError(f"{file} has entries in {', '.join(written)}. Remove that from NEVER_WRITTEN.")


def record_one(kind: type[Store], programs: Programs, servers: StorePrograms, source: Path, folder: Path) -> Json:
    """Returns what the tests need to know about the dump."""
    with Stage(programs, **VARIABLES) as stage:
        store = kind(stage, servers, all_collections(source))
        store.start()
        about = Filling(stage, store, f"{folder.name}-{Path(kind.file).stem}").fill()
        (folder / kind.file).write_text(store.dump())
        # After the dump, so that an entry that has just expired does not count.
        entries = store.entries()
        check_is_complete(kind.file, entries, store.collections)
        return about | {"collections": sorted({store.collections.index(it.collection) for it in entries})}


def record(programs: Programs, servers: StorePrograms, source: Path, folder: Path) -> None:
    with ThreadPoolExecutor(len(stores.KINDS)) as pool:
        running = {kind: pool.submit(record_one, kind, programs, servers, source, folder) for kind in stores.KINDS}
    about = {Path(kind.file).stem: it.result() for kind, it in running.items()}
    (folder / "tokens.json").write_text(json.dumps(about, indent=2) + "\n")
