"""Lines of `server.toml`. Each address that the server would call is replaced by one on this machine."""

import json
import os
import re
import subprocess
import time
import unittest
from urllib.parse import parse_qsl, urlsplit

from rig.case import Case
from rig.client import LOGIN_KEY, call, encode, jwt, tls_context
from rig.programs import is_listening, until
from rig.server import Server
from rig.service import Reply, Service
from snippets import snippet


class Keys(Case):
    def test_a_server_for_state_only_guards_payments_without_an_admin_api(self):
        self.server.serve(snippet("docs/settings.md", "only", "toml"))
        self.guard()
        self.runs_once("key")
        self.assertFalse(is_listening(self.server.admin_port))

    def test_an_operator_sees_no_redacted_field(self):
        self.server.serve(snippet("docs/settings.md", "admin_redact", "toml"))
        self.guard()
        self.runs_once("key", reply=Reply(201, {"email": "private-value", "cvc": "private-value", "note": "public-value"}))
        shown = self.server.api(f"/keys/{self.last_key()['identity']}/response", {"key": "key"}).text
        self.assertIn("public-value", shown)
        self.assertNotIn("private-value", shown)

    def test_the_dashboard_gets_a_link_for_all_keys_and_one_for_payments(self):
        self.server.serve(snippet("docs/status.md", "Links from a key", "toml"))
        links = self.server.api("/me").json()["links"]
        self.assertEqual([link.get("rule") for link in links], [None, "payments"])

    def test_a_stuck_key_reaches_the_chat_with_a_link(self):
        settings = snippet("docs/status.md", "Notifications", "toml")
        self.assertIn(snippet("docs/settings.md", "notify_url", "toml"), settings)
        self.assertIn(snippet("docs/settings.md", "dashboard_url", "toml"), settings)
        chat = Service(Reply(200))
        self.server.serve(re.sub(r'(?<=notify_url = ")https://[^/]+', f"http://{chat.address}", settings))
        self.guard()
        self.holds("key")

        messages = until("the chat hears of it", lambda: [post for post in chat.requests if b"stuck_keys" in post.body])
        self.assertRegex(json.loads(messages[0].body)["text"], r"(?s)^\[production\].*latchkey\.bank\.example")


class IdentityProvider(Service):
    """Signs each user in. The code has the user's group and the nonce."""

    def __init__(self):
        super().__init__(self.answer)
        self.issuer = f"http://{self.address}/realms/staff"
        self.keys, self.sign, self.claims = [], jwt, {}

    def use_new_key(self, file):
        """Publishes only this new RSA key, and signs with it."""

        def openssl(*arguments, data=b""):
            return subprocess.run(["openssl", *arguments], input=data, capture_output=True, check=True).stdout

        def sign(**claims):
            signed = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": file.name}, claims))
            return signed + "." + encode(openssl("dgst", "-sha256", "-sign", file, data=signed.encode()))

        openssl("genrsa", "-out", file, "2048")
        modulus = openssl("rsa", "-in", file, "-noout", "-modulus").decode().split("=")[1]
        self.keys = [{"kty": "RSA", "kid": file.name, "n": encode(bytes.fromhex(modulus)), "e": "AQAB"}]
        self.sign = sign

    def answer(self, request):
        if request.path.endswith("/keys"):
            return Reply(200, {"keys": self.keys})
        if request.path.endswith("/token"):
            group, nonce = dict(parse_qsl(request.body.decode()))["code"].split(".")
            now = int(time.time())
            claims = {"iss": self.issuer, "aud": "latchkey", "sub": "maria", "iat": now, "exp": now + 3600}
            token = self.sign(nonce=nonce, groups=[group], **claims | self.claims)
            return Reply(200, {"access_token": "unused", "token_type": "Bearer", "id_token": token})
        return Reply(200, {
            "issuer": self.issuer,
            "authorization_endpoint": f"{self.issuer}/authorize",
            "token_endpoint": f"{self.issuer}/token",
            "jwks_uri": f"{self.issuer}/keys",
            "response_types_supported": ["code"],
            "subject_types_supported": ["public"],
            "id_token_signing_alg_values_supported": ["HS256", "RS256"],
        })


def cookies(response):
    return {"cookie": "; ".join(line.split(";")[0] for line in response.headers.get_all("set-cookie", []))}


