"""Runs the frozen commands next to a server with held keys, and notes exit codes and JSON."""

import json
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from client import PATIENCE_S, send
from results import Results
from service import VISIT_HEADER
from stage import Programs, Stage, environment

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


def place_orders(stage: Stage) -> None:
    port = stage.start_gateway("gateway", (stage.folder / "payments.envoy.yaml").read_text())
    for order, status in ORDERS.items():
        visit = stage.service.expect({"status": status})
        headers = {"x-api-key": "acme-demo-key", "idempotency-key": f"order-{order}", VISIT_HEADER: visit.id}
        response = send(port, "POST", "/payments", headers, b"{}")
        if response.status != status:
            raise RuntimeError(f"the order {order} got {response.status} instead of {status}: {response.body!r}")


def probes(stage: Stage) -> Results:
    paths = ("/readyz", "/readyz?exclude=full", "/healthz")
    return {f"commands.get.state{path}": send(stage.state_port, "GET", path, {}).status for path in paths}


def run(programs: Programs, inputs: Path) -> Results:
    with Stage(programs) as stage:
        shutil.copytree(inputs, stage.folder, dirs_exist_ok=True)

        def latchkey(arguments: str, **variables: str) -> subprocess.CompletedProcess[bytes]:
            return subprocess.run(
                [programs.latchkey, *shlex.split(arguments)], env=environment(**variables), cwd=stage.folder,
                stdin=subprocess.DEVNULL, capture_output=True, timeout=PATIENCE_S, check=False,
            )

        stage.start_server()
        token = latchkey("token create --name anna --role operator --data-dir data").stdout.decode().strip()
        variables = {"LATCHKEY_SERVER": f"http://127.0.0.1:{stage.admin_port}", "LATCHKEY_ADMIN_TOKEN": token}
        stage.wait_for("server", lambda: latchkey("me", **variables).returncode == 0)
        place_orders(stage)
        results = probes(stage)
        no_server = f"http://127.0.0.1:{stage.reserve_port()}"
        for line in (inputs / "commands.txt").read_text().splitlines():
            if line.startswith("#"):
                continue
            name, compared, arguments = line.split(maxsplit=2)
            done = latchkey(arguments.replace("$NO_SERVER", no_server), **variables)
            results[f"commands.{name}.exit"] = done.returncode
            if compared != "exit":
                results |= normalise(f"commands.{name}.json", done.stdout, compared)
            if name == "settle" and done.returncode == 1:
                # The file has no times. Add what the refusal asks for, so that later commands meet the same keys.
                latchkey(arguments.replace("--output result.csv", "--exported-at now"), **variables)
        return results
