"""Compares today's results with a recording, and decides which differences are excused."""

from typing import Any

import results
from results import ABSENT, Results

KINDS = ("correction", "security")

# The words for the service's part in the result of a request.
RAN, UNGUARDED, REPLAYED = "ran", "unguarded", "replayed"

# These refusals tell the client that the same request will run later.
POSTPONED = ("retry-later", "over-budget")


def read_exceptions(text: str) -> tuple[Results, list[str]]:
    """Returns the new value of each excepted result, and the mistakes in the file."""
    exceptions: Results = {}
    mistakes = []
    has_reason = False
    for number, line in enumerate(text.splitlines(), 1):
        if line.startswith("#"):
            continue
        if not line.startswith(" "):
            kind, _, reason = line.partition(":")
            has_reason = kind in KINDS and bool(reason.strip())
            if line and not has_reason:
                mistakes.append(f"line {number}: write `correction: REASON` or `security: REASON`")
            continue
        try:
            name, value = results.parse(line)
        except ValueError:
            mistakes.append(f"line {number}: write `NAME = JSON`")
            continue
        if not has_reason:
            mistakes.append(f"line {number}: it needs a reason above it")
        elif name in exceptions:
            mistakes.append(f"line {number}: {name} has an exception already")
        else:
            exceptions[name] = value
    return exceptions, mistakes


def has_run(step: str) -> bool:
    return RAN in step.split()


def is_refused(step: str) -> bool:
    status, *words = step.split()
    return int(status) >= 400 and RAN not in words and REPLAYED not in words


def danger(name: str, old: Any, new: Any) -> str | None:
    """Why no exception can excuse this difference."""
    if name.startswith("rules.") and name.endswith(".key.required") and old is True and new is not True:
        return "requests without a key were refused, and now run unguarded"
    if not name.startswith("requests.") or new == ABSENT:
        return None
    for at, (before, now) in enumerate(zip(old, new, strict=True)):
        if not (is_refused(before) and has_run(now)):
            continue
        if UNGUARDED in now.split():
            return "a refused request now runs unguarded"
        if before.startswith("401"):
            return "a request without valid credentials now runs"
        is_postponed = any(it in before.replace("_", "-") for it in POSTPONED)
        if any(map(has_run, new[:at])) and any(map(has_run, old[:at])) and not is_postponed:
            return "a refused retry now runs a second time"
    return None


def is_same(one: Any, other: Any) -> bool:
    # In Python, `True` equals `1`.
    return results.line("", one) == results.line("", other)


def compare(recorded: Results, today: Results, exceptions: Results) -> list[str]:
    """Returns the lines of a report, or none if all is well. A new result is no difference."""
    forbidden, unexplained = [], []
    unused = [name for name in exceptions if name not in recorded]
    for name, old in recorded.items():
        new = today.get(name, ABSENT)
        lines = [f"# was {results.line(name, old).partition(' = ')[2]}", f"  {results.line(name, new)}"]
        if is_same(old, new):
            unused += [name] if name in exceptions else []
        elif why := danger(name, old, new):
            forbidden += [f"# {why}", *lines]
        elif name not in exceptions or not is_same(exceptions[name], new):
            unexplained += lines
    report = []
    if forbidden:
        report += ["No exception can excuse these results. Make the new behaviour a setting:", *forbidden]
    if unexplained:
        report += [
            "These results differ. Restore them, or paste them under `correction: REASON` or `security: REASON`:",
            *unexplained,
        ]
    if unused:
        report += ["These exceptions name no result that differs. Delete them:", *(f"  {it}" for it in unused)]
    return report
