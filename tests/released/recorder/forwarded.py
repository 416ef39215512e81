"""What the service got, without what differs from run to run.

A case asks for it with `notes`: the `path`, what the `retry` changes, or the whole `request` with both.
"""

import re

from results import Results
from service import Run
from traffic import ID, Played

UUID = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-([0-9a-f])[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}")


def steady(name: str, value: str, digits: str) -> str:
    """Only a value of the known form is replaced, so another form is a difference."""
    if name == "idempotency-fence" and value.isdigit():
        return f"({len(value)} digits)"
    if uuid := UUID.fullmatch(value):
        return f"(UUID version {uuid[1]})"
    return value.replace(digits, ID)


def headers(run: Run) -> dict[str, str]:
    """The lines of a repeated header stay apart."""
    return {name: "\n".join(value for other, value in run.headers if other == name) for name, _ in run.headers}


def changes(first: Run, retry: Run, digits: str) -> list[str]:
    """The headers of the retry that differ. The derived key must not be among them."""
    before, after = headers(first), headers(retry)
    changed = sorted(name for name in before | after if before.get(name) != after.get(name))
    return [f"{name}: {steady(name, after.get(name, '(absent)'), digits)}" for name in changed]


def describe(name: str, played: Played, notes: str) -> Results:
    if not played.runs:
        return {}
    first, *retries = played.runs
    results: Results = {}
    if notes in ("path", "request"):
        results[f"{name}.path"] = first.path
    if notes in ("retry", "request") and retries:
        results[f"{name}.retry-changes"] = changes(first, retries[0], played.id)
    if notes == "request":
        results[f"{name}.body"] = first.body.decode().replace(played.id, ID)
        for header, value in headers(first).items():
            results[f"{name}.header.{header}"] = steady(header, value, played.id)
    return results
