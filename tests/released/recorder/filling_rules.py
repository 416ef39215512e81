"""The rules under which `filling.py` fills a store.

The tests retry its keys under the rules in `tests/src/stage/rules.rs`. So the namespace, the clients and the
paths of `payments`, `orders` and `direct` are the same here.
"""

from typing import Any

import filling_fingerprints
import filling_shop

Json = dict[str, Any]

# The longest that a rule can keep a key.
KEPT_S = 90 * 24 * 3600

# Long enough for the flood to meet a sweep on a slow machine. The recording then waits until these keys are gone.
FLOOD_KEPT_S = 60

# The default lease, which is also the shortest retention with it.
LEASE_S = 15

NO_BUDGETS: Json = {"budget": None, "client_budget": None}


def rule(name: str, **fields: Any) -> Json:
    return {
        "name": name, "paths": [f"/{name}"], "client": {"header": "x-client-id"},
        "ttl_s": KEPT_S, "held_ttl_s": KEPT_S, "retry": NO_BUDGETS, **fields,
    }


def config(*rules: Json) -> Json:
    return {"namespace": "demo", "state": {"cluster": "latchkey", "timeout_ms": 2500}, "rules": list(rules)}


INTERNAL = {"cluster": "latchkey_execute"}
PAYMENTS = rule("payments", execute=INTERNAL, label="invoice")
CHECKOUT = rule("checkout", once_per="body:order")

ENFORCING = config(
    PAYMENTS,
    CHECKOUT,
    rule("orders", execute=INTERNAL, on_ambiguous="reexecute", retry=NO_BUDGETS | {"attempts_max": 2}),
    rule("direct", second_person=True),
    rule("budgeted", on_ambiguous="reexecute", retry=NO_BUDGETS | {"budget": {"window_s": 3600}}),
    rule("asked"),
    rule("expiring", ttl_s=LEASE_S, held_ttl_s=LEASE_S, execute={"direct": True, "listen_ms": 0}),
    rule("flood", ttl_s=FLOOD_KEPT_S),
    rule("events", source="stripe-events", client={"fixed": "stripe"}),
    *filling_shop.RULES,
    *filling_fingerprints.RULES,
)

# The rules of a second gateway, which is killed during a payment.
OBSERVING = config(PAYMENTS, CHECKOUT | {"mode": "observe"}, rule("direct", mode="observe"))
