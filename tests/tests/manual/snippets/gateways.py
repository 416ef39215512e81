"""Snippets after which a server refuses its gateways. Each test needs a server and an Envoy of its own."""

import re
import sqlite3
from contextlib import closing

from rig.case import Case, rule
from rig.envoy import Envoy, cluster
from rig.programs import until
from rig.server import Server
from rig.service import Service
from snippets import snippet

TLS = 'tls_cert_file = "tls.crt"\ntls_key_file = "tls.key"\ngateway_ca_file = "ca.crt"'


class Gateways(Case):
    def setUp(self):
        self.service, self.server, self.envoy = Service(), Server(), Envoy()
        self.addCleanup(self.server.close)
        self.addCleanup(self.envoy.close)

    def test_after_a_loss_of_the_store_no_retry_pays_again(self):
        self.server.serve('store = "sqlite:state.sqlite"')
        self.envoy.launch(self.server.port, self.service.server_port)
        self.guard()
        self.runs_once("key")

        with closing(sqlite3.connect(self.server.folder / "state.sqlite", timeout=120)) as store, store:
            store.execute("DELETE FROM entries")
        until("the server knows of the loss", lambda: "has lost" in self.server.log("server"))
        self.assertEqual(self.stops("key", transient=[]).status, 503)

    def cluster_with_certificate(self):
        self.server.certificate("gateway", "DNS:cards-gateway.internal")
        chain, key = ({"filename": str(self.server.folder / name)} for name in ("gateway.crt", "gateway.key"))
        context = {
            "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
            "common_tls_context": {"tls_certificates": [{"certificate_chain": chain, "private_key": key}]},
        }
        return cluster("tls", self.server.port) | {"transport_socket": {"name": "tls", "typed_config": context}}

    def test_a_token_and_a_certificate_reach_only_their_namespaces(self):
        tokens = snippet("docs/install.md", "The token", "text")
        tokens = tokens.replace("TOKEN", self.server.variables.pop("LATCHKEY_TOKEN"))
        self.server.write("latchkey-token", re.sub(r"expires=\d{4}", "expires=2200", tokens))
        self.server.certificate("tls", "IP:127.0.0.1")
        self.server.serve(snippet("docs/settings.md", "token_file", "toml") + TLS)
        self.envoy.launch(self.server.port, self.service.server_port, self.cluster_with_certificate())

        for token, own, other in [({"token_env": "LATCHKEY_TOKEN"}, "orders", "cards"), ({}, "cards", "orders")]:
            config = {"rules": [rule()], "state": {"cluster": "tls", "timeout_ms": 2000, **token}}
            self.configure(config | {"namespace": own})
            self.runs_once("own")
            self.configure(config | {"namespace": other})
            self.assertEqual(self.stops("other", transient=[]).status, 503)
