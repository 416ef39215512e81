"""Reads the folder of a release."""

import json
from pathlib import Path
from typing import Any, NamedTuple

import results
from results import Results

RELEASED = Path(__file__).resolve().parents[1]

Json = dict[str, Any]


class Release(NamedTuple):
    # Its name is the version.
    folder: Path

    @property
    def inputs(self) -> Path:
        return self.folder / "behaviour/inputs"

    @property
    def exceptions(self) -> Path:
        return self.folder / "behaviour/exceptions.txt"

    def lines(self, name: str) -> list[str]:
        return [line for line in (self.inputs / name).read_text().splitlines() if not line.startswith("#")]

    def cases(self) -> list[Json]:
        return [json.loads(line) for line in self.lines("requests.jsonl")]

    def samples(self) -> Json:
        return json.loads((self.inputs / "samples.json").read_text())

    def results(self) -> Results:
        found: Results = {}
        for file in sorted(self.folder.glob("behaviour/results/*.txt")):
            found |= results.read(file)
        return found

    def write_results(self, observed: Results) -> None:
        """The first part of a result's name is its file."""
        by_file: dict[str, Results] = {}
        for name, value in observed.items():
            by_file.setdefault(name.partition(".")[0], {})[name] = value
        for file, found in by_file.items():
            results.write(self.folder / f"behaviour/results/{file}.txt", found)


def last() -> Release:
    """Only the last release has its behaviour recorded."""
    folders = [behaviour.parent for behaviour in RELEASED.glob("*/behaviour")]
    if len(folders) != 1:
        raise RuntimeError(f"exactly one release in {RELEASED} must have a folder `behaviour`, but {len(folders)} do")
    return Release(folders[0])
