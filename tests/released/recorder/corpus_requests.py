"""The requests that a new recording freezes. `traffic.py` explains a case."""

from collections.abc import Iterable, Iterator
from typing import Any

from corpus_rules import (
    ACTION,
    CONDITIONS,
    EVENTS,
    GATEWAYS,
    KEYED,
    MASKED,
    OWN_KEYED,
    PAYMENT,
    SESSIONS,
    WHEN,
    Json,
    event,
)
from traffic import ID_DIGITS

# For what Envoy's file has no part in.
RELEASE_ONLY = ["release"]
UPGRADE_ONLY = ["upgrade"]
EVERY_WAY = ["release", "today", "upgrade"]

KEY_LENGTH_MAX = 255
RESPONSE_MAX_BYTES = 1024 * 1024

ODD_KEYS = {
    "empty": "",
    "quoted": '"key-$ID"',
    "half-quoted": '"key-$ID',
    "spaces": "key $ID",
    "comma": "key,$ID",
    "not-ascii": "schlüssel-$ID",
    "twice": ["key-$ID", "key-$ID"],
    "two": ["key-$ID", "other-$ID"],
    "longest": "$ID" + "k" * (KEY_LENGTH_MAX - ID_DIGITS),
    "too-long": "$ID" + "k" * (KEY_LENGTH_MAX - ID_DIGITS + 1),
    "undefined": "undefined",
    "null": "null",
    "object": "[object Object]",
    "nil-uuid": "00000000-0000-0000-0000-000000000000",
    "template": "{{key}}",
    "number-in-braces": "{{order-$ID}}",
    "number-after-dollar": "${order-$ID}",
}

ADVICE = {
    # Longer than a case takes on any machine.
    "retry-after": {"retry-after": "120"},
    "should-retry": {"x-should-retry": "true"},
    "should-not-retry": {"x-should-retry": "false"},
    "outcome-retryable": {"idempotency-outcome": "retryable"},
    "outcome-final": {"idempotency-outcome": "final"},
}

# Headers that a gateway has to pass on, replace or remove.
CLIENT_HEADERS = {
    "accept-encoding": "gzip",
    "authorization": "Bearer of-the-client",
    "grpc-timeout": "20S",
    "idempotency-attempt": "9",
    "traceparent": "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
    "x-client-id": "forged",
    "x-envoy-max-retries": "3",
    "x-tag": ["one", "two"],
}


def case(name: str, rules: Iterable[str], gateway: str = "main", /, **fields: Any) -> Json:
    return {"name": name, "gateway": gateway, "origins": ["release", "today"], "rules": list(rules), **fields}


def keys_and_credentials() -> Iterator[Json]:
    for gateway, rules in GATEWAYS.items():
        origins = {"origins": RELEASE_ONLY} if gateway in ("no-server", "once-per", "shop", "cooldown") else {}
        yield case("valid", rules, gateway, **origins)
        yield case("no-key", rules, gateway, request={"headers": {}, "body": "{}"}, **origins)
        yield case("no-credentials", rules, gateway, request={"credentials": {}}, **origins)
        wrong = {"credentials": {"x-api-key": "wrong"}}
        yield case("wrong-credentials", rules, gateway, request=wrong, **origins)
    for source, forms in EVENTS.items():
        for number, form in enumerate(forms[1:], 2):
            yield case(f"form-{number}", [source], request=event(*form))
    for name, key in ODD_KEYS.items():
        request = {"headers": {"idempotency-key": key}}
        yield case(f"key-{name}", [*KEYED, "nameless-bypass"], request=request, origins=RELEASE_ONLY)
        yield case(f"key-{name}", ["down-pass"], "no-server", request=request, origins=RELEASE_ONLY)


def addresses() -> Iterator[Json]:
    for gateway, rules in {"main": ["hold", "ucp", "stripe-events"], "one-client": ["fixed"]}.items():
        for method in ("GET", "PUT", "PATCH", "DELETE", "OPTIONS"):
            yield case(method.lower(), rules, gateway, request={"method": method})
        for name, suffix in {"final-slash": "/", "other-path": "-other"}.items():
            yield case(name, rules, gateway, request={"suffix": suffix})


def other_retries() -> Iterator[Json]:
    rules = [*KEYED, *OWN_KEYED]
    yield case("other-amount", rules, retry={"body": PAYMENT.replace("1250", "1251")})
    yield case("other-spacing", rules, retry={"body": PAYMENT.replace(" ", "")})
    yield case("other-query", rules, retry={"suffix": "?page=2"})
    yield case("other-client", rules, retry={"credentials": {"x-api-key": "globex-demo-key"}})
    yield case("duplicate", [it for it in KEYED if it != "strict"], timing="overlap")
    yield case("duplicate", ["wait", "events", *EVENTS], timing="wait")
    yield case("no-answer", ["hasty-hold", "hasty-reexecute"], timing="never")
    # Under `reexecute`, the retry would race with the late answer.
    yield case("late-answer", ["hasty-hold"], timing="late")


