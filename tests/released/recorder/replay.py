"""Gives today's version the inputs of the last release, and compares what it does with the recorded results."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import alerts
import commands
import comparison
import gateways
import installations
import rules
import signatures
from releases import Release
from results import Results
from stage import Programs
from stores import StorePrograms

PARTS = ("requests", "commands", "installations", "rules", "alerts", "libraries")


class Today(NamedTuple):
    """The version under test."""

    programs: Programs
    effective_rules: Path
    source: Path
    stores: StorePrograms


def part_of(name: str) -> str:
    start = name.partition(".")[0]
    return "requests" if start == "forwarded" else start


def observe(today: Today, release: Release, parts: tuple[str, ...] = PARTS) -> Results:
    observers = {
        "requests": lambda: gateways.run(today.programs, release),
        "commands": lambda: commands.run(today.programs, release),
        "installations": lambda: installations.run(today.programs, today.stores, release),
        "rules": lambda: rules.run(today.effective_rules, release),
        "alerts": lambda: alerts.run(today.source),
        "libraries": lambda: signatures.run(today.source),
    }
    with ThreadPoolExecutor(len(observers)) as pool:
        running = [pool.submit(observers[part]) for part in parts]
    return {name: value for it in running for name, value in it.result().items()}


def judge(release: Release, observed: Results, parts: tuple[str, ...] = PARTS) -> list[str]:
    """Returns the lines of a report, or none if all is well."""
    left_out = set(PARTS) - set(parts)
    recorded = {name: value for name, value in release.results().items() if part_of(name) not in left_out}
    exceptions, report = comparison.read_exceptions(release.exceptions.read_text())
    exceptions = {name: it for name, it in exceptions.items() if part_of(name) not in left_out}
    report += comparison.compare(recorded, observed, exceptions)
    print(f"{release.folder.name}: {len(recorded)} results ({', '.join(parts)}), {len(exceptions)} exceptions")
    return [f"{release.exceptions}:", *report] if report else []
