"""Gives today's version the inputs of all releases, and compares what it does with their results."""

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


def observe(today: Today, latest: Release, parts: tuple[str, ...] = PARTS) -> Results:
    observers = {
        "requests": lambda: gateways.run(today.programs, latest),
        "commands": lambda: commands.run(today.programs, latest),
        "installations": lambda: installations.run(today.programs, today.stores, latest),
        "rules": lambda: rules.run(today.effective_rules, latest),
        "alerts": lambda: alerts.run(today.source),
        "libraries": lambda: signatures.run(today.source),
    }
    with ThreadPoolExecutor(len(observers)) as pool:
        running = [pool.submit(observers[part]) for part in parts]
    return {name: value for it in running for name, value in it.result().items()}


def judge(latest: Release, observed: Results, parts: tuple[str, ...] = PARTS) -> list[str]:
    """Compares each release with the next one, and the latest with today's results. Returns a report.

    So a difference needs an exception only in the last release before it.
    """
    left_out = set(PARTS) - set(parts)
    history = latest.history()
    recordings = [
        {name: value for name, value in release.results().items() if part_of(name) not in left_out}
        for release in history
    ]
    report = []
    for release, recorded, newer in zip(history, recordings, [*recordings[1:], observed], strict=True):
        file = release.folder / "exceptions.txt"
        exceptions, found = comparison.read_exceptions(file.read_text() if file.exists() else "")
        exceptions = {name: it for name, it in exceptions.items() if part_of(name) not in left_out}
        found += comparison.compare(recorded, newer, exceptions)
        if release is not latest:
            # Two harmless steps must not add up to a forbidden one.
            found += comparison.forbidden(recorded, observed)
        print(f"{release.version}: {len(recorded)} results ({', '.join(parts)}), {len(exceptions)} exceptions")
        report += [f"{file}:", *found] if found else []
    return report
