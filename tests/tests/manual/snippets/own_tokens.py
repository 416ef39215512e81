"""Both ways of docs/identify.md to guard a service that checks its own tokens."""

import re
import uuid
from textwrap import indent

from rig.case import Case, fields
from rig.envoy import API, NO_LOGIN
from rig.programs import LATCHKEY
from rig.service import Reply, Service, crash
from snippets import guide_rule, inline, snippet

ASKS = snippet("docs/identify.md", "Let Envoy ask your service", "yaml")
COMPARES = fields(snippet("docs/identify.md", "Or compare the credential", "json"))
PATH = "/v1/payouts"

# What `/me` answers for each token.
CALLERS = {
    "alice-1": Reply(200, {"team": {"id": 9}, "motto": 'a "{" is no "id": 8', "id": 1}),
    "alice-2": Reply(200, b'{\n  "id" : 1,\n  "name": "Alice",\n  "account": 2\n}'),
    "bob": Reply(200, {"teams": [{"id": 1}], "id": 2, "account": 1}),
    "zed": Reply(200, {"id": "renamed:zed", "account": 3}),
    "ann-lee": Reply(200, {"id": "Ann, Lee"}),
    "ann-roe": Reply(200, {"id": "Ann, Roe"}),
    "expired": Reply(401, {"id": 1}),
    "moved": Reply(302, {"id": 1}),
    "limited": Reply(429, {"id": 1}),
    "broken": Reply(500, {"id": 1}),
    "crashing": crash,
    "forbidden": Reply(403, {"id": 1}),
    "guest": Reply(200, {"id": None, "team": {"id": 1}}),
    "fraction": Reply(200, {"id": 1.5}),
    "escaped": Reply(200, {"id": '1"2'}),
    "list": Reply(200, b'[{"id": 1}]'),
    "page": Reply(200, b'<html>"id": 1,</html>'),
    "empty": Reply(200, b""),
}


def who_calls(request):
    token = request.headers.get("authorization", "").removeprefix("Bearer ")
    session = request.headers.get("cookie", "").removeprefix("session=")
    return CALLERS.get(token or session, Reply(401))(request)


def as_caller(token, **headers):
    return {"path": PATH, "headers": {"authorization": token and f"Bearer {token}", **headers}}


class EnvoyAsks(Case):
    def setUp(self):
        super().setUp()
        logins = Service(who_calls)
        self.addCleanup(logins.server_close)
        self.addCleanup(logins.shutdown)

        # The page's filter takes the place of the API keys. It asks a cluster of its own, so that each call of
        # the service is a payout.
        self.lua = indent(ASKS.replace('"payouts"', '"logins"'), " " * 10)
        file = re.sub(r" +http_filters:\n.*?hide_credentials: true }\n", lambda _: self.lua, API, flags=re.DOTALL)
        cluster = API.partition("  clusters:\n")[2]
        file += cluster.replace("payouts", "logins").replace("8080", str(logins.server_port))
        client = fields(inline("docs/identify.md", '"client": { "header": "x-client-id" }'))
        rule = guide_rule(**client, key={"required": False, "also": ["x-idempotency-key"]})
        self.file, self.rule = file.replace("prefix: /v1/", "prefix: /"), rule
        self.settings = {"namespace": uuid.uuid4().hex[:12], "state": {"timeout_ms": 2500}}
        self.gateway = self.add_filter_to(self.file, rule, **self.settings)

    def test_the_file_passes_a_strict_check(self):
        self.gateway.run(LATCHKEY, "check", "rules.json", "--envoy", "envoy.yaml", "--strict")

    def test_a_renewed_token_gets_the_replay_and_no_other_caller_does(self):
        self.runs_once("key", **as_caller("alice-1"))
        self.replays("key", **as_caller("alice-2"))
        self.replays("key", **as_caller(None, cookie="session=alice-2"))
        self.replays(None, **as_caller("alice-2", **{"x-idempotency-key": "key"}))
        for other in ("bob", "ann-lee", "ann-roe"):
            self.runs_once("key", **as_caller(other, **{"x-client-id": "1"}))

    def test_the_check_notes_an_edit_that_renames_callers(self):
        old = (self.gateway.folder / "envoy.yaml").read_text()
        self.gateway.write("OLD.yaml", old)
        check = inline("docs/identify.md", "latchkey check --envoy envoy.yaml --against OLD.yaml").split()[1:]
        self.assertIn("Stored keys are kept", self.gateway.run(LATCHKEY, *check).stdout)

        self.gateway.write("envoy.yaml", old.replace('"/me", "id"', '"/me", "name"'))
        report = self.gateway.run(LATCHKEY, *check).stdout
        self.assertIn("note[client-filter-changed]", report)
        self.assertNotIn("Stored keys are kept", report)

    def test_renamed_callers_keep_their_keys_and_get_nobody_elses(self):
        self.runs_once("key", **as_caller("bob"))
        self.runs_once("key", **as_caller("zed"))

        copy = self.lua.partition("\n")[2].replace("x-client-id", "x-account").replace('"/me", "id"', '"/me", "account"')
        renamed = fields(snippet("docs/identify.md", "Rename callers", "json"))
        self.add_filter_to(self.file.replace(self.lua, self.lua + copy), self.rule | renamed, **self.settings)

        self.replays("key", **as_caller("bob"))
        # Alice's account is Bob's id.
        self.runs_once("key", **as_caller("alice-2"))
        # Zed's id begins with the realm, so the gateway must not look under it.
        self.rejects("client-unknown", "key", **as_caller("zed"))
        # The script skips this spelling of the path, but the rule does not.
        forged = as_caller(None, **{"x-account": "2", "x-client-id": "1"}) | {"path": f"/{PATH}"}
        self.rejects("client-unknown", "key", **forged)

    def test_a_stuck_key_names_its_caller_and_runs_with_a_renewed_token_after_its_release(self):
        key = str(uuid.uuid4())
        self.holds(key, reply=Reply(500), **as_caller("alice-1"))
        self.assertEqual(self.find(key)["client"], "1")

        released = self.server.command("keys", "release", key, "--reason", "not in the log", "--yes")
        self.assertEqual(released.returncode, 0, released)
        self.assertNotIn("renewed token", released.stderr)
        self.runs_once(key, **as_caller("alice-2"))

    def test_without_a_sure_name_nothing_runs_and_nothing_is_replayed(self):
        self.runs_once("key", **as_caller("alice-1"))
        for status, tokens in [
            (401, ["expired", "moved", None]),
            (403, ["forbidden"]),
            (503, ["limited", "broken", "crashing", "guest", "fraction", "escaped", "list", "page", "empty"]),
        ]:
            for token in tokens:
                response = self.stops("key", **as_caller(token, **{"x-client-id": "1"}))
                self.assertEqual(response.status, status, token)

    def test_other_requests_pass_unasked_and_without_the_name_that_they_have_sent(self):
        for key, method, path in [(None, "POST", PATH), ("key", "GET", PATH), ("key", "POST", "/oauth/token")]:
            self.runs(key, method=method, **as_caller("expired", **{"x-client-id": "1"}) | {"path": path})
            self.assertNotIn("x-client-id", self.service.requests[-1].headers)


