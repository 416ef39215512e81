"""Snippets that say where the key is, and which retries count as the same request."""

import json

from rig.case import Case, fields, rule
from snippets import snippet


class Keys(Case):
    def test_the_first_request_of_the_manual_is_replayed(self):
        self.guard()
        head, body = snippet("docs/introduction.md", "What Latchkey does", "http").split("\n\n")
        request_line, *headers = head.splitlines()
        method, path = request_line.split()
        self.runs_once(None, body, path, method, dict(line.split(": ") for line in headers))

    def test_the_rule_of_the_readme_replays_a_payment(self):
        self.configure(json.loads(snippet("README.md", "Latchkey", "json")))
        self.runs_once("key", path="/payments")

    def test_another_header_has_the_same_key(self):
        self.guard(snippet("docs/filter.md", "key.also", "json"))
        self.runs("key")
        self.replays(None, headers={"x-idempotency-key": "key"})

    def test_the_key_is_in_the_body(self):
        self.guard(snippet("docs/filter.md", "key.body", "json"))
        for key in ("a", "b"):
            self.runs_once(None, {"data": {"id": key}})

    def test_the_key_is_in_the_query(self):
        self.guard(snippet("docs/filter.md", "key.query", "json"))
        for key in ("a", "b"):
            self.runs_once(None, path=f"/payments?requestid={key}")

    def test_each_part_tells_keys_apart(self):
        self.guard(snippet("docs/filter.md", "key.parts", "json"))
        for depot, event in [("north", 1), ("north", 2), ("south", 1)]:
            self.runs_once(None, {"event": {"id": event}}, headers={"x-depot": depot})

    def test_a_fallback_yields_the_same_key(self):
        self.guard(snippet("docs/filter.md", "key.fallback", "json"))
        self.runs(None, {"event": {"id": "a"}}, headers={"x-event-id": "a"})
        self.replays(None, {"event": {"id": "a"}})

    def test_a_source_finds_the_events_id(self):
        self.configure({"rules": [fields(snippet("docs/filter.md", "source", "json"))]})
        for event in ("evt_1", "evt_2"):
            self.runs_once(None, {"id": event}, "/hooks/stripe")

    def test_an_operator_finds_a_key_by_its_label(self):
        self.guard(snippet("docs/filter.md", "label", "json"))
        self.runs("key", {"order": {"id": "order-1001"}})
        self.find("order-1001")

    def test_a_new_namespace_finds_the_old_keys(self):
        self.configure({"rules": [rule()], "namespace": "default"})
        self.runs_once("key")
        self.change({"rules": [rule()], **fields(snippet("docs/filter.md", "previous_namespace", "json"))})
        self.replays("key")

    def test_keys_outlast_both_steps_to_a_new_secret(self):
        added = fields(snippet("docs/changes.md", "1. Add the new values", "json"))
        switched = fields(snippet("docs/filter.md", "secrets", "json"))
        self.guard()
        self.runs_once("old")

        self.change({"rules": [rule()], **switched})
        self.replays("old")
        self.runs_once("new")

        self.change({"rules": [rule()], **added})
        self.replays("old")
        self.replays("new")


class Fingerprints(Case):
    def check(self, first, same, other):
        self.runs("key", **first)
        self.replays("key", **same)
        self.rejects("key-reused", "key", **other)

    def test_an_excluded_field_can_differ(self):
        def request(time, amount):
            return {"body": {"meta": {"sentAt": time}, "amount": amount}}

        self.guard(snippet("docs/filter.md", "fingerprint.body_exclude", "json"))
        self.check(request(1, 100), request(2, 100), request(1, 200))

    def test_an_excluded_parameter_can_differ(self):
        def request(time, amount):
            return {"path": f"/payments?signature=s{time}&timestamp={time}&amount={amount}"}

        self.guard(snippet("docs/filter.md", "fingerprint.query_exclude", "json"))
        self.check(request(1, 100), request(2, 100), request(1, 200))

    def test_a_boundary_can_differ(self):
        def request(boundary, amount):
            body = f'--{boundary}\r\nContent-Disposition: form-data; name="amount"\r\n\r\n{amount}\r\n--{boundary}--\r\n'
            return {"body": body, "headers": {"content-type": f"multipart/form-data; boundary={boundary}"}}

        self.guard(snippet("docs/filter.md", "fingerprint.normalize", "json"))
        self.check(request("one", 100), request("two", 100), request("one", 200))

    def test_a_listed_header_must_stay(self):
        self.guard(snippet("docs/filter.md", "fingerprint.headers", "json"))
        old, new = ({"headers": {"x-api-version": version}} for version in ("1", "2"))
        self.check(old, old, new)

    def test_older_keys_match_their_previous_fingerprint(self):
        self.guard('"fingerprint": { "body": "raw" }')
        self.runs_once("old", '{ "a": 1 }')
        self.change({"rules": [rule(snippet("docs/filter.md", "fingerprint.previous", "json"))]})
        self.replays("old", '{ "a": 1 }')
        self.check({"body": '{ "a": 1 }'}, {"body": '{"a":1}'}, {"body": '{"a":2}'})
