"""Goes live with a user's Envoy file, and breaks each item of `check --production`. Usage: checklist.py FUNCTION"""

import json
import os
import re
import subprocess
import sys
from uuid import uuid4

from machine import (
    POSTGRES,
    REDIS,
    ROOT,
    Call,
    GatedServer,
    Machine,
    expect,
    redis,
    until,
)

OWN_ENVOY = ROOT / "tests/pages/fixtures/shop"
INTO = "envoy-config --into envoy.yaml --write"


class Shop(Machine):
    def __init__(self):
        super().__init__(GatedServer(lambda _: (201, {"paid": True})))
        self.port, self.first, self.second = (self.reserve_port() for _ in range(3))
        own = (OWN_ENVOY / "envoy.yaml").read_text()
        ports = {"10000": self.port, "8080": self.server.server_port}
        self.file = self.folder / "envoy.yaml"
        self.file.write_text(re.sub("10000|8080", lambda port: str(ports[port[0]]), own))
        self.login = subprocess.check_output([sys.executable, OWN_ENVOY / "login.py"], cwd=self.folder, text=True).strip()
        rule = "--path /v1/payments --exact --client-jwt-claim sub --once-per body:order --on-store-loss reject"
        servers = f"--state 127.0.0.1:{self.first} --state 127.0.0.1:{self.second}"
        self.run(f"{INTO} {rule} {servers} --observe", says="The rule `payments` guards POST and PATCH to `/v1/payments`.")

    def init(self, store):
        self.variables["LATCHKEY_ADMIN_TOKEN"] = self.run(f"init --store {store}").stdout.strip()

    def restart_envoy(self, **secrets):
        self.kill("envoy")
        envoy = [os.environ["LATCHKEY_ENVOY"], "-c", "envoy.yaml", "--concurrency", "1", "--use-dynamic-base-id"]
        self.start("envoy", envoy, "starting workers", **self.secrets() | secrets)
        until("a payment works", lambda: self.pay() == 201, pause_s=0.3)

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

    def open_items(self, flags, scrapes):
        if scrapes:
            Call(self.metrics_port, "GET /metrics").response()
        done = self.run(f"check --production --json {flags}", None)
        items = [item for item in json.loads(done.stdout)["items"] if item["result"] in ("fail", "unknown")]
        print(*(f"{item['id']}: {item['what']}" for item in items))
        expect((done.returncode, all(item["remedy"] for item in items)), (int(bool(items)), True))
        return {item["id"]: item["result"] for item in items}

    def expect_failing(self, *ids, flags="--accept room", scrapes=True):
        """Gateways report every few seconds."""
        until(f"exactly {ids} fail", lambda: self.open_items(flags, scrapes) == dict.fromkeys(ids, "fail"))


def go_live(shop):
    shop.init(POSTGRES)
    shop.restart_servers()
    expect([shop.open_items("", False)[item] for item in ("two-servers", "timeout")], ["fail", "unknown"])
    shop.restart_envoy()
    expect([shop.pay("1001"), shop.pay("1001")], [201, 201])
    until("the duplicate is listed", lambda: "Preventable" in shop.run("observations").stdout, pause_s=0.5)
    shop.expect_failing("enforced", flags="--accept room,backup,alerts", scrapes=False)
    shop.run(f"{INTO} --enforce")
    shop.expect_failing("changes", flags="--accept room,backup,alerts", scrapes=False)
    shop.restart_envoy()
    shop.expect_failing("backup", flags="--accept room,alerts", scrapes=False)
    shop.run("store backup backup.sqlite")
    shop.expect_failing("alerts", scrapes=False)
    shop.expect_failing()
    expect(shop.open_items("", True), {"room": "unknown"})