class RuleCompares(Case):
    def setUp(self):
        super().setUp()
        self.configure({"rules": [guide_rule(**COMPARES)]}, filters=NO_LOGIN)

    def test_only_the_same_credential_gets_a_replay(self):
        self.runs_once("key", **as_caller("alice-1"))
        self.rejects("key-reused", "key", **as_caller("bob"))

    def test_a_release_names_the_way_on_for_a_renewed_token(self):
        key, why = str(uuid.uuid4()), ["--reason", "not in the log", "--yes"]
        self.holds(key, reply=Reply(500), **as_caller("alice-1"))
        self.find(key)
        way_on = inline("docs/identify.md", "latchkey keys delete KEY --if-retryable")
        delete = [*way_on.replace("KEY", key).split()[1:], *why]

        preview = self.server.command("keys", "release", key, "--dry-run")
        self.assertIn(way_on, preview.stdout + preview.stderr)
        self.assertEqual(self.server.command(*delete).returncode, 1)
        self.assertEqual(self.server.command("keys", "release", key, *why).returncode, 0)
        self.runs(key, reply=Reply(401), **as_caller("alice-1"))
        self.rejects("key-reused", key, **as_caller("alice-2"))

        deleted = self.server.command(*delete)
        self.assertEqual(deleted.returncode, 0, deleted)
        self.runs_once(key, **as_caller("alice-2"))
        self.rejects("key-reused", key, **as_caller("alice-1"))

    def test_the_way_on_deletes_no_key_whose_retry_has_run(self):
        key, why = str(uuid.uuid4()), ["--reason", "not in the log", "--yes"]
        self.holds(key, reply=Reply(500), **as_caller("alice-1"))
        self.find(key)
        self.assertEqual(self.server.command("keys", "release", key, *why).returncode, 0)
        self.runs(key, **as_caller("alice-1"))

        refused = self.server.command("keys", "delete", key, "--if-retryable", *why)
        self.assertIn("has run, or may have", refused.stderr)
        self.assertIn("`latchkey keys show`", refused.stderr)
        self.replays(key, **as_caller("alice-1"))

    def test_the_way_on_deletes_no_order_whose_retry_may_have_run(self):
        rule = guide_rule(**COMPARES, once_per="body:order", open_to_strangers=False, on_ambiguous="reexecute")
        self.configure({"rules": [rule]}, filters=NO_LOGIN)
        order, why = {"order": str(uuid.uuid4())}, ["--reason", "not in the log", "--yes"]
        self.runs("first", order, reply=Reply(500), **as_caller("alice-1"))
        self.find(order["order"])

        refused = self.server.command("keys", "delete", order["order"], "--if-retryable", *why)
        self.assertIn("has run, or may have", refused.stderr)
        self.rejects("outcome-unknown", "second", order, **as_caller("alice-1"))

    def test_the_way_on_warns_that_it_ends_the_check_of_a_label(self):
        self.configure({"rules": [guide_rule(**COMPARES, label="body:reference")]}, filters=NO_LOGIN)
        key, why = str(uuid.uuid4()), ["--reason", "not in the log", "--yes"]
        self.holds(key, {"reference": key}, reply=Reply(500), **as_caller("alice-1"))
        self.find(key)
        self.server.command("keys", "release", key, *why)

        deleted = self.server.command("keys", "delete", key, "--if-retryable", *why)
        self.assertIn("If another key with this label", deleted.stderr)
