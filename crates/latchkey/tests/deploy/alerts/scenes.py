"""Each scene is one minute of a fault, or of normal work. Each group starts with its own empty store.

The status remembers a fault, so a scene that must be clear cannot follow a finding in its group.
"""

import datetime
import json
import shutil
import signal
import time
from pathlib import Path

from lab import port_of

GROUPS = {}
DAY = 86400


def group(function):
    GROUPS[function.__name__] = function


@group
def traffic(lab):
    lab.start()
    lab.record("healthy", lab.traffic)
    lab.record("idle")
    lab.record("night", lab.ordinary)
    lab.server.kill()
    lab.record("server_down", lab.traffic)


@group
def gateways(lab):
    lab.start_server(), lab.start_gateway(lab.envoy_config(has_filter=False))
    lab.record("no_filter", lambda: lab.pay(20))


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


@group
def servers(lab):
    lab.start(), lab.pay(1), lab.server.kill()
    lab.start_server(LATCHKEY_TOKEN="another-token-than-that-of-the-gateway")
    lab.record("wrong_token", lab.traffic)


@group
def disks(lab):
    lab.resize_disk("5g"), lab.start(), lab.traffic()
    lab.fill_disk(60 << 20)
    lab.resize_disk(int(shutil.disk_usage(lab.folder / "disk").used / 0.93)), time.sleep(11)
    lab.record("disk_nearly_full")


@group
def redis_down(lab):
    store = lab.start_redis()
    lab.start(store.url), lab.pay(1), store.kill(), time.sleep(5)
    lab.record("store_down", lab.traffic)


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
        text = (Path(__file__).resolve().parents[5] / "deploy/state-tls" / name).read_text()
        (folder / name).write_text(text.replace("/etc/envoy/state-tls", str(folder)))
    lab.start_server(LATCHKEY_TLS_CERT_FILE="server.crt", LATCHKEY_TLS_KEY_FILE="server.key", LATCHKEY_TOKEN_FILE="tokens")
    lab.start_gateway(lab.envoy_config("--state-tls", folder), LATCHKEY_TOKEN=token)
    record("tls")
    issue("server", 10 * DAY), record("certificate_10_days"), issue("server", 60 * DAY)
    issue("tls", 10 * DAY), record("gateway_certificate_10_days")
    issue("tls", DAY), record("gateway_certificate_1_day")
