"""Plays one case through Envoy, and notes what the client got and how often the service ran.

A case has a `name`, a `gateway` and its `rules`. It sends each rule's sample twice. `request` replaces
members of the sample, and `retry` does so for the second request alone. Only the first one gets
`answer` from the service. `forwarded.py` explains `notes`, and `gateways.py` explains `origins`.
With `timing`, the service is slow:

* `overlap`, `wait`: the retry comes while the first request runs. With `wait`, the rule lets it wait.
* `never`: the service answers neither request before the gateway gives up.
* `late`: it answers the first request after the gateway has given up.
* `after-retry`: it ends the first request after the gateway has given up, and the retry has its response.
"""

import contextlib
import http.client
import json
import secrets
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from typing import Any, NamedTuple

from client import PATIENCE_S, Response, send
from dangers import COMMITTED, RAN, REPLAYED, ROLLED_BACK, UNGUARDED
from service import VISIT_HEADER, Run, Service, Visit

Json = dict[str, Any]

# In a request, this stands for the digits that make its key new.
ID, ID_DIGITS = "$ID", 16
# The first of these digits, which are too few for a secret.
SHORT_ID, SHORT_ID_DIGITS = "$SHORT_ID", 8

# A busy machine can cause these results. The case then starts again with a new key, and the last try counts.
DISTURBANCES = ("upstream-unavailable", "gateway-overloaded", "unstored")
TRIES = 4

# These count as disturbances too, except for the gateway whose server does not answer.
SERVER_IS_AWAY = ("state-unavailable", "bypassed")
WITHOUT_SERVER = "no-server"

# How long a duplicate gets to arrive, or to be refused. A later one gets the same replay as one that waits.
HEAD_START_S = {"wait": 0.5, "overlap": 20}

# How long a late or unstored answer gets to decide its key. Nothing shows that a gateway has ignored the answer.
LATE_ANSWER_S = 15
HELD = 409
IN_PROGRESS = b"idempotency-request-in-progress"


class Ports(NamedTuple):
    """The gateways of the first request and of its retry."""

    first: int
    retry: int


class Call(NamedTuple):
    port: int
    request: Json
    visit: Visit


class Played(NamedTuple):
    # What the request and its retry got.
    steps: list[str]
    runs: list[Run]
    # The digits that stood for `ID`.
    id: str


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
    words += [RAN if run.is_guarded() else f"{RAN} {UNGUARDED}" for run in visit.runs]
    if visit.has_committed is not None:
        words.append(COMMITTED if visit.has_committed else ROLLED_BACK)
    return " ".join(words)


class Sender:
    """Sends the requests of one operation."""

    def __init__(self, ports: Ports, service: Service) -> None:
        self.ports, self.service = ports, service
        self.id = str(secrets.randbelow(10**ID_DIGITS)).zfill(ID_DIGITS)

    def send(self, port: int, request: Json, visit: Visit) -> Response:
        request = json.loads(json.dumps(request).replace(ID, self.id).replace(SHORT_ID, self.id[:SHORT_ID_DIGITS]))
        headers = {"content-type": "application/json", VISIT_HEADER: visit.id}
        headers |= request["credentials"] | request["headers"] | request.get("more_headers", {})
        body = request["body"].encode().ljust(request.get("size", 0))
        path = request.get("prefix", "") + request["path"] + request.get("suffix", "")
        return send(port, request.get("method", "POST"), path, headers, body)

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

    def end_after_retry(self, first: Call, second: Call) -> tuple[Response, Response]:
        timed_out = self.send(*first)
        # The gateway has one worker. So if it hangs up at its timeout, it has done so before it answers the retry.
        retried = self.send(*second)
        first.visit.may_answer.set()
        if first.visit.runs:
            first.visit.has_ended.wait(PATIENCE_S)
        return timed_out, retried

    def one_after_the_other(self, first: Call, second: Call) -> tuple[Response, Response]:
        answered = self.send(*first)
        # The gateway stores an `unstored` outcome after the response, so a quick retry can find the key in progress.
        is_unstored = "unstored" in answered.headers.get_all("idempotency-status", [])
        return answered, self.retry_while(second, lambda it: is_unstored and IN_PROGRESS in it.body)

    def play(self, sample: Json, case: Json) -> Played:
        timing, answer = case.get("timing"), case.get("answer", {})
        request = sample | case.get("request", {})
        first = Call(self.ports.first, request, self.service.expect(answer, is_slow=timing is not None))
        second_visit = self.service.expect({"rolls_back": answer.get("rolls_back")}, is_slow=timing == "never")
        second = Call(self.ports.retry, request | case.get("retry", {}), second_visit)
        try:
            if timing in HEAD_START_S:
                responses = self.overlap(first, second, HEAD_START_S[timing])
            elif timing == "late":
                responses = self.answer_late(first, second)
            elif timing == "after-retry":
                responses = self.end_after_retry(first, second)
            else:
                responses = self.one_after_the_other(first, second)
        finally:
            first.visit.may_answer.set()
            second.visit.may_answer.set()
        steps = [describe(responses[0], first.visit), describe(responses[1], second.visit)]
        return Played(steps, first.visit.runs + second.visit.runs, self.id)


def is_disturbed(step: str, is_retry: bool, case: Json) -> bool:
    has_timed_out = step.startswith("504") and case.get("answer", {}).get("status") != 504
    slow_timings = ("never", "late") if is_retry else ("never", "late", "after-retry")
    is_planned = case.get("timing") in slow_timings and RAN in step.split()
    disturbances = DISTURBANCES if case["gateway"] == WITHOUT_SERVER else DISTURBANCES + SERVER_IS_AWAY
    return (has_timed_out and not is_planned) or any(it in step.replace("_", "-") for it in disturbances)


def play(ports: Ports, service: Service, sample: Json, case: Json) -> Played:
    for _ in range(TRIES - 1):
        with contextlib.suppress(OSError, http.client.HTTPException):
            played = Sender(ports, service).play(sample, case)
            first, retry = played.steps
            if not is_disturbed(first, False, case) and not is_disturbed(retry, True, case):
                return played
    return Sender(ports, service).play(sample, case)
