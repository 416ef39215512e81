"""Records the behaviour of a new release."""

import corpus
import installations
import replay
from releases import Release
from replay import Today


def record(today: Today, release: Release) -> list[str]:
    """Returns a report if the recording must not be kept."""
    corpus.freeze(release, today.programs.latchkey, today.effective_rules)
    installations.freeze(today.programs, today.stores, release)
    first = replay.observe(today, release)
    release.write_results(first)
    release.exceptions.write_text("# What has changed on purpose since this release. ../../README.md explains this file.\n")
    if first["commands.check-orders-strict.exit"] != 0:
        return ["`check --strict` fails for orders.envoy.yaml, so no later warning could show. Fix what it reports."]
    if report := replay.judge(release, replay.observe(today, release)):
        return ["A second run had other results. Make these cases stable:", *report]
    return []
