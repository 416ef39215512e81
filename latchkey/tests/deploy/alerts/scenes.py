"""Each scene is one minute of a fault, or of normal work. Each group starts with its own empty store.

The status remembers a fault, so a scene that must be clear cannot follow a finding in its group.
"""

import contextlib
import datetime
import json
import resource
import shutil
import signal
import socket
import sqlite3
import struct
import threading
import time
from pathlib import Path

from lab import MUST_ACT, Program, free_port, port_of, wait

GROUPS = {}
DAY = 86400


def group(function):
    GROUPS[function.__name__] = function


@group
def traffic(lab):
    pay, ordinary, scene = lab.pay, lab.ordinary, lab.scene
    lab.start()
    lab.record("healthy", lab.traffic)
    lab.record("idle")
    lab.record("night", ordinary)
    with scene("one_payment"):
        pay(1)
    with scene("many_logins"):
        pay(20), ordinary(20)
    with scene("early_retries"):
        with lab.running("early"):
            pay(10, body="slow", key="early")
        lab.traffic()
    with scene("client_hangs_up"):
        with contextlib.suppress(TimeoutError):
            pay(1, body="slow", key="gone", timeout=0.4)
        time.sleep(2)
        assert pay(1, body="slow", key="gone") == [200]
        lab.traffic()
    with scene("event_refused"):
        pay(1, "/events", key=""), lab.traffic(), time.sleep(12)
    lab.server.kill()
    lab.record("server_down", lab.traffic)
    with scene("server_down_one_payment"):
        pay(1)
    with scene("server_down_passing"):
        pay(20, "/passing"), ordinary()


def with_refund(lab, path="/refunds", key=None):
    lab.pay(1, path, key=key), lab.traffic()


@group
def refunds(lab):
    lab.start()
    lab.record("refunds", lambda: with_refund(lab))
    lab.record("refunds_pause", lab.traffic)
    with_refund(lab)
    with lab.scene("refunds_pause_one_more_login"):
        lab.pay(1, "/login", key=""), lab.traffic()
    with_refund(lab)
    with lab.scene("refunds_pause_many_logins"):
        lab.pay(20), lab.ordinary(20)


def lose_protection(lab, name, usual, changed):
    """The status compares missed requests with the guarded requests before them."""
    lab.start(), lab.repeat(usual, 24)
    assert lab.server.scrape()[MUST_ACT] == 0, "the usual traffic has caused a finding"
    lab.record_finding(name, changed)


@group
def path_changed(lab):
    lose_protection(lab, "path_changed", lab.traffic, lambda: (lab.pay(20, "/v1/payments"), lab.ordinary()))


@group
def one_path_changed(lab):
    lose_protection(lab, "one_path_changed", lab.traffic, lambda: (lab.pay(12), lab.pay(8, "/v1/payments"), lab.ordinary()))


@group
def keys_missing(lab):
    lose_protection(lab, "keys_missing", lab.traffic, lambda: (lab.pay(20, key=""), lab.ordinary()))


@group
def client_missing(lab):
    lose_protection(lab, "client_missing", lab.traffic, lambda: (lab.pay(20, client=""), lab.ordinary()))


@group
def refunds_path_changed(lab):
    lose_protection(lab, "refunds_path_changed", lambda: with_refund(lab), lambda: with_refund(lab, "/v1/refunds"))


@group
def refunds_keys_missing(lab):
    lose_protection(lab, "refunds_keys_missing", lambda: with_refund(lab), lambda: with_refund(lab, key=""))


@group
def keys_reused(lab):
    lab.start(), lab.traffic()
    with lab.scene("keys_reused"):
        lab.pay(1, key="reused"), lab.pay(20, key="reused", body="other"), lab.ordinary()


@group
def budgets(lab):
    # Without a success, the status would take the client for a bot.
    lab.start(), lab.pay(1, "/budgeted")
    with lab.scene("over_budget"):
        lab.pay(1, "/budgeted", "busy", "again"), time.sleep(2.5), lab.pay(5, "/budgeted", "busy", "again"), lab.traffic()


@group
def duplicates(lab):
    lab.start()
    with lab.scene("duplicate"):
        lab.pay(1, "/repeating", "fail", "twice"), time.sleep(2.5), lab.pay(1, "/repeating", "fail", "twice")
        lab.traffic()


