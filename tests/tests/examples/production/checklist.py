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
from places import Redis
from shop import INTO, Shop


def go_live(shop):
    shop.init(POSTGRES)
    shop.restart_servers()
    expect([shop.open_items("", False)[item] for item in ("two-servers", "timeout")], ["fail", "unknown"])
    shop.restart_envoy()
    expect([shop.pay("1001"), shop.pay("1001")], [201, 201])
    until("the duplicate is listed", lambda: "Preventable" in shop.run("observations").stdout, pause_s=0.5)
    shop.expect_failing("enforced", flags="--accept backup,alerts", scrapes=False)
    (shop.folder / "old.yaml").write_text(shop.file.read_text())
    shop.follow("enforced")
    shop.expect_failing("changes", flags="--accept backup,alerts", scrapes=False)
    shop.follow("changes", "old.yaml")
    shop.restart_envoy()
    shop.expect_failing("backup", flags="--accept alerts", scrapes=False)
    shop.run("store backup backup.sqlite")
    shop.expect_failing("alerts", scrapes=False)
    shop.expect_failing()
    expect([shop.item("room", flags)["result"] for flags in ("", "--accept room")], ["question", "accepted"])


def break_rules(shop):
    good = shop.file.read_text()
    client = re.search(r'"client": \{[^{}]*(\{[^{}]*\}[^{}]*)*\}', good)[0]
    for item, old, new in [
        ("routes", "FAIL_RELOAD", "FAIL_OPEN"),
        ("clients", '"client": {', '"open_to_strangers": false, "client": { "missing": "anonymous",'),
        ("retention", '"once_per"', '"ttl_s": 20, "once_per"'),
        ("unknown-outcomes", '"once_per"', '"on_ambiguous": "reexecute", "once_per"'),
        ("store-loss", '"on_store_loss": "reject"', '"ttl_s": 86400'),
        ("two-servers", f"port_value: {shop.second}", "port_value: 1"),
    ]:
        assert old in good, old
        shop.file.write_text(good.replace(old, new))
        shop.restart_envoy()
        shop.expect_failing(item)
    for item, old, new, result in [
        ("orders", '"body:order"', '"cookie:sessionid"', "fail"),
        ("clients", client, '"open_to_strangers": false, "client": { "fixed": "shop" }', "question"),
    ]:
        shop.file.write_text(good.replace(old, new))
        expect(shop.item(item)["result"], result)
    shop.file.write_text(good)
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
        shop.follow("on-call", "carla")
        expect({shop.pay(has_key=False) for _ in range(10)}, {400})
        shop.expect_failing("client-keys")
        shop.follow("client-keys")
        expect(shop.pay("1002"), 201)
        shop.restart_envoy(LATCHKEY_SECRET="the-secret-of-another-fleet")
        expect(shop.pay("1002"), 503)
        until("the secret is in doubt", lambda: shop.open_items("", True).get("changes") == "unknown")


