"""Snippets that let an order or a session pay only once."""

import json
import re

from rig.case import Case, fields, rule
from rig.programs import until
from rig.service import Reply
from snippets import snippet, snippets

INSTALMENTS, REFUNDS = snippets("docs/shops.md", "Refunds and instalments", "json")


class Orders(Case):
    def pays_once(self, name, *request, **options):
        self.runs_once(name, *request, **options)
        self.stops(f"{name}-in-another-tab", *request, **options)

    def test_each_order_is_paid_once(self):
        self.guard(snippet("docs/filter.md", "once_per", "json"))
        for order in ("a", "b"):
            self.pays_once(order, {"order": {"id": order}})

    def test_each_instalment_is_paid_once(self):
        self.guard(INSTALMENTS)
        for month in ("may", "june"):
            self.pays_once(month, {"order": 1, "instalment": month})

    def test_a_refund_is_no_second_payment(self):
        self.configure(json.loads(REFUNDS))
        self.pays_once("payment", {"order": 1}, "/v1/payments")
        self.pays_once("refund", {"order": 1, "refund": 1}, "/v1/refunds")

    def test_two_rules_share_their_orders(self):
        text = snippet("docs/filter.md", "orders", "json")
        self.configure({"rules": [rule(text, name=name, paths=[f"/{name}"]) for name in ("card", "wallet")]})
        self.runs("card", {"order": {"id": 1}}, "/card")
        self.rejects("order-completed", "wallet", {"order": {"id": 1}}, "/wallet")

    def test_an_order_has_a_card_or_a_wallet_and_several_refunds(self):
        self.configure(json.loads(snippet("docs/shops.md", "Cards and wallets", "json")))
        alice = {"x-client-id": "alice"}
        self.runs("card", {"order": {"id": 1}}, "/payments/card", headers=alice)
        self.rejects("order-completed", "wallet", {"order_id": 1}, "/payments/wallet", headers=alice)
        for refund in ("a", "b"):
            self.pays_once(refund, {"order": {"id": 1}, "refund": {"id": refund}}, "/refunds", headers=alice)

    def test_a_double_click_of_a_session_runs_once(self):
        self.configure({"rules": [{"paths": ["/"], **fields(snippet("docs/filter.md", "one_at_a_time", "json"))}]})
        self.duplicate_waits(None, headers={"cookie": "sessionid=alice"})

    def test_a_session_without_a_cooldown_takes_its_next_step_at_once(self):
        self.configure({"rules": [{"paths": ["/"], **fields(snippet("docs/filter.md", "cooldown_s", "json"))}]})
        self.passes_unguarded(None, headers={"cookie": "sessionid=alice"})

    def reopen_last_payment(self):
        """Returns the status of the page's call."""
        headers = self.service.requests[-1].headers
        command = snippet("docs/shops.md", "202 and 3-D Secure", "text").strip()
        command = command.replace(":7072", f":{self.server.admin_port}")
        command = re.sub(r"[0-9a-f-]{36}", headers["idempotency-key"].strip('"'), command)
        command = re.sub(r"\d{16}", headers["idempotency-fence"], command)

        def attempt():
            printed = self.server.run("sh", "-c", f"{command} -i", LATCHKEY_ADMIN_TOKEN=self.server.token).stdout
            return "retry-after:" not in printed and int(printed.split()[1])

        return until("the call has its result", attempt)

    def test_a_reopened_order_is_paid_once_by_the_next_card(self):
        self.guard('"once_per": "body:order"')
        self.runs_once("pending", {"order": 1}, reply=Reply(202))
        self.stops("too-early", {"order": 1, "card": 2})
        self.assertEqual(self.reopen_last_payment(), 200)

        self.pays_once("next-card", {"order": 1, "card": 2})
        self.stops("pending", {"order": 1})
        self.protects()
