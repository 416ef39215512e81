"""Snippets that leave an unknown outcome to the service."""

import base64
import json
import re
import sqlite3
import sys
from contextlib import closing

from rig.case import Case, rule
from rig.client import call
from rig.programs import Programs, until
from rig.service import Reply, Service, crash
from snippets import ROOT, inline, snippet

SECRET = "whsec_" + base64.b64encode(b"the secret that signs a question").decode()
SECRET_FILE = 'webhook_secret_file = "/run/secrets/latchkey-webhooks"'
ASK = snippet("docs/asking.md", "3. Let the rule ask", "json")


class QuestionsCase(Case):
    def ask_at(self, address, settings):
        self.server.write("latchkey-webhooks", SECRET)
        self.server.serve(re.sub(r'https://[^"]+', f"http://{address}/latchkey/questions", settings))


class Inbox(QuestionsCase):
    """The manual's own service pays. The rig's service stands in front of it, and loses messages."""

    def setUp(self):
        super().setUp()
        self.shop = Programs()
        self.addCleanup(self.shop.close)
        self.shop_port = self.shop.reserve_port()
        command = [sys.executable, "-B", ROOT / "docs/examples/service.py", str(self.shop_port), "shop.sqlite"]
        self.shop.start("shop", command, self.shop_port, LATCHKEY_WEBHOOK_SECRET=SECRET)

    def forward(self, request):
        response = call(self.shop_port, "POST", request.path, request.body, request.headers)
        return Reply(response.status, response.json())

    def lose_response(self, request):
        self.forward(request)

    def check_each_order_is_paid_once(self, calls_after_lost_response, path="/payments"):
        for order, first_attempt, further_calls in [
            ("success", self.forward, 0),
            ("crash-after-work", self.lose_response, calls_after_lost_response),
            ("crash-before-work", crash, 1),
        ]:
            body = {"id": order, "order": order, "amount": 100}
            self.runs(order, body, path, reply=first_attempt)
            self.reaches_service(further_calls, order, body, path, reply=self.forward)
            receipt = self.replays(order, body, path).json()
            with closing(sqlite3.connect(self.shop.folder / "shop.sqlite")) as ledger:
                payments = ledger.execute("SELECT id FROM payments WHERE order_id = ?", [order]).fetchall()
            self.assertEqual(payments, [(receipt["id"],)])

    def test_under_ask_only_a_request_that_did_nothing_runs_again(self):
        self.ask_at(f"127.0.0.1:{self.shop_port}", snippet("docs/asking.md", "Calls to your addresses", "toml"))
        self.guard(ASK)
        self.check_each_order_is_paid_once(calls_after_lost_response=0)

    def test_under_reexecute_the_inbox_removes_the_duplicate(self):
        self.guard(inline("docs/services.md", '"on_ambiguous": "reexecute"'))
        self.check_each_order_is_paid_once(calls_after_lost_response=1)

    def test_under_acp_the_inbox_removes_the_duplicate(self):
        self.configure({"rules": [rule(inline("docs/rules.md", '"on_ambiguous": "reexecute"'), profile="acp")]})
        self.check_each_order_is_paid_once(calls_after_lost_response=1)

    def test_the_inbox_removes_the_duplicate_of_an_event(self):
        self.configure({"rules": [json.loads(snippet("docs/events.md", "2. Add a rule", "json"))]})
        self.check_each_order_is_paid_once(calls_after_lost_response=1, path="/v1/webhooks/stripe")


def answer_done(request):
    question = json.loads(request.body)["data"]
    answer = json.loads(snippet("docs/asking.md", "The answers", "json"))
    return Reply(200, answer | {"key": question["key"], "fence": question["fence"]})


class Messages(QuestionsCase):
    def test_a_question_has_the_pages_members_and_the_pages_answer_is_replayed(self):
        endpoint = Service(answer_done)
        self.ask_at(endpoint.address, snippet("docs/settings.md", "ask", "toml") + SECRET_FILE)
        self.configure({"rules": [rule(ASK, label="body:order")]})
        self.runs("key", {"order": "order-1"}, reply=Reply(503))
        replay = self.replays("key", {"order": "order-1"})
        self.assertEqual((replay.status, replay.json()), (201, {"id": 7}))

        shown = json.loads(snippet("docs/asking.md", "The question", "json"))
        sent = json.loads(endpoint.requests[-1].body)
        self.assertEqual((set(sent), set(sent["data"])), (set(shown), set(shown["data"])))

    def test_an_answer_in_a_trial_decides_nothing(self):
        endpoint = Service(answer_done)
        self.ask_at(endpoint.address, snippet("docs/settings.md", "ask_trial", "toml") + SECRET_FILE)
        self.guard('"name": "refunds"')
        self.holds("key")
        until("the operator sees the answer", lambda: '"done"' in json.dumps(self.last_key()))
        self.rejects("outcome-unknown", "key")
