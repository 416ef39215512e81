"""The rules that a new recording freezes, each with a sample of a valid request."""

import json
from typing import Any

Json = dict[str, Any]

API_KEY = {"x-api-key": "acme-demo-key"}
KEY = {"idempotency-key": "key-$ID"}
PAYMENT = '{"order": "order-$ID", "amount": 1250}'
NESTED_PATH = "/v1/payments"

# The ways in which each sender names an event: headers, and a body. The first one is the sample.
ADYEN_ITEM = {
    "merchantAccountCode": "shop", "eventCode": "CAPTURE", "success": "true",
    "amount": {"value": 1250}, "pspReference": "$ID",
}
EVENTS: dict[str, list[tuple[Json, Any]]] = {
    "standard-webhooks": [({"webhook-id": "$ID"}, {}), ({"svix-id": "$ID"}, {})],
    "stripe-events": [({}, {"id": "evt_$ID"})],
    "github-events": [
        ({"x-github-hook-id": "7", "x-github-delivery": "$ID"}, {}),
        ({"x-github-delivery": "$ID"}, {}),
    ],
    "cloud-events": [
        ({"ce-source": "/shop", "ce-id": "$ID"}, {}),
        ({"ce-id": "$ID"}, {}),
        ({}, {"source": "/shop", "id": "$ID"}),
        ({}, [{"id": "$ID"}]),
    ],
    "pubsub-push": [
        ({"x-goog-pubsub-subscription-name": "orders", "x-goog-pubsub-message-id": "$ID"}, {}),
        ({}, {"subscription": "orders", "message": {"messageId": "$ID"}}),
        ({}, {"message": {"messageId": "$ID"}}),
    ],
    "sns": [({"x-amz-sns-message-id": "$ID"}, {})],
    "shopify": [
        ({"x-shopify-shop-domain": "shop", "x-shopify-webhook-id": "$ID"}, {}),
        ({"shopify-webhook-id": "$ID"}, {}),
    ],
    "paypal": [({}, {"event_type": "SALE", "id": "$ID"}), ({}, {"txn_id": "$ID"})],
    "adyen": [
        ({}, {"notificationItems": [{"NotificationRequestItem": ADYEN_ITEM}]}),
        ({}, {"type": "transfer", "data": {"sequenceNumber": 1, "id": "$ID"}}),
    ],
    "slack": [({}, {"api_app_id": "A1", "event_id": "$ID"}), ({}, {"event_id": "$ID"})],
    "square": [({}, {"merchant_id": "M1", "event_id": "$ID"}), ({}, {"event_id": "$ID"})],
    "mollie": [({}, {"resource": "event", "type": "paid", "id": "$ID"})],
    "twilio": [({"i-twilio-idempotency-token": "$ID"}, {}), ({}, [{"id": "$ID"}])],
    "eventbridge": [({}, {"detail-type": "paid", "account": "1", "time": "noon", "id": "$ID"})],
}

# Rules for clients that send `Idempotency-Key`.
KEYED: dict[str, Json] = {
    "hold": {},
    "reexecute": {"on_ambiguous": "reexecute"},
    "attached": {"execute": {"mode": "attached"}},
    "internal": {"execute": {"cluster": "latchkey_execute"}},
    "observe": {"mode": "observe"},
    "optional": {"key": {"required": False}},
    "strict": {"key": {"syntax": "strict"}},
    "stripe": {"profile": "stripe"},
    "acp": {"profile": "acp", "on_ambiguous": "reexecute"},
    "ucp": {"profile": "ucp"},
}
OWN_KEY = {"key": {"header": "x-own-id"}}
OWN_KEYED: dict[str, Json] = {
    "events": {"profile": "events", **OWN_KEY},
    "own-key-stripe": {"profile": "stripe", **OWN_KEY},
    "own-key-cloud-events": {"source": "cloud-events", **OWN_KEY},
}
SHORT_TIMEOUT = {"execute": {"direct": True, "timeout_ms": 2000}}
SPECIAL: dict[str, Json] = {
    "wait": {"on_conflict": {"wait": {"timeout_ms": 30000}}},
    "hasty-hold": SHORT_TIMEOUT,
    "hasty-reexecute": {"on_ambiguous": "reexecute", **SHORT_TIMEOUT},
    "hasty-internal": {"on_ambiguous": "reexecute", "execute": {"cluster": "latchkey_execute", "timeout_ms": 2000}},
    "hasty-no-listening": {"on_ambiguous": "reexecute", "execute": SHORT_TIMEOUT["execute"] | {"listen_ms": 0}},
    "operation": {"key": {"upstream": "operation"}},
    "nested": {"match": {"path_exact": NESTED_PATH}},
    "no-budget": {"on_ambiguous": "reexecute", "retry": {"budget": {"ratio": 0.001, "min_per_s": 0}}},
    "one-attempt": {"on_ambiguous": "reexecute", "retry": {"attempts_max": 1}},
    "nameless-reject": {"client": {"jwt_claim": "sub"}},
    "nameless-bypass": {"client": {"jwt_claim": "sub", "missing": "bypass"}},
    "nameless-anonymous": {"client": {"jwt_claim": "sub", "missing": "anonymous"}},
}
SOURCES: dict[str, Json] = {
    name: {"source": name, "client": {"fixed": name}, "on_ambiguous": "reexecute"} for name in EVENTS
}

