"""The rules, requests and commands that `fleet.py` gives to both versions."""

from typing import NamedTuple

from corpus_rules import (
    CONDITIONS,
    COOLDOWNS,
    MASKED,
    SESSIONS,
    WHEN,
    config,
    rule,
    without_budgets,
)
from releases import Json

JSON_WITHOUT = {"body": "json", "body_exclude": ["id", "meta.ts"]}
EVENTS = {"source": "stripe-events", "client": {"fixed": "stripe"}}
RULE_FIELDS: dict[str, Json] = {
    "hold": {"label": "body:order"},
    "reexecute": {"on_ambiguous": "reexecute"},
    "attached": {"execute": {"mode": "attached"}},
    "ask": {"on_ambiguous": "ask"},
    "observe": {"mode": "observe"},
    "order": {"once_per": "body:order", "orders": "plain"},
    "cart": {"once_per": "cookie:session", "orders": "carts"},
    "excluding": {"fingerprint": JSON_WITHOUT},
    "events": EVENTS,
    "compared-events": EVENTS | {"fingerprint": {"body": "raw"}},
    "steps": {"match": {"path_prefix": "/steps"}, "label": "body:order"},
    **SESSIONS, **COOLDOWNS, **CONDITIONS, **WHEN, **MASKED,
}
RULES = config([rule(name, without_budgets(fields)) for name, fields in RULE_FIELDS.items()])

# The service's usual body. It also answers `calls(1)`.
ANSWER = '[{"id": 1, "result": "paid"}, {"id": 2, "result": "paid"}]'


class Request(NamedTuple):
    """`$ID` stands for the digits that make a case's keys new."""

    path: str
    body: str = '{"order": "$ID"}'
    key: str = "key-$ID"
    signature: str = "first"
    # The secret in the request's token, cookie and cart. Without a secret, the request has none of these.
    login: str = ""


class Case(NamedTuple):
    request: Request
    # What the service answers to `request`.
    status: int = 201
    # The members that the retry changes.
    changes: dict[str, str] | None = None
    answer: str = ANSWER


def calls(first_id: int) -> str:
    return "[" + ",".join(f'{{"jsonrpc": "2.0", "method": "pay", "id": {first_id + it}}}' for it in (0, 1)) + "]"


SECOND_TAB = {"key": "other-$ID"}
OTHER_BODY = {"body": '{"order": "$ID", "card": 2}'}
DOTTED = Request("/excluding", '{"meta.ts": 1}')

CASES = {
    "other-body": Case(Request("/hold"), changes=OTHER_BODY),
    "dotted-name": Case(DOTTED),
    "dotted-name-differs": Case(DOTTED, changes={"body": '{"meta.ts": 2}'}),
    "dotted-name-other-body": Case(DOTTED, changes=OTHER_BODY),
    "json-rpc": Case(Request("/excluding", calls(1))),
    "json-rpc-new-ids": Case(Request("/excluding", calls(1)), changes={"body": calls(7)}),
}
for status in (201, 202, 302, 402, 409, 429, 500, 503):
    for name in ("hold", "reexecute", "attached", "observe", "order"):
        CASES[f"{name}-{status}"] = Case(Request(f"/{name}"), status)
    CASES[f"second-tab-{status}"] = Case(Request("/order"), status, SECOND_TAB)
    CASES[f"second-card-{status}"] = Case(Request("/order"), status, SECOND_TAB | OTHER_BODY)
for name in ("events", "compared-events"):
    CASES[name] = Case(Request(f"/{name}", '{"id": "evt_$ID"}'), 200)
    CASES[f"{name}-other-signature"] = CASES[name]._replace(changes={"signature": "other"})
for status in (201, 402, 500, 502):
    for name in ("session-reject", "cooldown-reject", *MASKED):
        CASES[f"{name}-{status}"] = Case(Request(f"/{name}", login="secret-$ID"), status)
for name, login in (("plain", "a:$ID"), ("escaped", "a%3A$ID")):
    for status in (201, 500):
        CASES[f"{name}-cookie-{status}"] = Case(Request("/cart", login=login), status, SECOND_TAB)
for name in MASKED:
    CASES[f"{name}-second-tab"] = CASES[f"{name}-201"]._replace(changes=SECOND_TAB)
    CASES[f"{name}-other-login"] = CASES[f"{name}-201"]._replace(changes={"login": "other-$ID"})
for result in ("paid", "waiting", "refused", "unlisted"):
    answer = f'{{"result": "{result}"}}'
    CASES[f"conditions-{result}"] = Case(Request("/conditions"), 200, answer=answer)
    CASES[f"second-card-{result}"] = Case(Request("/conditions-order"), 200, SECOND_TAB | OTHER_BODY, answer)
for action in ("pay", "look"):
    for name in WHEN:
        CASES[f"{name}-{action}"] = Case(Request(f"/{name}?action={action}", f'{{"action": "{action}"}}'))

# Each command line gives each server these commands, after a request of their own. `$UPSTREAM` is its upstream key.
DECIDED = "--reason checked --yes"
DECISIONS = {
    "show": (Case(Request("/hold")), "keys show $ID"),
    "show-order": (Case(Request("/order")), "keys show $ID"),
    "release": (Case(Request("/hold"), 500), f"keys release $ID {DECIDED}"),
    "release-in-doubt": (Case(Request("/hold"), 503), f"keys release $ID {DECIDED}"),
    "resolve": (Case(Request("/order"), 500), f"keys resolve $ID --status 201 {DECIDED}"),
    "reopen": (Case(Request("/order"), 202, SECOND_TAB), f"keys reopen $UPSTREAM --order $ID {DECIDED}"),
}
LISTS = (
    "audit", "budgets", "conflicts", "duplicates", "duplicates --after-release", "gateways", "keys list",
    "keys list --stuck", "keys errors", "me", "outages", "report acme", "session list", "stats", "status",
)
