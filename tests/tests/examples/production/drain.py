"""`latchkey drain`, with one reason to wait after the other. Usage: drain.py FUNCTION"""

import json
import socket
import sys
import threading
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, HTTPServer

from machine import Call, expect, until
from shop import APPLY, Shop

RULE = {"name": "api", "paths": ["/v1/payments"], "client": {"fixed": "acme"}, "key": {"required": False}}


class Gateway(Shop):
    def __init__(self, mode, **execute):
        rule = RULE | {"execute": {"timeout_ms": 240_000} | execute}
        self.rules = {"mode": mode, "state": {"timeout_ms": 2500}, "rules": [rule]}
        super().__init__(self.rules, servers=1)
        self.admin = self.reserve_port()
        self.add_to_file(admin={"address": {"socket_address": {"address": "127.0.0.1", "port_value": self.admin}}})
        self.init("sqlite:state.sqlite")
        self.serve("first", self.first)

    def add_to_file(self, **fields):
        with self.file.open("a") as file:
            file.writelines(f"{name}: {json.dumps(value)}\n" for name, value in fields.items())

    def hide(self, prefixes):
        patterns = [{"prefix": prefix} for prefix in prefixes]
        self.add_to_file(stats_config={"stats_matcher": {"exclusion_list": {"patterns": patterns}}})

    def begin(self, key):
        """Returns once the service has the request."""
        before = len(self.server.received)
        headers = {"authorization": f"Bearer {self.login}"} | ({"idempotency-key": key} if key else {})
        call = Call(self.port, "POST /v1/payments", {"order": key}, headers)
        until("the service has the request", lambda: len(self.server.received) > before)
        return call

    def expect_unfinished(self, work):
        done = self.run(f"drain --envoy 127.0.0.1:{self.admin} --timeout 1s --stop", 1)
        assert work in done.stderr.split("Not drained")[1], done
        assert self.processes["envoy"].poll() is None, "an unfinished drain has stopped Envoy"

    def drain(self):
        self.run(f"drain --envoy http://127.0.0.1:{self.admin}")
        with socket.socket() as client:
            assert client.connect_ex(("127.0.0.1", self.port)), "a drained Envoy takes new connections"


def observing():
    with Gateway("observe") as gateway:
        gateway.restart_envoy()
        gateway.kill("first")
        with gateway.server.closed():
            call = gateway.begin("observed")
            gateway.expect_unfinished("running requests")
        expect(call.response().status, 201)
        gateway.expect_unfinished("reports")
        gateway.expect_unfinished("reaches no server")
        gateway.serve("first", gateway.first)
        gateway.drain()

        (gateway.folder / "rules.json").write_text(json.dumps(gateway.rules | {"mode": "enforce"}))
        gateway.run(APPLY)
        gateway.restart_envoy()
        with gateway.server.expecting():
            expect(gateway.pay("observed"), 409)


def enforcing():
    with Gateway("enforce") as gateway:
        gateway.restart_envoy()
        with gateway.server.closed():
            call = gateway.begin(None)
            gateway.expect_unfinished("running requests")
        expect(call.response().status, 201)

        gateway.restart_envoy()
        with gateway.server.closed():
            gateway.begin("client-has-left").connection.close()
            gateway.expect_unfinished("running requests")
        gateway.drain()
        with gateway.server.expecting():
            gateway.restart_envoy("client-has-left")

    with Gateway("enforce", timeout_ms=1000) as gateway:
        gateway.restart_envoy()
        with gateway.server.closed():
            expect(gateway.begin("late").response().status, 504)
            listening = "GET /stats?filter=executions_listening"
            until("the filter listens", lambda: ": 1" in Call(gateway.admin, listening).response().text)
            gateway.expect_unfinished("1 late answer")
        gateway.drain()
        with gateway.server.expecting():
            gateway.restart_envoy("late")


def subscriber():
    with Gateway("enforce") as gateway:
        gateway.restart_envoy()
        with gateway.server.closed():
            call = Call(gateway.port, "GET /v1/payments", None, {"authorization": f"Bearer {gateway.login}"})
            until("the service has the request", lambda: gateway.server.received)
            until("drained", lambda: gateway.run(f"drain --envoy 127.0.0.1:{gateway.admin} --timeout 2s", None).returncode == 0)
            assert ": 1" in Call(gateway.admin, "GET /stats?filter=upstream_rq_active").response().text, "the request has ended"
        expect(call.response().status, 201)