@group
def outcomes(lab):
    pay, scene = lab.pay, lab.scene
    lab.start()
    token = lab.run(
        lab.tools.latchkey, "token", "create", "--store", "sqlite:disk/keys.db", "--name", "anna", "--role", "operator"
    )
    with scene("released"):
        for it in range(10):
            pay(1, body="fail once", key=f"released-{it}")
        lab.run(
            lab.tools.latchkey, "keys", "release", "--state", "held", "--yes", "--reason", "Not paid",
            "--server", f"http://127.0.0.1:{lab.admin}", LATCHKEY_ADMIN_TOKEN=token,
        )
        for it in range(10):
            assert pay(1, body="fail once", key=f"released-{it}") == [200]
        lab.traffic(), time.sleep(11)
    with scene("held_key_expires"):
        pay(1, "/brief", "fail"), lab.traffic()
        lab.server.wait_for("latchkey_expired_unresolved_total"), time.sleep(11)
    with scene("service_fails"):
        pay(15, body="fail"), pay(5, "/refunds", "fail"), lab.ordinary()
        # The server counts held keys every 10 s.
        time.sleep(11)
    lab.record("keys_held", lab.traffic)


@group
def attempts(lab):
    lab.start()
    lab.pay(1, "/single", "fail")
    # The server counts stuck keys every 10 s.
    time.sleep(11)
    lab.record("out_of_attempts", lab.traffic)


@group
def questions(lab):
    # The service answers each question with an empty 200.
    address = f"http://127.0.0.1:{lab.service.server_port}/questions"
    lab.start_server(LATCHKEY_ASK=f"asking={address}", LATCHKEY_WEBHOOK_SECRET="whsec_" + "A" * 32)
    lab.start_gateway()
    lab.record("asking", lab.traffic)
    lab.pay(1, "/asking", "fail")
    lab.server.wait_for('latchkey_ask_address_failing{rule="asking"}')
    lab.record("questions_unanswered", lab.traffic)


@group
def gateways(lab):
    lab.start_server(), lab.start_gateway(lab.envoy_config(has_filter=False))
    lab.record("no_filter", lambda: lab.pay(20))
    lab.gateway.kill()

    first = lab.start_gateway()
    lab.pay(1, key="old")
    lab.start_gateway(
        lab.envoy_config(secrets=[{"id": "2", "env": "LATCHKEY_SECRET"}], limits={"executions_max": 1}),
        LATCHKEY_SECRET="fedcba9876543210" * 2,
    )
    lab.record("two_gateways", lab.traffic)
    with lab.scene("secret_changed"):
        lab.pay(1, key="old"), lab.traffic()
    with lab.scene("overloaded"):
        with lab.running():
            lab.pay(5)
        lab.traffic()
    with lab.running():
        lab.gateway.kill()
    lab.gateway = first
    lab.server.wait_for("latchkey_gateway_workers", lambda it: it == 2)
    lab.record("gateway_died", lab.traffic)


@group
def listeners(lab):
    config = lab.envoy_config()
    [listener] = config["static_resources"].pop("listeners")
    path = lab.folder / "listeners.json"
    config["dynamic_resources"] = {"lds_config": {"path_config_source": {"path": str(path)}}}
    valid = json.dumps({"resources": [{"@type": "type.googleapis.com/envoy.config.listener.v3.Listener", **listener}]})
    invalid = valid.replace("on_ambiguous", "on_ambigous")

    def update(text, result=None):
        series = f"envoy_listener_manager_lds_update_{result}"
        before = result and lab.gateway.scrape()[series]
        path.with_suffix(".new").write_text(text)
        path.with_suffix(".new").rename(path)
        if result:
            lab.gateway.wait_for(series, lambda it: it > before)

    update(valid), lab.start_server(), lab.start_gateway(config, port_of(listener))
    lab.record("listener", lab.traffic)
    with lab.scene("listener_updated"):
        with lab.running():
            update(valid.replace("refunds", "payouts"), "success")
        lab.traffic()
    with lab.scene("listener_rejected"):
        update(invalid, "rejected"), lab.traffic()
    with lab.scene("listener_unreadable"):
        update("{", "failure"), lab.traffic()
    lab.gateway.kill(), update(invalid)
    lab.record("listener_rejected_at_start", lambda: lab.start_gateway(config, port_of(listener)))
    lab.record_finding("no_listener")


