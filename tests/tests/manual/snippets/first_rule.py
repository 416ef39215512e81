"""The rule of "Go live" fits an ordinary API, and the status says where it does not."""

import json
import re
import uuid

from rig.case import Case, fields
from rig.envoy import API, API_KEY
from rig.programs import until
from snippets import guide_rule, inline

STATE = {"timeout_ms": 2500}
PAYOUT = {"path": "/v1/payouts", "headers": API_KEY}


def upload(content):
    boundary = uuid.uuid4().hex
    head = f'--{boundary}\r\nContent-Disposition: form-data; name="file"; filename="a.txt"'
    headers = API_KEY | {"content-type": f"multipart/form-data; boundary={boundary}"}
    return {"path": "/v1/files", "headers": headers, "body": f"{head}\r\n\r\n{content}\r\n--{boundary}--\r\n"}


class FirstRule(Case):
    def test_an_upload_with_a_new_boundary_is_a_retry_but_another_file_is_not(self):
        self.add_filter_to(API, guide_rule(), state=STATE)
        self.runs("key", **upload("one"))
        self.replays("key", **upload("one"))
        self.rejects("key-reused", "key", **upload("two"))

    def test_it_has_one_field_besides_paths_and_client(self):
        self.assertEqual(set(guide_rule()), {"paths", "client", "key"})

    def test_the_label_finds_a_stuck_key_and_may_repeat_or_be_missing(self):
        label = fields(inline("docs/go-live.md", '"label": "body:reference", "label_repeats": true'))
        self.add_filter_to(API, guide_rule(**label), state=STATE)
        reference = uuid.uuid4().hex
        self.holds("stuck", {"reference": reference}, **PAYOUT)
        self.assertEqual(self.find(reference)["key"], "stuck")

        self.runs_once("same reference", {"reference": reference}, **PAYOUT)
        self.runs_once("no reference", **PAYOUT)
        self.runs_once("no json", **upload("one"))

    def test_the_status_has_the_lines_for_ignored_keys_and_they_guard_those_requests(self):
        requests = [
            {**PAYOUT, "key": "put", "method": "PUT"},
            {**PAYOUT, "key": "delete", "method": "DELETE"},
            {**PAYOUT, "key": None, "headers": API_KEY | {"x-idempotency-key": "other-header"}},
        ]
        for mode in ("observe", "enforce"):
            name = f"ignores-{mode}"
            self.add_filter_to(API, guide_rule(name=name, mode=mode, match={"methods": ["POST"]}), state=STATE)
            for harmless in ({"key": None}, {"key": None, "method": "PUT"}, {"key": "get", "method": "GET"}):
                self.runs(**PAYOUT, **harmless)
            for request in requests:
                self.passes_unguarded(**request)

            note = until("the note has all requests", lambda name=name: self.note(f"6 requests had a key that the rule {name} "))
            methods, key = re.findall(r"`(\".*?)`", note)

        rule = guide_rule(**fields(methods))
        rule["key"] |= fields(key)["key"]
        self.add_filter_to(API, rule, state=STATE)
        self.runs_once("post", **PAYOUT)
        for request in requests:
            self.runs_once(**request)
        self.replays("other-header", path="/v1/payouts", headers=API_KEY | {"x-idempotency-key": "other-header"})

    def note(self, start):
        notes = json.loads(self.server.command("status", "--json").stdout)["notes"]
        return next((note["text"] for note in notes if note["text"].startswith(start)), None)
