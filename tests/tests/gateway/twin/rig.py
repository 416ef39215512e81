"""Writes a user's Envoy file, adds Latchkey with the real command, and runs the programs on loopback."""

import argparse
import contextlib
import http.client
import json
import socket
import tempfile
from pathlib import Path

from snippets import guide_rule
from stage import Failure, Message, run, running, until

TYPES = "type.googleapis.com/envoy.extensions."
OPTIONS = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions"
SAFE_RETRIES = {"retry_on": "connect-failure,refused-stream", "num_retries": 2}

# The most that the default lease allows. With less, a busy machine would look like an outage of the store.
STATE = {"timeout_ms": 2500}


def arguments(description):
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("names", nargs="*", help="only the cases with one of these texts in their names")
    for program in ("--envoy", "--latchkey", "--filter"):
        parser.add_argument(program, required=True)
    parser.add_argument("--keep", help="keep files and logs in a new folder inside this one")
    return parser


def rule_for(name, path, **fields):
    """The guide's rule, for the one client of these tests."""
    return guide_rule(name=name, paths=[path], client={"fixed": "shop"}, **fields)


def typed(name, kind, **settings):
    return {"name": name, "typed_config": {"@type": TYPES + kind, **settings}}


def http_options(**options):
    if "use_downstream_protocol_config" not in options:
        options.setdefault("explicit_http_config", {"http_protocol_options": {}})
    return {"typed_extension_protocol_options": {OPTIONS: {"@type": f"type.googleapis.com/{OPTIONS}", **options}}}


def address(port):
    return {"address": {"socket_address": {"address": "127.0.0.1", "port_value": port}}}


def listener(name, port, hosts, filters=(), **settings):
    manager = typed(
        "envoy.filters.network.http_connection_manager",
        "filters.network.http_connection_manager.v3.HttpConnectionManager",
        stat_prefix=name,
        route_config={"virtual_hosts": hosts},
        http_filters=[*filters, typed("envoy.filters.http.router", "filters.http.router.v3.Router")],
        **settings,
    )
    return {"name": name, **address(port), "filter_chains": [{"filters": [manager]}]}


def send(port, method, path, headers=None, body=None):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=120)) as connection:
        # A refusal can come before the body has been sent.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        headers = [(name.lower(), value) for name, value in response.getheaders()]
        return Message(str(response.status), headers, response.read())


def answers(port, path):
    try:
        return send(port, "GET", path).start == "200"
    except ConnectionError:
        return False


class Rig(contextlib.ExitStack):
    def __init__(self, options):
        super().__init__()
        self.options = options
        kept = options.keep and tempfile.mkdtemp(dir=options.keep)
        self.folder = Path(kept or self.enter_context(tempfile.TemporaryDirectory()))
        self.port, self.admin = self.reserve_port(), self.reserve_port()
        self.server_ports = []
        self.has_latchkey = False

    def reserve_port(self):
        """The port refuses connections until a program listens on it. No other test gets it."""
        holder = self.enter_context(socket.socket())
        holder.bind(("127.0.0.1", 0))
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        return holder.getsockname()[1]

    def start(self, name, command, is_ready):
        process = self.enter_context(running(command, self.folder, f"{name}.log"))
        until(f"{name} is ready", lambda: process.poll() is not None or is_ready())
        if process.poll() is not None:
            raise Failure(f"{name} has ended:\n{(self.folder / f'{name}.log').read_text()[-1500:]}")
        return process

    def start_server(self, *flags, port=None):
        if port is None:
            port = self.reserve_port()
            self.server_ports.append(port)
        command = [self.options.latchkey, "serve", "--listen", f"127.0.0.1:{port}", "--data-dir", "data", *flags]
        command.append("--store-must-exist=false")
        command += ["--admin-listen", "off", "--metrics-listen", "off"]
        return self.start(f"server-{port}", command, lambda: answers(port, "/readyz"))

    def start_envoy(self, file, *flags, is_ready=None):
        self.has_latchkey = file.startswith("guarded")
        command = [self.options.envoy, "-c", file, "--concurrency", "1", "--file-flush-interval-msec", "50", *flags]
        return self.start(file, command, is_ready or (lambda: answers(self.admin, "/ready")))

    def write(self, file, listeners, clusters):
        content = {"admin": address(self.admin), "static_resources": {"listeners": listeners, "clusters": clusters}}
        (self.folder / file).write_text(json.dumps(content, indent=1))

    def into(self, file, *flags):
        """Writes `guarded-FILE`, and returns the command's result."""
        command = [self.options.latchkey, "envoy-config", "--into", file, "--filter", self.options.filter, *flags]
        result = run(command + [f"--state=127.0.0.1:{port}" for port in self.server_ports], self.folder)
        (self.folder / f"guarded-{file}").write_bytes(result.stdout)
        return result

    def statistics(self):
        found = json.loads(send(self.admin, "GET", "/stats?format=json&usedonly&type=Counters").body)["stats"]
        return {counter["name"]: counter["value"] for counter in found if counter.get("value")}
