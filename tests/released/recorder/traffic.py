"""Sends the frozen requests through Envoy, and notes what the client got and how often the service ran.

A case has a `name`, a `gateway` and its `rules`. It sends each rule's sample twice. `request` replaces
members of the sample, and `retry` does so for the second request alone. Only the first one gets
`answer` from the service. With `timing`, the service is slow:

* `overlap`, `wait`: the retry comes while the first request runs. With `wait`, the rule lets it wait.
* `never`: the service answers neither request before the gateway gives up.
* `late`: it answers the first request after the gateway has given up.
"""

import contextlib
import http.client
import json
import secrets
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from typing import Any, NamedTuple

from client import PATIENCE_S, Response, send
from comparison import RAN, REPLAYED, UNGUARDED
from results import Results
from service import VISIT_HEADER, Service, Visit
from stage import Programs, Stage, envoy_config

Json = dict[str, Any]

# In a request, this stands for the digits that make its key new.
ID, ID_DIGITS = "$ID", 16

# The gateway whose server does not answer.
WITHOUT_SERVER = "no-server"

CLIENTS = 12

# A busy machine can cause these results. The case then starts again with a new key, and the last try counts.
DISTURBANCES = ("state-unavailable", "upstream-unavailable", "gateway-overloaded", "unstored", "bypassed")
TRIES = 4

# How long a duplicate gets to arrive, or to be refused. A later one gets the same replay as one that waits.
HEAD_START_S = {"wait": 0.5, "overlap": 20}

# How long a late or unstored answer gets to decide its key. Nothing shows that a gateway has ignored the answer.
LATE_ANSWER_S = 15
HELD = 409
IN_PROGRESS = b"idempotency-request-in-progress"


class Call(NamedTuple):
    request: Json
    visit: Visit


def describe(response: Response, visit: Visit) -> str:
    """For example `201 ran`, `201 replayed` or `400 idempotency-key-missing`."""
    words = [str(response.status)]
    with contextlib.suppress(ValueError):
        problem = json.loads(response.body)
        words += [problem[it].rpartition("/")[2] for it in ("type", "code") if it in problem]
    if response.headers.get("idempotent-replayed") == "true":
        words.append(REPLAYED)
    words += response.headers.get_all("idempotency-status", [])
    # A problem's code repeats its type.
    words = list(dict.fromkeys(words))
    return " ".join(words + [RAN if is_guarded else f"{RAN} {UNGUARDED}" for is_guarded in visit.runs])


class Sender:
    """Sends the requests of one operation."""

    def __init__(self, port: int, service: Service) -> None:
        self.port, self.service = port, service
        self.id = str(secrets.randbelow(10**ID_DIGITS)).zfill(ID_DIGITS)

    def send(self, request: Json, visit: Visit) -> Response:
        request = json.loads(json.dumps(request).replace(ID, self.id))
        headers = {"content-type": "application/json", VISIT_HEADER: visit.id}
        headers |= request["credentials"] | request["headers"]
        body = request["body"].encode().ljust(request.get("size", 0))
        path = request["path"] + request.get("suffix", "")
        return send(self.port, request.get("method", "POST"), path, headers, body)

    def overlap(self, first: Call, second: Call, head_start_s: float) -> tuple[Response, Response]:
        with ThreadPoolExecutor() as pool:
            running = pool.submit(self.send, *first)
            running.add_done_callback(lambda _: first.visit.has_arrived.set())
            first.visit.has_arrived.wait(PATIENCE_S)
            duplicate = pool.submit(self.send, *second)
            wait([duplicate], head_start_s)
            first.visit.may_answer.set()
        return running.result(), duplicate.result()

    def retry_while(self, call: Call, is_undecided: Callable[[Response], bool]) -> Response:
        deadline = time.monotonic() + LATE_ANSWER_S
        while is_undecided(retried := self.send(*call)) and time.monotonic() < deadline:
            time.sleep(0.2)
        return retried

    def answer_late(self, first: Call, second: Call) -> tuple[Response, Response]:
        timed_out = self.send(*first)
        first.visit.may_answer.set()
        return timed_out, self.retry_while(second, lambda it: it.status == HELD)

    def one_after_the_other(self, first: Call, second: Call) -> tuple[Response, Response]:
        answered = self.send(*first)
        # The gateway stores an `unstored` outcome after the response, so a quick retry can find the key in progress.
        is_unstored = "unstored" in answered.headers.get_all("idempotency-status", [])
        return answered, self.retry_while(second, lambda it: is_unstored and IN_PROGRESS in it.body)

    def play(self, sample: Json, case: Json) -> list[str]:
        timing = case.get("timing")
        request = sample | case.get("request", {})
        first = Call(request, self.service.expect(case.get("answer", {}), is_slow=timing is not None))
        second = Call(request | case.get("retry", {}), self.service.expect({}, is_slow=timing == "never"))
        try:
            if timing in HEAD_START_S:
                responses = self.overlap(first, second, HEAD_START_S[timing])
            elif timing == "late":
                responses = self.answer_late(first, second)
            else:
                responses = self.one_after_the_other(first, second)
        finally:
            first.visit.may_answer.set()
            second.visit.may_answer.set()
        return [describe(responses[0], first.visit), describe(responses[1], second.visit)]


def is_disturbed(step: str, case: Json) -> bool:
    has_timed_out = step.startswith("504") and case.get("answer", {}).get("status") != 504
    is_planned = case.get("timing") in ("never", "late") and RAN in step.split()
    return (has_timed_out and not is_planned) or any(it in step.replace("_", "-") for it in DISTURBANCES)


def play(port: int, service: Service, sample: Json, case: Json) -> list[str]:
    for _ in range(TRIES - 1):
        with contextlib.suppress(OSError, http.client.HTTPException):
            steps = Sender(port, service).play(sample, case)
            if not any(is_disturbed(it, case) for it in steps):
                return steps
    return Sender(port, service).play(sample, case)


def run_gateway(stage: Stage, inputs: Path, gateway: str, origin: str) -> Results:
    """`origin` says who printed Envoy's file: the `release`, or the program of `today`."""
    if origin == "release":
        config = (inputs / f"{gateway}.envoy.yaml").read_text()
    else:
        config = envoy_config(stage.programs.latchkey, inputs / f"{gateway}.json")
    port = stage.start_gateway(f"{gateway}-{origin}", config, has_server=gateway != WITHOUT_SERVER)
    samples = json.loads((inputs / "samples.json").read_text())
    played = {}
    # Large bodies go one at a time, or they would exceed the gateway's `limits` together.
    with ThreadPoolExecutor(CLIENTS) as many, ThreadPoolExecutor(1) as single:
        for case in read_cases(inputs):
            if case["gateway"] != gateway or origin not in case["origins"]:
                continue
            pool = single if "size" in case.get("request", {}) else many
            for rule in case["rules"]:
                name = f"requests.{origin}.{rule}.{case['name']}"
                played[name] = pool.submit(play, port, stage.service, samples[rule], case)
    return {name: it.result() for name, it in played.items()}


def read_cases(inputs: Path) -> list[Json]:
    return [json.loads(line) for line in (inputs / "requests.jsonl").read_text().splitlines()]


def run(programs: Programs, inputs: Path) -> Results:
    gateways = sorted({(case["gateway"], origin) for case in read_cases(inputs) for origin in case["origins"]})
    with Stage(programs) as stage, ThreadPoolExecutor(len(gateways)) as pool:
        stage.start_server()
        runs = [pool.submit(run_gateway, stage, inputs, *it) for it in gateways]
        return {name: value for it in runs for name, value in it.result().items()}
