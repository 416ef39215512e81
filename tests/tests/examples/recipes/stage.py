"""What surrounds a recipe: `latchkey up` with the page's rules, a server with a gate, and a client."""

import gzip
import json
import os
import re
import socket
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import cached_property, partial
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).resolve().parents[3] / "pages"))

from snippets import snippet

HERE = Path(__file__).resolve().parent
RECIPES = {
    "django-oscar": snippet("docs/recipes.md", "django-oscar", "json"),
    "Equal requests without a key": snippet("docs/recipes.md", "Equal requests without a key", "json"),
    "Vendure": snippet("docs/recipes.md", "Vendure", "json"),
    "Stripe": snippet("docs/recipes.md", "Stripe", "json"),
    "pretix": snippet("docs/recipes.md", "pretix", "json"),
    "A webhook races the return page": snippet("docs/recipes.md", "A webhook races the return page", "json"),
}
PATIENCE_S = 120


def until(what, find, patience_s=PATIENCE_S, pause_s=0.02):
    deadline = time.monotonic() + patience_s
    while not (found := find()):
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(pause_s)
    return found


def expect(actual, expected):
    assert actual == expected, f"got {actual!r}, and not {expected!r}"


class Call:
    """A request that has been sent. A dict is sent as JSON, and a text as a form."""

    def __init__(self, port, line, body=None, headers=None):
        headers = dict(headers or {})
        if isinstance(body, dict):
            body, headers["content-type"] = json.dumps(body), "application/json"
        elif body:
            headers["content-type"] = "application/x-www-form-urlencoded"
        self.connection = HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)
        self.connection.request(*line.split(), body, headers)

    def response(self):
        with closing(self.connection):
            response = self.connection.getresponse()
            body = response.read()
        response.text = (gzip.decompress(body) if response.getheader("content-encoding") else body).decode()
        return response


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        status, body = self.server.answer(self.path)
        self.server.received.append(self.path)
        self.server.gate.wait()
        self.send_response(status)
        body = b"" if body is None else gzip.compress(json.dumps(body).encode())
        if body:
            self.send_header("content-type", "application/json")
            self.send_header("content-encoding", "gzip")
        self.send_header("content-length", len(body))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST

    def handle(self):
        with suppress(ConnectionError):
            super().handle()

    def log_message(self, *_):
        pass


class GatedServer(ThreadingHTTPServer):
    """Records each path, and responds with the status and the JSON of `answer(path)` once its gate is open."""

    def __init__(self, answer=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.answer, self.received, self.gate = answer, [], threading.Event()
        self.gate.set()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    @contextmanager
    def expecting(self, *paths):
        before = len(self.received)
        yield
        expect(self.received[before:], list(paths))

    @contextmanager
    def closed(self):
        self.gate.clear()
        try:
            yield
        finally:
            self.gate.set()


class Stage(ExitStack):
    """Ends its programs, and prints their logs after a failure."""

    def __init__(self, server):
        super().__init__()
        self.server, self.folder = server, Path(self.enter_context(TemporaryDirectory()))
        self.processes = {}

    def __exit__(self, failure, *details):
        for log in self.folder.glob("*.log") if failure else []:
            print(log.name, log.read_text()[-3000:])
        return super().__exit__(failure, *details)

    def start(self, name, command, ready, **variables):
        """Returns the match once the program has printed `ready`."""
        log, environment = self.folder / f"{name}.log", os.environ | variables
        with log.open("w") as output:
            process = subprocess.Popen(command, stdout=output, stderr=output, env=environment, cwd=self.folder)
        self.processes[name] = self.enter_context(process)
        self.callback(process.terminate)
        until(f"{name} is ready", lambda: process.poll() is not None or re.search(ready, log.read_text()))
        # Another test can take a port that `up` has chosen, before Envoy listens on it.
        if name == "up" and "Address already in use" in log.read_text():
            return self.start(name, command, ready, **variables)
        assert process.poll() is None, f"{name} has ended"
        return re.search(ready, log.read_text())

    def reserve_port(self):
        """This socket never listens. It keeps other tests from getting the port while a program restarts."""
        reservation = self.enter_context(socket.socket())
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        return reservation.getsockname()[1]

    def start_shop(self, command, **variables):
        """The program listens on PORT. With RESTARTED, it keeps its database."""
        self.shop_port = self.reserve_port()
        self.run_shop = partial(self.start, "shop", command, "Listening on", PORT=str(self.shop_port), **variables)
        self.run_shop()

    def kill_and_restart_shop(self):
        self.processes["shop"].kill()
        self.processes["shop"].wait()
        self.run_shop(RESTARTED="1")

    def start_gateway(self, rules, upstream):
        (self.folder / "rules.json").write_text(rules)
        up = [os.environ["LATCHKEY"], "up", "--upstream", f"127.0.0.1:{upstream}", "--config", "rules.json"]
        up += ["--data-dir", "data", "--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0"]
        ready = r"(?s)ready at http://127.0.0.1:(\d+).*Dashboard +http://[\w.]+:(\d+)/"
        self.port, self.admin_port = map(int, self.start("up", up, ready, HOME=str(self.folder)).groups())
        envoy = (self.folder / "data/envoy.yaml").read_text()
        self.envoy_admin = int(re.search(r"(?ms)^admin:.*?port_value: (\d+)", envoy)[1])

    def latchkey(self, *arguments, **variables):
        command, environment = [os.environ["LATCHKEY"], *arguments], os.environ | variables
        done = subprocess.run(command, env=environment, cwd=self.folder, capture_output=True, text=True, check=False)
        assert done.returncode == 0, (arguments, done.stdout, done.stderr)
        return done.stdout

    @cached_property
    def token(self):
        return self.latchkey("token", "create", "--name", "anna", "--role", "operator", "--data-dir", "data").strip()

    def operate(self, *arguments):
        """Runs an operator's command, and returns its JSON."""
        server = f"http://127.0.0.1:{self.admin_port}"
        return json.loads(self.latchkey(*arguments, "--json", "--server", server, LATCHKEY_ADMIN_TOKEN=self.token))

    def decide(self, *arguments):
        self.operate("keys", *arguments, "--reason", "The bank has no charge", "--yes")

    def arrivals(self):
        """How many requests have reached the server, or have found their key running."""
        counters = Call(self.envoy_admin, "GET /stats?filter=^wasmcustom.latchkey_(waits|conflicts)$").response().text
        return len(self.server.received) + sum(int(line.partition(":")[2]) for line in counters.splitlines())

    def arrive(self, send):
        before = self.arrivals()
        call = send()
        until("the request is at the gate, or waits at the gateway", lambda: self.arrivals() > before)
        return call

    def overlap(self, *sends):
        """Returns the responses to requests that were all under way at one time."""
        with self.server.closed():
            calls = [self.arrive(send) for send in sends]
        return [call.response() for call in calls]
