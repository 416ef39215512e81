"""A rule with only `paths` and `client` gives a response to its caller alone, and runs nothing twice."""

import json
import uuid

from rig.case import Case, fields
from rig.envoy import NO_LOGIN, TO_SERVICE
from rig.programs import until
from rig.service import Reply
from snippets import snippet

FIXED = {"paths": ["/"], "client": {"fixed": "shop"}}
NAMED = {"paths": ["/"], "client": {"jwt_claim": "sub"}}
FORM = {"content-type": "application/x-www-form-urlencoded"}


class Callers(Case):
    def is_compared(self, name, one="a=1", other="a=2"):
        """Another value, a missing header and an added header are all other requests."""
        for first, second in [(one, other), (one, None), (None, one)]:
            with self.subTest(header=name, first=first, second=second):
                key = uuid.uuid4().hex
                self.runs_once(key, headers={name: first})
                self.rejects("key-reused", key, headers={name: second})

    def is_ignored(self, name, *request):
        key = uuid.uuid4().hex
        self.runs(key, *request, headers={name: "a=1"})
        self.replays(key, *request, headers={name: "a=2"})

    def test_one_client_compares_each_credential(self):
        anonymous = FIXED | {"client": {"header": "x-client-id", "missing": "anonymous"}}
        for rule in (FIXED, anonymous):
            self.configure({"rules": [rule]}, filters=NO_LOGIN)
            for name in ("authorization", "x-api-key", "x-auth-token", "cookie", "x-user-id", "sec-username", "cf-access-jwt-assertion"):
                self.is_compared(name)
            self.is_ignored("sec-fetch-user")
            self.is_ignored("x-stainless-retry-count")

    def test_a_login_proxy_may_sign_its_token_anew_if_it_also_names_the_caller(self):
        self.configure({"rules": [FIXED]}, filters=NO_LOGIN)
        for name, token in [("x-goog-authenticated-user-id", "x-goog-iap-jwt-assertion"), ("x-amzn-oidc-identity", "x-amzn-oidc-data")]:
            self.is_compared(name)
            self.is_compared(token)
            self.runs(name, headers={name: "alice", token: "first"})
            self.replays(name, headers={name: "alice", token: "second"})

    def test_the_order_of_cookies_does_not_count(self):
        self.configure({"rules": [FIXED]}, filters=NO_LOGIN)
        self.runs("key", headers={"cookie": "a=1; b=2"})
        self.replays("key", headers={"cookie": "b=2;a=1"})

    def test_a_named_credential_replaces_the_others(self):
        self.configure({"rules": [FIXED | {"fingerprint": {"headers": ["cookie:session"]}}]}, filters=NO_LOGIN)
        self.is_compared("cookie", "session=1", "session=2")
        self.is_ignored("cookie")
        self.is_ignored("authorization")

    def test_a_cookie_that_may_be_no_login_replaces_only_the_other_cookies(self):
        self.configure({"rules": [FIXED | {"fingerprint": {"headers": ["cookie:currency"]}}]}, filters=NO_LOGIN)
        self.is_compared("authorization")
        self.is_ignored("cookie")

    def test_cookies_count_for_a_key_in_a_header_although_the_rule_also_reads_bodies(self):
        key = {"parts": ["idempotency-key"], "fallback": [["body:key"]]}
        self.configure({"rules": [FIXED | {"key": key}]}, filters=NO_LOGIN)
        self.is_compared("cookie")

    def test_accounts_and_preconditions_count_for_a_named_client_but_credentials_do_not(self):
        self.configure({"rules": [NAMED]})
        for name in ("sudo", "stripe-account", "x-tenant-id", "openai-project", "paypal-auth-assertion", "if-match", "if-none-match"):
            self.is_compared(name)
        self.is_ignored("cookie")
        self.is_ignored("x-api-key")

    def test_a_rule_that_ignores_the_body_still_compares_the_caller(self):
        rule = FIXED | {"key": {"scope": "url"}, "fingerprint": {"body": "ignore"}}
        self.configure({"rules": [rule]}, filters=NO_LOGIN)
        for name in ("authorization", "cookie", "sudo"):
            self.is_compared(name)
        self.runs("key", {"amount": 1})
        self.replays("key", {"amount": 2})
        self.assertIn("What differs: credential.", self.stops("key", headers={"authorization": "other"}).text)

    def test_a_header_that_once_named_clients_is_compared_like_any_account(self):
        self.configure({"rules": [NAMED | {"previous": [{"client": {"header": "x-account", "realm": "old"}}]}]})
        self.is_compared("x-account")

    def test_a_retry_may_have_the_header_that_has_named_clients_since(self):
        self.configure({"rules": [FIXED]}, filters=NO_LOGIN)
        self.runs("key")
        named = FIXED | {"client": {"header": "x-user"}, "previous": [{"client": FIXED["client"]}]}
        self.change({"rules": [named]}, filters=NO_LOGIN)
        self.replays("key", headers={"x-user": "alice"})

    def test_an_event_is_a_retry_with_any_credential(self):
        self.configure({"rules": [FIXED | {"profile": "events"}]}, filters=NO_LOGIN)
        self.runs("event", headers={"authorization": "one", "x-account": "a"})
        self.replays("event", headers={"authorization": "two", "x-account": "b"})

    def test_each_recipe_for_shops_and_forms_replays_after_a_cookie_has_changed(self):
        def recipe(page, heading):
            [rule] = json.loads(snippet(f"docs/{page}", heading, "json"))["rules"]
            return rule

        form = json.loads(snippet("docs/recipes.md", "Add a rule for the form", "json"))
        paid = Reply(303, headers={"location": "/thanks"})
        pretix = "/api/v1/organizers/a/events/b/orders/"
        for rule, path, body, reply in [
            (form, "/checkout", "idempotency_key=k1", paid),
            (FIXED | {"once_per": "body:order", "open_to_strangers": False}, "/pay", "order=1", paid),
            (recipe("recipes.md", "Equal requests without a key"), "/v1/payment_intents", "a=1", Reply()),
            (recipe("recipes.md", "Stripe"), "/v1/charges", "metadata[order]=1", Reply(200, {"status": "succeeded"})),
            (recipe("recipes.md", "pretix"), pretix, "api_meta[order]=1", Reply()),
        ]:
            with self.subTest(path=path):
                self.configure({"rules": [rule]}, filters=NO_LOGIN)
                self.runs("key", body, path, headers=FORM | {"cookie": "cart=full"}, reply=reply)
                self.replays("key", body, path, headers=FORM | {"cookie": "cart=; seen=1"})


