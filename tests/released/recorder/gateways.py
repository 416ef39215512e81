"""Plays each frozen case through the Envoy files that it asks for.

A case's `origins` can have:

* `release` alone, if Envoy's file has no part in the case. It is played once, through the file of its own release.
* `release` and `today`: through each release's file, and through what `envoy-config` prints now.
* `upgrade`: the first request goes through a release's file, and the retry through today's.

Files that differ only in comments share one Envoy, and a case is played once for all of them.
"""

import json
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from functools import cache
from pathlib import Path
from typing import NamedTuple

import forwarded
import traffic
from releases import Json, Release
from results import TODAY, Results
from stage import Programs, Stage, envoy_config
from traffic import WITHOUT_SERVER, Played, Ports

CLIENTS = 24


class Way(NamedTuple):
    """Whose Envoy files a request and its retry pass: a version, or `TODAY`."""

    first: str
    retry: str

    def name(self) -> str:
        return self.first if self.first == self.retry else f"{self.first}+{self.retry}"


class Play(NamedTuple):
    case: Json
    rule: str
    way: Way


@cache
def rule_names(config: Path) -> set[str]:
    return {rule["name"] for rule in json.loads(config.read_text())["rules"]}


def ways(origins: list[str], own: str, versions: list[str]) -> Iterator[Way]:
    """`own` is the release of the case, and `versions` are those with an Envoy file that has its rule."""
    if origins == ["release"]:
        yield Way(own, own)
    if TODAY in origins:
        yield from (Way(it, it) for it in [*versions, TODAY])
    if "upgrade" in origins:
        yield from (Way(it, TODAY) for it in versions)


def plays(latest: Release) -> Iterator[Play]:
    inputs = {release.version: release.inputs() for release in latest.history()}
    for release in latest.history():
        for case in release.own_cases():
            config = f"{case['gateway']}.json"
            for rule in case["rules"]:
                versions = [it for it, files in inputs.items() if config in files and rule in rule_names(files[config])]
                yield from (Play(case, rule, way) for way in ways(case["origins"], release.version, versions))


def without_comments(envoy_file: str) -> str:
    return "".join(line for line in envoy_file.splitlines(keepends=True) if not line.lstrip().startswith("#"))


def start(stage: Stage, latest: Release, wanted: set[tuple[str, str]]) -> dict[tuple[str, str], int]:
    """Returns the port for each gateway and origin."""
    inputs = {release.version: release.inputs() for release in latest.history()}
    by_file: dict[str, Future[int]] = {}
    ports = {}
    with ThreadPoolExecutor(len(wanted)) as pool:
        for gateway, origin in sorted(wanted):
            if origin == TODAY:
                file = without_comments(envoy_config(stage.programs.latchkey, latest.inputs()[f"{gateway}.json"]))
            else:
                file = without_comments(inputs[origin][f"{gateway}.envoy.yaml"].read_text())
            if file not in by_file:
                by_file[file] = pool.submit(stage.start_gateway, f"{gateway}-{origin}", file, gateway != WITHOUT_SERVER)
            ports[gateway, origin] = by_file[file]
    return {name: port.result() for name, port in ports.items()}


def run(programs: Programs, latest: Release) -> Results:
    planned, samples = list(plays(latest)), latest.samples()
    # Large bodies go one at a time, or they would exceed the gateway's `limits` together.
    with Stage(programs) as stage, ThreadPoolExecutor(CLIENTS) as many, ThreadPoolExecutor(1) as single:
        stage.start_server("--data-dir", "data")
        port_of = start(stage, latest, {(it.case["gateway"], origin) for it in planned for origin in it.way})
        running: dict[tuple[Ports, str, str], Future[Played]] = {}
        named = {}
        for case, rule, way in planned:
            ports = Ports(port_of[case["gateway"], way.first], port_of[case["gateway"], way.retry])
            same = (ports, rule, case["name"])
            if same not in running:
                pool = single if "size" in case.get("request", {}) else many
                running[same] = pool.submit(traffic.play, ports, stage.service, samples[rule], case)
            named[f"{way.name()}.{rule}.{case['name']}"] = (case, running[same])
        results: Results = {}
        for name, (case, played) in named.items():
            results[f"requests.{name}"] = played.result().steps
            if "notes" in case:
                results |= forwarded.describe(f"forwarded.{name}", played.result(), case["notes"])
        return results