class Access(unittest.TestCase):
    def setUp(self):
        self.server = Server()
        self.addCleanup(self.server.close)

    def through_proxy(self, host):
        return {"host": host, "x-forwarded-proto": "https", "x-forwarded-for": "127.0.0.9"}

    def test_a_proxy_passes_on_its_host_and_the_address_of_its_client(self):
        self.server.serve()
        token = self.server.token
        for settings in [
            snippet("docs/access.md", "2. Open the dashboard to the network", "toml"),
            snippet("docs/settings.md", "admin_hosts", "toml") + snippet("docs/settings.md", "admin_trusted_proxies", "toml"),
        ]:
            self.server.serve(settings)
            self.assertNotEqual(self.server.api("/me", headers=self.through_proxy("other.localhost")).status, 200)
            signed_in = self.server.api("/session", {"token": token}, self.through_proxy("latchkey.bank.example"))
            self.assertLess(signed_in.status, 300, signed_in)
            sessions = self.server.api("/sessions").text
            self.assertIn("127.0.0.9", sessions)
            self.assertNotIn("127.0.0.1", sessions)

    def test_a_certificate_turns_on_tls_for_both_listeners(self):
        self.server.certificate("tls", "DNS:latchkey.internal,IP:127.0.0.1")
        self.server.serve(snippet("docs/access.md", "TLS without a proxy", "toml"))
        tls = tls_context(self.server.folder)
        self.assertEqual(self.server.api("/me", headers={"host": "latchkey.internal"}, tls=tls).status, 200)
        until("the server is ready", lambda: call(self.server.port, "GET", "/readyz", tls=tls).status == 200)

    def sign_in(self, group):
        port = self.server.admin_port
        started = call(port, "GET", "/sso")
        query = dict(parse_qsl(urlsplit(started.headers["location"]).query))
        callback = f"/sso/callback?state={query['state']}&code={group}.{query['nonce']}"
        ended = call(port, "GET", callback, headers=cookies(started))
        return call(port, "GET", "/api/v1/me", headers=cookies(ended))

    def serve_single_sign_on(self):
        provider = IdentityProvider()
        settings = snippet("docs/access.md", "Single sign-on", "toml")
        self.assertIn(snippet("docs/settings.md", "admin_oidc_issuer", "toml"), settings)
        self.server.write("latchkey-oidc", LOGIN_KEY.decode())
        self.server.serve(re.sub(r"https://[^/]+", f"http://{provider.address}", settings))
        return provider

    def test_single_sign_on_gives_each_group_its_rights(self):
        self.serve_single_sign_on()
        self.assertEqual(self.sign_in("payments-oncall").json()["role"], "operator")
        viewer = self.sign_in("cards-team").json()
        self.assertEqual((viewer["role"], viewer["namespaces"]), ("viewer", ["cards"]))
        self.assertEqual(self.sign_in("others").status, 401)

    def test_single_sign_on_reads_times_and_booleans_that_are_texts(self):
        provider = self.serve_single_sign_on()
        for is_verified in ("true", "false"):
            provider.claims = {"updated_at": "2026-12-23T10:59:07.841Z", "email": "m@bank.example", "email_verified": is_verified}
            signed_in = self.sign_in("cards-team")
            self.assertEqual(signed_in.status, 200)
            self.assertEqual("m@bank.example" in signed_in.json()["actor"], is_verified == "true")

    def test_single_sign_on_refuses_a_token_with_a_second_audience(self):
        self.serve_single_sign_on().claims = {"aud": ["latchkey", "project"]}
        self.assertEqual(self.sign_in("cards-team").status, 401)

    def test_single_sign_on_follows_a_new_signing_key(self):
        provider = self.serve_single_sign_on()
        provider.use_new_key(self.server.folder / "first.pem")
        self.assertEqual(self.sign_in("cards-team").status, 200)

        provider.use_new_key(self.server.folder / "second.pem")
        time.sleep(5)  # The server reads the keys at most this often.
        self.assertEqual(self.sign_in("cards-team").status, 200)

        provider.use_new_key(self.server.folder / "unpublished.pem")
        provider.keys = []
        self.assertEqual(self.sign_in("cards-team").status, 401)

    def test_the_server_keeps_its_keys_in_postgres(self):
        self.server.write("db", "password")
        settings = snippet("docs/settings.md", "store", "toml").replace("?", "?sslmode=disable&")
        self.server.serve(re.sub(r"@[^/]+", f"@127.0.0.1:{os.environ['POSTGRES_PORT']}", settings))
        until("the server is ready", lambda: call(self.server.port, "GET", "/readyz").status == 200)
        self.assertEqual(list(self.server.folder.rglob("*.sqlite")), [])
