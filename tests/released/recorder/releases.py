"""Reads the recordings of behaviour. Each has only what differs from the one before it."""

import json
import re
from pathlib import Path
from typing import Any, NamedTuple

import results
from results import ABSENT, Results

RELEASED = Path(__file__).resolve().parents[1]
VERSION = re.compile(r"\d+\.\d+\.\d+")

Json = dict[str, Any]


class Release(NamedTuple):
    version: str
    # Its folder `behaviour`.
    folder: Path
    previous: "Release | None"

    def history(self) -> list["Release"]:
        """All releases up to this one, oldest first."""
        return [*(self.previous.history() if self.previous else []), self]

    def own_lines(self, name: str) -> list[str]:
        """The lines that this release has added to an input."""
        file = self.folder / "inputs" / name
        lines = file.read_text().splitlines() if file.exists() else []
        return [line for line in lines if not line.startswith("#")]

    def own_cases(self) -> list[Json]:
        return [json.loads(line) for line in self.own_lines("requests.jsonl")]

    def samples(self) -> Json:
        own = json.loads("".join(self.own_lines("samples.json")) or "{}")
        return (self.previous.samples() if self.previous else {}) | own

    def inputs(self) -> dict[str, Path]:
        """Each input by its name, from the latest release that has written it."""
        return {file.name: file for it in self.history() for file in it.folder.glob("inputs/*")}

    def results(self) -> Results:
        """All that this release did, also with the inputs of earlier ones."""
        found = self.previous.results() if self.previous else {}
        for file in sorted(self.folder.glob("results/*.txt")):
            found |= {self.full_name(name): value for name, value in results.read(file).items()}
        found = {name: value for name, value in found.items() if value != ABSENT}
        # What was today's Envoy file at the recording is now this release's file.
        return results.through_file(found, self.version) | found

    def full_name(self, name: str) -> str:
        """0.3.0 calls its own Envoy file `release`."""
        return name.replace("requests.release.", f"requests.{self.version}.")


def order(version: str) -> list[int]:
    return [int(it) for it in version.split(".")]


def latest(root: Path = RELEASED) -> Release | None:
    versions = [it.parent.name for it in root.glob("*/behaviour") if VERSION.fullmatch(it.parent.name)]
    release = None
    for version in sorted(versions, key=order):
        release = Release(version, root / version / "behaviour", release)
    return release
