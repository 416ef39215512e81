"""Under the rule of "Go live", real client libraries get the result of a slow request, with their own retries."""

import os
import socket
import subprocess
import sys
import threading
from contextlib import suppress
from socketserver import BaseRequestHandler, ThreadingTCPServer

from rig.case import Case
from rig.envoy import API, API_KEY, count
from rig.programs import until
from rig.service import Reply
from snippets import ROOT, guide_rule

PROGRAMS = ROOT / "tests/tests/gateway/programs/client_libraries"
PYTHON = ["stripe", "increase", "modern_treasury", "openai", "anthropic"]
LIBRARIES = [(sys.executable, "libraries.py", name) for name in PYTHON]
LIBRARIES += [(os.environ["NODE"], "libraries.cjs", name) for name in ("stripe", "openai")]

# Each library has its own credential and paths.
ENVOY_FILE = API.replace("x-api-key", "x-login").replace("prefix: /v1/", "prefix: /")
LOGIN = f"\r\nx-login: {API_KEY['x-api-key']}\r\n".encode()
RESULT = Reply(201, {"id": "paid-once", "data": [{"embedding": [0.5]}]})


class Connection(BaseRequestHandler):
    """Passes bytes between a library and the gateway, and adds the login to each request."""

    def handle(self):
        self.server.clients.append(self.request)
        with socket.create_connection(("127.0.0.1", self.server.gateway_port)) as gateway:
            threading.Thread(target=self.copy, args=(gateway, self.request), daemon=True).start()
            self.copy(self.request, gateway)

    @staticmethod
    def copy(source, destination):
        with suppress(OSError):
            while data := source.recv(65536):
                destination.sendall(data.replace(b"\r\n", LOGIN, 1) if data.startswith(b"POST /") else data)
        with suppress(OSError):
            destination.shutdown(socket.SHUT_RDWR)


class Network(ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, gateway_port):
        super().__init__(("127.0.0.1", 0), Connection)
        self.gateway_port, self.clients = gateway_port, []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def cut(self):
        self.clients[-1].shutdown(socket.SHUT_RDWR)


class Libraries(Case):
    def test_each_gets_its_result_after_a_cut_connection(self):
        self.each_gets_its_result(while_service_works=Network.cut)

    def test_each_gets_its_result_after_its_own_timeout(self):
        self.each_gets_its_result(timeout_s=3)

    def test_each_gets_a_late_answer(self):
        self.each_gets_its_result(execute={"timeout_ms": 1000})

    def each_gets_its_result(self, while_service_works=lambda _network: None, timeout_s=60, **rule):
        gateway = self.add_filter_to(ENVOY_FILE, guide_rule(paths=["/"], **rule), state={"timeout_ms": 2500})
        self.runs("the gateway is ready", headers={"x-login": API_KEY["x-api-key"]})
        network = Network(self.port)
        self.addCleanup(network.server_close)
        self.addCleanup(network.shutdown)

        for interpreter, file, name in LIBRARIES:
            with self.subTest(file=file, library=name):
                text = (PROGRAMS / file).read_text().replace("LIBRARY", name)
                text = text.replace("https://api.example.com", f"http://127.0.0.1:{network.server_address[1]}")
                command = [interpreter, gateway.write(file, text)]
                self.pay_slowly(command, timeout_s, gateway.admin_port, lambda: while_service_works(network))

    def pay_slowly(self, command, timeout_s, admin_port, disturb):
        """The service answers only once a retry waits at the gateway, or the library has given up."""
        waits, calls = count(admin_port, "latchkey_waits"), len(self.service.requests)
        may_respond = threading.Event()
        self.service.respond = lambda _request: may_respond.wait() and RESULT

        variables = os.environ | {"TIMEOUT_S": str(timeout_s), "no_proxy": "*"}
        with subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, text=True) as client:
            try:
                until("the service has the request", lambda: len(self.service.requests) > calls)
                disturb()
                until("a retry waits", lambda: client.poll() is not None or count(admin_port, "latchkey_waits") > waits)
            finally:
                may_respond.set()
            printed = client.communicate()[0]

        self.assertRegex(printed, r"(?s)^success:.*paid-once")
        self.assertEqual(len(self.service.requests), calls + 1)
