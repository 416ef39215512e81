"""A reader of docs/kubernetes.md, in the current folder, with `latchkey` on the path."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[3] / "pages"))

from snippets import snippet, snippets

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[3]
BLOCKS = {
    "kubernetes.md": [
        snippet("docs/kubernetes.md", "1. Create the Secret", "sh"),
        *snippets("docs/kubernetes.md", "4. Connect your gateways", "sh"),
    ],
    "changes.md": [snippet("docs/changes.md", "On Kubernetes", "sh")],
}


def add_latchkey():
    """What the reader has done before that page."""
    for name in ["envoy.yaml", "rules.json"]:
        shutil.copy(HERE / name, name)
    subprocess.run(["latchkey", "envoy-config", "--into", "envoy.yaml", "--config", "rules.json", "--write"], check=True)


def commands(page, text, without):
    """The page's block of commands that has `text`, apart from the lines that start with `without`."""
    [block] = [block for block in BLOCKS[page] if text in block]
    kept = "\n".join(line for line in block.splitlines() if not line.startswith(without))
    return re.sub(r"latchkey\.latchkey\.svc\.cluster\.local|db\.internal", "127.0.0.1", kept)


def follow(text, without=()):
    script = commands("kubernetes.md", text, without)
    variables = {**os.environ, "CLONE": str(ROOT), "REGISTRY": "127.0.0.1:5000", "PASSWORD": "password"}
    subprocess.run(["bash", "-eu", "-c", script], env=variables, stdin=subprocess.DEVNULL, check=True)
