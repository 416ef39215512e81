"""Runs the frozen commands next to a server with held keys, and notes exit codes and JSON."""

import csv
import io
import json
import re
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from client import send
from releases import Release
from results import Results
from service import VISIT_HEADER, Run
from stage import Programs, Stage

# The key of the client `acme` in `orders.envoy.yaml`. With the manual's public keys, no strict check passes.
PRIVATE_API_KEY = "the-api-key-of-recorded-behaviour"

# The column of a settlement's result that has sentences with times.
PROSE_COLUMN = "latchkey_detail"

# What the service answers to each order.
ORDERS = {7011: 201, 7012: 500, 7013: 500, 7014: 500, 7015: 500, 7016: 500}

# The values of these members are compared. Others can be times, ids or prose, so only their type is.
STABLE = {
    "action", "attempt", "attempts", "cause", "client", "errors", "kind", "method", "namespace", "on_ambiguous",
    "outcome", "result", "role", "rule", "severity", "state", "status", "total",
}


def kind(value: Any) -> str:
    kinds = {dict: "object", list: "array", str: "string", bool: "boolean", type(None): "null"}
    return f"({kinds.get(type(value), 'number')})"


def leaves(name: str, value: Any) -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict):
        for member, inner in value.items():
            yield from leaves(f"{name}.{member}", inner)
    elif isinstance(value, list):
        yield name, kind(value)
        for item in value:
            # A finding goes by its id, so that a new finding is no difference.
            yield from leaves(f"{name}[{item['id'] if name.endswith('.findings') else ''}]", item)
    else:
        yield name, value if isinstance(value, bool) or name.rpartition(".")[2] in STABLE else kind(value)


def normalise(name: str, printed: bytes, compared: str) -> Results:
    try:
        document = json.loads(printed)
    except ValueError:
        return {}
    if compared == "members" and isinstance(document, dict):
        # A figure is null until the server has counted something.
        return {f"{name}.{member}": "(present)" for member in document}
    if compared == "members":
        return {name: kind(document)}
    # The items of an array share their names, and their order does not count.
    found: dict[str, set[Any]] = {}
    for leaf, value in leaves(name, document):
        found.setdefault(leaf, set()).add(value)
    return {leaf: values.pop() if len(values) == 1 else sorted(values, key=str) for leaf, values in found.items()}


def cells(name: str, table: bytes) -> Results:
    """One result for each line of a CSV file, and their number, so that a further line is a difference."""
    lines = list(csv.reader(io.StringIO(table.decode("utf-8-sig"))))
    found: Results = {f"{name}.lines": len(lines)}
    for number, line in enumerate(lines, 1):
        if number > 1 and PROSE_COLUMN in lines[0] and line[at := lines[0].index(PROSE_COLUMN)]:
            line[at] = "(prose)"
        found[f"{name}.line-{number}"] = line
    return found


def resource_kinds(name: str, manifests: str) -> Results:
    """One result for each kind of Kubernetes resource. A deployment that prunes deletes a kind that goes missing."""
    return {f"{name}.kind.{kind}": "(present)" for kind in re.findall(r"^kind: (\w+)", manifests, re.MULTILINE)}


def probes(stage: Stage) -> Results:
    paths = ("/readyz", "/readyz?exclude=full", "/healthz")
    return {f"commands.get.state{path}": send(stage.state_port, "GET", path, {}).status for path in paths}


class Terminal:
    """An operator with a token, next to a server and a gateway."""

    def __init__(self, stage: Stage, envoy_file: Path) -> None:
        self.stage = stage
        stage.start_server("--data-dir", "data")
        self.token = stage.latchkey("token create --name anna --role operator --data-dir data").stdout.decode().strip()
        stage.wait_for("server", lambda: self.latchkey("me").returncode == 0)
        self.gateway_port = stage.start_gateway("gateway", envoy_file.read_text())
        self.no_server = f"http://127.0.0.1:{stage.reserve_port()}"

    def latchkey(self, arguments: str) -> subprocess.CompletedProcess[bytes]:
        return self.stage.latchkey(arguments, LATCHKEY_ADMIN_TOKEN=self.token)

    def order(self, path: str, key: str, status: int, body: str = "{}") -> Run:
        """Sends a request, to which the service answers `status`."""
        visit = self.stage.service.expect({"status": status})
        headers = {"x-api-key": PRIVATE_API_KEY, "idempotency-key": key, VISIT_HEADER: visit.id}
        response = send(self.gateway_port, "POST", path, headers | {"content-type": "application/json"}, body.encode())
        if response.status != status or not visit.runs:
            raise RuntimeError(f"{key} got {response.status} instead of {status}: {response.body!r}")
        return visit.runs[0]

    def download(self, file: str) -> bytes:
        """The result of the settlement with this file, as the API and the dashboard return it."""
        headers = {"authorization": f"Bearer {self.token}"}
        listed = json.loads(send(self.stage.admin_port, "GET", "/api/v1/settlements", headers).body)
        for settlement in listed["settlements"]:
            if settlement["name"] == file:
                path = f"/api/v1/settlements/{settlement['id']}/result"
                return send(self.stage.admin_port, "GET", path, headers).body
        return b""

    def follow(self, line: str) -> Results:
        """Does what a line of `commands.txt` says, exactly as it was recorded."""
        name, compared, arguments = line.split(maxsplit=2)
        name, words = f"commands.{name}", shlex.split(arguments)
        if compared == "order":
            path, key, status, body = words
            # These keys are fixed, so the whole derived key counts. Services remove duplicates by it.
            headers = dict(self.order(path, key, int(status), body).headers)
            return {f"{name}.derived-key": headers.get("idempotency-key")}
        if compared == "download":
            return cells(name, self.download(arguments))
        done = self.latchkey(arguments.replace("$NO_SERVER", self.no_server))
        results: Results = {f"{name}.exit": done.returncode}
        if compared == "kinds":
            results |= resource_kinds(name, done.stdout.decode())
        elif compared != "exit":
            results |= normalise(f"{name}.json", done.stdout, compared)
        if "--output" in words and (file := self.stage.folder / words[words.index("--output") + 1]).exists():
            results |= cells(f"{name}.output", file.read_bytes())
        return results


def run(programs: Programs, release: Release) -> Results:
    with Stage(programs) as stage:
        terminal = Terminal(stage, release.inputs / "orders.envoy.yaml")
        for order, status in ORDERS.items():
            terminal.order("/payments", f"order-{order}", status)
        results = probes(stage)
        for file in release.inputs.iterdir():
            shutil.copy(file, stage.folder)
        for line in release.lines("commands.txt"):
            results |= terminal.follow(line)
        return results
