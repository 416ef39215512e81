"""Lists what runs each block of the manual. Fails for a block that is neither run nor skipped with a reason."""

import argparse
import re
import sys
from collections import Counter
from pathlib import Path
from typing import NamedTuple

sys.dont_write_bytecode = True

from page import Block, PageError
from snippets import ROOT, blocks_of

PAGES = ("README.md", "docs/**/*.md", "libraries/*/*.md", "deploy/**/*.md")
TESTS = ("tests/tests/**/*", "tests/platforms/**/*")
WALKS = "tests/tests/manual/pages.rs"
CALL = re.compile(r'\b(snippets?)\(\s*"([^"]+)",\s*"([^"]+)",\s*"(\w+)",?\s*\)')
# The package's tests are a shell script, on a machine without Python's helpers.
SHELL_CALL = re.compile(r"^ *follow (\S+\.md) '([^']+)'", re.MULTILINE)
COMMENT = re.compile(r"^ *(#|//).*", re.MULTILINE)


class Place(NamedTuple):
    page: str
    heading: str
    language: str


def files(root: Path, patterns: tuple[str, ...]) -> list[str]:
    return sorted(str(path.relative_to(root)) for pattern in patterns for path in root.glob(pattern))


class Inventory:
    def __init__(self, root: Path) -> None:
        self.blocks: dict[Place, list[Block]] = {}
        self.readers: dict[Place, str] = {}
        self.mistakes: list[str] = []
        walks = re.findall(r'^ +\w+: "(.*)",$', (root / WALKS).read_text(), re.MULTILINE)
        self.walked_pages = " ".join(walks).split()

        for page in files(root, PAGES):
            try:
                for block in blocks_of(root / page):
                    self.blocks.setdefault(Place(page, block.heading, block.language), []).append(block)
            except PageError as error:
                self.mistakes.append(f"{page}:{error.line}: {error}")

        for test in files(root, TESTS):
            if test.endswith((".rs", ".py", ".sh")):
                self.add_readers(test, COMMENT.sub("", (root / test).read_text()))

    def add_readers(self, test: str, source: str) -> None:
        for page, heading in SHELL_CALL.findall(source):
            self.readers[Place(f"docs/{page}", heading, "sh")] = test

        for function, *arguments in CALL.findall(source):
            place = Place(*arguments)
            self.readers[place] = test
            count = len(self.blocks.get(place, []))
            if count == 0 or (count > 1 and function == "snippet"):
                self.mistakes.append(f"{test}: {place.page} has {count} {place.language} blocks under `{place.heading}`.")

    def judge(self, place: Place, block: Block) -> tuple[str, str]:
        """Returns what happens to the block, and the test or the reason."""
        if "skip" in block.options:
            return "skipped", block.options["skip"]
        if block.is_step and place.page in self.walked_pages:
            return "run", WALKS
        if place in self.readers:
            return "run", self.readers[place]
        if block.is_generated and block.language == "text":
            return "skipped", "It is generated from the program's output."

        remedy = f'Take it into a test with snippet("{place.page}", "{place.heading}", "{place.language}")'
        if block.is_step:
            remedy = f"Add the page to {WALKS}"
        self.mistakes.append(
            f"{place.page}:{block.line}: No test runs this block. {remedy}. "
            "If it is no input, write <!-- test: skip REASON --> before it."
        )
        return "unused", ""


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("root", type=Path, nargs="?", default=ROOT, help="the folder of the README")
    inventory = Inventory(parser.parse_args().root)

    counts: Counter[str] = Counter()
    for place, blocks in inventory.blocks.items():
        for block in blocks:
            verdict, detail = inventory.judge(place, block)
            counts[verdict] += 1
            print(f"{place.page}:{block.line}\t{verdict}\t{detail}")
    print(", ".join(f"{count} {verdict}" for verdict, count in counts.items()))

    for mistake in inventory.mistakes:
        print(mistake, file=sys.stderr)
    return 1 if inventory.mistakes else 0


if __name__ == "__main__":
    sys.exit(main())
