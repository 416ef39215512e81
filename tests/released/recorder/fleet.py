"""Runs the last release next to today's version on one store.

Every pairing of filters, servers and command lines must have the result that the release has alone.
"""

import itertools
import json
import secrets
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import comparison
import stores
from client import Response, send
from filling import VARIABLES
from fleet_cases import ANSWER, CASES, DECISIONS, LISTS, RULES, Case, Request
from results import Results
from service import QUESTIONS_PATH, VISIT_HEADER, Visit
from stage import Programs, Stage, environment, envoy_config
from stores import Store, StorePrograms
from traffic import describe

OLD, NEW = "old", "new"
PAIRS = list(itertools.product((OLD, NEW), repeat=2))
CLIENTS = 4

RULE_CHANGED = "503 idempotency-rule-changed"

# A result's name, its subject, which all pairings share, and its value.
Observation = tuple[str, str, Any]


class Fleet:
    """A server of each version, and a gateway for each pair of a filter and a server."""

    def __init__(self, stages: dict[str, Stage], store: Store) -> None:
        self.stages, self.service = stages, stages[OLD].service
        stages[NEW].service = self.service
        store.start()
        created = stages[OLD].latchkey(f"token create --name anna --role operator --store '{store.url}'")
        self.token = created.stdout.decode().strip()
        questions = f"ask=http://127.0.0.1:{self.service.server_port}{QUESTIONS_PATH}"
        for stage in stages.values():
            stage.start_server("--store", store.url, "--ask", questions)
        rules = stages[OLD].folder / "rules.json"
        rules.write_text(json.dumps(RULES))
        self.gateways = {}
        for version, server in PAIRS:
            programs = stages[version].programs
            config = envoy_config(programs.latchkey, rules, "--filter", str(programs.filter))
            self.gateways[version, server] = stages[server].start_gateway(f"{version}-filter", config)

    def send(
        self, port: int, request: Request, case_id: str, status: int = 201, answer: str = ANSWER,
    ) -> tuple[Response, Visit]:
        path, body, key, signature, login = (part.replace("$ID", case_id) for part in request)
        visit = self.service.expect({"status": status, "body": answer})
        headers = {"content-type": "application/json", "x-api-key": "acme-demo-key", VISIT_HEADER: visit.id}
        headers |= {"idempotency-key": key, "stripe-signature": signature}
        if login:
            headers |= {"authorization": f"Bearer {login}", "cookie": f"session={login}", "cart-token": login}
        return send(port, "POST", path, headers, body.encode()), visit

    def retry(self, port: int, case: Case, case_id: str, first: Visit) -> str:
        """Says what the client got, and whether the service ran again."""
        response, visit = self.send(port, case.request._replace(**case.changes or {}), case_id)
        words = [describe(response, visit), *(name for name in response.headers if name.startswith("x-latchkey-"))]
        if "idempotent-replayed" in response.headers:
            words.append("whole" if response.body.decode() == case.answer else f"body={response.body.decode()}")
        if visit.runs:
            words.append("same-key" if upstream_key(visit) == upstream_key(first) else "new-key")
        return " ".join(words)

    def latchkey(self, version: str, server: str, arguments: str) -> subprocess.CompletedProcess[bytes]:
        address = f"http://127.0.0.1:{self.stages[server].admin_port}"
        return self.stages[version].latchkey(arguments, LATCHKEY_SERVER=address, LATCHKEY_ADMIN_TOKEN=self.token)

    def play(self, name: str, first: tuple[str, str], second: tuple[str, str]) -> Observation:
        case, case_id = CASES[name], secrets.token_hex(8)
        response, visit = self.send(self.gateways[first], case.request, case_id, case.status, case.answer)
        steps = [describe(response, visit), self.retry(self.gateways[second], case, case_id, visit)]
        return f"requests.{name}.{first[0]}-then-{second[0]}-filter", name, steps

    def decide(self, name: str, version: str, server: str) -> Observation:
        (case, arguments), case_id = DECISIONS[name], f"order-{secrets.token_hex(8)}"
        _, visit = self.send(self.gateways[server, server], case.request, case_id, case.status)
        # The search index is written once a second.
        show = f"keys show {case_id}"
        self.stages[server].wait_for("server", lambda: self.latchkey(server, server, show).returncode == 0, show)
        arguments = arguments.replace("$ID", case_id).replace("$UPSTREAM", upstream_key(visit))
        code = self.latchkey(version, server, arguments).returncode
        retried = self.retry(self.gateways[version, version], case, case_id, visit)
        return f"commands.{name}.{version}-at-{server}-server", name, [code, retried]

    def retry_after_a_question(self, server: str) -> None:
        """Leaves an entry in `duplicates --after-release`."""
        port, request, case_id = self.gateways[server, server], Request("/ask"), secrets.token_hex(8)
        self.send(port, request, case_id, 500)
        self.stages[server].wait_for("server", lambda: bool(self.send(port, request, case_id)[1].runs), "does not ask")

    def capture_is_an_alarm(self, server: str) -> Observation:
        def pay(second_path: str) -> str:
            order = secrets.token_hex(8)
            for request in (Request("/steps"), Request(second_path, key="other-$ID")):
                self.send(self.gateways[server, server], request, order)
            return order

        def is_listed(order: str) -> bool:
            return order.encode() in self.latchkey(server, server, "duplicates --json").stdout

        healthy = pay("/steps/1/capture")
        # The server judges the orders of one second side by side. Only a duplicate of a later second shows that it is done.
        for _ in range(2):
            self.stages[server].wait_for("server", partial(is_listed, pay("/steps")), "lists no duplicate")
        return f"alarms.capture.{server}-server", "capture", is_listed(healthy)

    def print_envoy_file(self, version: str) -> Observation:
        """Both versions run `latchkey envoy-config > envoy.yaml` in one folder."""
        programs, folder = self.stages[version].programs, self.stages[OLD].folder
        with (folder / "envoy.yaml").open("w") as file:
            command = [str(programs.latchkey), "envoy-config"]
            done = subprocess.run(command, stdout=file, stderr=subprocess.DEVNULL, env=environment(), check=False)
        printed = (folder / "envoy.yaml").read_text()
        loaded = [file.read_bytes() for file in folder.glob("*.wasm") if f'"{file.name}"' in printed]
        has_own_filter = loaded == [programs.filter.read_bytes()]
        return f"commands.envoy-config.{version}", "envoy-config", [done.returncode, has_own_filter]

    def observe(self) -> Iterator[Observation]:
        """The first observation of each subject is that of the release alone."""
        with ThreadPoolExecutor(CLIENTS) as pool:
            yield from pool.map(lambda it: self.play(*it), itertools.product(CASES, PAIRS, PAIRS))
            yield from pool.map(lambda it: self.decide(it[0], *it[1]), itertools.product(DECISIONS, PAIRS))
        for version in (OLD, NEW):
            self.retry_after_a_question(version)
            yield self.capture_is_an_alarm(version)
            yield self.print_envoy_file(version)
        for arguments, (version, server) in itertools.product(LISTS, PAIRS):
            done = self.latchkey(version, server, arguments)
            yield f"commands.{arguments}.{version}-at-{server}-server", arguments, [done.returncode, bool(done.stdout)]


