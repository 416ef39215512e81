"""Snippets that say who the client is, in a rule or in Envoy's file."""

from rig.case import Case, rule
from rig.client import login, tls_context
from rig.envoy import NO_LOGIN, jwt_login
from snippets import inline, snippet

BY_HEADER = snippet("docs/filter.md", "client.header", "json")


class Clients(Case):
    def test_each_subject_has_its_own_keys_with_any_token(self):
        self.guard(snippet("docs/filter.md", "client", "json"))
        for name in ("alice", "bob"):
            self.runs("key", headers=login(sub=name))
            self.replays("key", headers=login(sub=name, jti="fresh"))

    def test_a_realm_keeps_clients_of_the_same_name_apart(self):
        for text in [snippet("docs/filter.md", "client.realm", "json"), snippet("docs/identify.md", "Several issuers", "json")]:
            self.configure({"rules": [rule(text, name="partners", paths=["/partners"]), rule()]})
            self.runs_once("key")
            self.runs_once("key", path="/partners")

    def test_a_new_claim_finds_the_keys_of_the_old_one(self):
        self.guard()
        self.runs_once("key")
        self.change({"rules": [rule(snippet("docs/changes.md", "Keep the old keys", "json"))]})
        self.replays("key", headers=login(sub="alice", account="acme"))

    def test_a_new_header_finds_the_keys_of_the_old_one(self):
        self.guard(BY_HEADER)
        self.runs_once("key", headers={"x-client-id": "alice"})
        self.change({"rules": [rule(snippet("docs/filter.md", "previous", "json"))]})
        self.replays("key", headers={"x-client-id": "alice", "x-tenant": "acme"})

    def test_an_api_key_overwrites_the_name_that_a_client_sends(self):
        self.guard(BY_HEADER, filters=snippet("docs/identify.md", "By header", "yaml"))
        credential = {"x-api-key": "replace-with-a-long-random-key"}
        self.runs("key", headers=credential)
        self.replays("key", headers=credential | {"x-client-id": "globex"})
        self.assertEqual(self.stops("key", headers={"x-client-id": "acme"}).status, 401)

    def test_a_copy_of_the_api_keys_renames_a_client_and_keeps_its_keys(self):
        first = snippet("docs/identify.md", "By header", "yaml")
        credential = {"x-api-key": "replace-with-a-long-random-key"}
        self.guard(BY_HEADER, filters=first)
        self.runs_once("key", headers=credential)

        copy = first.partition("\n")[2].replace("x-client-id", "x-tenant").replace("acme", "acme-inc")
        filters = first.replace("hide_credentials: true", "hide_credentials: false") + "\n" + copy
        self.change({"rules": [rule(snippet("docs/filter.md", "previous", "json"))]}, filters=filters)
        self.replays("key", headers=credential)
        self.runs_once("new-key", headers=credential)

    def test_a_second_claim_renames_a_client_and_keeps_its_keys(self):
        def copying(claims):
            entries = [{"header_name": header, "claim_name": claim} for header, claim in claims.items()]
            return jwt_login().replace("payload_in_metadata: jwt_payload", f"claim_to_headers: {entries}")

        token = login(sub="alice", account="acme")
        self.guard(BY_HEADER, filters=copying({"x-client-id": "sub"}))
        self.runs_once("key", headers=token)

        filters = copying({"x-client-id": "sub", "x-tenant": "account"})
        self.change({"rules": [rule(snippet("docs/filter.md", "previous", "json"))]}, filters=filters)
        self.replays("key", headers=token)
        self.runs_once("new-key", headers=token)

    def test_check_trusts_a_header_only_with_the_note_about_the_proxy(self):
        self.guard(BY_HEADER, filters=NO_LOGIN)
        self.assertNotEqual(self.envoy.errors(), [])

        self.guard(BY_HEADER, filters=NO_LOGIN, chain=snippet("docs/identify.md", "Behind your own proxy", "yaml"))
        self.assertEqual(self.envoy.errors(), [])
        for name in ("alice", "bob"):
            self.runs_once("key", headers={"x-client-id": name})

    def test_each_verified_certificate_has_its_own_keys(self):
        self.envoy.certificate("server", "IP:127.0.0.1")
        for name in ("alice", "bob"):
            self.envoy.certificate(name, f"URI:spiffe://shop/{name}", "clients-ca")
        self.envoy.certificate("stranger", "URI:spiffe://shop/alice")
        chain = snippet("docs/identify.md", "By certificate", "yaml")
        self.guard(inline("docs/identify.md", '"client": { "uri_san": true }'), filters=NO_LOGIN, chain=chain)

        for name in ("alice", "bob"):
            self.runs_once("key", tls=tls_context(self.envoy.folder, name))
        for name in ("stranger", None):
            self.assertRaises(OSError, self.send, "key", tls=tls_context(self.envoy.folder, name))

    def test_only_the_senders_path_needs_no_token(self):
        filters = jwt_login(snippet("docs/events.md", "1. Let the sender in", "yaml"))
        self.guard('"client": { "fixed": "stripe" }', filters=filters)
        self.runs_once("event", path="/v1/webhooks/stripe", headers={"authorization": None})
        self.assertEqual(self.stops("key", headers={"authorization": None}).status, 401)
