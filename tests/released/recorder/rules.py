"""Each profile and source with its defaults filled in."""

import json
import subprocess
from pathlib import Path
from typing import Any

from results import Results, flatten


def effective(program: Path, inputs: Path) -> Any:
    """`program` is `tests/src/bin/effective-rules.rs`."""
    return json.loads(subprocess.check_output([program, inputs / "defaults.json"]))


def run(program: Path, inputs: Path) -> Results:
    return flatten("rules", effective(program, inputs))
