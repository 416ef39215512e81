"""A machine with a user's Envoy file and a service, which `envoy-config --into` has begun to observe."""

import json
import os
import re
import subprocess
import sys
from uuid import uuid4

from machine import ROOT, Call, GatedServer, Machine, expect, until

OWN_ENVOY = ROOT / "tests/pages/fixtures/shop"
INTO = "envoy-config --into envoy.yaml --write"
APPLY = "envoy-config --into envoy.yaml --config rules.json --write"


class Shop(Machine):
    def __init__(self, rules=None, servers=2):
        super().__init__(GatedServer(lambda _: (201, {"paid": True})))
        self.port, self.first, self.second = (self.reserve_port() for _ in range(3))
        own = (OWN_ENVOY / "envoy.yaml").read_text()
        ports = {"10000": self.port, "8080": self.server.server_port}
        self.file = self.folder / "envoy.yaml"
        self.file.write_text(re.sub("10000|8080", lambda port: str(ports[port[0]]), own))
        self.login = subprocess.check_output([sys.executable, OWN_ENVOY / "login.py"], cwd=self.folder, text=True).strip()
        states = " ".join(f"--state 127.0.0.1:{port}" for port in [self.first, self.second][:servers])
        if rules:
            (self.folder / "rules.json").write_text(json.dumps(rules))
            self.run(f"{APPLY} {states}")
            return
        rule = "--path /v1/payments --exact --client-jwt-claim sub --once-per body:order"
        self.run(f"{INTO} {rule} {states} --observe", says="POST and PATCH to `/v1/payments`")

    def init(self, store):
        self.variables["LATCHKEY_ADMIN_TOKEN"] = self.run(f"init --store {store}").stdout.strip()

    def restart_envoy(self, order=None, **secrets):
        self.kill("envoy")
        envoy = [os.environ["LATCHKEY_ENVOY"], "-c", "envoy.yaml", "--concurrency", "1", "--use-dynamic-base-id"]
        self.start("envoy", envoy, "starting workers", **self.secrets() | secrets)
        until("a payment works", lambda: self.pay(order) == 201, pause_s=0.3)

    def restart_servers(self):
        for name, port in ("second", self.second), ("first", self.first):
            self.kill(name)
            self.serve(name, port)

    def pay(self, order=None, has_key=True):
        order = order or uuid4().hex
        headers = {"authorization": f"Bearer {self.login}"} | ({"idempotency-key": order} if has_key else {})
        try:
            return Call(self.port, "POST /v1/payments", {"order": order}, headers).response().status
        except ConnectionError:
            return None

    def item(self, name, flags=""):
        items = json.loads(self.run(f"check --production --json {flags}", None).stdout)["items"]
        return next(item for item in items if item["id"] == name)

    def wait_for(self, name, result, flags=""):
        return until(f"{name} is {result}", lambda: (item := self.item(name, flags))["result"] == result and item)

    def edit(self, old, new):
        """Edits Envoy's file, or else its file of rules. Returns a function that takes the edit back."""
        file = self.file if old in self.file.read_text() else self.rules_file
        text = file.read_text()
        assert old in text, old
        file.write_text(text.replace(old, new))
        return lambda: file.write_text(text)

    @property
    def rules_file(self):
        return self.folder / re.search(r"latchkey/rules-\w+\.yaml", self.file.read_text())[0]

    def open_items(self, flags, scrapes):
        if scrapes:
            Call(self.metrics_port, "GET /metrics").response()
        done = self.run(f"check --production --json {flags}", None)
        items = [item for item in json.loads(done.stdout)["items"] if item["result"] in ("fail", "unknown")]
        print(*(f"{item['id']}: {item['what']}" for item in items))
        expect((done.returncode, all(item["remedy"] for item in items)), (int(bool(items)), True))
        return {item["id"]: item["result"] for item in items}

    def expect_failing(self, *ids, flags="", scrapes=True):
        """Gateways report every few seconds."""
        until(f"exactly {ids} fail", lambda: self.open_items(flags, scrapes) == dict.fromkeys(ids, "fail"))
