"""What surrounds a case: its files, its services, Envoy and a client, all on loopback."""

import base64
import contextlib
import gzip
import hashlib
import hmac
import http.server
import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import threading
import time
from dataclasses import dataclass

LISTENER_PORTS = [10000, 10001, 10002]
SERVICE_PORTS = [8081, 8082, 8083]
AUTHORIZATION_PORT = 8090
PATIENCE_S = 60
SIGNING_KEY = b"the signing key of the test's login"

# The server would read the variables of the tests as settings.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("LATCHKEY_")}
ENVIRONMENT |= {"LATCHKEY_SECRET": "the-secret-of-the-test-s-gateways", "LATCHKEY_TOKEN": "t" * 32}


class Failure(Exception):
    """A case cannot go on."""


@dataclass
class Message:
    """A request with its service and first line, or a response with its status."""

    start: str
    headers: list[tuple[str, str]]
    body: bytes

    def header(self, name):
        return ", ".join(value for other, value in self.headers if other == name)


def base64url(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def token():
    claims = {"iss": "https://login.localhost", "aud": "shop", "sub": "alice"}
    signed = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "HS256"}, claims))
    return f"{signed}.{base64url(hmac.digest(SIGNING_KEY, signed.encode(), 'sha256'))}"


def until(what, condition):
    deadline = time.monotonic() + PATIENCE_S
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise Failure(f"waited in vain until {what}")
        time.sleep(0.02)
    return result


def run(command, folder):
    return subprocess.run(command, cwd=folder, env=ENVIRONMENT, capture_output=True, check=False, timeout=300)


@contextlib.contextmanager
def running(command, folder, log):
    with (folder / log).open("w") as output:
        process = subprocess.Popen(command, cwd=folder, env=ENVIRONMENT, stdout=output, stderr=output)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def write_shared_files(folder):
    """Writes the files that configurations and requests name."""
    folder.mkdir()
    key = {"kty": "oct", "alg": "HS256", "k": base64url(SIGNING_KEY)}
    (folder / "jwks.json").write_text(json.dumps({"keys": [key]}))
    (folder / "large.json").write_text(json.dumps({"note": "x" * 300_000}))
    (folder / "payment.json.gz").write_bytes(gzip.compress(b'{"amount":1200}'))
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem"
    names = ["-subj", "/CN=shop", "-addext", "subjectAltName=DNS:api.localhost,URI:spiffe://shop/alice"]
    run(command.split() + names, folder).check_returncode()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def read_body(self):
        if "chunked" not in self.headers.get("transfer-encoding", ""):
            return self.rfile.read(int(self.headers.get("content-length", 0)))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size)
            self.rfile.readline()
        self.rfile.readline()
        return body

    def respond(self, status, headers, body=b""):
        self.send_response(status)
        for name, value in [*headers, ("content-length", len(body))]:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def authorize(self):
        if self.headers["authorization"] == f"Bearer {token()}":
            self.respond(200, [("x-account", "alice"), ("x-plan", "free")])
        else:
            self.respond(403, [])

    def serve(self):
        body, name = self.read_body(), self.server.port_in_case
        if name == AUTHORIZATION_PORT:
            self.authorize()
            return
        headers = [(header.lower(), value) for header, value in self.headers.items()]
        # `self.path` would hide a second slash at the start.
        self.server.received.append(Message(f"{name} got {self.requestline}", headers, body))
        time.sleep(float(self.headers.get("x-seconds", 0)))
        headers = [
            ("content-type", "application/json"),
            ("location", "/payments/7"),
            ("cache-control", "private, max-age=9"),
            ("link", "</payments/7/receipt>; rel=receipt"),
            ("x-powered-by", "Express"),
            ("x-served-by", name),
        ]
        result = json.dumps({"path": self.path, "digest": hashlib.sha256(body).hexdigest()})
        self.respond(int(self.headers.get("x-status", 200 if self.command == "GET" else 201)), headers, result.encode())

    do_GET = do_POST = do_PATCH = do_OPTIONS = serve

    def handle(self):
        # Envoy hangs up after a timeout, and when the test stops it.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, *_):
        pass