@group
def servers(lab):
    lab.start(), lab.pay(1)
    with lab.scene("unstored"):
        with lab.running():
            lab.server.process.send_signal(signal.SIGSTOP)
        lab.server.process.send_signal(signal.SIGCONT)
        time.sleep(3), lab.traffic()

    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    with contextlib.ExitStack() as connections:
        for _ in range(13200):
            connection = connections.enter_context(socket.create_connection(("127.0.0.1", lab.state), 15))
            # So that its port is free again at once.
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            # The server keeps only a few connections that have made no call.
            connection.sendall(b"POST /state/v2/batch HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: 0\r\n\r\n")
            connection.recv(4096)
        lab.record("many_connections", lab.traffic)

    def change_record(key, change):
        lab.pay(1, body="large", key=key)
        with contextlib.closing(sqlite3.connect(lab.folder / "disk/keys.db")) as store, store:
            newest = "SELECT id, value FROM entries WHERE collection = 0 ORDER BY id DESC"
            row, value = store.execute(newest).fetchone()
            store.execute("UPDATE entries SET value = ?, version = version + 1 WHERE id = ?", [change(value), row])
        assert lab.pay(1, body="large", key=key) == [503]
        lab.traffic()

    lab.record("forged", lambda: change_record("forged", lambda it: it[:2000] + bytes(8) + it[2008:]))
    lab.record("unreadable", lambda: change_record("unreadable", lambda it: b"\xff" * len(it)))
    lab.server.kill()

    lab.start_server(LATCHKEY_TOKEN="another-token-than-that-of-the-gateway")
    lab.record("wrong_token", lab.traffic)
    lab.server.kill()

    lab.start_server("sqlite:disk/empty.db"), lab.pay(1), lab.server.wait_for("latchkey_gateway_workers", lambda it: it == 2)
    lab.record("store_replaced", lab.traffic)


@group
def clocks(lab):
    clock = lab.folder / "clock"
    clock.write_text("+0")
    lab.start_server(
        LD_PRELOAD=lab.tools.faketime, FAKETIME_TIMESTAMP_FILE=str(clock), FAKETIME_NO_CACHE="1",
        FAKETIME_DONT_FAKE_MONOTONIC="1",
    )
    lab.start_gateway()
    for name, offset in [("clock_jump", "+2h"), ("clock_jump_back", "+0")]:
        with lab.scene(name):
            lab.pay(10), clock.write_text(offset), time.sleep(2), lab.pay(10), lab.ordinary()


@group
def disks(lab):
    lab.resize_disk("5g"), lab.start(), lab.traffic(), time.sleep(11)
    lab.record("small_disk")
    resource.prlimit(lab.server.process.pid, resource.RLIMIT_FSIZE, (0, resource.RLIM_INFINITY))
    lab.server.wait_for("latchkey_store_unwritable"), lab.record("writes_fail_idle")
    resource.prlimit(lab.server.process.pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY,) * 2)
    lab.server.wait_for("latchkey_store_up")
    with lab.scene("small_disk_fills"):
        lab.fill_disk(2 << 20)
    lab.fill_disk(60 << 20)
    lab.resize_disk(int(shutil.disk_usage(lab.folder / "disk").used / 0.93))
    lab.record("disk_nearly_full")

    def record(name, is_unwritable, payments=0):
        """SQLite reuses and frees a little space now and then, so this repeats the scene until it fits."""
        def fits():
            lab.fill_disk()
            with lab.scene(name, refresh_status=False):
                statuses = lab.pay(payments)
                lab.server.wait_for("latchkey_store_unwritable", lambda it: it == is_unwritable)
            if lab.scenes[f"{name}/server"][MUST_ACT] != is_unwritable:
                return False
            gauge = lab.scenes[f"{name}/server"]["latchkey_store_unwritable"]
            return 200 not in statuses and gauge in [is_unwritable, [1 - is_unwritable, is_unwritable]]

        wait(name, fits)

    record("disk_full_gap", 0), record("disk_full_idle", 1), record("disk_full", 1, 20), record("disk_full_one_payment", 1, 1)


