"""What the events happen to: real services, Envoy, two servers, Postgres, and customers with Stripe's SDK."""

import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import stripe
from rig import SAFE_RETRIES, STATE, Rig, address, answers, listener, rule_for, send
from stage import Failure, until

HERE = Path(__file__).parent


class Payment(stripe.RequestsClient):
    """One operation of the SDK, with its two retries. It is the SDK's HTTP client, so that it sees each try."""

    def __init__(self, url, after_first_try=None):
        super().__init__()
        self.url, self.after_first_try = url, after_first_try
        self.order = str(uuid.uuid4())
        self.statuses = []
        self.has_receipt = False

    def request(self, *arguments, **options):
        self.statuses.append(None)
        response = super().request(*arguments, **options)
        self.statuses[-1] = response[1]
        if self.after_first_try and len(self.statuses) == 1:
            self.after_first_try()
        return response

    def run(self):
        client = stripe.StripeClient("sk_test", base_addresses={"api": self.url}, http_client=self, max_network_retries=2)
        with contextlib.suppress(stripe.StripeError):
            charge = client.v1.charges.create({"description": self.order}, {"idempotency_key": self.order})
            self.has_receipt = charge.id == self.order
        return self


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Fleet(Rig):
    def __init__(self, options):
        super().__init__(options)
        self.hosts = {kind: [self.reserve_port(), self.reserve_port()] for kind in ("node", "gunicorn")}
        self.hosts |= {kind: [self.reserve_port()] for kind in ("nginx", "default_gunicorn")}
        # Its route has no timeout, so its rule gets the default.
        self.patient_port = self.reserve_port()
        self.processes, self.payments = {}, []
        self.postgres = self.envoy = self.file = None
        (self.folder / "ledger").touch()

    def start_all(self):
        self.callback(self.stop_postgres)
        self.start_postgres()
        self.servers = [self.start_server("--store", self.options.store) for _ in range(2)]
        text = (HERE / "../../examples/services/nginx.conf").read_text().replace("master_process off;", "")
        for name, kind in [("NGINX_ADDRESS", "nginx"), ("SERVICE_ADDRESS", "node")]:
            text = text.replace(name, f"127.0.0.1:{self.hosts[kind][0]}")
        (self.folder / "nginx.conf").write_text(text.replace("error_log stderr", "error_log stderr notice"))
        for kind, ports in self.hosts.items():
            for port in ports:
                self.start_host(kind, port)

    def start_host(self, kind, port):
        gunicorn = [sys.executable, "-Bm", "gunicorn", "--no-control-socket", "--threads=4", f"--bind=127.0.0.1:{port}", f"--pythonpath={HERE}"]
        command = {
            "node": [self.options.node, HERE / "service.cjs", str(port)],
            "gunicorn": [*gunicorn, "--keep-alive=600", "service"],
            "default_gunicorn": [*gunicorn, "service"],
            "nginx": [self.options.nginx, "-p", self.folder, "-c", "nginx.conf", "-e", "stderr"],
        }[kind]
        process = self.processes[port] = self.start(f"host-{port}", command, lambda: answers(port, "/"))
        # Its workers would survive a kill.
        self.callback(process.wait)
        self.callback(process.send_signal, signal.SIGTERM if kind == "nginx" else signal.SIGINT)

    def start_postgres(self):
        command = self.options.postgres
        data = Path(command[command.index("-D") + 1])
        self.postgres = subprocess.Popen(command, cwd=data, user=data.stat().st_uid, stderr=subprocess.DEVNULL)

    def stop_postgres(self):
        self.postgres.send_signal(signal.SIGINT)
        self.postgres.wait()

    def signal_postgres(self, number):
        self.postgres.send_signal(number)
        for status in Path("/proc").glob("[0-9]*/status"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if f"\nPPid:\t{self.postgres.pid}\n" in status.read_text():
                    os.kill(int(status.parent.name), number)

    def write_both(self):
        """Returns what `--into` says. The rule is the one that its flags write."""
        def host(timeout):
            action = {"prefix_rewrite": "/", "timeout": timeout, "retry_policy": SAFE_RETRIES}
            routes = [{"match": {"prefix": f"/pay/{kind}/"}, "route": {"cluster": kind, **action}} for kind in self.hosts]
            return [{"name": "api", "domains": ["*"], "routes": routes}]

        clusters = []
        for kind, ports in self.hosts.items():
            endpoints = [{"lb_endpoints": [{"endpoint": address(port)} for port in ports]}]
            clusters.append({"name": kind, "load_assignment": {"cluster_name": kind, "endpoints": endpoints}})
        listeners = [listener("edge", self.port, host("120s")), listener("patient", self.patient_port, host("0s"))]
        self.write("envoy.json", listeners, clusters)
        (self.folder / "rules.json").write_text(json.dumps({"state": STATE, "rules": [rule_for("pay", "/pay/")]}))
        result = self.into("envoy.json", "--config", "rules.json")
        if result.returncode:
            raise Failure(result.stderr.decode())
        return result.stderr.decode()

    def use(self, file):
        if self.envoy:
            self.envoy.terminate()
            self.envoy.wait()
        self.file = file
        self.envoy = self.start_envoy(file, "--use-dynamic-base-id", "--base-id-path", "base-id")
        self.wait_for_servers()

    def avoids_a_server(self):
        return b"failed_active_hc" in send(self.admin, "GET", "/clusters").body

    def wait_for_servers(self):
        for port in self.server_ports:
            until("the server is ready", lambda port=port: answers(port, "/readyz"))
        until("Envoy uses both servers", lambda: not self.avoids_a_server())
        until("payments work", lambda: all(self.try_once() == "200" for _ in range(8)))

    def try_once(self, key=None):
        key = key or str(uuid.uuid4())
        return send(self.port, "POST", "/pay/node/", {"idempotency-key": key}, f"description={key}").start

    def payment(self, kind="node", port=None, after_first_try=None):
        self.payments.append(Payment(f"http://127.0.0.1:{port or self.port}/pay/{kind}", after_first_try))
        return self.payments[-1]

    def pay(self, kind="node", times=4):
        for _ in range(times):
            self.payment(kind).run()

    def charges(self, payment):
        """The port of the host, for each charge."""
        lines = (self.folder / "ledger").read_text().splitlines()
        return [int(line.split()[1]) for line in lines if line.startswith(payment.order)]

    @contextlib.contextmanager
    def running_payment(self, kind="node", port=None):
        """A host has charged, and answers when the block ends. Yields the host's port."""
        payment = self.payment(kind, port)
        hold = self.folder / f"hold-{payment.order}"
        hold.touch()
        with ThreadPoolExecutor(1) as pool:
            result = pool.submit(payment.run)
            try:
                yield until("the host has the payment", lambda: self.charges(payment))[0]
            finally:
                hold.unlink()
            result.result()