def upstream_key(visit: Visit) -> str:
    return dict(visit.runs[0].headers).get("idempotency-key", "")


def is_refused_by_old_filter(name: str, value: Any) -> bool:
    """An old filter cannot compute a new filter's fingerprint. It may then refuse the retry, but never run it."""
    retries_new_key = name.endswith((f".{NEW}-then-{OLD}-filter", f".{OLD}-at-{NEW}-server"))
    return retries_new_key and isinstance(value, list) and str(value[-1]).startswith(RULE_CHANGED)


def compare(observations: list[Observation], exceptions: dict[str, comparison.Excuse]) -> list[str]:
    alone: Results = {}
    expected: Results = {}
    found: Results = {}
    report = []
    for name, subject, value in observations:
        if is_refused_by_old_filter(name, value):
            continue
        expected[name] = alone.setdefault(subject, value)
        # The requests of two filters have one name for all pairs of servers.
        if found.get(name, expected[name]) == expected[name]:
            found[name] = value
        elif value not in (expected[name], found[name]):
            report.append(f"{name} depends on the servers: {found[name]} or {value}")
    return report + comparison.compare(expected, found, exceptions)


def judge(old: Programs, new: Programs, servers: StorePrograms, exceptions_file: Path) -> list[str]:
    """Returns the lines of a report, or none if all is well."""
    exceptions, report = comparison.read_exceptions(exceptions_file.read_text() if exceptions_file.exists() else "")
    for kind in stores.KINDS:
        with Stage(old, **VARIABLES) as old_stage, Stage(new, **VARIABLES) as new_stage:
            fleet = Fleet({OLD: old_stage, NEW: new_stage}, kind(old_stage, servers, []))
            observations = list(fleet.observe())
        print(f"{kind.__name__}: {len(observations)} results, {len(exceptions)} exceptions", flush=True)
        if differences := compare(observations, exceptions):
            report += [f"On {kind.__name__}, for {exceptions_file}:", *differences]
    return report
