"""Goes live with a user's Envoy file, and breaks each item of `check --production`. Usage: checklist.py FUNCTION"""

import json
import re
import sys

from machine import POSTGRES, REDIS, expect, redis, until
from shop import INTO, Shop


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
    client = re.search(r'"client": \{[^{}]*(\{[^{}]*\}[^{}]*)*\}', good)[0]
    for item, old, new in [
        ("routes", "FAIL_RELOAD", "FAIL_OPEN"),
        ("clients", '"client": {', '"open_to_strangers": false, "client": { "missing": "anonymous",'),
        ("clients", client, '"open_to_strangers": false, "client": { "fixed": "shop" }'),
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
        shop.serve("first", shop.first, "--store-must-exist", **shop.secrets())
        until("an old dump is in doubt", lambda: "would notice an old dump" in shop.run("check --production", 1).stdout)
        expect(shop.open_items("", True)["store-must-exist"], "unknown")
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


def with_shedding():
    with Shop() as shop:
        def item(name):
            items = json.loads(shop.run("check --production --json", 1).stdout)["items"]
            return next(item for item in items if item["id"] == name)

        shop.run(f"{INTO} --enforce")
        good, advice = shop.file.read_text(), '"not_done": [503]'
        for choice, result in [
            ('"outcomes": {"not_done": [503]}', "pass"),
            ('"outcomes": {"ambiguous": [503]}', "pass"),
            ('"outcomes": {"not_done": [{"status": 503, "header:x-shed": "1"}]}', "pass"),
            ('"on_ambiguous": "ask"', "pass"),
            ('"outcomes": {"not_done": [502]}', "question"),
        ]:
            shop.file.write_text(good.replace('"once_per"', f'{choice}, "once_per"'))
            expect(item("shedding")["result"], result)
        shop.init(POSTGRES)
        shop.restart_servers()
        shop.restart_envoy()
        shop.server.answer = lambda _: (503, {})
        for order in "12345":
            expect([shop.pay(order), shop.pay(order)], [503, 409])
        until("the errors are counted", lambda: item("timeout")["what"].startswith("5 requests"))
        report = shop.run("check --production", 1).stdout
        assert advice in report and "--timeout-ms" not in report, report
        until("the status has the advice", lambda: advice in shop.run("status", None).stdout)


globals()[sys.argv[1]]()
