"""A service behind Caddy, which repeats a request that has a key and no body."""

import os

from rig.case import Case
from rig.envoy import TO_PROXY
from rig.service import crash
from snippets import snippet


class Caddy(Case):
    def setUp(self):
        super().setUp()
        file = self.envoy.write("Caddyfile", f"""{{
                admin off
            }}
            http://:{self.envoy.proxy_port} {{
                bind 127.0.0.1
                reverse_proxy {self.service.address}
            }}""")
        self.envoy.start("proxy", [os.environ["CADDY"], "run", "--config", file], self.envoy.proxy_port)

    def test_by_default_a_crash_does_not_run_again(self):
        self.guard(host=TO_PROXY)
        self.runs_once("success", "")
        self.holds("crash", "")
        self.assertIn("idempotency-operation", self.service.requests[-1].headers)

    def test_with_the_pages_field_caddy_repeats_a_crash_on_a_reused_connection(self):
        self.guard(snippet("docs/services.md", "Behind another proxy", "json"), host=TO_PROXY)
        self.runs_once("success", "")
        self.reaches_service(2, "crash", "", reply=crash)
