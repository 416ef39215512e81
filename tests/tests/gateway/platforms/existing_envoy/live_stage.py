"""A service, a server, and users' Envoys that load their rules from files, for the scenes of `live.py`."""

import collections
import contextlib
import http.client
import http.server
import json
import re
import socket
import subprocess
import tempfile
import threading
import time
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from stage import ENVIRONMENT, PATIENCE_S, until

ENVOY_FILE = """\
admin:
  address: { socket_address: { address: 127.0.0.1, port_value: 0 } }
static_resources:
  listeners:
  - name: edge
    address: { socket_address: { address: 127.0.0.1, port_value: LISTEN } }
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: edge
          route_config:
            virtual_hosts:
            - name: api
              domains: ["*"]
              routes:
              # More routes
              - match: { prefix: / }
                route: { cluster: api, timeout: 0s }
          http_filters:
          - name: buffer
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.buffer.v3.Buffer
              max_request_bytes: 1000
          - name: router
            typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router }
  clusters:
  - name: api
    load_assignment:
      cluster_name: api
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: SERVICE } } }
"""

Response = collections.namedtuple("Response", "status headers body")


def rules(mode="enforce", **fields):
    rule = {"name": "pay", "paths": ["/v1/"], "client": {"fixed": "shop"}, **fields}
    return {"mode": mode, "state": {"timeout_ms": 2400}, "rules": [rule]}


def new_key():
    return str(uuid.uuid4())


class Handler(http.server.BaseHTTPRequestHandler):
    """Counts the runs of each body. `x-seconds` delays the response, and `x-wait` holds it at that gate."""

    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        self.server.runs.append((body.decode(), self.path, self.headers))
        time.sleep(float(self.headers.get("x-seconds", 0)))
        if "x-wait" in self.headers:
            self.server.gates[self.headers["x-wait"]].wait(10 * PATIENCE_S)
        self.send_response(int(self.headers.get("x-status", 201)))
        self.send_header("content-length", "0")
        self.send_header("x-version", "7")
        self.end_headers()

    do_GET = do_POST

    def handle(self):
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, *_):
        pass


class Site(contextlib.ExitStack):
    """A service and a Latchkey server."""

    def __init__(self, options):
        super().__init__()
        self.options = options
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.service = self.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        self.service.runs, self.service.gates = [], {"events": threading.Event(), "payment": threading.Event()}
        threading.Thread(target=self.service.serve_forever, args=(0.05,), daemon=True).start()
        self.callback(self.service.shutdown)
        for gate in self.service.gates.values():
            self.callback(gate.set)

        self.environment = dict(ENVIRONMENT)
        store = ["--store", "sqlite:state.sqlite"]
        ports = ["--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0", "--metrics-listen", "off"]
        self.start([options.latchkey, "serve", *store, *ports], self.folder, self.environment)
        log = self.folder / "log"
        admin = until("the server listens", lambda: re.search(r"admin API on (http://[\d.:]+)", log.read_text()))[1]
        self.state = re.search(r"state endpoint on http://([\d.:]+)", log.read_text())[1]
        token = self.latchkey("token", "create", *store, "--name", "anna", "--role", "viewer")
        self.environment |= {"LATCHKEY_SERVER": admin, "LATCHKEY_ADMIN_TOKEN": re.search(r"lk_\S+", token)[0]}
        until("the token works", lambda: self.run(["me"], self.folder).returncode == 0)

    def reserve_port(self):
        """A program can share the port with this socket, which does not listen. No other test gets it."""
        holder = self.enter_context(socket.socket())
        holder.bind(("127.0.0.1", 0))
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        return holder.getsockname()[1]

    def start(self, command, folder, environment):
        with (folder / "log").open("w") as log:
            process = subprocess.Popen(command, cwd=folder, env=environment, stdout=log, stderr=log)
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def run(self, arguments, folder):
        command = [self.options.latchkey, *arguments]
        return subprocess.run(command, cwd=folder, env=self.environment, capture_output=True, text=True, check=False)

    def latchkey(self, *arguments, folder=None, code=0):
        done = self.run(arguments, folder or self.folder)
        assert done.returncode == code, f"{arguments} exits with {done.returncode}:\n{done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    def workers(self):
        return json.loads(self.latchkey("gateways", "--json"))["workers"]

    def stuck_keys(self):
        return json.loads(self.run(["keys", "list", "--stuck", "--json"], self.folder).stdout)["keys"]

    def status(self):
        return self.run(["status"], self.folder).stdout

    def runs(self, key):
        return sum(body == key for body, *_ in self.service.runs)


