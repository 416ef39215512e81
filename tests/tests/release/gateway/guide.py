"""A reader of docs/kubernetes.md, in the current folder, with `latchkey` on the path."""

import os
import re
import shutil
import subprocess
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[3]


def add_latchkey():
    """What the reader has done before that page."""
    for name in ["envoy.yaml", "rules.json"]:
        shutil.copy(HERE / name, name)
    subprocess.run(["latchkey", "envoy-config", "--into", "envoy.yaml", "--config", "rules.json", "--write"], check=True)


def commands(page, text, without):
    """The page's block of commands that has `text`, apart from the lines that start with `without`."""
    blocks = re.findall(r"```sh\n(.*?)```", (ROOT / "docs" / page).read_text(), re.DOTALL)
    [block] = [block for block in blocks if text in block]
    kept = "\n".join(line for line in block.splitlines() if not line.startswith(without))
    return re.sub(r"latchkey\.latchkey\.svc\.cluster\.local|db\.internal", "127.0.0.1", kept)


def follow(text, without=()):
    script = commands("kubernetes.md", text, without)
    variables = {**os.environ, "CLONE": str(ROOT), "REGISTRY": "127.0.0.1:5000", "PASSWORD": "password"}
    subprocess.run(["bash", "-eu", "-c", script], env=variables, stdin=subprocess.DEVNULL, check=True)
