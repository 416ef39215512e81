"""The manual's way out for a service behind HAProxy."""

import json

from rig.case import Case
from rig.envoy import TO_PROXY, Envoy, cluster
from rig.service import crash
from snippets import inline

HTTP1 = inline("docs/guarantees.md", "explicit_http_config: { http_protocol_options: {} }")
OPTIONS = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions"


class Haproxy(Case):
    def guard_through_haproxy(self, protocol):
        self.envoy = Envoy()
        self.addCleanup(self.envoy.close)
        port = self.envoy.reserve_port()
        file = self.envoy.write("haproxy.cfg", f"""
            global
                maxconn 100
            listen service
                mode http
                timeout connect 60s
                timeout client 60s
                timeout server 60s
                bind 127.0.0.1:{port}
                server one {self.service.address}\n""")
        self.envoy.start("haproxy", ["haproxy", "-db", "-f", file], port)

        # Envoy reads a file that ends with .json as JSON, so the page's YAML needs quotes.
        options = json.loads("{" + " ".join(f'"{word[:-1]}":' if word.endswith(":") else word for word in protocol.split()) + "}")
        options["@type"] = f"type.googleapis.com/{OPTIONS}"
        to_haproxy = cluster("haproxy", port) | {"typed_extension_protocol_options": {OPTIONS: options}}
        self.envoy.launch(self.server.port, self.service.server_port, to_haproxy)
        self.guard(host=TO_PROXY.replace("proxy", "haproxy"))

    def test_over_http2_a_crash_runs_again(self):
        self.guard_through_haproxy(HTTP1.replace("http_protocol", "http2_protocol"))
        self.runs_once("success")

        before = len(self.service.requests)
        self.service.respond = crash
        self.send("crash")
        self.assertGreater(len(self.service.requests) - before, 1)

    def test_over_http1_a_success_is_replayed_and_a_crash_is_held(self):
        self.guard_through_haproxy(HTTP1)
        self.protects()
