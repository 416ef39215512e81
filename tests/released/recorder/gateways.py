"""Plays each frozen case through the Envoy files that its `origins` name.

* `release`: through the file that the release has printed.
* `today`: through what `envoy-config` prints now.
* `upgrade`: the first request goes through the release's file, and the retry through today's.

Files that differ only in comments share one Envoy, and a case is played once for both.
"""

from concurrent.futures import Future, ThreadPoolExecutor

import forwarded
import traffic
from releases import Release
from results import Results
from stage import Programs, Stage, envoy_config
from traffic import WITHOUT_SERVER, Played, Ports

CLIENTS = 24

# For each origin, whose Envoy files a request and its retry pass.
FILES = {"release": ("release", "release"), "today": ("today", "today"), "upgrade": ("release", "today")}


def without_comments(envoy_file: str) -> str:
    return "".join(line for line in envoy_file.splitlines(keepends=True) if not line.lstrip().startswith("#"))


def start(stage: Stage, release: Release) -> dict[tuple[str, str], int]:
    """Returns the port for each gateway and file that a case needs."""
    wanted = {(case["gateway"], file) for case in release.cases() for origin in case["origins"] for file in FILES[origin]}
    by_text: dict[str, Future[int]] = {}
    ports = {}
    with ThreadPoolExecutor(len(wanted)) as pool:
        for gateway, file in sorted(wanted):
            if file == "today":
                text = without_comments(envoy_config(stage.programs.latchkey, release.inputs / f"{gateway}.json"))
            else:
                text = without_comments((release.inputs / f"{gateway}.envoy.yaml").read_text())
            if text not in by_text:
                by_text[text] = pool.submit(stage.start_gateway, f"{gateway}-{file}", text, gateway != WITHOUT_SERVER)
            ports[gateway, file] = by_text[text]
    return {name: port.result() for name, port in ports.items()}


def run(programs: Programs, release: Release) -> Results:
    samples = release.samples()
    planned = [(case, rule, origin) for case in release.cases() for rule in case["rules"] for origin in case["origins"]]
    # Large bodies go one at a time, or they would exceed the gateway's `limits` together.
    with Stage(programs) as stage, ThreadPoolExecutor(CLIENTS) as many, ThreadPoolExecutor(1) as single:
        stage.start_server("--data-dir", "data")
        port_of = start(stage, release)
        running: dict[tuple[Ports, str, str], Future[Played]] = {}
        named = {}
        for case, rule, origin in planned:
            ports = Ports(*(port_of[case["gateway"], file] for file in FILES[origin]))
            same = (ports, rule, case["name"])
            if same not in running:
                pool = single if "size" in case.get("request", {}) else many
                running[same] = pool.submit(traffic.play, ports, stage.service, samples[rule], case)
            named[f"{origin}.{rule}.{case['name']}"] = (case, running[same])
        results: Results = {}
        for name, (case, played) in named.items():
            results[f"requests.{name}"] = played.result().steps
            if "notes" in case:
                results |= forwarded.describe(f"forwarded.{name}", played.result(), case["notes"])
        return results