def open_connection():
    with Gateway("enforce", cluster="latchkey_execute") as gateway:
        assert "internal_listener" in gateway.file.read_text()
        gateway.restart_envoy()
        connections = [HTTPConnection("127.0.0.1", gateway.port) for _ in range(3)]
        for connection in connections:
            connection.request("GET", "/")
            connection.getresponse().read()
        until("drained", lambda: "Idle connections" in gateway.run(f"drain --envoy 127.0.0.1:{gateway.admin} --timeout 2s", None).stdout)

        for number, connection in enumerate(connections):
            headers = {"authorization": f"Bearer {gateway.login}", "idempotency-key": f"key-{number}"}
            connection.request("POST", "/v1/payments", "{}", headers)
            response = connection.getresponse()
            expect((response.status, response.will_close), (201, True))


def stopping():
    with Gateway("observe") as gateway:
        gateway.restart_envoy()
        idle = HTTPConnection("127.0.0.1", gateway.port)
        idle.request("GET", "/")
        idle.getresponse().read()

        until("drained", lambda: gateway.run(f"drain --envoy 127.0.0.1:{gateway.admin} --timeout 2s --stop", None).returncode == 0)
        idle.sock.settimeout(120)
        expect(idle.sock.recv(1), b"")
        expect(gateway.processes["envoy"].wait(120), 0)


def admin_proxy(gateway, stop_envoy):
    """Passes calls on to Envoy, but lets `stop_envoy` handle the one that stops it."""

    class Handler(BaseHTTPRequestHandler):
        def forward(self):
            if self.path == "/quitquitquit":
                stop_envoy()
            if self.server.hangs_up:
                return None
            if self.server.refuses or self.path == "/quitquitquit":
                return self.send_error(403)
            response = Call(gateway.admin, f"{self.command} {self.path}").response()
            self.send_response(response.status)
            self.end_headers()
            return self.wfile.write(response.text.encode())

        do_GET = do_POST = forward

        def log_message(self, *_):
            pass

    proxy = HTTPServer(("127.0.0.1", 0), Handler)
    proxy.refuses = proxy.hangs_up = False
    threading.Thread(target=proxy.serve_forever, daemon=True).start()
    return proxy


def supervised():
    with Gateway("enforce") as gateway:
        gateway.restart_envoy()
        proxy = admin_proxy(gateway, stop_envoy=gateway.restart_envoy)
        drain = f"drain --envoy 127.0.0.1:{proxy.server_port} --stop"
        assert "Drained and stopped" in gateway.run(drain).stdout
        expect(gateway.pay("after-the-restart"), 201)

        proxy = admin_proxy(gateway, stop_envoy=lambda: setattr(proxy, "refuses", True))
        gateway.run(f"drain --envoy 127.0.0.1:{proxy.server_port} --stop", 3, "may not have stopped")

        gateway.restart_envoy()
        proxy = admin_proxy(gateway, stop_envoy=lambda: setattr(proxy, "hangs_up", True))
        gateway.run(f"drain --envoy 127.0.0.1:{proxy.server_port} --stop", 3, "Check that its process has ended")


def forbidden():
    with Gateway("enforce") as gateway:
        gateway.restart_envoy()
        proxy = admin_proxy(gateway, stop_envoy=lambda: None)
        drain = f"drain --envoy 127.0.0.1:{proxy.server_port} --stop"

        proxy.refuses = True
        refused = gateway.run(drain, 3, "forbids /config_dump").stderr
        assert "allow_paths" in refused and "Pass the address" not in refused, refused

        proxy.refuses = False
        refused = gateway.run(drain, 3, "forbids /quitquitquit").stderr
        assert "allow_paths" in refused, refused


def without_gauges():
    with Gateway("enforce") as gateway:
        gateway.run(f"drain --envoy 127.0.0.1:{gateway.admin}", 3, "Cannot use")
        gateway.run(f"drain --envoy https://127.0.0.1:{gateway.admin}", 3, "plain HTTP")
        gateway.run(f"drain --envoy 127.0.0.1:{gateway.admin}/config_dump?x=", 3, "must not have")
        gateway.server.answer = lambda _: (201, None)
        gateway.run(f"drain --envoy 127.0.0.1:{gateway.server.server_port}", 3, "not Envoy's admin endpoint")

        whole = gateway.file.read_text()
        for hidden in ["wasmcustom"], ["wasmcustom.latchkey_workers_reporting"], ["http."]:
            gateway.hide(hidden)
            gateway.restart_envoy()
            gateway.run(f"drain --envoy 127.0.0.1:{gateway.admin} --stop", 3, "stats_matcher")
            expect(Call(gateway.admin, "GET /ready").response().status, 200)
            gateway.file.write_text(whole)

        gateway.run("envoy-config --into envoy.yaml --remove --write")
        gateway.restart_envoy()
        gateway.drain()


globals()[sys.argv[1]]()