@group
def redis(lab):
    store = lab.start_redis("--maxmemory", "1gb")
    lab.start(store.url), lab.traffic()
    with lab.scene("store_crashes"):
        store.kill(), lab.pay(1)
        store = lab.start_redis("--maxmemory", "1gb", port=store.port)
        time.sleep(5), lab.traffic()

    store.cli("CONFIG", "SET", "maxmemory", "1mb"), lab.server.wait_for("latchkey_store_unwritable")
    lab.record("memory_full_idle")
    store.cli("CONFIG", "SET", "maxmemory", "1gb"), time.sleep(11)

    dead_master = lab.enter_context(socket.socket())
    dead_master.bind(("127.0.0.1", 0))
    store.cli("REPLICAOF", *dead_master.getsockname()), time.sleep(11)
    lab.record("store_is_replica", lab.traffic)


@group
def redis_hangs(lab):
    store = lab.start_redis("--maxmemory", "1gb")
    lab.start(store.url), lab.traffic()
    store.process.send_signal(signal.SIGSTOP)
    lab.server.wait_for("latchkey_store_up", lambda value: value == 0), lab.server.wait_for(MUST_ACT)
    lab.record("store_hangs", lab.traffic)
    store.process.send_signal(signal.SIGCONT), time.sleep(5)

    with lab.scene("record_lost"):
        with lab.running():
            store.cli("FLUSHALL")
        lab.server.wait_for("latchkey_store_loss_open"), time.sleep(3), lab.traffic()


@group
def redis_down(lab):
    store = lab.start_redis()
    lab.start(store.url), lab.pay(1), store.kill(), time.sleep(5)
    lab.record("store_down", lab.traffic)

    store = lab.start_redis(port=store.port)
    time.sleep(5), lab.resize_disk("8m"), lab.fill_disk(), lab.pay(5, body="large")
    store.process.wait(30), time.sleep(5)
    lab.record("redis_disk_full", lab.traffic)


def fail_over(lab, name, url, cut_off, promote):
    """The replica lacks the last payments when it becomes the primary."""
    lab.start(url), lab.traffic(), cut_off(), time.sleep(2), lab.traffic(), time.sleep(2)
    with lab.scene(f"{name}_fails_over"):
        promote()
        wait("the new primary", lambda: time.sleep(1) or lab.pay(1) == [200])
        lab.server.wait_for("latchkey_store_loss_open"), lab.server.wait_for("latchkey_store_up")
    lab.record(f"{name}_failed_over", lab.traffic)


def stop_replication(replica):
    wait("the replica", lambda: "master_link_status:up" in replica.cli("INFO"))
    replica.cli("CONFIG", "SET", "masterauth", "wrong"), replica.cli("CLIENT", "KILL", "TYPE", "master")


@group
def sentinel(lab):
    master, port = lab.start_redis(), free_port()
    replica = lab.start_redis("--replicaof", "127.0.0.1", master.port)
    wait("the replica", lambda: "master_link_status:up" in replica.cli("INFO"))
    (lab.folder / "sentinel.conf").write_text(
        f"bind 127.0.0.1\nport {port}\nsentinel monitor keys 127.0.0.1 {master.port} 1\n"
        "sentinel down-after-milliseconds keys 2000\n"
    )
    Program(lab, [lab.tools.redis, "sentinel.conf", "--sentinel"])
    fail_over(lab, "sentinel", f"redis+sentinel://127.0.0.1:{port}/keys", lambda: stop_replication(replica), master.kill)


@group
def cluster(lab):
    buses = [free_port(), free_port()]
    master, replica = [lab.start_redis("--cluster-enabled", "yes", "--cluster-port", it) for it in buses]
    master.cli("CLUSTER", "ADDSLOTSRANGE", 0, 16383), replica.cli("CLUSTER", "MEET", "127.0.0.1", master.port, buses[0])
    wait("the cluster", lambda: replica.cli("CLUSTER", "REPLICATE", master.cli("CLUSTER", "MYID")) == "OK")
    fail_over(
        lab, "cluster", f"redis+cluster://127.0.0.1:{master.port},127.0.0.1:{replica.port}",
        lambda: stop_replication(replica), lambda: (master.kill(), replica.cli("CLUSTER", "FAILOVER", "TAKEOVER")),
    )


@group
def proxy(lab):
    old = lab.start_redis()
    new = lab.start_redis("--replicaof", "127.0.0.1", old.port)
    listener, stores = lab.enter_context(socket.create_server(("127.0.0.1", 0))), [old]

    def copy(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)

    def forward():
        with contextlib.suppress(OSError):
            while True:
                pair = [listener.accept()[0], socket.create_connection(("127.0.0.1", stores[-1].port))]
                for it in [pair, pair[::-1]]:
                    threading.Thread(target=copy, args=it, daemon=True).start()

    threading.Thread(target=forward, daemon=True).start()
    fail_over(
        lab, "proxy", f"redis://127.0.0.1:{listener.getsockname()[1]}",
        lambda: stop_replication(new), lambda: (new.cli("REPLICAOF", "NO", "ONE"), stores.append(new)),
    )


