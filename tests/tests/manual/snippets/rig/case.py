"""A test that sends requests through a gateway, and judges them by what the service has got."""

import atexit
import json
import threading
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from functools import cache

from .client import call, login
from .envoy import ENVOY, Envoy, address
from .programs import LATCHKEY, Programs, until
from .server import Server
from .service import Reply, Service, crash

PAID = Reply()
# After these errors, a client sends the same request again.
TRANSIENT = ("state-unavailable", "request-in-progress", "order-in-progress")


def fields(text):
    """Reads a snippet that has members of a JSON object, without the braces."""
    return json.loads("{" + text.strip().removesuffix(",") + "}")


def rule(text="", **more):
    """The reader's rule, with the snippet's fields."""
    merged = {"name": "payments", "client": {"jwt_claim": "sub"}, **more, **fields(text)}
    return merged if "match" in merged else {"paths": ["/"], **merged}


def reply_of(text):
    """Reads a snippet that has the head of an HTTP response."""
    status_line, *headers = text.splitlines()
    return Reply(int(status_line.split()[1]), headers=dict(line.split(": ") for line in headers))


@cache
def shared_programs():
    service, server, envoy = Service(), Server(), Envoy()
    atexit.register(server.close)
    atexit.register(envoy.close)
    server.serve()
    envoy.launch(server.port, service.server_port)
    return service, server, envoy


class Case(unittest.TestCase):
    def setUp(self):
        self.service, self.server, self.envoy = shared_programs()

    def guard(self, text="", **listener):
        """Guards the service by a rule with the snippet's fields."""
        self.configure({"rules": [rule(text)]}, **listener)

    def configure(self, config, **listener):
        """Starts without keys."""
        self.namespace = config.get("namespace", uuid.uuid4().hex[:12])
        self.change(config, **listener)

    def change(self, config, **listener):
        """Keeps the stored keys."""
        self.port = self.envoy.listen({"namespace": self.namespace, "state": {"timeout_ms": 2000}} | config, **listener)

    def add_filter_to(self, envoy_file, only_rule, **settings):
        """Starts another Envoy, with the file that `--into` makes. Returns its programs."""
        gateway = Programs()
        self.addCleanup(gateway.close)
        self.port = gateway.reserve_port()
        file = gateway.write("envoy.yaml", envoy_file)
        gateway.write("rules.json", json.dumps({"namespace": uuid.uuid4().hex[:12], "rules": [only_rule], **settings}))
        gateway.run(LATCHKEY, "envoy-config", "--into", "envoy.yaml", "--config", "rules.json", "--write")

        for usual, port in {10000: self.port, 8080: self.service.server_port, 7070: self.server.port}.items():
            file.write_text(file.read_text().replace(f"port_value: {usual}", f"port_value: {port}"))
        gateway.admin_port = gateway.reserve_port()
        admin = json.dumps({"admin": address(gateway.admin_port)})
        gateway.start("envoy", [*ENVOY, "-c", file, "--config-yaml", admin], self.port)
        return gateway

    def send_once(self, key, body="{}", path="/payments", method="POST", headers=None, tls=None):
        headers = {"idempotency-key": key, "host": "localhost", **login(sub="alice"), **(headers or {})}
        return call(self.port, method, path, body, headers, tls)

    def send(self, *request, transient=TRANSIENT, **options):
        def attempt():
            response = self.send_once(*request, **options)
            return response.code not in transient and response

        return until("the gateway has a lasting answer", attempt)

    def reaches_service(self, times, *request, reply=PAID, **options):
        self.service.respond = reply
        before = len(self.service.requests)
        response = self.send(*request, **options)
        self.assertEqual(len(self.service.requests) - before, times, f"calls of the service. {response}")
        return response

    def runs(self, *request, **options):
        return self.reaches_service(1, *request, **options)

    def stops(self, *request, **options):
        return self.reaches_service(0, *request, **options)

    def replays(self, *request, **options):
        response = self.stops(*request, **options)
        self.assertEqual(response.headers["idempotent-replayed"], "true", response)
        return response

    def rejects(self, code, *request, **options):
        self.assertEqual(self.stops(*request, **options).code, code)

    def runs_once(self, *request, **options):
        first = self.runs(*request, **options)
        retry = self.replays(*request, **options)
        self.assertEqual((retry.status, retry.text), (first.status, first.text))
        return retry

    def passes_unguarded(self, *request, **options):
        self.runs(*request, **options)
        self.runs(*request, **options)

    def holds(self, *request, reply=crash, **options):
        """The service fails after its work, and the retry does not run."""
        first = self.runs(*request, reply=reply, **options)
        self.rejects("outcome-unknown", *request, **options)
        return first

    def protects(self, success=PAID, **options):
        """What each snippet must keep: a success is replayed, and a crash does not run again."""
        self.runs_once("success", {"order": "success"}, reply=success, **options)
        self.holds("crash", {"order": "crash"}, **options)

    def duplicate_waits(self, *request, **options):
        """Sends a duplicate while the service has the first request. Both get the result of one call."""
        waits, calls = self.envoy.count("latchkey_waits"), len(self.service.requests)
        may_respond = threading.Event()
        self.service.respond = lambda _request: may_respond.wait() and PAID

        with ThreadPoolExecutor() as clients:
            try:
                first = clients.submit(self.send, *request, **options)
                until("the service has the request", lambda: len(self.service.requests) > calls)
                second = clients.submit(self.send, *request, transient=["state-unavailable"], **options)
                until("the duplicate waits", lambda: second.done() or self.envoy.count("latchkey_waits") > waits)
            finally:
                may_respond.set()

        self.assertEqual([first.result().status, second.result().status], [201, 201])
        self.assertEqual(len(self.service.requests), calls + 1)

    def find(self, name):
        """What an operator sees of the key with this name."""
        return until(f"{name} is found", lambda: self.server.operate("keys", "show", name))

    def last_key(self):
        return self.find(self.service.requests[-1].headers["idempotency-key"])
