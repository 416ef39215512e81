"""A server, a gateway and a service on loopback, and the means to record their metrics."""

import contextlib
import fcntl
import http.client
import http.server
import itertools
import json
import os
import re
import socket
import ssl
import struct
import subprocess
import tempfile
import threading
import time
import uuid
from collections import namedtuple
from pathlib import Path

import yaml

Tools = namedtuple("Tools", "latchkey envoy faketime redis redis_cli")
METRICS = re.compile(r"latchkey_(?!store_duration|background_task)|envoy_server_(live|days)|envoy_listener_manager_lds_update")
MUST_ACT = "latchkey_must_act"
# A server caches that gauge for 10 s. Gateways report their requests within half of that time.
STATUS_CACHE_S = 10.5
# The status compares spans of 10 s, so each span gets the same number of repetitions.
REPEAT_S = 2.5
# The recorder has its own network, and outgoing connections take higher ports.
PORTS = itertools.count(12000)
RULES = {
    "payments": {},
    "refunds": {},
}


class Service(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        if body == b"slow":
            self.server.has_slow_request.set()
            time.sleep(1.5)
        with contextlib.suppress(OSError):
            self.send_response({b"fail": 500, b"busy": 429}.get(body, 200))
            self.send_header("content-length", "0")
            self.end_headers()

    def log_message(self, *_):
        pass


def enable_loopback():
    set_flags, up = 0x8914, 1
    with socket.socket() as control:
        fcntl.ioctl(control, set_flags, struct.pack("16sH22x", b"lo", up))


def free_port():
    return next(PORTS)


def call(port, path, body=None, headers={}, tls=None, timeout=15):
    if tls:
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=timeout, context=tls)
    else:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=timeout)
    with contextlib.closing(connection):
        connection.request("GET" if body is None else "POST", path, body, headers)
        response = connection.getresponse()
        return response.status, response.read().decode()


def wait(what, condition, seconds=180):
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError, subprocess.CalledProcessError):
            if condition():
                return
        time.sleep(0.3)
    raise TimeoutError(what)


class Program:
    def __init__(self, lab, command, port=None, path=None, tls=None, **env):
        self.port, self.path, self.tls = port, path, tls
        self.process = subprocess.Popen(
            command, cwd=lab.folder, env={**lab.env, **env}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
        )
        lab.callback(self.kill)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def scrape(self):
        if self.process.poll() is not None:
            return {}
        lines = filter(METRICS.match, call(self.port, self.path, tls=self.tls)[1].splitlines())
        return {name.removesuffix("{}"): int(float(value)) for name, value in (it.rsplit(" ", 1) for it in lines)}

    def wait_for(self, series, condition=bool):
        wait(series, lambda: condition(self.scrape().get(series, 0)))