@group
def postgres(lab):
    tools, ports = Path(lab.tools.postgres).resolve().parent, {"old": free_port(), "new": free_port()}

    def run(program, *arguments):
        # Postgres does not run as root.
        lab.run("unshare", "--map-user=1000", "--map-group=1000", tools / program, *arguments)

    def start(name):
        options = f"-h 127.0.0.1 -p {ports[name]} -k ''"
        run("pg_ctl", "start", "-D", f"disk/{name}", "-l", f"{name}.log", "-o", options)

    def stop(name):
        with contextlib.suppress(Exception):
            run("pg_ctl", "stop", "-D", f"disk/{name}", "-m", "immediate")

    def copy():
        # This standby does not follow its primary.
        run("pg_basebackup", "-h", "127.0.0.1", "-p", ports["old"], "-U", "latchkey", "-c", "fast", "-D", "disk/new")
        (lab.folder / "disk/new/standby.signal").touch()
        start("new")

    lab.callback(stop, "old"), lab.callback(stop, "new")
    run("initdb", "-U", "latchkey", "-A", "trust", "disk/old"), start("old")
    hosts = ",".join(f"127.0.0.1:{it}" for it in ports.values())
    fail_over(
        lab, "postgres", f"postgres://latchkey@{hosts}/postgres?sslmode=disable",
        copy, lambda: (stop("old"), run("pg_ctl", "promote", "-D", "disk/new")),
    )


@group
def expiry(lab):
    folder, token = lab.folder, "a-token-of-the-gateway"

    def issue(name, seconds):
        """openssl counts in days, so its clock is set back by the rest."""
        days = seconds // DAY + 1
        lab.run(
            "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-days", days,
            "-subj", f"/CN={name}", "-keyout", "new.key", "-out", "new.crt",
            *(["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "subjectAltName=IP:127.0.0.1",
               "-addext", "basicConstraints=CA:FALSE"] if name != "ca" else []),
            LD_PRELOAD=lab.tools.faketime, FAKETIME=str(seconds - days * DAY),
        )
        for suffix in ["key", "crt"]:
            (folder / f"new.{suffix}").rename(folder / f"{name}.{suffix}")

    def allow(days):
        last_day = datetime.datetime.now(datetime.timezone.utc).date() + datetime.timedelta(days)
        (folder / "tokens").write_text(f"{token}\n{token}-2 expires={last_day}\n")

    def record(name):
        lab.server.process.send_signal(signal.SIGHUP), time.sleep(11)
        lab.record(name, lab.traffic)

    issue("ca", 900 * DAY), issue("server", 60 * DAY), issue("tls", 60 * DAY), allow(60)
    for name in ["authority.yaml", "certificate.yaml"]:
        text = (Path(__file__).resolve().parents[4] / "deploy/state-tls" / name).read_text()
        (folder / name).write_text(text.replace("/etc/envoy/state-tls", str(folder)))
    lab.start_server(LATCHKEY_TLS_CERT_FILE="server.crt", LATCHKEY_TLS_KEY_FILE="server.key", LATCHKEY_TOKEN_FILE="tokens")
    lab.start_gateway(lab.envoy_config("--state-tls", folder), LATCHKEY_TOKEN=token)
    record("tls")
    allow(-2), record("token_expired"), allow(60)
    issue("server", 10 * DAY), record("certificate_10_days")
    issue("server", DAY), record("certificate_1_day"), issue("server", 60 * DAY)
    issue("tls", 10 * DAY), record("gateway_certificate_10_days")
    issue("tls", DAY), record("gateway_certificate_1_day")
    issue("tls", 5), record("gateway_certificate_expired"), issue("tls", 60 * DAY)
    lab.run(
        lab.tools.latchkey, "token", "create", "--store", "sqlite:disk/keys.db", "--name", "anna", "--role", "viewer",
        "--expires", "90d", LD_PRELOAD=lab.tools.faketime, FAKETIME="-89d", FAKETIME_DONT_FAKE_MONOTONIC="1",
    )
    record("admin_token_1_day")
