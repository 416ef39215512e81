"""Real Prometheus runs status-alerts.yaml, unchanged, while one incident follows another.

Usage: unshare -rmn python3 live.py LATCHKEY ENVOY PROMETHEUS
"""

import json
import sys
from pathlib import Path

from lab import Lab, Program, Tools, call, enable_loopback, free_port, wait

FILE = Path(__file__).resolve().parents[5] / "deploy/status-alerts.yaml"
LATCHKEY, ENVOY, PROMETHEUS = sys.argv[1:]


def start_prometheus(lab):
    targets = [
        {"targets": [f"127.0.0.1:{program.port}"], "labels": {"__metrics_path__": program.path}}
        for program in [lab.server, lab.gateway]
    ]
    config = {
        "global": {"scrape_interval": "15s", "evaluation_interval": "15s"},
        "rule_files": [str(FILE)],
        "scrape_configs": [{"job_name": "shop", "static_configs": targets}],
    }
    (lab.folder / "prometheus.yaml").write_text(json.dumps(config))
    port = free_port()
    flags = ["--config.file=prometheus.yaml", "--storage.tsdb.path=series", f"--web.listen-address=127.0.0.1:{port}"]
    Program(lab, [PROMETHEUS, *flags])
    wait("Prometheus", lambda: call(port, "/-/ready")[0] == 200)
    return port


def pages_when(lab, prometheus, failing, **labels):
    """Pays until an alert with these labels fires. Returns the rules of the pages that fire then."""
    firing = []

    def pay():
        for rule in ["payments", "refunds"]:
            lab.pay(2, f"/{rule}", body="busy" if rule in failing else "{}")

    def fires():
        lab.repeat(pay)
        alerts = json.loads(call(prometheus, "/api/v1/alerts")[1])["data"]["alerts"]
        assert "error expanding" not in str(alerts), alerts
        firing[:] = [alert["labels"] for alert in alerts if alert["state"] == "firing"]
        return any(labels.items() <= alert.items() for alert in firing)

    wait(labels, fires, seconds=900)
    print(firing, flush=True)
    return {alert.get("rule") for alert in firing if alert["severity"] == "page"}


enable_loopback()
with Lab(Tools(LATCHKEY, ENVOY, None, None, None)) as lab:
    lab.start()
    prometheus = start_prometheus(lab)
    lab.pay(1, body="fail")
    assert pages_when(lab, prometheus, [], severity="ticket", kind="stuck_keys") == set()
    assert pages_when(lab, prometheus, ["refunds"], severity="page") == {"refunds"}
    both = {"refunds", "payments"}
    assert pages_when(lab, prometheus, both, severity="page", rule="payments") == both
    lab.server.kill()
    pages_when(lab, prometheus, [], severity="page", alertname="LatchkeyStatusMissing")