def on_other_stores():
    place = Redis(None, 0)
    with Shop() as shop:
        shop.run(f"{INTO} --enforce")
        shop.serve("first", shop.first, **shop.secrets())
        token = shop.run("token create --name anna --role operator", **shop.secrets()).stdout.strip()
        shop.variables["LATCHKEY_ADMIN_TOKEN"] = token
        shop.restart_envoy()
        shop.expect_failing("durable-store", "store-must-exist", "two-servers", "backup", flags="--accept room")

        until("an order is paid", lambda: shop.pay("1001") == 201)
        shop.kill("first")
        shop.serve("first", shop.first, "--store-must-exist", **shop.secrets())
        until("an old dump is in doubt", lambda: "would notice an old dump" in shop.run("check --production", 1).stdout)
        expect(shop.open_items("", True)["store-must-exist"], "unknown")

        # The stamp file counts only outside the store's folder.
        store = f"sqlite:{shop.folder}/.local/share/latchkey/state.sqlite"
        shop.follow("store-must-exist", store, result="unknown")
        for setting, result in ("", "unknown"), (f"data_dir = '{shop.folder}/stamps'\n", "pass"):
            with (shop.folder / "server.toml").open("a") as settings:
                settings.write(setting)
            shop.kill("first")
            shop.serve("first", shop.first)
            shop.wait_for("store-must-exist", result)

        advice = shop.follow("durable-store", REDIS, code=1).stderr
        shop.kill("first")
        redis("CONFIG SET appendonly no maxmemory 500mb")
        shop.run(re.search("latchkey (store copy --move .*)", advice)[1].replace("'", ""))
        shop.run(f"init --store {REDIS}")
        shop.restart_servers()
        with shop.server.expecting():
            until("the order is replayed", lambda: shop.pay("1001") == 201, pause_s=0.3)
        shop.run("store backup backup.sqlite")
        accept = "--accept durable-store"
        shop.expect_failing("durable-store", flags=accept)
        redis(re.search("`(CONFIG .*?)`", shop.item("durable-store")["remedy"])[1])
        shop.expect_failing(flags=accept)
        expect(shop.open_items("", True), {"durable-store": "unknown"})
        redis("CONFIG SET maxmemory-policy allkeys-lru")
        assert "noeviction" in shop.wait_for("durable-store", "fail")["remedy"]
        redis("CONFIG SET maxmemory-policy noeviction")
        until("a payment works", lambda: shop.pay() == 201, pause_s=0.3)

        redis("SETRANGE other-data 50000000 x")
        used = int(re.search(r"used_memory:(\d+)", redis("INFO memory"))[1])
        redis(f"CONFIG SET maxmemory {used + 3_000_000}")
        shop.expect_failing("room", flags=accept)
        redis("CONFIG SET maxmemory 500mb")
        shop.wait_for("room", "question")

        dump = place.dump()
        expect(shop.pay(), 201)
        shop.expect_failing(flags=accept)
        place.load(dump)
        assert "lost data" in shop.wait_for("durable-store", "fail", accept)["what"]
        shop.run("store restore backup.sqlite")
        shop.run("store acknowledge --reason restored")
        shop.wait_for("durable-store", "accepted", accept)
        until("a payment works", lambda: shop.pay() == 201, pause_s=0.3)


def plain_api():
    """Keys are optional, and there are no orders."""
    with Shop(choices="--timeout-ms 1000", servers=1) as shop:
        shop.edit('"client": {', '"key": {"required": false}, "client": {')
        shop.init(POSTGRES)
        shop.restart_servers()
        shop.follow("enforced")
        shop.restart_envoy()
        with shop.server.closed():
            expect({shop.pay() for _ in range(3)}, {504})
        shop.follow("timeout", 9000)
        shop.follow("two-servers", "127.0.0.1", shop.first, "127.0.0.1", shop.second)
        shop.follow("backup", "backup.sqlite")
        shop.follow("store-loss")
        shop.restart_envoy()
        expect({shop.pay(has_key=number % 2) for number in range(120)}, {201})
        shop.expect_failing()
        expect(shop.open_items("--accept orders,room", True), {})

        shop.edit('"on_store_loss": "reject"', '"on_state_failure": "pass"')
        shop.restart_envoy()
        shop.expect_failing("state-failure")
        shop.expect_failing(flags="--accept state-failure")
        shop.edit('"on_state_failure": "pass"', re.search("`(.*?)`", shop.item("state-failure")["remedy"])[1])
        shop.restart_envoy()
        shop.expect_failing("store-loss")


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
        good, advice = shop.file.read_text(), '"not_done": [503]'
        for choice, result in [
            ('"outcomes": {"not_done": [503]}', "pass"),
            ('"outcomes": {"ambiguous": [503]}', "pass"),
            ('"outcomes": {"not_done": [{"status": 503, "header:x-shed": "1"}]}', "pass"),
            ('"on_ambiguous": "ask"', "pass"),
            ('"outcomes": {"not_done": [502]}', "question"),
        ]:
            shop.file.write_text(good.replace('"once_per"', f'{choice}, "once_per"'))
            expect(shop.item("shedding")["result"], result)
        shop.init(POSTGRES)
        shop.restart_servers()
        shop.restart_envoy()
        shop.server.answer = lambda _: (503, {})
        for order in "12345":
            expect([shop.pay(order), shop.pay(order)], [503, 409])
        until("the errors are counted", lambda: shop.item("timeout")["what"].startswith("5 requests"))
        report = shop.run("check --production", 1).stdout
        assert advice in report and "--timeout-ms" not in report, report
        until("the status has the advice", lambda: advice in shop.run("status", None).stdout)
        shop.edit('"outcomes": {"not_done": [502]}', re.search("`(.*?)`", shop.item("shedding")["remedy"])[1])
        answers = iter([503])
        shop.server.answer = lambda _: (next(answers, 201), {})
        shop.restart_envoy("6")


globals()[sys.argv[1]]()
