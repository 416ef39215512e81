"""A service that crashes behind HAProxy runs once."""

from rig.case import Case
from rig.envoy import TO_PROXY, Envoy, cluster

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

        options = {"@type": f"type.googleapis.com/{OPTIONS}", "explicit_http_config": {protocol: {}}}
        to_haproxy = cluster("haproxy", port) | {"typed_extension_protocol_options": {OPTIONS: options}}
        self.envoy.launch(self.server.port, self.service.server_port, to_haproxy)
        self.guard(host=TO_PROXY.replace("proxy", "haproxy"))

    def test_over_http2_a_success_is_replayed_and_a_crash_is_held(self):
        self.guard_through_haproxy("http2_protocol_options")
        self.protects()

    def test_over_http1_a_success_is_replayed_and_a_crash_is_held(self):
        self.guard_through_haproxy("http_protocol_options")
        self.protects()