class Repeats(Case):
    def test_a_put_or_delete_is_guarded_only_with_a_key(self):
        self.configure({"rules": [NAMED]})
        for method in ("PUT", "DELETE"):
            self.runs_once(method, method=method)
            self.holds(f"{method}-crash", method=method)
            self.passes_unguarded(None, method=method)

    def test_a_rule_that_lists_the_method_comes_first(self):
        listed = NAMED | {"name": "listed", "match": {"methods": ["PUT"]}, "on_mismatch": {"status": 409}}
        self.configure({"rules": [NAMED, listed]})
        self.runs("key", {"amount": 1}, method="PUT")
        self.assertEqual(self.stops("key", {"amount": 2}, method="PUT").status, 409)

    def test_a_put_passes_under_written_methods_and_unless_the_rule_is_for_a_clients_keys(self):
        for rule in [
            NAMED | {"match": {"methods": ["POST"]}},
            NAMED | {"once_per": "body:order"},
            NAMED | {"profile": "events"},
            NAMED | {"key": {"parts": ["body", "idempotency-key"]}},
            {"paths": ["/"], "one_at_a_time": "cookie:session"},
        ]:
            self.configure({"rules": [rule]})
            self.passes_unguarded("key", {"order": 1}, method="PUT", headers={"cookie": "session=1"})

    def test_a_duplicate_waits_for_the_first_response(self):
        self.configure({"rules": [NAMED]})
        self.duplicate_waits("key")

    def test_a_session_has_a_cooldown(self):
        self.configure({"rules": [{"paths": ["/"], "one_at_a_time": "cookie:session"}]})
        self.runs(None, headers={"cookie": "session=1"})
        self.rejects("may-have-paid", None, headers={"cookie": "session=1"})

    def test_only_a_request_without_a_body_under_hold_lacks_the_key_that_proxies_know(self):
        for policy, body, header in [
            ("hold", "", "idempotency-operation"),
            ("hold", "{}", "idempotency-key"),
            ("reexecute", "", "idempotency-key"),
        ]:
            self.configure({"rules": [NAMED | {"on_ambiguous": policy}]})
            self.runs("key", body)
            names = {"idempotency-key", "idempotency-operation"} & set(self.service.requests[-1].headers)
            self.assertEqual(names, {header})

    def test_a_signed_accept_encoding_stays(self):
        for text, expected in [("", "identity"), ('"key": {"upstream": "client"}', "gzip, deflate")]:
            self.configure({"rules": [NAMED | fields(text)]})
            self.runs_once("key", headers={"accept-encoding": "gzip, deflate"})
            self.assertEqual(self.service.requests[-1].headers["accept-encoding"], expected)

    def test_a_request_that_envoy_sends_again_is_listed(self):
        retries = "retry_policy: { retry_on: 5xx, num_retries: 1 }\n"
        undoes_filter = "request_headers_to_remove: [ x-envoy-max-retries ]\n"
        rule = NAMED | {"name": "resends", "execute": {"mode": "attached"}}
        self.configure({"rules": [rule]}, host=TO_SERVICE + retries + undoes_filter)
        replies = iter([Reply(500), Reply(201)])
        self.reaches_service(2, "key", reply=lambda _request: next(replies))

        def listed():
            return [entry for entry in self.server.operate("duplicates")["entries"] if entry["rule"] == "resends"]

        self.assertEqual([entry["resent"] for entry in until("the duplicate is listed", listed)], [True])