class Lab(contextlib.ExitStack):
    def __init__(self, tools):
        super().__init__()
        self.tools, self.scenes, self.state = tools, {}, free_port()
        self.server = self.gateway = None
        self.env = {"PATH": os.environ["PATH"], "LATCHKEY_SECRET": "0123456789abcdef" * 2}
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))
        # Its own disk, so that the free space of your machine is in no scene.
        (self.folder / "disk").mkdir()
        self.run("mount", "-t", "tmpfs", "-o", "size=100g", "tmpfs", "disk")
        self.callback(self.run, "umount", "--lazy", "disk")
        self.service = self.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Service))
        self.service.has_slow_request = threading.Event()
        threading.Thread(target=self.service.serve_forever, daemon=True).start()
        self.callback(self.service.shutdown)

    def run(self, *command, **env):
        result = subprocess.run(
            list(map(str, command)), cwd=self.folder, env={**self.env, **env}, capture_output=True, text=True
        )
        result.check_returncode()
        return result.stdout.strip()

    def resize_disk(self, size):
        self.run("mount", "-o", f"remount,size={size}", "tmpfs", "disk")

    def fill_disk(self, size):
        (self.folder / "disk/other").write_bytes(bytes(size))

    def start(self, store="sqlite:disk/keys.db"):
        self.start_server(store), self.start_gateway()
        # A server without a gateway has a finding.
        self.server.wait_for(MUST_ACT, lambda value: value == 0)

    def start_server(self, store="sqlite:disk/keys.db", **env):
        port, self.admin = free_port(), free_port()
        ports = {"--listen": self.state, "--metrics-listen": port, "--admin-listen": self.admin}
        command = [self.tools.latchkey, "serve", "--store", store, *(f"{k}=127.0.0.1:{v}" for k, v in ports.items())]
        # Scenes scrape a server whose certificate has expired.
        tls = ssl._create_unverified_context() if "LATCHKEY_TLS_CERT_FILE" in env else None
        self.server = Program(self, command, port, "/metrics", tls, **env)
        self.server.wait_for("latchkey_store_up")
        # Gateways check a server once a second.
        time.sleep(3)
        return self.server

    def envoy_config(self, *flags, has_filter=True):
        rule = {"key": {"required": False}, "client": {"header": "x-client-id", "missing": "bypass"},
                "execute": {"direct": True}, "on_ambiguous": "hold", "lease_ms": 5000}
        (self.folder / "filter.json").write_text(json.dumps({
            "namespace": "alerts", "secrets": [{"id": "1", "env": "LATCHKEY_SECRET"}],
            "state": {"cluster": "latchkey", "token_env": "LATCHKEY_TOKEN", "token_optional": True},
            "rules": [{"name": name, "match": {"path_prefix": f"/{name}"}, **rule, **own} for name, own in RULES.items()],
        }))
        config = yaml.safe_load(self.run(
            self.tools.latchkey, "envoy-config", "--config", "filter.json", "--files", ".", *flags,
            "--listen", f"127.0.0.1:{free_port()}", "--upstream", f"127.0.0.1:{self.service.server_port}",
            "--state", f"127.0.0.1:{self.state}",
        ))
        # Without authentication, a request can lack its client.
        kept = ["latchkey"] * has_filter + ["envoy.filters.http.router"]
        manager = config["static_resources"]["listeners"][0]["filter_chains"][0]["filters"][0]["typed_config"]
        manager["http_filters"] = [it for it in manager["http_filters"] if it["name"] in kept]
        manager.pop("early_header_mutation_extensions", None)
        return config

    def start_gateway(self, config=None, clients=None, **env):
        config, admin = config or self.envoy_config(), free_port()
        config["admin"]["address"]["socket_address"]["port_value"] = admin
        config["node"]["id"] = f"gateway-{admin}"
        command = [self.tools.envoy, "--config-yaml", json.dumps(config), "--concurrency", "1", "--use-dynamic-base-id"]
        self.gateway = Program(self, command, admin, "/stats/prometheus", **env)
        self.gateway.clients = clients or port_of(config["static_resources"]["listeners"][0])
        wait("Envoy", lambda: call(admin, "/ready")[0] == 200)
        time.sleep(2)
        return self.gateway

    def start_redis(self, *options, port=None):
        port = port or free_port()
        (self.folder / f"disk/{port}").mkdir(exist_ok=True)
        redis = Program(self, [
            self.tools.redis, *map(str, options), "--bind", "127.0.0.1", "--port", str(port), "--dir", f"disk/{port}",
            "--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0",
        ], port)
        redis.url = f"redis://127.0.0.1:{port}"
        redis.cli = lambda *words: self.run(self.tools.redis_cli, "-h", "127.0.0.1", "-p", port, *words)
        wait("Redis", lambda: redis.cli("PING") == "PONG")
        return redis

    def pay(self, count, path="/payments", body="{}", key=None, client="acme", timeout=15):
        """Returns the statuses. Each request gets a new key, unless you give one. An empty key or client is left out."""
        statuses = []
        for _ in range(count):
            headers = {"idempotency-key": str(uuid.uuid4()) if key is None else key, "x-client-id": client}
            headers = {name: value for name, value in headers.items() if value}
            statuses.append(call(self.gateway.clients, path, body, headers, timeout=timeout)[0])
        return statuses

    def ordinary(self, times=1):
        """Requests that never had protection."""
        self.pay(4 * times, "/login", key="")
        self.pay(times, key="")

    def traffic(self):
        self.pay(20), self.ordinary()

    @contextlib.contextmanager
    def running(self, key=None):
        """A payment is at the service while the block starts."""
        def pay():
            with contextlib.suppress(OSError):
                self.pay(1, body="slow", key=key)

        thread = threading.Thread(target=pay)
        self.service.has_slow_request.clear()
        thread.start()
        assert self.service.has_slow_request.wait(15), "the payment did not reach the service"
        yield
        thread.join()

    @contextlib.contextmanager
    def scene(self, name):
        """Stores each series as its value after the block, or as [before, after] if it changed.

        A timestamp is stored as its distance from the end of the block.
        MUST_ACT comes from a later scrape, because its cached value is from before the block.
        """
        programs = {"server": self.server, "gateway": self.gateway}
        before = {role: it.scrape() if it else {} for role, it in programs.items()}
        yield
        time.sleep(0.3)
        for role, program in [("server", self.server), ("gateway", self.gateway)]:
            first = before[role] if program is programs[role] else {}
            values = self.scenes[f"{name}/{role}"] = {}
            for series, value in program.scrape().items():
                if "_timestamp_" in series:
                    values[series] = value and (value - int(time.time()) or -1)
                else:
                    values[series] = value if first.get(series, 0) == value else [first.get(series, 0), value]
        if self.scenes[f"{name}/server"]:
            time.sleep(STATUS_CACHE_S)
            self.scenes[f"{name}/server"][MUST_ACT] = self.server.scrape()[MUST_ACT]
        print(name, flush=True)

    def record(self, name, action=lambda: None):
        with self.scene(name):
            action()

    def repeat(self, action, times=1):
        for _ in range(times):
            time.sleep(REPEAT_S - time.time() % REPEAT_S)
            action()


def port_of(listener):
    return listener["address"]["socket_address"]["port_value"]
