"""Leaves sessions in a store, and keys that have credentials as their clients and labels, and that conditions have judged.

`tests/tests/administration/released/shop.rs` sends these requests again, also under the rules in `filling_shop.json`.
The long lease there keeps a session that has ended until that test reads it.
"""

import json
from pathlib import Path

from client import send
from releases import Json
from service import VISIT_HEADER, Service

RULES: list[Json] = json.loads(Path(__file__).with_suffix(".json").read_text())

# Each credential begins with this text, which no store may have.
CREDENTIAL = "plain-credential"

# The service's status in each session. After a 502, the service may still be working.
SESSIONS = {"ended": 201, "unseen": 502}
COOLDOWNS = (
    ("/cooldown", "cooldown-paid", 201),
    ("/cooldown", "cooldown-failed", 500),
    ("/cooldown", "cooldown-unseen", 502),
    ("/cooldown", "cooldown-declined", 402),
    ("/brief", "cooldown-over", 201),
    # Guests share one session, which keeps a cooldown for each of them.
    ("/guests", "first-guest", 201),
    ("/guests", "second-guest", 201),
)
RESULTS = ("paid", "waiting", "refused", "unlisted")


def pay(port: int, service: Service, path: str, name: str, answer: Json) -> None:
    visit, secret = service.expect(answer), f"{CREDENTIAL}-{name}"
    headers = {"host": "api.example", "content-type": "application/json", "x-api-key": "globex-demo-key"}
    headers |= {"authorization": "JWT guest" if path == "/guests" else f"Bearer {secret}", "cookie": f"session={secret}"}
    headers |= {"idempotency-key": f"shop-{name}", VISIT_HEADER: visit.id}
    response = send(port, "POST", path, headers, b'{"action": "pay"}')
    if response.status != answer["status"] or len(visit.runs) != 1 or "idempotency-status" in response.headers:
        raise RuntimeError(f"{name} got {response.status}:\n{response.headers}{response.body!r}")


def leave_sessions_and_keys(port: int, service: Service) -> None:
    for name, status in SESSIONS.items():
        pay(port, service, "/cart", name, {"status": status})
    for path, name, status in COOLDOWNS:
        pay(port, service, path, name, {"status": status})
    for result in RESULTS:
        pay(port, service, "/graphql", result, {"status": 200, "body": json.dumps({"result": result})})