class Stage(contextlib.ExitStack):
    """Both Envoys of a case use the same ports, because hashes and the header `host` depend on them."""

    def __init__(self, case, folder, shared_files):
        super().__init__()
        self.case, self.folder, self.received, self.ports = case, folder, [], {}
        shutil.copytree(shared_files, folder)
        text = case.file.read_text()
        for port in LISTENER_PORTS:
            if str(port) in text:
                self.ports[port] = self.reserve_port()
        for port in [*SERVICE_PORTS, AUTHORIZATION_PORT]:
            if str(port) in text:
                self.ports[port] = self.start_service(port)
        self.original = self.with_free_ports(text)
        (folder / "rules.json").write_text(case.rules)

    def with_free_ports(self, text):
        return re.sub(r"\b\d{4,5}\b", lambda number: str(self.ports.get(int(number[0]), number[0])), text)

    def reserve_port(self):
        """Envoy can share the port with this socket, which does not listen. No other test gets it."""
        holder = self.enter_context(socket.socket())
        holder.bind(("127.0.0.1", 0))
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        return holder.getsockname()[1]

    def start_service(self, port_in_case):
        server = self.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        server.port_in_case, server.received = port_in_case, self.received
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        self.callback(server.shutdown)
        return server.server_port

    @contextlib.contextmanager
    def envoy(self, program, file):
        self.received.clear()
        log = self.folder / f"{file}.log"
        command = [program, "-c", file, "--concurrency", "1", "--disable-hot-restart", "--file-flush-interval-msec", "50"]
        admin = {"admin": {"address": {"socket_address": {"address": "127.0.0.1", "port_value": 0}}}}
        command += ["--config-yaml", json.dumps(admin), "--admin-address-path", "admin"]
        with running(command, self.folder, log.name) as process:
            until("Envoy starts", lambda: process.poll() is not None or "starting workers" in log.read_text())
            until("Envoy listens", lambda: process.poll() is not None or self.is_listening())
            if process.poll() is not None:
                raise Failure(f"Envoy rejects {file}:\n{log.read_text()[-1500:]}")
            yield

    @property
    def admin_address(self):
        return f"http://{(self.folder / 'admin').read_text()}"

    def is_listening(self):
        for port in self.ports.values():
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)) != 0:
                    return False
        return True

    def received_for(self, number):
        found = [request for request in self.received if request.header("x-number") == str(number)]
        return sorted(found, key=lambda request: request.start)

    def send(self, request, number):
        """Sends a request with curl, which has TLS and HTTP/2."""
        line = f"http://api.localhost:10000{request.line}" if request.line.startswith("/") else request.line
        options = shlex.split(self.with_free_ports(line))
        headers = {"x-number": number}
        if request.kind == "preflight":
            options += ["-X", "OPTIONS"]
            headers["access-control-request-method"] = "POST"
            headers["access-control-request-headers"] = "authorization,content-type,idempotency-key"
        elif request.header("authorization") is None:
            headers["authorization"] = f"Bearer {token()}"
        if request.is_guarded:
            headers |= {"idempotency-key": f"{self.case.name}/{number}", "content-type": "application/json"}
            if "--data-binary" not in options:
                options += ["--data-binary", '{"amount":1200}']
        headers |= {"fail": {"x-status": 502}, "outlast": {"x-seconds": 2}}.get(request.kind, {})
        for name, value in headers.items():
            options += ["-H", f"{name}: {value}"]
        curl = ["curl", "-q", "-sSi", "--noproxy", "*", "--connect-to", "::127.0.0.1:", "--cacert", "cert.pem"]
        result = run([*curl, "--max-time", str(PATIENCE_S), *options], self.folder)
        if result.returncode != 0:
            raise Failure(f"{request.line}: {result.stderr.decode()}")
        return parse_response(result.stdout)


def parse_response(printed):
    head, _, body = printed.partition(b"\r\n\r\n")
    status, *lines = head.decode().split("\r\n")
    headers = [(name.lower(), value.strip()) for name, _, value in (line.partition(":") for line in lines)]
    response = Message(status.split()[1], headers, body)
    if response.header("content-encoding") == "gzip":
        response.body = gzip.decompress(body)
    return response
