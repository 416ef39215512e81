"""Both ways of docs/identify.md to guard a service that checks its own tokens."""

import json
import socket
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor

from rig.case import Case, fields
from rig.envoy import API, API_KEYS, NO_LOGIN, count
from rig.programs import LATCHKEY, Programs, until
from rig.service import Reply, crash
from snippets import guide_rule, inline, snippet

ASKS = fields(snippet("docs/identify.md", "Let the rule ask your service", "json"))
COMPARES = fields(snippet("docs/identify.md", "Or compare the credential", "json"))
PATH = "/v1/payouts"

# A script that gives callers the same names as the page's rule.
SCRIPT = """\
          - name: ask_who_calls
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
              default_source_code:
                inline_string: |
                  function envoy_on_request(request)
                    local _, body = request:httpCall("payouts", { [":method"] = "GET", [":path"] = "/me",
                      [":authority"] = "api", authorization = request:headers():get("authorization") }, nil, 5000)
                    request:headers():replace("x-client-id", body:match('"record": {"id": (%d+)'))
                  end
"""


def user(name, status=200, **more):
    return Reply(status, {"id": 9, "record": {"id": name, **more}})


# What `/me` answers for each token.
CALLERS = {
    "alice-1": user(1),
    "alice-2": user(1, account=2),
    "bob": user(2, account=1),
    "ann-lee": user("Ann, Lee"),
    "ann-roe": user("Ann, Roe"),
    "expired": user(1, 401),
    "moved": user(1, 302),
    "guest": user(None),
    "fraction": user(1.5),
    "page": Reply(200, b'<html>"id": 1,</html>'),
    "empty": Reply(200, b""),
    "forbidden": user(1, 403),
    "limited": user(1, 429),
    "broken": user(1, 500),
    "huge": user(1, bio="x" * 300_000),
    "crashing": crash,
}


def as_caller(token, **headers):
    return {"path": PATH, "headers": {"authorization": token and f"Bearer {token}", **headers}}


