"""Leaves orders of every standing in a store, and what observe mode stores of keys and orders.

`tests/tests/administration/released/orders.rs` knows their names, and sends their requests again.
"""

import json
from collections.abc import Callable
from typing import Any

from client import Response, send
from releases import Json
from service import VISIT_HEADER, Service, Visit

ORDERS_PATH, KEYS_PATH = "/checkout", "/direct"

# What the service answers to the first card of each order.
FIRST_ANSWERS: dict[str, Json] = {
    "paid": {"status": 201},
    "pending": {"status": 202},
    "declined": {"status": 402},
    "said-declined": {"status": 200, "headers": {"idempotency-outcome": "declined"}},
    "paid-by-second-card": {"status": 402},
    "waiting": {"status": 429},
    "unfinished": {"status": 500, "headers": {"idempotency-outcome": "retryable"}},
    "held": {"status": 500},
    "conflict": {"status": 409},
    "redirected": {"status": 302, "headers": {"location": "/login"}},
    "released": {"status": 500},
    "resolved": {"status": 500},
    "reopened": {"status": 202},
    "paid-after-reopening": {"status": 202},
}

# The service's status for each card, under rules that only observe.
OBSERVED_ORDERS = {
    "observed-paid": [201],
    "observed-pending": [202],
    "observed-declined": [402],
    "observed-unknown": [500],
    "observed-paid-twice": [201, 201],
}
OBSERVED_KEYS = {"observed-key-paid": [201], "observed-key-declined": [402], "observed-key-unknown": [500]}


class Shopper:
    """Pays as the client `globex`, so that the report of `acme` counts none of these requests."""

    def __init__(self, service: Service, key_prefix: str) -> None:
        self.service, self.key_prefix = service, key_prefix

    def order(self, name: str) -> str:
        return f"{self.key_prefix}-order-{name}"

    def post(self, port: int, name: str, visit: Visit, card: int = 1, path: str = ORDERS_PATH) -> Response:
        """Each card has a key of its own."""
        headers = {"host": "api.example", "content-type": "application/json", "x-api-key": "globex-demo-key"}
        headers |= {"idempotency-key": f"{self.order(name)}-card-{card}", VISIT_HEADER: visit.id}
        return send(port, "POST", path, headers, json.dumps({"order": self.order(name), "card": card}).encode())

    def pay(self, port: int, name: str, answer: Json, card: int = 1, path: str = ORDERS_PATH) -> str:
        """Returns the key that the service got."""
        visit = self.service.expect(answer)
        response = self.post(port, name, visit, card, path)
        if response.status != answer["status"] or len(visit.runs) != 1 or "idempotency-status" in response.headers:
            raise RuntimeError(f"{name} got {response.status}:\n{response.headers}{response.body!r}")
        return dict(visit.runs[0].headers)["idempotency-key"]

    def leave_orders(self, port: int, decide: Callable[[str], Any]) -> None:
        """`decide` runs a subcommand of `latchkey keys`."""
        upstream_keys = {name: self.pay(port, name, answer) for name, answer in FIRST_ANSWERS.items()}
        decide(f"release {self.order('released')}")
        decide(f"resolve {self.order('resolved')} --status 201")
        for name in ("reopened", "paid-after-reopening"):
            decide(f"reopen {upstream_keys[name]} --order {self.order(name)}")
        for name in ("paid-by-second-card", "paid-after-reopening"):
            self.pay(port, name, {"status": 201}, card=2)

    def leave_observed(self, port: int) -> int:
        """Returns the number of requests."""
        requests = 0
        for path, histories in ((ORDERS_PATH, OBSERVED_ORDERS), (KEYS_PATH, OBSERVED_KEYS)):
            for name, statuses in histories.items():
                for card, status in enumerate(statuses, 1):
                    self.pay(port, name, {"status": status}, card, path)
                    requests += 1
        return requests
