"""Stops two pods of the Deployment while clients pay on open connections: one with its hook, and one without.

The service answers a request only when the test says so.
"""

import fcntl
import http.client
import json
import os
import signal
import socket
import struct
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import guide
import kubernetes_validate
import yaml
from pod import ADDRESS, Pod, get, mount, read_variables, wait

SET_INTERFACE_FLAGS, INTERFACE_UP = 0x8914, 1
arrived = []
may_answer = {}


class Service(BaseHTTPRequestHandler):
    def do_POST(self):
        name = self.rfile.read(int(self.headers["content-length"])).decode()
        arrived.append(name)
        may_answer[name].wait()
        self.send_response(201)
        self.send_header("content-length", "0")
        self.end_headers()


class Client:
    """It has one connection, and cannot open another, as if the pod had left its Service."""

    def __init__(self, pod):
        self.connection = http.client.HTTPConnection(ADDRESS, pod.ports["clients"], timeout=180)
        self.connection.connect()
        self.connection.auto_open = False

    def send(self, name, path="/v1/payouts", has_key=True):
        may_answer.setdefault(name, threading.Event())
        self.connection.request("POST", path, name, {"idempotency-key": name} if has_key else {})
        wait(f"the service has {name}", lambda: name in arrived)

    def receive(self, status):
        response = self.connection.getresponse()
        body = response.read()
        assert response.status == status, (response.status, body)
        return response

    def finish(self, name):
        may_answer[name].set()
        return self.receive(201)


def latchkey(*arguments):
    return subprocess.run(["latchkey", *arguments], stdout=subprocess.PIPE, text=True, check=True).stdout


def stuck_keys():
    return {key["key"] for key in json.loads(latchkey("keys", "list", "--stuck", "--json"))["keys"]}


def start_server():
    os.environ.update(read_variables("latchkey.env"), LATCHKEY_DATA_DIR=str(Path("data").resolve()))
    server = subprocess.Popen(["latchkey", "serve", "--store-must-exist=false"])
    wait("the server", lambda: get("127.0.0.1", 7070, "/readyz")[0] == 200)
    os.environ["LATCHKEY_ADMIN_TOKEN"] = latchkey("token", "create", "--name", "anna", "--role", "operator").strip()
    return server


def start_pod(name):
    objects = list(yaml.safe_load_all(Path("gateway.yaml").read_text()))
    pod = Pod(name, objects[0], yaml.safe_load(Path("kustomization.yaml").read_text()))
    wait("the server knows the pod by its name", lambda: name in latchkey("gateways"))
    return pod


def start_payments(pod):
    """Clients that have paid once, and whose second payments now run. Returns them by those keys."""
    clients = {f"{pod.name}-{number}": Client(pod) for number in range(4)}
    for key, client in clients.items():
        client.send(f"before-{key}")
        assert not client.finish(f"before-{key}").will_close
        client.send(key)
    return clients


def stop_with_hook(pod, server):
    """Gives the hook one reason to wait after the other. Returns the path of each key."""
    paying = start_payments(pod)
    unkeyed, leaving, impatient, observed, silent = (Client(pod) for _ in range(5))
    pod.start_hook()
    assert not pod.passes("readinessProbe")
    assert pod.hook_outlasts(15), "payments run"
    for key, client in paying.items():
        assert client.finish(key).will_close, "the client would go on paying through this pod"
    assert pod.hook_outlasts(30), "idle connections can bring payments"

    unkeyed.send("unkeyed", has_key=False)
    assert pod.hook_outlasts(30), "a request without a key runs"
    wait("the pod refuses new connections", lambda: not pod.passes("startupProbe"))
    unkeyed.finish("unkeyed")

    leaving.send("client-has-left")
    leaving.connection.close()
    assert pod.hook_outlasts(30), "a payment runs without its client"
    may_answer["client-has-left"].set()

    impatient.send("answer-is-late", "/impatient/payouts")
    impatient.receive(504)
    assert pod.hook_outlasts(30), "a late answer can come"
    may_answer["answer-is-late"].set()

    observed.send("observed", "/observed/payouts")
    wait("all results are stored", lambda: get("127.0.0.1", 9901, "/stats?filter=latchkey_executions")[1].count(": 0") == 2)
    assert pod.hook_outlasts(30), "an observed payment runs"
    server.send_signal(signal.SIGSTOP)
    observed.finish("observed")
    wait("the report is queued", lambda: ": 0" not in get("127.0.0.1", 9901, "/stats?filter=workers_reporting")[1])
    assert pod.hook_outlasts(30), "no server has the observed payment"
    server.send_signal(signal.SIGCONT)

    wait("the hook ends, although a connection stays open", lambda: not pod.hook_outlasts(1))
    pod.terminate()
    silent.connection.close()
    return dict.fromkeys([*paying, "client-has-left"], "/v1/payouts") | {"answer-is-late": "/impatient/payouts"}


with socket.socket() as any_socket:
    fcntl.ioctl(any_socket, SET_INTERFACE_FLAGS, struct.pack("16sH22x", b"lo", INTERFACE_UP))
# The store must not wait for a disk that other tests keep busy.
os.mkdir("home")
mount("-t", "tmpfs", "tmpfs", "home")
os.chdir("home")
os.environ["PATH"] = f"{os.environ['IMAGE']}/usr/bin:{os.environ['PATH']}"

guide.add_latchkey()
guide.follow("deploy/kubernetes")
guide.follow("kubectl apply", without="kubectl")
for resource in yaml.safe_load_all(Path("gateway.yaml").read_text()):
    for version in ["1.33", "1.37"]:
        kubernetes_validate.validate(resource, version, strict=True)
threading.Thread(target=ThreadingHTTPServer(("127.0.0.1", 8080), Service).serve_forever, daemon=True).start()
server = start_server()

first = start_pod("with-hook")
assert "latchkey_replays" in get(ADDRESS, first.ports["metrics"], "/stats/prometheus")[1]
assert get(ADDRESS, first.ports["metrics"], "/config_dump")[0] == 404
paid = stop_with_hook(first, server)

second = start_pod("without-hook")
retrying = Client(second)
for key, path in paid.items():
    retrying.send(key, path)
    assert retrying.receive(201).getheader("idempotent-replayed") == "true", key
assert len(arrived) == len(set(arrived)), arrived
assert not stuck_keys()

cut_off = start_payments(second)
second.terminate()
wait("the running payments are stuck", lambda: stuck_keys() == set(cut_off))
