"""Has promtool evaluate status-alerts.yaml on recorded faults, and on findings that come and go.

The scenes come from record.py. Each minute plays its scene once. `a + b` is two servers and two gateways,
and `-` is no target.
"""

import json
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from urllib.parse import quote

from series import stretch

ROOT = Path(__file__).resolve().parents[5]
FILE = ROOT / "deploy/status-alerts.yaml"
RULES = FILE.read_text()
TWO = "healthy + healthy"

# The healthy scene, the fault's scenes with their minutes, and all alerts that may fire. These still fire at its end.
FAULTS = [
    ("healthy", [("server_down", 20)], "StatusMissing GatewayIsolated"),
    ("healthy", [("-", 20)], "StatusMissing"),
    (TWO, [("healthy + wrong_token/gateway", 20)], "GatewayIsolated"),
    (TWO, [("healthy + no_filter/gateway", 20)], "GatewayUnguarded"),
    (TWO, [("healthy + store_down/server", 20)], "InstanceDown"),
    ("healthy", [("healthy/server", 20)], "InstanceDown"),
    ("listener", [("listener_rejected", 1), ("listener", 30)], "UpdateRejected"),
    ("listener", [("listener_unreadable", 1), ("listener", 30)], "UpdateRejected"),
    ("idle", [("disk_nearly_full", 20)], "RunningOut"),
    ("tls", [("certificate_10_days", 20)], "RunningOut"),
    ("tls", [("gateway_certificate_10_days", 20)], "RunningOut"),
    ("gateway_certificate_1_day", [("gateway_certificate_1_day", 20)], ""),
    ("healthy", [("server_down", 1), ("night", 20), ("-", 1)], ""),
    (TWO, [("- + healthy + healthy", 20)], ""),
]


def expect(minute, query, labels):
    samples = [{"labels": "{" + label + "}", "value": 1} for label in labels]
    return {"expr": query, "eval_time": f"{minute}m", "exp_samples": samples}


def group(series, tests):
    inputs = [{"series": name, "values": values.strip()} for name, values in series.items()]
    return {"interval": "1m", "input_series": inputs, "promql_expr_test": tests}


def recorded_fault(healthy, phases, alerts):
    recorded = stretch(((healthy, 5), *phases, ("listener_updated", 1), (healthy, 15)), RULES)
    # Findings have their own cases.
    series = {
        f'{name}{{job="shop", {labels}}}': values.replace("1", "0") if name == "latchkey_must_act" else values
        for (name, labels), values in recorded.items()
        if name != "latchkey_finding"
    }
    end = 4 + sum(minutes for _, minutes in phases)
    names = [f'alertname="Latchkey{name}"' for name in alerts.split()]
    firing = f'# {phases}\ngroup by (alertname) (ALERTS{{alertstate="firing"}})'
    fired = f'# {phases}\ngroup by (alertname) (count_over_time(ALERTS{{alertstate="firing"}}[1d]))'
    return group(series, [expect(end, firing, names), expect(end + 15, firing, []), expect(end + 15, fired, names)])


def findings():
    series = {'latchkey_executions_in_flight{job="shop"}': "0x50"}
    for server in ['job="shop", instance="a"', 'job="shop", instance="b"']:
        series |= {
            f"latchkey_build_info{{{server}}}": "1x50",
            f"latchkey_must_act{{{server}}}": "1x50",
            f'latchkey_finding{{{server}, kind="stuck_keys", urgent="false"}}': "1x50",
            f'latchkey_finding{{{server}, kind="errors", rule="refunds", urgent="true"}}': "_x20 1x19 stale",
            f'latchkey_finding{{{server}, kind="errors", rule="cards", urgent="true"}}': "_x18 1 stale _x10 1x20",
        }
    firing = 'count by (severity, kind, rule) (ALERTS{alertstate="firing"})'
    stuck = 'severity="ticket", kind="stuck_keys"'
    refunds, cards = (f'severity="page", kind="errors", rule="{rule}"' for rule in ["refunds", "cards"])
    minutes = {18: [stuck], 22: [stuck, refunds], 32: [stuck, refunds, cards], 41: [stuck, cards]}
    return group(series, [expect(minute, firing, labels) for minute, labels in minutes.items()])


def blind_spots():
    """A healthy job does not hide the others."""
    series = {'up{job="calm"}': "0x20", 'up{job="not-ours"}': "0x20"}
    for job, must_act in {"calm": "0x20", "without-admin": "_x20"}.items():
        series |= {
            f'latchkey_build_info{{job="{job}"}}': "1x20",
            f'latchkey_must_act{{job="{job}"}}': must_act,
            f'latchkey_executions_in_flight{{job="{job}"}}': "0x20",
        }
    firing = 'count by (severity, job) (ALERTS{alertstate="firing"})'
    yield group(series, [expect(15, firing, ['severity="ticket", job="calm"', 'severity="page", job="without-admin"'])])
    yield group({}, [expect(5, firing, ['severity="page"'])])


def links(docs: str) -> tuple[str, dict]:
    """Without the setting `docs`, a link leads to Prometheus. With it, to the section that `runbook` names."""
    prometheus = "http://127.0.0.1:9090"
    setting, *alerts = re.split(r"(?=  - alert: )", RULES.replace('url: ""', f'url: "{docs}"'))
    rules, tests = setting, []
    for alert in alerts:
        name = re.search(r"alert: (\w+)", alert)[1]
        annotations = re.search(r"    annotations:\n((?:      .*\n)+)", alert)[1]
        # As labels, the texts are in `ALERTS`, where a query can search them.
        rules += f"  - alert: {name}\n    expr: vector(1)\n    labels:\n{annotations}"

        page = re.search(r"runbook: docs(\S+)", annotations)[1]
        query = quote(f"ALERTS{{alertname='{name}'}}")
        link = docs + page if docs else f"{prometheus}/graph?g0.expr={query}&g0.tab=1"
        label = f'alertname="{name}"'
        texts = f'runbook_url="{link}", description!~".*(error expanding|no value).*"'
        tests.append(expect(1, f"count by (alertname) (ALERTS{{{label}, {texts}}})", [label]))
    return rules, {**group({}, tests), "external_url": prometheus}


def promtool(folder: Path, *arguments: str) -> None:
    subprocess.run([sys.argv[1], *arguments], cwd=folder, check=True)


def evaluate(folder: Path, rules: str, groups: list[dict]) -> None:
    (folder / "rules.yaml").write_text(rules)
    (folder / "tests.json").write_text(json.dumps({"rule_files": ["rules.yaml"], "tests": groups}))
    promtool(folder, "test", "rules", "tests.json")


with tempfile.TemporaryDirectory() as temporary:
    folder = Path(temporary)
    shutil.copy(ROOT / "docs/examples/prometheus.yaml", folder)
    shutil.copy(FILE, folder)
    promtool(folder, "check", "config", "prometheus.yaml")

    evaluate(folder, RULES, [*(recorded_fault(*fault) for fault in FAULTS), findings(), *blind_spots()])
    for docs in ["", "http://127.0.0.1:3000/latchkey/docs"]:
        rules, test = links(docs)
        evaluate(folder, rules, [test])
