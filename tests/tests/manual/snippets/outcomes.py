"""Snippets that say what a response means, or when Envoy retries. Each can let a request run again."""

import json
from functools import partial

from rig.case import Case, fields, reply_of, rule
from rig.envoy import TO_SERVICE
from rig.service import Reply, crash
from snippets import inline, snippet, snippets


def result(text):
    return Reply(200, {"result": text})


def redirect(location):
    return Reply(302, headers={"location": location})


class Statuses(Case):
    def test_a_listed_status_runs_again_but_not_envoys_own_503_after_a_crash(self):
        for text in [
            inline("docs/go-live.md", '"outcomes": { "not_done": [503] }'),
            inline("docs/go-live.md", '"outcomes": { "not_done": [500, 503] }'),
        ]:
            for mode in ("detached", "attached"):
                self.configure({"rules": [rule(text, execute={"mode": mode})]})
                self.protects()
                for status in fields(text)["outcomes"]["not_done"]:
                    self.runs(f"key-{status}", reply=Reply(status))
                    self.runs_once(f"key-{status}")

    def test_under_stripes_profile_a_listed_400_can_be_corrected(self):
        text = inline("docs/rules.md", '"outcomes": { "not_done": [400] }')
        self.configure({"rules": [rule(text, profile="stripe")]})
        self.runs("key", {"amount": "12,50"}, reply=Reply(400))
        self.runs_once("key", {"amount": 1250})
        self.runs("crash", reply=crash)
        self.stops("crash")

    def test_after_the_header_of_a_rollback_a_corrected_request_runs_once(self):
        self.guard()
        rollback = reply_of(snippet("docs/services.md", "Retry after a rollback", "text"))
        self.runs("key", {"amount": "12,50"}, reply=rollback)
        self.runs_once("key", {"amount": 1250})
        self.holds("without-header", reply=Reply(rollback.status))

    def test_the_advised_retry_policies_repeat_no_crash(self):
        for conditions in [
            inline("docs/envoy-files.md", "connect-failure,refused-stream,reset-before-request"),
            inline("docs/istio.md", 'retries: { attempts: 2, retryOn: "connect-failure,refused-stream" }').split('"')[1],
        ]:
            host = TO_SERVICE.replace("timeout: 0s", f'timeout: 0s, retry_policy: {{ retry_on: "{conditions}" }}')
            self.guard('"unkeyed_retries": "keep", "key": { "required": false }, "execute": { "mode": "attached" }', host=host)
            self.protects()
            self.runs(None, reply=crash)

    def test_stripped_retries_repeat_no_crash_of_a_request_without_a_key(self):
        strip = inline("docs/envoy-files.md", '"unkeyed_retries": "strip"')
        host = TO_SERVICE.replace("timeout: 0s", "timeout: 0s, retry_policy: { retry_on: 5xx }")
        self.configure({"rules": [rule(strip, key={"required": False})]}, host=host)
        self.protects()
        self.runs(None, reply=crash)


class Conditions(Case):
    def check(self, text, paid, declined=(), pending=()):
        """Only a decline lets another key pay the order."""
        self.configure({"rules": [rule(text, once_per="body:order")]})
        self.protects(paid)
        self.stops("after-success", {"order": "success"})
        self.stops("after-crash", {"order": "crash"})

        for order, reply in enumerate([*declined, *pending]):
            self.runs_once(f"first-{order}", {"order": order}, reply=reply)
            next_card = self.runs_once if reply in declined else self.stops
            next_card(f"second-{order}", {"order": order, "card": 2}, reply=paid)

    def test_a_decline_with_200_frees_the_order(self):
        text = snippet("docs/shops.md", "If your service declines with 200", "json")
        self.check(text, result("paid"), [result("refused")])
        text = inline("docs/recipes.md", '"outcomes": { "declined": [{ "status": 200, "body:result": "declined" }] },')
        self.check(text, result("paid"), [result("declined")])

    def test_a_pending_payment_keeps_the_order(self):
        text = snippet("docs/rules.md", "Say what a response means", "json")
        self.check(text, result("Authorised"), [result("Refused"), result("Cancelled")], [result("Received")])
        text = snippet("docs/rules.md", "Conditions on responses", "json")
        self.check(text, redirect("/thank-you/7"), pending=[Reply(202)])

    def test_conditions_and_statuses_work_together(self):
        self.check(snippet("docs/filter.md", "outcomes", "json"), result("Paid"), [result("Refused")])
        self.runs("shed", {"order": "shed"}, reply=Reply(503))
        self.runs_once("shed", {"order": "shed"}, reply=result("Paid"))

    def test_only_a_redirect_to_the_payment_page_lets_the_next_card_through(self):
        session = fields(snippet("docs/filter.md", "one_at_a_time", "json"))
        decline = fields(snippet("docs/shops.md", "Let the next card through", "json"))
        self.configure({"rules": [{"paths": ["/"], **session, **decline}]})

        alice, bob = {"cookie": "sessionid=alice"}, {"cookie": "sessionid=bob"}
        self.runs(None, {"card": 1}, headers=alice, reply=redirect("/checkout/payment"))
        self.runs(None, {"card": 2}, headers=alice, reply=redirect("/thank-you"))
        self.rejects("may-have-paid", None, {"card": 3}, headers=alice)

        self.runs(None, headers=bob, reply=crash)
        self.stops(None, headers=bob, transient=["state-unavailable"])

    def test_graphql_and_json_rpc_pay_once(self):
        graphql, json_rpc = snippets("docs/protocols.md", "GraphQL and JSON-RPC", "json")
        self.configure({"rules": [json.loads(graphql) | {"once_per": "body:order"}]})
        request = {"body": {"query": "mutation { pay(card: 1) { status } }", "order": 1}, "path": "/v1/graphql"}
        for status in ("DECLINED", "PAID"):
            self.runs_once(status, reply=Reply(200, {"data": {"pay": {"status": status}}}), **request)
        self.stops("third", **request)
        self.holds("crash", request["body"] | {"order": 2}, "/v1/graphql")

        self.guard(json_rpc)
        message = partial(dict, jsonrpc="2.0")
        self.runs("key", message(id=1, method="pay"), reply=Reply(200, message(id=1, result="paid")))
        self.assertEqual(self.replays("key", message(id=2, method="pay")).json(), message(id=2, result="paid"))
