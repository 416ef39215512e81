"""The gateway's responses fit the OpenAPI components of the clients' page."""

import threading
from concurrent.futures import ThreadPoolExecutor

import yaml
from jsonschema import Draft202012Validator
from rig.case import PAID, Case
from rig.programs import until
from rig.service import Reply, crash
from snippets import guide_rule, snippet

DOCUMENT = yaml.safe_load(snippet("docs/clients.md", "In your OpenAPI document", "yaml"))
OPERATION = DOCUMENT["paths"]["/v1/payouts"]["post"]
PAYOUT = {"path": "/v1/payouts"}


def resolved(part):
    """The part, or the one that it refers to."""
    if "$ref" not in part:
        return part
    _, _, kind, name = part["$ref"].split("/")
    return DOCUMENT["components"][kind][name]


def validator(schema):
    return Draft202012Validator({**schema, "components": DOCUMENT["components"]})


class Contract(Case):
    def setUp(self):
        super().setUp()
        rule = guide_rule(client={"jwt_claim": "sub"}, key={"required": True}, on_conflict={"reject": {}})
        self.configure({"rules": [rule | {"outcomes": {"not_done": [503]}, "request_body_max_bytes": 100}]})

    def described_headers(self, response):
        """Fails unless the response fits the page. Returns which of the page's headers it has."""
        responses = OPERATION["responses"]
        described = resolved(responses.get(str(response.status)) or responses[f"{response.status // 100}XX"])
        is_services_own = "idempotent-replayed" in response.headers
        if "content" in described and not is_services_own:
            validator(described["content"][response.headers["content-type"]]["schema"]).validate(response.json())

        present = {name for name in described["headers"] if name in response.headers}
        for name in present:
            validator(resolved(described["headers"][name])["schema"]).validate(response.headers[name])
        return present

    def test_only_a_replay_has_the_mark(self):
        self.assertEqual(self.described_headers(self.runs("key", **PAYOUT)), set())
        self.assertEqual(self.described_headers(self.replays("key", **PAYOUT)), {"Idempotent-Replayed"})

    def test_a_success_in_doubt_has_its_standing(self):
        response = self.runs("key", reply=Reply(201, headers={"idempotency-outcome": "ambiguous"}), **PAYOUT)
        self.assertEqual(self.described_headers(response), {"Idempotency-Key-Standing", "X-Should-Retry"})

    def test_the_services_own_values_fit(self):
        headers = {"retry-after": "Wed, 21 Oct 2026 07:28:00 GMT", "x-should-retry": "False"}
        response = self.runs("key", reply=Reply(201, headers=headers), **PAYOUT)
        self.assertEqual(self.described_headers(response), {"Retry-After", "X-Should-Retry"})

    def test_successes_and_errors_have_the_same_headers(self):
        responses = OPERATION["responses"]
        self.assertEqual(responses["201"]["headers"], resolved(responses["5XX"])["headers"])

    def test_the_gateway_takes_the_keys_that_the_parameter_allows(self):
        [parameter] = map(resolved, OPERATION["parameters"])
        for key in ("k", "k" * 255, "k" * 256):
            response = self.send(None, headers={parameter["name"]: key}, **PAYOUT)
            self.assertEqual(response.status == 201, validator(parameter["schema"]).is_valid(key), len(key))

    def test_each_error_fits_and_each_header_occurs(self):
        self.runs("done", **PAYOUT)
        self.runs("declined", reply=Reply(402), **PAYOUT)
        self.runs("later", reply=Reply(503, headers={"retry-after": "300"}), **PAYOUT)
        errors = [
            self.send(None, **PAYOUT),
            self.send("undefined", **PAYOUT),
            self.send("large", {"text": "a" * 100}, **PAYOUT),
            self.send("done", {"other": "body"}, **PAYOUT),
            self.send("declined", {"other": "body"}, **PAYOUT),
            self.send("later", **PAYOUT),
            self.runs("crash", reply=crash, **PAYOUT),
            self.send("crash", **PAYOUT),
            self.duplicate_of_running_request(),
        ]
        self.assertEqual([it.status for it in errors], [400, 400, 413, 422, 422, 503, 502, 409, 409])

        components = DOCUMENT["components"]
        replayed_error = self.replays("declined", **PAYOUT)
        headers = set().union(*map(self.described_headers, [*errors, replayed_error]))
        self.assertEqual(headers, set(components["responses"]["IdempotencyError"]["headers"]))
        standings = {it.json().get("key_standing") for it in errors} - {None}
        self.assertEqual(standings, set(components["schemas"]["KeyStanding"]["enum"]))

    def duplicate_of_running_request(self):
        calls, may_respond = len(self.service.requests), threading.Event()
        self.service.respond = lambda _request: may_respond.wait() and PAID
        with ThreadPoolExecutor() as client:
            try:
                client.submit(self.send, "slow", **PAYOUT)
                until("the service has the request", lambda: len(self.service.requests) > calls)
                return self.send("slow", transient=["state-unavailable"], **PAYOUT)
            finally:
                may_respond.set()
