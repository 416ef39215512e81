"""Snippets that select the guarded requests, in a rule or in Envoy's routes."""

import json
from textwrap import indent

from rig.case import Case, rule
from rig.envoy import API, API_KEY, TO_SERVICE
from snippets import snippet, snippets

OTHER_ROUTE = "- { match: { prefix: / }, route: { cluster: payments } }"
STRIP_V1 = """
- name: envoy.filters.http.lua
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
    default_source_code:
      inline_string: |
        function envoy_on_request(request)
          request:headers():replace(":path", (request:headers():get(":path"):gsub("^/v1", "")))
        end
"""
CORS_FILTER = """http_filters:
- name: envoy.filters.http.cors
  typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors }
"""
CORS_POLICY = """typed_per_filter_config:
  envoy.filters.http.cors:
    "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.CorsPolicy
    allow_origin_string_match: [ { exact: "http://127.0.0.2" } ]
"""


class Routes(Case):
    def check_paths(self, guarded, other):
        for path in guarded:
            self.runs_once(path, path=path)
        self.passes_unguarded("other", path=other)

    def test_a_rule_needs_only_two_fields(self):
        smallest, invalid = snippets("docs/filter.md", "Filter fields", "json")
        self.assertRaises(AssertionError, self.configure, json.loads(invalid))
        self.configure(json.loads(smallest))
        self.check_paths(["/v1/payments", "/v1/refunds"], "/v1/carts")

    def test_paths_are_prefixes_or_whole_templates(self):
        self.guard(snippet("docs/filter.md", "paths", "json"))
        self.check_paths(["/v1/payments/7", "/carts/7/complete"], "/carts/7/complete/later")

    def test_a_regular_expression_matches_the_whole_path(self):
        self.guard(snippet("docs/filter.md", "match.path_regex", "json"))
        self.check_paths(["/orders/7/pay"], "/orders/7/payslip")

    def test_method_and_host_must_both_match(self):
        self.guard(snippet("docs/filter.md", "match", "json"))
        self.runs_once("key", method="PUT", headers={"host": "api.example"})
        self.passes_unguarded("key", method="PUT")

    def test_only_one_operation_of_a_shared_path_is_guarded(self):
        for text in [
            snippet("docs/filter.md", "match.when", "json"),
            snippet("docs/rules.md", "Guard one operation on a shared path", "json"),
        ]:
            self.guard(text)
            self.runs_once("key", {"operationName": "Pay"}, "/graphql")
            self.passes_unguarded("key", {"operationName": "Cart"}, "/graphql")

    def test_the_rules_for_control_planes_observe_and_then_enforce(self):
        for text in [
            snippet("docs/envoy-gateway.md", "1. Write the rule", "json"),
            snippet("docs/istio.md", "1. Write the rule", "json"),
        ]:
            request = {"body": {"order": 1}, "path": "/v1/payments"}
            self.configure(json.loads(text))
            self.passes_unguarded("key", **request)
            self.configure(json.loads(text.replace('"observe"', '"enforce"')))
            self.runs_once("key", **request)

    def test_a_route_names_its_rule(self):
        routes = snippet("docs/rules.md", "Rules by route", "yaml")
        self.configure({"rules": [rule(match={})]}, host=routes + OTHER_ROUTE)
        self.check_paths(["/payments/7"], "/payments-old")

    def test_a_route_confirms_the_path_that_a_script_has_made(self):
        route = snippet("docs/envoy-files.md", "If a script changes paths", "yaml")
        file = API.replace("payouts", "payments").replace("routes:\n", "routes:\n" + indent(route, " " * 14))
        file = file.replace("http_filters:\n", "http_filters:" + indent(STRIP_V1, " " * 10))
        self.add_filter_to(file, rule(paths=["/payments"], client={"header": "x-partner-id"}))
        self.protects(path="/v1/payments", headers=API_KEY)

    def test_a_page_of_another_origin_may_send_a_key_and_recognise_a_replay(self):
        policy = CORS_POLICY + indent(snippet("docs/protocols.md", "CORS", "yaml"), "    ")
        self.guard('"client": { "fixed": "shop" }', filters=CORS_FILTER, host=TO_SERVICE + policy)
        origin = {"origin": "http://127.0.0.2"}
        preflight = self.stops(None, method="OPTIONS", headers=origin | {"access-control-request-method": "POST"})
        self.assertIn("idempotency-key", preflight.headers["access-control-allow-headers"])
        replay = self.runs_once("key", headers=origin)
        self.assertIn("idempotent-replayed", replay.headers["access-control-expose-headers"])
