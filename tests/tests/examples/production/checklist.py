"""Goes live with a user's Envoy file, and breaks each item of `check --production`. Usage: checklist.py FUNCTION"""

import json
import os
import re
import socket
import socketserver
import sys
import threading
from contextlib import suppress

from machine import POSTGRES, REDIS, expect, redis, sql, until
from shop import INTO, Shop


def go_live(shop):
    shop.init(POSTGRES)
    shop.restart_servers()
    expect([shop.open_items("", False)[item] for item in ("two-servers", "timeout")], ["fail", "unknown"])
    shop.restart_envoy()
    expect([shop.pay("1001"), shop.pay("1001")], [201, 201])
    until("the duplicate is listed", lambda: "Preventable" in shop.run("observations").stdout, pause_s=0.5)
    shop.expect_failing("enforced", flags="--accept backup,alerts", scrapes=False)
    shop.run(f"{INTO} --enforce")
    shop.expect_failing("changes", flags="--accept backup,alerts", scrapes=False)
    shop.restart_envoy()
    shop.expect_failing("backup", flags="--accept alerts", scrapes=False)
    shop.run("store backup backup.sqlite")
    shop.expect_failing("alerts", scrapes=False)
    shop.expect_failing()
    expect([shop.item("room", flags)["result"] for flags in ("", "--accept room")], ["question", "accepted"])


def break_rules(shop):
    client = re.search(r'"client": \{[^{}]*(\{[^{}]*\}[^{}]*)*\}', shop.rules_file.read_text())[0]
    for item, old, new in [
        ("routes", "FAIL_RELOAD", "FAIL_OPEN"),
        ("clients", '"client": {', '"open_to_strangers": false, "client": { "missing": "anonymous",'),
        ("retention", '"once_per"', '"ttl_s": 20, "once_per"'),
        ("unknown-outcomes", '"once_per"', '"on_ambiguous": "reexecute", "once_per"'),
        ("two-servers", f"port_value: {shop.second}", "port_value: 1"),
    ]:
        undo = shop.edit(old, new)
        shop.restart_envoy()
        shop.expect_failing(item)
        undo()
    for item, old, new, result in [
        ("orders", '"body:order"', '"cookie:sessionid"', "fail"),
        ("clients", client, '"open_to_strangers": false, "client": { "fixed": "shop" }', "question"),
    ]:
        undo = shop.edit(old, new)
        expect(shop.item(item)["result"], result)
        undo()
    shop.restart_envoy()
    shop.expect_failing()


def break_servers(shop):
    shop.kill("second")
    expect(shop.open_items("", True), {"two-servers": "fail"})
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
        shop.run("token create --name carla --role operator")
        expect({shop.pay(has_key=False) for _ in range(10)}, {400})
        shop.expect_failing("client-keys")
        expect(shop.pay("1002"), 201)
        shop.restart_envoy(LATCHKEY_SECRET="the-secret-of-another-fleet")
        expect(shop.pay("1002"), 503)
        until("the secret is in doubt", lambda: shop.open_items("", True).get("changes") == "unknown")


def missing_facts():
    def expect_unknown_durability(store):
        with Shop() as shop:
            shop.init(store)
            shop.serve()
            results = [shop.item(name)["result"] for name in ("durable-store", "room", "on-call")]
            expect(results, ["unknown", "question", "pass"])
            expect(shop.item("durable-store", "--accept durable-store")["result"], "accepted")

    redis("ACL SETUSER app on >s3cret ~* +@all -@dangerous")
    expect_unknown_durability(REDIS.replace("//", "//app:s3cret@"))
    sql("ALTER SYSTEM SET fsync = off; SELECT pg_reload_conf()")
    expect_unknown_durability(POSTGRES)
    # Whoever asks for the stream of changes is a replica to Redis.
    with socket.create_connection(("127.0.0.1", int(os.environ["REDIS_PORT"]))) as replica:
        redis("CONFIG SET appendonly no repl-timeout 3600")
        replica.sendall(b"SYNC\r\n")
        until("Redis has a replica", lambda: "connected_slaves:1" in redis("INFO replication"))
        expect_unknown_durability(f"{REDIS}/1")


class ProtectedRedis(socketserver.BaseRequestHandler):
    """A real Redis does this only to other machines."""

    def handle(self):
        self.request.sendall(b"-DENIED Redis is running in protected mode because protected mode is enabled\r\n")


def named_causes():
    with Shop() as shop, socketserver.TCPServer(("127.0.0.1", 0), ProtectedRedis) as protected:
        threading.Thread(target=protected.serve_forever, daemon=True).start()
        for command in "init", "store check":
            shop.run(f"{command} --store redis://127.0.0.1:{protected.server_address[1]}", 3, "`requirepass`")

        secrets, log = shop.secrets(), shop.folder / "envoy.log"
        shop.restart_envoy(LATCHKEY_SECRET=secrets["LATCHKEY_SECRET"] + "\r")
        assert "LATCHKEY_SECRET has a Windows line end" in log.read_text()
        for line_end in "\r", "\n":
            with suppress(AssertionError):
                shop.restart_envoy(LATCHKEY_TOKEN=secrets["LATCHKEY_TOKEN"] + line_end)
            assert shop.processes["envoy"].poll() and "LATCHKEY_TOKEN has a line end" in log.read_text()


def with_shedding():
    with Shop() as shop:
        shop.run(f"{INTO} --enforce")
        good, advice = shop.rules_file.read_text(), '"not_done": [503]'
        for choice, result in [
            ('"outcomes": {"not_done": [503]}', "pass"),
            ('"outcomes": {"ambiguous": [503]}', "pass"),
            ('"outcomes": {"not_done": [{"status": 503, "header:x-shed": "1"}]}', "pass"),
            ('"on_ambiguous": "ask"', "pass"),
            ('"outcomes": {"not_done": [502]}', "question"),
        ]:
            shop.rules_file.write_text(good.replace('"once_per"', f'{choice}, "once_per"'))
            expect(shop.item("shedding")["result"], result)
        shop.init(POSTGRES)
        shop.restart_servers()
        shop.restart_envoy()
        shop.server.answer = lambda _: (503, {})
        for order in "12345":
            expect([shop.pay(order), shop.pay(order)], [503, 409])
        until("the errors are counted", lambda: shop.item("timeout")["what"].startswith("5 requests"))
        report = shop.run("check --production", 1).stdout
        assert advice in report and "timeout_ms" not in report, report
        until("the status has the advice", lambda: advice in shop.run("status", None).stdout)


globals()[sys.argv[1]]()
