"""Writes the inputs that a new recording adds. A replay reads only frozen files, so the corpus can grow.

It must only grow. If an old case, rule or command changed, the replay would no longer show what old users get.
"""

import json
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import corpus_requests
import corpus_rules
import rules
from commands import PRIVATE_API_KEY
from releases import Json, Release
from results import TODAY
from stage import envoy_config

HERE = Path(__file__).parent


class ChangedInput(Exception):
    def __init__(self, what: str) -> None:
        super().__init__(f"{what} differs from an earlier recording. Restore it, and add yours under a new name.")


def as_json(value: Any) -> str:
    return json.dumps(value, indent=1) + "\n"


def check_rules_are_kept(name: str, old: Json, new: Json) -> None:
    if old | {"rules": []} != new | {"rules": []} or any(rule not in new["rules"] for rule in old["rules"]):
        raise ChangedInput(f"A rule or a field of {name}")


def new_cases(cases: list[Json], frozen: list[Json]) -> Iterator[Json]:
    """Each case with those of its rules for which no release has it."""
    known = {(case["name"], rule): case | {"rules": []} for case in frozen for rule in case["rules"]}
    for case in cases:
        for rule in case["rules"]:
            if known.get((case["name"], rule)) not in (None, case | {"rules": []}):
                raise ChangedInput(f"The case {rule}.{case['name']}")
        if added := [rule for rule in case["rules"] if (case["name"], rule) not in known]:
            yield case | {"rules": added}


def new_commands(lines: list[str], frozen: list[str], changed_files: set[str], version: str) -> Iterator[str]:
    """The new lines, and again the old ones that read a file that this release has changed."""
    known = {line.split()[0]: line.split() for line in frozen}
    for line in lines:
        name = line.split()[0]
        if name not in known:
            yield line
        elif known[name] != line.split():
            raise ChangedInput(f"The command {name}")
        elif changed_files & set(shlex.split(line)):
            yield f"{version}.{line}"


def write_changed(release: Release, files: dict[str, str]) -> None:
    earlier = release.inputs()
    for name, text in files.items():
        if name not in earlier or earlier[name].read_text() != text:
            (release.folder / "inputs" / name).write_text(text)


def write_lines(release: Release, name: str, lines: list[str]) -> None:
    if lines:
        (release.folder / "inputs" / name).write_text("".join(line + "\n" for line in lines))


def freeze_files(release: Release) -> None:
    """Rules, and the files that commands read."""
    earlier = release.inputs()
    files = {it.name: it.read_text() for it in (HERE / "corpus_commands").iterdir() if it.name != "commands.txt"}
    files["defaults.json"] = as_json(corpus_rules.defaults_config())
    files |= {f"{it}.json": as_json(corpus_rules.gateway_config(it)) for it in corpus_rules.GATEWAYS}
    for name, text in files.items():
        if name in earlier and earlier[name].read_text() != text:
            if '"rules"' not in text:
                raise ChangedInput(name)
            check_rules_are_kept(name, json.loads(earlier[name].read_text()), json.loads(text))
    for example in ("filter.json", "observe.json"):
        files[f"example-{example}"] = (HERE.parents[2] / "docs/examples" / example).read_text()
    write_changed(release, files)


def freeze_requests(release: Release, effective_rules: Path) -> None:
    frozen_samples = release.samples()
    samples = {name: corpus_rules.sample(name) for names in corpus_rules.GATEWAYS.values() for name in names}
    if any(samples.get(name) != sample for name, sample in frozen_samples.items()):
        raise ChangedInput("A rule's sample")
    if added := {name: sample for name, sample in samples.items() if name not in frozen_samples}:
        (release.folder / "inputs/samples.json").write_text(as_json(added))
    frozen = [case for it in release.history() for case in it.own_cases()]
    cases = corpus_requests.cases(rules.effective(effective_rules, release.inputs()["defaults.json"]))
    write_lines(release, "requests.jsonl", [json.dumps(it) for it in new_cases(cases, frozen)])


def freeze_envoy_files(release: Release, latchkey: Path) -> None:
    """Only those that a case or a command will use."""
    cases = [case for it in release.history() for case in it.own_cases() if TODAY in case["origins"]]
    gateways = {case["gateway"] for case in cases + release.own_cases()}
    inputs = release.inputs()
    files = {f"{it}.envoy.yaml": envoy_config(latchkey, inputs[f"{it}.json"]) for it in (*gateways, "payments")}
    private = {"LATCHKEY_API_KEYS": f"acme:{PRIVATE_API_KEY}"}
    files["orders.envoy.yaml"] = envoy_config(latchkey, inputs["orders.json"], **private)
    write_changed(release, files)


def freeze_commands(release: Release) -> None:
    lines = [it for it in (HERE / "corpus_commands/commands.txt").read_text().splitlines() if not it.startswith("#")]
    frozen = [line for it in release.history() for line in it.own_lines("commands.txt")]
    changed_files = {it.name for it in release.folder.glob("inputs/*")}
    write_lines(release, "commands.txt", list(new_commands(lines, frozen, changed_files, release.version)))


def freeze(release: Release, latchkey: Path, effective_rules: Path) -> None:
    (release.folder / "inputs").mkdir(parents=True)
    freeze_files(release)
    freeze_requests(release, effective_rules)
    freeze_envoy_files(release, latchkey)
    freeze_commands(release)
