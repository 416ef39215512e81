"""Lets the same events happen to an Envoy file as it is, and after `--into`, and compares what becomes of the payments.

Payments run before, during and after each step of an event. None begins at the very moment at which a host closes
its connections, because chance would then decide, with and without Latchkey.
"""

import argparse
import contextlib
import http.client
import json
import signal
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import table
from fleet import Fleet, is_listening
from rig import arguments, send
from stage import Failure, until

EVENTS = []


def event(*rows, **plain):
    """`rows` are those of the table that the event must show. `plain` has the harm that it does without Latchkey."""
    return lambda play: EVENTS.append((play, rows, plain))


def roll(fleet, kind):
    for port in fleet.hosts[kind]:
        with contextlib.ExitStack() as payments:
            while payments.enter_context(fleet.running_payment(kind)) != port:
                pass
            fleet.processes[port].terminate()
            if kind == "node":
                until("the host drains", lambda port=port: not is_listening(port))
                fleet.pay(kind)
            else:
                # gunicorn's port stays open while it drains, so chance would decide about a new payment.
                log = fleet.folder / f"host-{port}.log"
                until("the host drains", lambda log=log: "Handling signal: term" in log.read_text())
        fleet.processes[port].wait()
        fleet.pay(kind)
        fleet.start_host(kind, port)
        fleet.pay(kind)


@event()
def rolling_deploy_of_node(fleet):
    roll(fleet, "node")


@event()
def rolling_deploy_of_gunicorn(fleet):
    roll(fleet, "gunicorn")


@event()
def pause_beyond_gunicorns_keep_alive(fleet):
    """A request can only meet a closing connection if the host closes first."""
    def closed_by_envoy():
        gauge = "/stats?filter=^cluster.default_gunicorn.upstream_cx_active"
        until("the connections are closed", lambda: send(fleet.admin, "GET", gauge).body.endswith(b": 0\n"))
        return fleet.statistics().get("cluster.default_gunicorn.upstream_cx_idle_timeout", 0)

    before = closed_by_envoy()
    for _ in range(3):
        fleet.pay("default_gunicorn", 1)
        after = closed_by_envoy()
    if fleet.has_latchkey and after == before:
        raise Failure("gunicorn closes idle connections before Envoy does")


@event()
def nginx_reloads(fleet):
    [port] = fleet.hosts["nginx"]
    log = fleet.folder / f"host-{port}.log"
    reloads = log.read_text().count("exited with code")
    with fleet.running_payment("nginx"):
        fleet.processes[port].send_signal(signal.SIGHUP)
        until("the old worker drains", lambda: log.read_text().count("gracefully shutting down") > reloads)
    until("the old worker has ended", lambda: log.read_text().count("exited with code") > reloads)
    fleet.pay("nginx")


@contextlib.contextmanager
def killed(fleet, ports):
    for port in ports:
        fleet.processes[port].kill()
        fleet.processes[port].wait()
    yield
    for port in ports:
        fleet.start_host("node", port)


@event(first_tries_failed=1, failed=1)
def scale_to_zero(fleet):
    with killed(fleet, fleet.hosts["node"]):
        fleet.pay(times=1)
    fleet.pay()


@event("held", first_tries_failed=1, charged_twice=1)
def host_is_killed(fleet):
    with contextlib.ExitStack() as outage:
        with fleet.running_payment() as port:
            outage.enter_context(killed(fleet, [port]))
        fleet.pay()


@event()
def one_of_two_hosts_is_gone(fleet):
    """Eight clients share the round robin, so up to one in 32 meets the same host five times.

    With this many payments, 5 % is almost five standard deviations above that.
    """
    keys = [str(uuid.uuid4()) for _ in range(2000 if fleet.has_latchkey else 200)]
    with killed(fleet, fleet.hosts["node"][:1]), ThreadPoolExecutor(8) as pool:
        fleet.pay(times=20)
        failed = [key for key, status in zip(keys, pool.map(fleet.try_once, keys), strict=True) if status != "200"]
    print(f"{fleet.file}: {len(failed)} of {len(keys)} first tries failed, eight at once")
    if fleet.has_latchkey and len(failed) > len(keys) * 0.05:
        raise Failure("fewer than 95 % of first tries succeed")
    for key in failed:
        until("the key is free", lambda key=key: fleet.try_once(key) == "200")


def refuse_first_try(fleet, status):
    (fleet.folder / "status").write_text(status)
    fleet.payment(after_first_try=(fleet.folder / "status").unlink).run()
    fleet.pay()


@event("held", first_tries_failed=1)
def error_500_before_any_work(fleet):
    refuse_first_try(fleet, "500")


@event("shedding", first_tries_failed=1)
def shedding_with_503(fleet):
    refuse_first_try(fleet, "503")