class RuleAsks(Case):
    def setUp(self):
        super().setUp()
        self.logins, self.may_answer = [], threading.Event()
        self.may_answer.set()
        self.service.aside["/me"] = self.who_calls
        self.addCleanup(self.service.aside.clear)
        self.addCleanup(self.may_answer.set)
        self.settings = {"namespace": uuid.uuid4().hex[:12], "state": {"timeout_ms": 2500}}

    def who_calls(self, request):
        self.logins.append(request)
        self.may_answer.wait()
        token = request.headers.get("authorization", "").removeprefix("Bearer ")
        session = request.headers.get("cookie", "").removeprefix("session=")
        return CALLERS.get(token or session, Reply(401))(request)

    def start(self, filters="", **more):
        self.gateway = self.add_filter_to(API_KEYS.sub(lambda _: filters, API), guide_rule(**ASKS | more), **self.settings)

    def test_a_renewed_token_gets_the_replay_and_no_other_caller_does(self):
        self.start()
        self.gateway.run(LATCHKEY, "check", "rules.json", "--envoy", "envoy.yaml", "--strict")
        self.runs_once("key", **as_caller("alice-1", **{"x-forwarded-for": "127.0.0.7"}))
        [login] = self.logins
        self.assertEqual([login.headers[f"x-forwarded-{name}"] for name in ("proto", "for")], ["http", "127.0.0.7"])
        self.assertFalse({"x-envoy-internal", "idempotency-key"} & login.headers.keys())

        self.replays("key", **as_caller("alice-2"))
        self.replays("key", **as_caller(None, cookie="session=alice-2"))
        for other in ("bob", "ann-lee", "ann-roe"):
            self.runs_once("key", **as_caller(other))

        asked = len(self.logins)
        for key, method in [(None, "POST"), ("key", "GET")]:
            self.passes_unguarded(key, method=method, **as_caller("expired"))
        self.assertEqual(len(self.logins), asked)

    def test_without_a_sure_name_nothing_runs_and_nothing_is_replayed(self):
        self.start()
        self.runs_once("key", **as_caller("alice-1"))
        for status, tokens in [
            (401, ["expired", "moved", "guest", "fraction", None]),
            (403, ["forbidden"]),
            (503, ["limited", "broken", "huge", "crashing", "page", "empty"]),
        ]:
            for token in tokens:
                self.assertEqual(self.stops("key", **as_caller(token)).status, status, token)

    def test_requests_share_one_call_also_if_its_first_client_hangs_up(self):
        for execute in [{}, {"execute": {"mode": "attached"}}]:
            self.settings["namespace"] = uuid.uuid4().hex[:12]
            self.start(**execute)
            self.runs_once("warm", **as_caller("bob"))
            self.logins.clear()
            self.may_answer.clear()
            with socket.create_connection(("127.0.0.1", self.port)) as gone:
                head = "host: localhost\r\nauthorization: Bearer alice-1\r\nidempotency-key: gone\r\ncontent-length: 2"
                gone.sendall(f"POST {PATH} HTTP/1.1\r\n{head}\r\n\r\n{{}}".encode())
                until("the service is asked", lambda: self.logins)
            until("Envoy has noticed", lambda: self.active_requests() == 0)

            before, bodies = len(self.service.requests), ["", "{}", "x" * 500_000] * 10
            with ThreadPoolExecutor(len(bodies)) as clients:
                sent = [clients.submit(self.send, f"key-{n}", body, **as_caller("alice-1")) for n, body in enumerate(bodies)]
                until("all wait", lambda bodies=bodies: self.active_requests() == len(bodies))
                self.may_answer.set()
            self.assertEqual({response.result().status for response in sent}, {201})
            self.assertCountEqual([request.body.decode() for request in self.service.requests[before:]], bodies)
            self.assertEqual(len(self.logins), 1)

    def active_requests(self):
        return count(self.gateway.admin_port, "http.edge.downstream_rq_active")

    def test_observing_waits_for_no_name_and_refuses_nothing(self):
        self.start(mode="observe")
        key = str(uuid.uuid4())
        self.may_answer.clear()
        self.runs(key, **as_caller("alice-1"))
        self.may_answer.set()
        for token in ["alice-2", "broken", "expired", None]:
            self.runs(key, **as_caller(token))

        def findings():
            listed = self.server.operate("observations")["requests"]
            return {(row["observed_as"], row["client"]) for row in listed}

        until("the retry is found under its caller's name", lambda: ("prevented", "1") in findings())

    def test_the_keys_of_a_script_are_found_after_the_switch(self):
        old = {"client": {"header": "x-client-id"}}
        self.start(SCRIPT, **old)
        self.runs_once("key", **as_caller("alice-1"))
        old_file = (self.gateway.folder / "envoy.yaml").resolve()

        self.start(SCRIPT, previous=[old])
        report = self.gateway.run(LATCHKEY, "check", "--envoy", "envoy.yaml", "--against", old_file, "--json").stdout
        self.assertEqual([it["id"] for it in json.loads(report)["findings"] if it["id"].startswith("keys-")], [])
        self.replays("key", **as_caller("alice-2"))
        self.runs_once("later", **as_caller("alice-2"))

        self.start()
        for key in ("key", "later"):
            self.replays(key, **as_caller("alice-1"))
        self.runs_once("key", **as_caller("bob"))

    def test_renamed_callers_keep_their_keys_and_get_nobody_elses(self):
        self.start()
        self.runs_once("key", **as_caller("bob"))
        self.start(client=ASKS["client"] | {"field": "record.account", "realm": "renamed"}, previous=[ASKS])
        self.replays("key", **as_caller("bob"))
        # Alice's account is Bob's id.
        self.runs_once("key", **as_caller("alice-2"))

        self.start(previous=[{"client": ASKS["client"] | {"field": "record.account", "realm": "renamed"}}])
        self.assertEqual(self.stops("key", **as_caller("ann-lee")).status, 503, "her old name is unknown")

    def test_internal_clients_keep_their_mark_and_the_call_has_none(self):
        internal = "internal_address_config: { cidr_ranges: [ { address_prefix: 127.0.0.0, prefix_len: 8 } ] }"
        lines = f"use_remote_address: true\n          {internal}\n          stat_prefix:"
        self.add_filter_to(API_KEYS.sub("", API).replace("stat_prefix:", lines), guide_rule(**ASKS), **self.settings)
        self.runs_once("key", **as_caller("bob"))
        self.assertNotIn("x-envoy-internal", self.logins[0].headers)
        self.runs(None, **as_caller("bob"))
        self.assertIn("x-envoy-internal", self.service.requests[-1].headers)

    def test_the_clusters_filter_follows_the_file_and_remove_restores_it(self):
        old, internal = API_KEYS.sub("", API), "          internal_address_config: {}\n"
        with Programs() as user:
            file = user.write("envoy.yaml", old)
            user.write("rules.json", json.dumps({"rules": [guide_rule(**ASKS)]}))
            into = [LATCHKEY, "envoy-config", "--into", file, "--write"]
            for lines in ["", internal, ""]:
                text = file.read_text().replace(internal, "")
                file.write_text(text.replace("stat_prefix: edge\n", "stat_prefix: edge\n" + lines, 1))
                user.run(*into, "--config", "rules.json")
                self.assertEqual("latchkey-login" in file.read_text(), bool(lines))
                self.assertIn("up to date", user.run(*into).stderr)
            user.run(*into, "--remove")
            self.assertEqual(file.read_text(), old)

    def test_a_route_that_keeps_callers_from_choosing_a_name_is_refused(self):
        for change in [
            "request_headers_to_remove: [X-User-Id]\n                route:",
            "request_headers_to_add: [ { header: { key: x-tenant, value: a } } ]\n                route:",
            "request_headers_to_remove: [x-forwarded-host]\n                route:",
            "route:\n                  host_rewrite_literal: shop",
            "route:\n                  append_x_forwarded_host: true",
        ]:
            with self.assertRaisesRegex(AssertionError, "login-skips-route"):
                self.add_filter_to(API.replace("  route:", f"  {change}"), guide_rule(**ASKS))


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