class Gateway:
    """A user's Envoy, after `--into --write`."""

    def __init__(self, site, name, first_rules, template=ENVOY_FILE):
        self.site, self.name, self.folder, self.process = site, name, site.folder / name, None
        self.folder.mkdir()
        self.port = site.reserve_port()

        self.file = self.folder / "envoy.yaml"
        self.original = template.replace("LISTEN", str(self.port)).replace("SERVICE", str(site.service.server_port))
        self.file.write_text(self.original)
        self.into(first_rules)
        self.start()
        until("both workers and the main thread have called", lambda: [it["node"] for it in site.workers()].count(name) >= 3)

    @property
    def rules_file(self):
        return self.folder / "latchkey" / re.search(r"rules-\w+\.yaml", self.file.read_text())[0]

    def into(self, new_rules):
        (self.folder / "rules.json").write_text(json.dumps(new_rules, indent=2))
        flags = ["--config", "rules.json", "--state", self.site.state, "--filter", self.site.options.filter, "--write"]
        return self.site.latchkey("envoy-config", "--into", "envoy.yaml", *flags, folder=self.folder)

    def launch(self, environment=None):
        if self.process:
            self.process.kill()
            self.process.wait()
        command = [self.site.options.envoy, "-c", "envoy.yaml", "--concurrency", "2", "--disable-hot-restart"]
        command += ["--service-node", self.name, "--admin-address-path", "admin"]
        self.process = self.site.start(command, self.folder, environment or ENVIRONMENT)

    def start(self):
        def has_started():
            assert self.process.poll() is None, (self.folder / "log").read_text()[-2000:]
            with socket.socket() as probe:
                is_open = probe.connect_ex(("127.0.0.1", self.port)) == 0
            return is_open and "starting workers" in (self.folder / "log").read_text()

        self.launch()
        until("Envoy listens", has_started)
        self.admin = f"http://{(self.folder / 'admin').read_text()}"

    def command(self, *arguments, code=0):
        return self.site.latchkey(*arguments, "--envoy", self.admin, folder=self.folder, code=code)

    def apply(self, new_rules, *flags, code=0):
        (self.folder / "rules.json").write_text(json.dumps(new_rules, indent=2))
        return self.command("apply", "rules.json", *flags, code=code)

    def ask_admin(self, path):
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(self.admin + path) as response:
            return response.read().decode()

    def statistic(self, name):
        return int(re.search(rf"{name}: (\d+)", self.ask_admin("/stats"))[1])

    def begin(self, key, path="/v1/pay", headers=(), method="POST", has_key=True, sends_body=True):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_S)
        own = {"content-length": len(key), **({"idempotency-key": key} if has_key else {}), **dict(headers)}
        connection.request(method, path, key if sends_body else None, {name: str(value) for name, value in own.items()})
        return connection

    def send(self, *arguments, **options):
        return finish(self.begin(*arguments, **options))

    def hold_open(self):
        """A GET that does not end keeps today's rules alive in its worker."""
        key = new_key()
        self.site.callback(self.begin(key, "/events", {"x-wait": "events"}, "GET", has_key=False).close)
        until("the GET has arrived", lambda: self.site.runs(key))

    def memory_mib(self):
        return int(re.search(r"VmRSS:\s+(\d+)", Path(f"/proc/{self.process.pid}/status").read_text())[1]) / 1024


def finish(connection):
    with contextlib.closing(connection):
        response = connection.getresponse()
        return Response(response.status, response.headers, response.read().decode())


def is_paused(response):
    return response.status == 503 and "idempotency-paused" in response.body


@contextlib.contextmanager
def clients(*habits):
    """Repeats each habit in a thread of its own."""
    stop = threading.Event()

    def repeat(habit):
        while not stop.is_set():
            habit()

    with ThreadPoolExecutor(len(habits)) as pool:
        running = [pool.submit(repeat, habit) for habit in habits]
        try:
            yield
        finally:
            stop.set()
        for client in running:
            client.result()