def sizes(rules: Json) -> Iterator[Json]:
    for name in ("hold", "attached", "internal", "stripe", "acp", "ucp", "events", *EVENTS):
        limit = rules[name]["request_body_max_bytes"] if name in rules else rules["hold"]["request_body_max_bytes"]
        origins = {} if name in ("hold", "attached", "github-events") else {"origins": RELEASE_ONLY}
        yield case("largest-body", [name], request={"size": limit}, **origins)
        yield case("too-large-body", [name], request={"size": limit + 1}, **origins)
    modes = ["hold", "attached", "internal"]
    yield case("largest-response", modes, answer={"size": RESPONSE_MAX_BYTES})
    yield case("too-large-response", modes, answer={"size": RESPONSE_MAX_BYTES + 1})


def answers() -> Iterator[Json]:
    others = ["attached", "internal", "stripe", "acp", "ucp", "events", "stripe-events"]
    for status in range(200, 600):
        yield case(f"status-{status}", ["hold", "reexecute"], answer={"status": status}, origins=RELEASE_ONLY)
    for status in (200, 302, 400, 401, 404, 408, 409, 422, 429, 500, 501, 502, 503, 504):
        yield case(f"status-{status}", others, answer={"status": status})
    yield case("status-500", ["no-budget", "one-attempt"], answer={"status": 500})
    yield case("hang-up", ["hold", "reexecute", *others], answer={"hang_up": True})
    for status in (201, 400, 409, 413, 429, 500, 503):
        for name, headers in ADVICE.items():
            answer = {"status": status, "headers": headers}
            yield case(f"status-{status}-{name}", ["hold", "reexecute"], answer=answer, origins=RELEASE_ONLY)


def rollbacks() -> Iterator[Json]:
    rules = ["hasty-hold", "hasty-reexecute", "hasty-internal", "hasty-no-listening"]
    yield case("rollback", rules, timing="after-retry", answer={"rolls_back": True})


def what_the_service_gets() -> Iterator[Json]:
    rules = ["hold", "attached", "internal", "observe", "ucp", "operation", "own-key-stripe"]
    request = {"more_headers": CLIENT_HEADERS, "suffix": "?note=a%2Fb+c"}
    # After 429, the retry runs too.
    yield case("headers", rules, request=request, answer={"status": 429}, notes="request")
    yield case("headers", ["stripe-events", "github-events"], answer={"status": 429}, notes="request")
    spellings = {"two-slashes": "/", "dot": "/.", "two-dots": "/other/.."}
    for name, prefix in spellings.items():
        rules = ["hold", "attached", "internal", "stripe-events"]
        yield case(f"path-{name}", rules, request={"prefix": prefix}, notes="path", origins=EVERY_WAY)
    yield case("path-two-slashes", ["nested"], request={"path": "/v1//payments"}, notes="path", origins=EVERY_WAY)
    yield case("path-escaped", ["hold"], request={"path": "/h%6Fld"}, notes="path", origins=EVERY_WAY)


def upgrades() -> Iterator[Json]:
    # `strict` refuses the sample's key.
    rules = [it for it in (*KEYED, *OWN_KEYED, *EVENTS) if it != "strict"]
    yield case("paid-before", rules, origins=UPGRADE_ONLY)
    yield case("paid-before", ["fixed"], "one-client", origins=UPGRADE_ONLY)
    yield case("held-before", ["hold", "attached", "internal"], answer={"status": 500}, origins=UPGRADE_ONLY)
    yield case("failed-before", ["reexecute"], answer={"status": 500}, notes="retry", origins=UPGRADE_ONLY)


def orders() -> Iterator[Json]:
    rules = GATEWAYS["once-per"]
    second_tab = {"headers": {"idempotency-key": "other-$ID"}}
    other_amount = second_tab | {"body": PAYMENT.replace("1250", "1251")}
    for name, retry in {"second-tab": second_tab, "second-amount": other_amount}.items():
        yield case(f"{name}-overlaps", rules, "once-per", retry=retry, timing="overlap", origins=RELEASE_ONLY)
        for status in (201, 202, 302, 303, 402, 409, 422, 429, 500, 503):
            answer = {"status": status}
            yield case(f"{name}-after-{status}", rules, "once-per", retry=retry, answer=answer, origins=RELEASE_ONLY)
    yield case("only-an-order", rules, "once-per", request={"headers": {}}, origins=RELEASE_ONLY)


def shop_case(name: str, rules: Iterable[str], **fields: Any) -> Json:
    return case(name, rules, "shop", origins=RELEASE_ONLY, **fields)


