"""An Envoy that gets a new listener for each configuration, so that it compiles the filter only once."""

import json
import os
import re
from pathlib import Path
from string import Template
from textwrap import indent

from snippets import ROOT

from .client import LOGIN_KEY, call, encode
from .programs import LATCHKEY, Programs, until

ENVOY = [os.environ["LATCHKEY_ENVOY"], "--use-dynamic-base-id", "--concurrency", "1", "--log-level", "warn"]
LISTENER = Template(Path(__file__).with_name("listener.yaml").read_text())
TO_SERVICE = "routes: [ { match: { prefix: / }, route: { cluster: payments, timeout: 0s } } ]\n"
TO_PROXY = TO_SERVICE.replace("payments", "proxy")
NO_LOGIN = "http_filters:\n"
# The Envoy of the guides before it has Latchkey, and the credential of its client.
API = (ROOT / "tests/pages/fixtures/api/envoy.yaml").read_text()
# The filter that checks that credential.
API_KEYS = re.compile(r" +- name: envoy.filters.http.api_key_auth\n.*?hide_credentials: true }\n", re.DOTALL)
API_KEY = {"x-api-key": "test-credential-of-acme"}


def jwt_login(rules="rules: [ { match: { prefix: / }, requires: { provider_name: login } } ]"):
    return """http_filters:
- name: envoy.filters.http.jwt_authn
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication
    providers:
      login: { local_jwks: { filename: jwks.json }, payload_in_metadata: jwt_payload }
""" + indent(rules, "    ")


def address(port):
    return {"address": {"socket_address": {"address": "127.0.0.1", "port_value": port}}}


def cluster(name, port):
    endpoints = [{"lb_endpoints": [{"endpoint": address(port)}]}]
    return {"name": name, "connect_timeout": "60s", "load_assignment": {"cluster_name": name, "endpoints": endpoints}}


def count(admin_port, name):
    lines = call(admin_port, "GET", f"/stats?filter={name}$").text.splitlines()
    return sum(int(line.rpartition(":")[2]) for line in lines)


class Envoy(Programs):
    def launch(self, server_port, service_port, *clusters):
        self.admin_port, self.proxy_port = self.reserve_port(), self.reserve_port()
        # This command writes the filter's file.
        self.run(LATCHKEY, "envoy-config", "--files", self.folder)
        self.write("jwks.json", json.dumps({"keys": [{"kty": "oct", "alg": "HS256", "k": encode(LOGIN_KEY)}]}))

        # Tests replace the proxy, so a connection to it must not stay open.
        proxy = cluster("proxy", self.proxy_port) | {"max_requests_per_connection": 1}
        servers = [cluster(name, server_port) for name in ("latchkey", "latchkey_eu")]
        listeners = {"path_config_source": {"path": str(self.write("listeners.yaml", "resources: []"))}}
        bootstrap = {
            "node": {"id": "gateway", "cluster": "gateways"},
            "admin": address(self.admin_port),
            "dynamic_resources": {"lds_config": listeners},
            "static_resources": {"clusters": [cluster("payments", service_port), proxy, *servers, *clusters]},
        }
        command = [*ENVOY, "--drain-time-s", "1", "-c", self.write("envoy.json", json.dumps(bootstrap))]
        self.start("envoy", command, self.admin_port, LATCHKEY_SECRET_2="fedcba9876543210" * 4)
        until("Envoy is ready", lambda: call(self.admin_port, "GET", "/ready").status == 200)

    def count(self, name):
        return count(self.admin_port, name)

    def listen(self, config, filters=None, host=TO_SERVICE, chain=""):
        """Takes the filter's configuration, and lines of YAML for three places. Returns the new port."""
        port = self.reserve_port()
        listener = LISTENER.substitute(
            name=f"edge-{port}",
            port=port,
            config=json.dumps(config),
            filters=indent(filters or jwt_login(), " " * 8),
            host=indent(host, " " * 12),
            chain=indent(chain, " " * 4),
        )
        created, rejected = "listener_create_success", "lds.update_(rejected|failure)"
        before = {name: self.count(name) for name in (created, rejected)}
        self.write("listeners.yaml", listener)
        until("Envoy has read the listener", lambda: any(self.count(name) > count for name, count in before.items()))
        assert self.count(rejected) == before[rejected], self.log("envoy")
        return port

    def errors(self):
        """The ids of the errors that `latchkey check` finds in the running Envoy."""
        done = self.run(LATCHKEY, "check", "--json", "--envoy", f"http://127.0.0.1:{self.admin_port}", check=False)
        return [finding["id"] for finding in json.loads(done.stdout)["findings"] if finding["severity"] == "error"]
