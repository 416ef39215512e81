"""Writes the inputs of a new recording. A replay reads only these files, so the corpus can grow."""

import json
import shutil
from pathlib import Path
from typing import Any

import corpus_requests
import corpus_rules
import rules
from stage import envoy_config

HERE = Path(__file__).parent


def write_json(file: Path, value: Any) -> None:
    file.write_text(json.dumps(value, indent=1) + "\n")


def freeze(inputs: Path, latchkey: Path, effective_rules: Path) -> None:
    shutil.copytree(HERE / "corpus_commands", inputs)
    for example in ("filter.json", "observe.json"):
        shutil.copy(HERE.parents[2] / "docs/examples" / example, inputs / f"example-{example}")
    write_json(inputs / "defaults.json", corpus_rules.defaults_config())
    for gateway in corpus_rules.GATEWAYS:
        write_json(inputs / f"{gateway}.json", corpus_rules.gateway_config(gateway))
    for gateway in (*corpus_rules.GATEWAYS, "payments"):
        (inputs / f"{gateway}.envoy.yaml").write_text(envoy_config(latchkey, inputs / f"{gateway}.json"))
    samples = {name: corpus_rules.sample(name) for names in corpus_rules.GATEWAYS.values() for name in names}
    write_json(inputs / "samples.json", samples)
    cases = corpus_requests.cases(rules.effective(effective_rules, inputs))
    (inputs / "requests.jsonl").write_text("".join(json.dumps(it) + "\n" for it in cases))
