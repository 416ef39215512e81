"""Compares newer results with a recording, and decides which differences are excused."""

import json
from collections.abc import Iterator
from typing import Any, NamedTuple

import dangers
import results
from results import ABSENT, Results, is_same, without_files

GAIN = "users gain"
SAFETY = "cannot pay twice"

# What comes before the name of a header that the service gets.
HEADER = ".header."


class Excuse(NamedTuple):
    """One line of `exceptions.txt`."""

    value: Any
    # Whether its reason says why a second run cannot pay twice.
    explains_second_run: bool = False


class Difference(NamedTuple):
    name: str
    old: Any
    new: Any

    def lines(self) -> list[str]:
        return [f"# was {json.dumps(self.old)}", f"  {results.line(self.name, self.new)}"]


def read_exceptions(text: str) -> tuple[dict[str, Excuse], list[str]]:
    """Returns the exceptions by the names of their results, and the mistakes in the file."""
    exceptions: dict[str, Excuse] = {}
    mistakes = []
    has_reason = explains_second_run = False
    for number, line in enumerate(text.splitlines(), 1):
        if line.startswith("#"):
            continue
        if not line.startswith(" "):
            kind, _, reason = line.partition(":")
            explains_second_run = has_reason and kind == SAFETY and bool(reason.strip())
            has_reason = explains_second_run or (kind == GAIN and bool(reason.strip()))
            if line and not has_reason:
                mistakes.append(f"line {number}: write `{GAIN}: REASON`")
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
            exceptions[name] = Excuse(value, explains_second_run)
    return exceptions, mistakes


def differences(recorded: Results, newer: Results) -> Iterator[Difference]:
    """A new result is no difference, unless it is one more header of a recorded request to the service."""
    for name, old in recorded.items():
        if not is_same(old, new := newer.get(name, ABSENT)):
            yield Difference(name, old, new)
    requests = {name.partition(HEADER)[0] for name in recorded if name.startswith("forwarded.") and HEADER in name}
    for name, new in newer.items():
        if name not in recorded and name.partition(HEADER)[0] in requests:
            yield Difference(name, ABSENT, new)


def to_paste(found: list[Difference]) -> list[str]:
    """A result that differs in the same way with several Envoy files gets one line."""
    groups: dict[str, list[Difference]] = {}
    for difference in found:
        groups.setdefault(without_files(difference.name), []).append(difference)
    lines = []
    for name, (first, *others) in groups.items():
        if others and all(is_same([it.old, it.new], [first.old, first.new]) for it in others):
            lines += first._replace(name=name).lines()
        else:
            lines += [line for it in (first, *others) for line in it.lines()]
    return lines


def forbidden(recorded: Results, newer: Results) -> list[str]:
    """Reports the differences that no exception can excuse."""
    report = []
    for difference in differences(recorded, newer):
        if why := dangers.why_forbidden(*difference):
            report += [f"# {why}", *difference.lines()]
    return ["No exception can excuse these results. Make the new behaviour a setting:", *report] if report else []


def compare(recorded: Results, newer: Results, exceptions: dict[str, Excuse]) -> list[str]:
    """Returns the lines of a report, or none if all is well."""
    unexplained, second_runs = [], []
    unused = dict(exceptions)
    for difference in differences(recorded, newer):
        # The last name is that of a list's whole entry, such as `findings[rule-shadowed]`.
        names = [difference.name, without_files(difference.name), difference.name.rpartition("]")[0] + "]"]
        name = next((it for it in names if it in exceptions), difference.name)
        excuse = exceptions.get(name)
        unused.pop(name, None)
        if dangers.why_forbidden(*difference):
            continue
        if excuse is None or not is_same(excuse.value, difference.new):
            unexplained.append(difference)
        elif dangers.runs_what_was_replayed(*difference) and not excuse.explains_second_run:
            second_runs.append(difference)
    report = forbidden(recorded, newer)
    if unexplained:
        report += [
            f"These results differ. Restore them, or paste them under `{GAIN}: REASON`:",
            *to_paste(unexplained),
        ]
    if second_runs:
        report += [
            f"These exceptions turn a replay into a second run. Add the line `{SAFETY}: WHY` under their reason:",
            *to_paste(second_runs),
        ]
    if unused:
        report += ["These exceptions name no result that differs. Delete them:", *(f"  {it}" for it in unused)]
    return report
