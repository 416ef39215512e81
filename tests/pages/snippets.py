"""Gives a test the blocks of a page. `inventory.py` looks for these calls, so write their arguments as literals."""

import json
from pathlib import Path

from page import Block, read_parts

ROOT = Path(__file__).resolve().parents[2]


def blocks_of(path: Path) -> list[Block]:
    return [part for part in read_parts(path) if isinstance(part, Block)]


def snippets(page: str, heading: str, language: str) -> list[str]:
    """The blocks in this language, between this heading and the next one. Use all of them."""
    found = [block.text for block in blocks_of(ROOT / page) if (block.heading, block.language) == (heading, language)]
    assert found, f"{page} has no {language} block under `{heading}`"
    return found


def snippet(page: str, heading: str, language: str) -> str:
    """The only such block."""
    [text] = snippets(page, heading, language)
    return text


def inline(page: str, code: str) -> str:
    """Returns `code`, which must stand between backticks in the page's text."""
    assert f"`{code}`" in (ROOT / page).read_text(), f"{page} no longer has `{code}`"
    return code


def guide_rule(**fields: object) -> dict[str, object]:
    """The rule that "Go live" recommends, with these fields in place of its own. It enforces."""
    [rule] = json.loads(snippet("docs/go-live.md", "2. Write a rule", "json"))["rules"]
    return {**rule, **fields}