# A request that waits for its session outlasts the 20 s of an overlap.
SESSION = {"one_at_a_time": "cookie:session", "execute": {"direct": True, "timeout_ms": 60000}}
SESSIONS: dict[str, Json] = {
    "session": SESSION,
    "session-reject": SESSION | {"on_conflict": {"reject": {}}},
    "session-observe": SESSION | {"mode": "observe"},
}
COOLDOWN = SESSION | {"cooldown_s": 600, "outcomes": {"declined": [{"body:result": {"contains": "refused"}}]}}
COOLDOWNS: dict[str, Json] = {
    "cooldown": COOLDOWN,
    "cooldown-token": COOLDOWN | {"one_at_a_time": "header:authorization"},
    "cooldown-reject": COOLDOWN | {"on_conflict": {"reject": {}}},
    "cooldown-observe": COOLDOWN | {"mode": "observe"},
}
OUTCOMES = {
    "succeeded": [{"body:result": "paid"}, {"status": 302, "header:location": {"prefix": "/thanks"}}],
    "pending": [{"body:result": "waiting"}],
    "declined": [{"body:result": ["refused", "cancelled"]}],
    "not_done": [503],
}
CONDITIONS: dict[str, Json] = {
    "conditions": {"outcomes": OUTCOMES},
    "conditions-order": {"outcomes": OUTCOMES, "once_per": "body:order", "orders": "conditions"},
}
WHEN: dict[str, Json] = {
    "when-body": {"match": {"path_exact": "/when-body", "when": {"body:action": "pay"}}},
    "when-query": {"match": {"path_exact": "/when-query", "when": {"query:action": "pay"}}},
}
# The store gets only digests of these credentials.
MASKED: dict[str, Json] = {
    "masked-client": {"client": {"header": "authorization"}},
    "masked-order": {"once_per": "header:cart-token", "orders": "masked", "label": "cookie:session"},
    "masked-fingerprint": {"fingerprint": {"headers": ["authorization", "cookie:session"]}},
}
LOGIN = {"cookie": "session=session-$ID", "authorization": "Bearer token-$ID", "cart-token": "cart-$ID"}
ACTION = '{"action": "pay", "order": "order-$ID", "amount": 1250}'

GATEWAYS: dict[str, dict[str, Json]] = {
    "main": KEYED | OWN_KEYED | SPECIAL | SOURCES,
    # No rule reads a client's name from a header here.
    "one-client": {"fixed": {"client": {"fixed": "shop"}}},
    "once-per": {
        "order": {"once_per": "body:order", "orders": "keyed"},
        "order-keyless": {"once_per": "body:order", "orders": "keyless", "key": {"required": False}},
        "order-observe": {"once_per": "body:order", "orders": "observed", "mode": "observe"},
    },
    "shop": SESSIONS | CONDITIONS | WHEN | MASKED,
    "cooldown": COOLDOWNS,
    "no-server": {
        "down-reject": {},
        "down-pass": {"key": {"required": False}, "on_state_failure": "pass"},
        "down-observe": {"mode": "observe"},
    },
}


def rule(name: str, fields: Json) -> Json:
    return {
        "name": name, "match": {"path_exact": f"/{name}"}, "client": {"header": "x-client-id"},
        "execute": {"direct": True}, "on_ambiguous": "hold", **fields,
    }


def config(rules: list[Json], **fields: Any) -> Json:
    return {
        "namespace": "recorded",
        "secrets": [{"id": "1", "env": "LATCHKEY_SECRET"}],
        # As patient with a busy machine as the default lease allows.
        "state": {"cluster": "latchkey", "timeout_ms": 2500},
        **fields,
        "rules": rules,
    }


def without_budgets(fields: Json) -> Json:
    """With a budget, one case's result would depend on the speed of the others. Sessions have no budgets."""
    if "one_at_a_time" in fields:
        return fields
    return fields | {"retry": {"budget": None, "client_budget": None} | fields.get("retry", {})}


def gateway_config(gateway: str) -> Json:
    rules = [rule(name, without_budgets(fields)) for name, fields in GATEWAYS[gateway].items()]
    return config(rules, on_unmatched="reject") if gateway == "one-client" else config(rules)


def defaults_config() -> Json:
    """Each profile and source, with as few fields as possible."""
    profiles = {name: KEYED[name] for name in ("hold", "attached", "stripe", "acp", "ucp")}
    shortest = {"name": "shortest", "paths": ["/shortest"], "client": {"header": "x-client-id"}}
    session = {"name": "shortest-session", "paths": ["/shortest-session"], "one_at_a_time": "cookie:session"}
    return config([*(rule(*it) for it in (profiles | OWN_KEYED | SOURCES).items()), shortest, session])


def event(headers: Json, body: Any) -> Json:
    return {"headers": headers, "body": json.dumps(body)}


def sample(name: str) -> Json:
    if name in EVENTS:
        return {"path": f"/{name}", "credentials": {}, **event(*EVENTS[name][0])}
    if name in GATEWAYS["shop"] | COOLDOWNS:
        address = {"path": f"/{name}", "suffix": "?action=pay"}
        return address | {"credentials": API_KEY, "headers": KEY | LOGIN, "body": ACTION}
    headers = {"x-own-id": "$ID"} if name in OWN_KEYED else KEY
    path = NESTED_PATH if name == "nested" else f"/{name}"
    return {"path": path, "credentials": API_KEY, "headers": headers, "body": PAYMENT}