def break_rules(shop):
    good = shop.file.read_text()
    for item, old, new in [
        ("routes", "FAIL_RELOAD", "FAIL_OPEN"),
        ("clients", '"client": {', '"open_to_strangers": false, "client": { "missing": "anonymous",'),
        ("orders", '"once_per": "body:order"', '"ttl_s": 86400'),
        ("retention", '"once_per"', '"ttl_s": 20, "once_per"'),
        ("unknown-outcomes", '"once_per"', '"on_ambiguous": "reexecute", "once_per"'),
        ("store-loss", '"on_store_loss": "reject"', '"ttl_s": 86400'),
        ("two-servers", f"port_value: {shop.second}", "port_value: 1"),
    ]:
        assert old in good, old
        shop.file.write_text(good.replace(old, new))
        shop.restart_envoy()
        shop.expect_failing(item)
    shop.file.write_text(good)
    for timeout_ms, items in (5000, ["timeout"]), (30000, []):
        shop.run(f"{INTO} --timeout-ms {timeout_ms}")
        shop.restart_envoy()
        shop.expect_failing(*items)


def break_servers(shop):
    shop.kill("second")
    expect(shop.open_items("--accept room", True), {"two-servers": "fail"})
    for item, flags, secrets in [
        ("store-must-exist", "--store-must-exist=false", shop.secrets()),
        ("two-servers", "", shop.secrets() | {"LATCHKEY_TOKEN": "the-token-of-another-fleet"}),
        ("access", "--store-must-exist", {"LATCHKEY_SECRET": shop.secrets()["LATCHKEY_SECRET"]}),
    ]:
        shop.serve("second", shop.second, f"--store {POSTGRES} {flags}", **secrets)
        shop.expect_failing(item)
        shop.kill("second")
    expect(shop.open_items("", False)["two-servers"], "unknown")
    shop.serve("second", shop.second, LATCHKEY_SECRET="the-secret-of-another-fleet")
    assert "different secrets" in shop.run("check --production", 1).stdout
    shop.kill("second")
    shop.serve("second", shop.second)


def on_postgres():
    with Shop() as shop:
        go_live(shop)
        break_rules(shop)
        break_servers(shop)
        [operator] = json.loads(shop.run("token list --json").stdout)["tokens"]
        shop.variables["LATCHKEY_ADMIN_TOKEN"] = shop.run("token create --name ben --role viewer").stdout.strip()
        shop.run(f"token revoke {operator['id']}")
        shop.expect_failing("on-call")
        expect({shop.pay(has_key=False) for _ in range(10)}, {400})
        shop.expect_failing("client-keys", flags="--accept room,on-call")
        expect(shop.pay("1002"), 201)
        shop.restart_envoy(LATCHKEY_SECRET="the-secret-of-another-fleet")
        expect(shop.pay("1002"), 503)
        until("the secret is in doubt", lambda: shop.open_items("", True).get("changes") == "unknown")


def on_other_stores():
    with Shop() as shop:
        shop.run(f"{INTO} --enforce")
        shop.serve("first", shop.first, **shop.secrets())
        token = shop.run("token create --name anna --role operator", **shop.secrets()).stdout.strip()
        shop.variables["LATCHKEY_ADMIN_TOKEN"] = token
        shop.restart_envoy()
        shop.expect_failing("durable-store", "store-must-exist", "two-servers", "backup", flags="")

        until("an order is paid", lambda: shop.pay("1001") == 201)
        shop.kill("first")
        advice = shop.run(f"init --store {REDIS}", 1, "Your keys are in").stderr
        redis("CONFIG SET appendonly no maxmemory 500mb")
        shop.run(re.search("latchkey (store copy --move .*)", advice)[1].replace("'", ""))
        shop.run(f"init --store {REDIS}")
        shop.restart_servers()
        with shop.server.expecting():
            until("the order is replayed", lambda: shop.pay("1001") == 201, pause_s=0.3)
        shop.run("store backup backup.sqlite")
        shop.expect_failing("durable-store", flags="")
        redis("SETRANGE other-data 50000000 x")
        used = int(re.search(r"used_memory:(\d+)", redis("INFO memory"))[1])
        redis(f"CONFIG SET maxmemory {used + 5_000_000}")
        shop.expect_failing("room", flags="--accept durable-store")


globals()[sys.argv[1]]()
