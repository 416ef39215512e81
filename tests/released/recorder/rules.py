"""Each profile and source with its defaults filled in."""

import json
import subprocess
from pathlib import Path
from typing import Any

from releases import Release
from results import Results, flatten


def effective(program: Path, config: Path) -> Any:
    """`program` is `tests/src/bin/effective-rules.rs`."""
    return json.loads(subprocess.check_output([program, config]))


def run(program: Path, release: Release) -> Results:
    return flatten("rules", effective(program, release.inputs / "defaults.json"))
