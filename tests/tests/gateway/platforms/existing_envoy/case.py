"""Reads a case: an Envoy configuration, whose first comments say what to do with it.

A JSON file has these comments in a `.txt` file next to it.

    into: FLAGS            what follows `latchkey envoy-config --into FILE`
    rules: JSON            the content of `rules.json`, for `--config`
    expect: accepted       or `refused WORD`, where the reason must contain WORD
    written out: *ALIAS    an alias that cannot stay, because only its anchor changes

Each other line is a request, as a path or URL with options of curl:

    pay:                   a payment. With Latchkey, the client sends it twice
    pay at random:         many payments, because Envoy chooses their cluster at random
    fail:                  a payment that gets 502, and that plain Envoy retries
    outlast:               a payment that takes longer than plain Envoy waits
    pass:                  a request that no rule guards
    forge:                 a stranger's payment in a client's name. Latchkey must not know the client
    preflight:             a browser asks whether it may send a payment with a key

Requests have Alice's token, unless they set `authorization`. These headers are for the test:

    x-status               what the service returns
    x-expect               the status that the client gets, if Envoy answers by itself
    x-copies               how many requests the services get without Latchkey, if more than one

Listeners have the ports 10000 to 10002, services 8081 to 8083, and the service for `ext_authz` has 8090.
The test replaces them with free ports.
"""

import argparse
import json
import re
import shlex
from dataclasses import dataclass
from pathlib import Path

FOLDER = Path(__file__).parent / "cases"
KINDS = ["pay", "pay at random", "fail", "outlast", "pass", "forge", "preflight"]

# With two equal weights, all of them reach the same cluster in one of eight million runs.
RANDOM_PAYMENTS = 24


@dataclass
class Request:
    kind: str
    line: str

    def header(self, name):
        found = re.search(rf'-H "{name}: ?([^"]*)"', self.line)
        return found and found[1]

    @property
    def is_guarded(self):
        return self.kind not in ("pass", "preflight")


class Case:
    def __init__(self, file):
        self.file = file
        self.name = str(file.relative_to(FOLDER).with_suffix(""))
        comments = file.with_suffix(".txt") if file.suffix == ".json" else file
        lines = re.findall(r"^# ([a-z ]+): (.*)$", comments.read_text(), re.MULTILINE)
        settings = {name: value for name, value in lines if name not in KINDS}
        assert set(settings) <= {"into", "rules", "expect", "written out"}, f"unknown line in {file}: {settings}"
        self.flags = shlex.split(settings["into"])
        self.rules = settings.get("rules") or rules_of(self.flags)
        result, _, self.cause = settings["expect"].partition(" ")
        self.is_accepted = {"accepted": True, "refused": False}[result]
        self.written_out = settings.get("written out")
        self.forgeries = [Request(kind, line) for kind, line in lines if kind == "forge"]
        self.requests = []
        for kind, line in lines:
            if kind in KINDS and kind != "forge":
                self.requests += [Request(kind, line)] * (RANDOM_PAYMENTS if kind == "pay at random" else 1)


def rules_of(flags):
    """The same rule as a file, for `latchkey check`."""
    parser = argparse.ArgumentParser()
    parser.add_argument("--path", action="append")
    parser.add_argument("--client-jwt-claim")
    parser.add_argument("--client-header")
    given, _ = parser.parse_known_args(flags)
    client = {"header": given.client_header} if given.client_header else {"jwt_claim": given.client_jwt_claim}
    return json.dumps({"rules": [{"paths": given.path, "client": client}]})


def all_cases():
    return [Case(file) for file in sorted(FOLDER.glob("*/*")) if file.suffix in (".yaml", ".json")]
