"""Snippets that say how a request is sent and answered."""

from rig.case import PAID, Case, fields, rule
from rig.envoy import API, API_KEY
from rig.service import Reply
from snippets import snippet

REWRITE = "routes: [ { match: { prefix: /v1/ }, route: { cluster: payments, prefix_rewrite: /, timeout: 0s } } ]"


class Execution(Case):
    def check_path(self, upstream_path, **options):
        self.protects(path="/v1/payments", **options)
        self.assertEqual(self.service.requests[-1].path, upstream_path)

    def test_a_direct_call_skips_the_route(self):
        self.guard(snippet("docs/envoy-files.md", "Direct", "json"), host=REWRITE)
        self.check_path("/v1/payments")

    def test_an_attached_request_takes_the_route(self):
        self.guard(snippet("docs/envoy-files.md", "Attached", "json"), host=REWRITE)
        self.check_path("/payments")

    def test_a_call_through_the_internal_listener_takes_the_route(self):
        text = snippet("docs/envoy-files.md", "Through an internal listener", "json")
        self.assertEqual(text, snippet("docs/filter.md", "execute.cluster", "json"))
        self.add_filter_to(API, rule(text, paths=["/v1/"], client={"header": "x-partner-id"}))
        self.check_path("/payments", headers=API_KEY)

    def test_a_longer_timeout_needs_no_other_change(self):
        for text in [
            snippet("docs/rules.md", "Timeouts", "json"),
            snippet("docs/filter.md", "execute.timeout_ms", "json"),
        ]:
            self.guard(text)
            self.protects()
            self.assertEqual(self.envoy.errors(), [])

    def test_a_duplicate_gets_409_at_once_under_reject(self):
        for text in [
            snippet("docs/rules.md", "Duplicates that wait", "json"),
            snippet("docs/filter.md", "on_conflict", "json"),
        ]:
            self.guard(text)
            duplicates = []

            def send_duplicate(_request, duplicates=duplicates):
                duplicates.append(self.send("key", transient=["state-unavailable"]).code)
                return PAID

            self.runs("key", reply=send_duplicate)
            self.assertEqual(duplicates, ["request-in-progress"])

    def test_a_budget_admits_a_retry_but_none_after_a_crash(self):
        self.guard(snippet("docs/filter.md", "retry.budget", "json"))
        self.runs("key", reply=Reply(429))
        self.runs_once("key")
        self.protects()

    def test_a_replay_echoes_the_headers_of_the_retry(self):
        self.guard(snippet("docs/filter.md", "responses.echo", "json"))
        self.runs("key", headers={"request-id": "first"})
        headers = self.replays("key", headers={"request-id": "second"}).headers
        self.assertEqual((headers["idempotency-key"], headers["request-id"]), ("key", "second"))

    def test_the_gateway_calls_another_cluster_with_its_token(self):
        self.configure({"rules": [rule()], **fields(snippet("docs/filter.md", "state.token_env", "json"))})
        self.runs_once("key")
        self.assertGreater(self.envoy.count("cluster.latchkey_eu.upstream_rq_total"), 0)