@event("timeout")
def payment_ends_5_s_after_the_rules_timeout(fleet):
    with fleet.running_payment(port=fleet.patient_port):
        if fleet.has_latchkey:
            until("the client has a 504", lambda: fleet.payments[0].statuses[0] == 504)
        time.sleep(5)


@event("store")
def postgres_restarts(fleet):
    def recover():
        fleet.start_postgres()
        fleet.wait_for_servers()

    fleet.stop_postgres()
    fleet.payment(after_first_try=recover).run()
    fleet.pay()


@event("store")
def store_pauses(fleet):
    def recover():
        fleet.signal_postgres(signal.SIGCONT)
        fleet.wait_for_servers()

    fleet.signal_postgres(signal.SIGSTOP)
    try:
        fleet.payment(after_first_try=recover).run()
    finally:
        fleet.signal_postgres(signal.SIGCONT)
    fleet.pay()


@event()
def each_of_two_servers_restarts(fleet):
    for number, port in enumerate(fleet.server_ports):
        with fleet.running_payment():
            fleet.servers[number].terminate()
            fleet.servers[number].wait()
            until("Envoy has noticed", lambda: not fleet.has_latchkey or fleet.avoids_a_server())
            fleet.pay()
        fleet.servers[number] = fleet.start_server("--store", fleet.options.store, port=port)
        fleet.wait_for_servers()


@contextlib.contextmanager
def open_connection(fleet):
    """A client connects before the block, and pays on the same connection after it."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", fleet.port)) as connection:
        connection.request("GET", "/pay/node/")
        connection.getresponse().read()
        yield
        connection.request("POST", "/pay/node/", "", {"idempotency-key": str(uuid.uuid4())})
        response = connection.getresponse()
        if response.status != 200:
            raise Failure(f"{fleet.file}: a client with an open connection gets {response.status} {response.read()}")


@event()
def hot_restart(fleet):
    def has_taken_over():
        with contextlib.suppress(ConnectionError):
            server = json.loads(send(fleet.admin, "GET", "/server_info").body)
            return server["command_line_options"]["restart_epoch"] == 1 and server["state"] == "LIVE"

    parent = fleet.envoy
    flags = ["--restart-epoch", "1", "--base-id", (fleet.folder / "base-id").read_text()]
    with fleet.running_payment(), open_connection(fleet):
        fleet.envoy = fleet.start_envoy(fleet.file, *flags, is_ready=has_taken_over)
        fleet.pay()
    parent.terminate()
    parent.wait()


# This one comes last, because Envoy does not listen again.
@event()
def envoy_drains(fleet):
    with fleet.running_payment(), open_connection(fleet):
        send(fleet.admin, "POST", "/drain_listeners?graceful")
        fleet.pay()
        send(fleet.admin, "POST", "/drain_listeners")
        until("Envoy has stopped listening", lambda: not is_listening(fleet.port))


def harm_of(play, fleet):
    fleet.payments.clear()
    play(fleet)
    harm = {}
    failed = [payment for payment in fleet.payments if not payment.has_receipt]
    harm["first_tries_failed"] = sum(payment.statuses[0] != 200 for payment in fleet.payments)
    harm["failed"] = len(failed)
    # The event is over, so only a stuck key fails again.
    harm["stuck"] = sum(not payment.run().has_receipt for payment in failed)
    harm["charged_twice"] = sum(len(fleet.charges(payment)) > 1 for payment in fleet.payments)
    print(f"{fleet.file}: {play.__name__}: {len(fleet.payments)} payments, {harm}", flush=True)
    return {name: count for name, count in harm.items() if count}


def main():
    parser = arguments(__doc__)
    for flag in ("--node", "--nginx", "--store"):
        parser.add_argument(flag, required=True)
    parser.add_argument("--postgres", nargs=argparse.REMAINDER, required=True, help="the command that serves --store")
    options = parser.parse_args()
    events = [event for event in EVENTS if any(name in event[0].__name__ for name in options.names or [""])]
    sides, problems = [], {}
    with Fleet(options) as fleet:
        fleet.start_all()
        printed = fleet.write_both()
        for file in ("envoy.json", "guarded-envoy.json"):
            fleet.use(file)
            sides.append([harm_of(play, fleet) for play, _, _ in events])
    for (play, rows, plain), before, after in zip(events, *sides, strict=True):
        found = problems[play.__name__] = table.judge(before, after, rows, printed)
        if before != plain:
            found.append(f"without Latchkey, the harm is {before}")
        # An event hits one payment, and no row excuses harm to the others.
        if "charged_twice" in after or max(after.values(), default=0) > 1:
            found.append(f"with Latchkey, the harm is {after}")
    return table.report(problems)


if __name__ == "__main__":
    sys.exit(main())