def sessions() -> Iterator[Json]:
    retries = {
        "double-click": {},
        "other-card": {"body": ACTION.replace("1250", "1251")},
        "other-session": {"more_headers": {"cookie": "session=other-$ID"}},
        "other-token": {"more_headers": {"authorization": "Bearer other-$ID"}},
        "unrelated-cookie": {"more_headers": {"cookie": "session=session-$ID; theme=dark"}},
    }
    for name, retry in retries.items():
        yield shop_case(f"{name}-overlaps", SESSIONS, retry=retry, timing="overlap")
    for status in (302, 402, 429, 500, 502, 503):
        yield shop_case(f"status-{status}", ["session-reject"], answer={"status": status})
    yield shop_case("hang-up", ["session-reject"], answer={"hang_up": True})
    yield shop_case("headers", ["session"], notes="request")


def conditions() -> Iterator[Json]:
    responses: dict[str, Json] = {
        "thanks": {"status": 302, "headers": {"location": "/thanks/1"}},
        "login": {"status": 302, "headers": {"location": "/login"}},
        "unreadable": {"status": 200, "body": "<html>"},
        "maintenance": {"status": 503},
    }
    for result in ("paid", "waiting", "refused", "unlisted"):
        responses[result] = {"status": 200, "body": f'{{"result": "{result}"}}'}
    second_card = {"more_headers": {"idempotency-key": "other-$ID"}, "body": ACTION.replace("1250", "1251")}
    for name, answer in responses.items():
        yield shop_case(f"retry-after-{name}", CONDITIONS, answer=answer)
        yield shop_case(f"second-card-after-{name}", ["conditions-order"], answer=answer, retry=second_card)


def operations() -> Iterator[Json]:
    requests = {
        "other-action": {"body": ACTION.replace("pay", "look"), "suffix": "?action=look"},
        "form": {"body": "action=pay", "more_headers": {"content-type": "application/x-www-form-urlencoded"}},
        "batch": {"body": f"[{ACTION}]"},
        "invalid-json": {"body": '{"action": '},
    }
    for name, request in requests.items():
        yield shop_case(name, WHEN, request=request)


def masked_credentials() -> Iterator[Json]:
    others = {"authorization": "Bearer other-$ID", "cookie": "session=other-$ID", "idempotency-key": "other-$ID"}
    for header, value in others.items():
        yield shop_case(f"other-{header}", MASKED, retry={"more_headers": {header: value}})


def cooldown_case(name: str, rule: str, **fields: Any) -> Json:
    return case(name, [rule], "cooldown", origins=RELEASE_ONLY, **fields)


def cooldowns() -> Iterator[Json]:
    other_card = {"body": ACTION.replace("1250", "1251")}
    other_cookie = {"cookie": "session=other-$ID"}
    yield cooldown_case("other-session", "cooldown", retry={"more_headers": other_cookie})
    yield cooldown_case("other-rule", "cooldown", retry={"path": "/cooldown-reject"})
    yield cooldown_case("other-card-waits", "cooldown", retry=other_card, timing="wait")
    answers: dict[str, Json] = {str(status): {"status": status} for status in (201, 202, 302, 402, 409, 422, 429, 500, 502)}
    answers["hang-up"] = {"hang_up": True}
    answers["refused"] = {"status": 200, "body": '{"result": "card refused by the bank"}'}
    answers["refused-in-list"] = {"status": 200, "body": '{"result": ["no funds", "card refused"]}'}
    answers["refused-in-object"] = {"status": 200, "body": '{"result": {"text": "card refused"}}'}
    answers["not-done"] = {"status": 500, "headers": {"idempotency-outcome": "not_done"}}
    for name, answer in answers.items():
        yield cooldown_case(f"other-card-after-{name}", "cooldown-reject", answer=answer, retry=other_card)
    # All guests have this token, so only their cookies tell them apart.
    guest = {"authorization": "JWT guest"}
    for name, retry in {"same-guest": guest, "other-guest": guest | other_cookie}.items():
        yield cooldown_case(name, "cooldown-token", request={"more_headers": guest}, retry={"more_headers": retry})
    # A cart's number is no guest's placeholder, so other cookies do not matter.
    cart = {"more_headers": {"cookie": "session=1$SHORT_ID"}}
    other_browser = {"more_headers": {"cookie": "session=1$SHORT_ID; visitor=other-$ID"}}
    yield cooldown_case("short-cart", "cooldown-reject", request=cart, retry=other_browser)
    yield cooldown_case("double-click-overlaps", "cooldown", timing="overlap")


def cases(effective_rules: Json) -> list[Json]:
    return [
        *keys_and_credentials(), *addresses(), *other_retries(), *sizes(effective_rules), *answers(),
        *rollbacks(), *what_the_service_gets(), *upgrades(), *orders(),
        *sessions(), *conditions(), *operations(), *masked_credentials(), *cooldowns(),
    ]
