"""Records the behaviour of a new release."""

import corpus
import installations
import replay
import results
from releases import Release
from replay import Today
from results import ABSENT, Results, is_same


def write_differences(release: Release, observed: Results) -> None:
    """Writes only what `Release.results` cannot take from the release before, or from today's Envoy file."""
    before = release.previous.results() if release.previous else {}
    implied = results.through_file(observed, release.version) | before
    by_file: dict[str, Results] = {}
    for name in observed | before:
        if not is_same(value := observed.get(name, ABSENT), implied.get(name, ABSENT)):
            by_file.setdefault(name.partition(".")[0], {})[name] = value
    for file, found in by_file.items():
        results.write(release.folder / "results" / f"{file}.txt", found)


def record(today: Today, release: Release) -> list[str]:
    """Returns a report if the recording must not be kept."""
    corpus.freeze(release, today.programs.latchkey, today.effective_rules)
    installations.freeze(today.programs, today.stores, release)
    first = replay.observe(today, release)
    write_differences(release, first)
    if report := replay.judge(release, first):
        return report
    if first["commands.check-orders-strict.exit"] != 0:
        return ["`check --strict` fails for orders.envoy.yaml, so no later warning could show. Fix what it reports."]
    if report := replay.judge(release, replay.observe(today, release)):
        return ["A second run had other results. Make these cases stable:", *report]
    heading = f"# What the version after {release.version} changes on purpose. ../../README.md explains this file.\n"
    (release.folder / "exceptions.txt").write_text(heading)
    return []
