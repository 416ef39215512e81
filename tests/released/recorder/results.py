"""Results: values by name, and their files with one `name = JSON` line for each."""

import json
import re
from pathlib import Path
from typing import Any

Results = dict[str, Any]

# The value of a result that today's version does not have.
ABSENT = "(absent)"

# The second part of a name can say whose files were used, as in `requests.today.hold.valid`.
FILES = re.compile(r"^(requests|forwarded|installations)\.(release|today|upgrade|\d+\.\d+\.\d+)\.")


def without_files(name: str) -> str:
    """For example `requests.hold.valid`."""
    return FILES.sub(r"\1.", name)


def is_same(one: Any, other: Any) -> bool:
    # In Python, `True` equals `1`.
    return json.dumps(one) == json.dumps(other)


def line(name: str, value: Any) -> str:
    return f"{name} = {json.dumps(value)}"


def parse(text: str) -> tuple[str, Any]:
    name, _, value = text.strip().partition(" = ")
    return name, json.loads(value)


def read(file: Path) -> Results:
    return dict(parse(text) for text in file.read_text().splitlines())


def write(file: Path, results: Results) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("".join(line(name, results[name]) + "\n" for name in sorted(results)))


def flatten(name: str, value: Any) -> Results:
    """Makes each member of an object a result of its own, so that a new member is no difference."""
    if not isinstance(value, dict):
        return {name: value}
    results: Results = {}
    for member, inner in value.items():
        results |= flatten(f"{name}.{member}", inner)
    return results
