"""Writes the inputs of a new recording. A replay reads only these frozen files, so the corpus can change."""

import json
import shutil
from pathlib import Path
from typing import Any

import corpus_requests
import corpus_rules
import rules
from commands import PRIVATE_API_KEY
from releases import Release
from stage import envoy_config

HERE = Path(__file__).parent


def write_json(file: Path, value: Any) -> None:
    file.write_text(json.dumps(value, indent=1) + "\n")


def freeze_rules(inputs: Path) -> None:
    write_json(inputs / "defaults.json", corpus_rules.defaults_config())
    for gateway in corpus_rules.GATEWAYS:
        write_json(inputs / f"{gateway}.json", corpus_rules.gateway_config(gateway))
    for example in ("filter.json", "observe.json"):
        shutil.copy(HERE.parents[2] / "docs/examples" / example, inputs / f"example-{example}")


def freeze_requests(inputs: Path, effective_rules: Path) -> None:
    samples = {name: corpus_rules.sample(name) for names in corpus_rules.GATEWAYS.values() for name in names}
    write_json(inputs / "samples.json", samples)
    cases = corpus_requests.cases(rules.effective(effective_rules, inputs / "defaults.json"))
    (inputs / "requests.jsonl").write_text("".join(json.dumps(case) + "\n" for case in cases))


def freeze_envoy_files(inputs: Path, latchkey: Path) -> None:
    for name in (*corpus_rules.GATEWAYS, "payments"):
        (inputs / f"{name}.envoy.yaml").write_text(envoy_config(latchkey, inputs / f"{name}.json"))
    orders = envoy_config(latchkey, inputs / "orders.json", LATCHKEY_API_KEYS=f"acme:{PRIVATE_API_KEY}")
    (inputs / "orders.envoy.yaml").write_text(orders)


def freeze(release: Release, latchkey: Path, effective_rules: Path) -> None:
    shutil.copytree(HERE / "corpus_commands", release.inputs)
    freeze_rules(release.inputs)
    freeze_requests(release.inputs, effective_rules)
    freeze_envoy_files(release.inputs, latchkey)
