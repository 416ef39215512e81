"""Renders the chart with Helm, and checks the result with the schemas of Kubernetes."""

import sys

import helm_python
import kubernetes_validate
import yaml

path = sys.argv[1]
assert helm_python.lint(path, strict=True)["errors"] == []
chart = helm_python.Chart.load(path)


def render(values):
    files = chart.render(values, name="latchkey", namespace="latchkey").values()
    resources = [it for file in files for it in yaml.safe_load_all(file) if it]
    for resource in resources:
        for version in ["1.33", "1.37"]:
            kubernetes_validate.validate(resource, version, strict=True)
    return {it["kind"]: it for it in resources}


def probe(values):
    containers = render(values)["Deployment"]["spec"]["template"]["spec"]["containers"]
    return containers[0]["readinessProbe"]


assert set(render({})) == {"Deployment", "Service", "PodDisruptionBudget"}
assert probe({})["httpGet"]["scheme"] == "HTTP"
assert probe({"tlsSecret": "tls"})["httpGet"]["scheme"] == "HTTPS"
# Probes have no certificate.
mutual = {"tlsSecret": "tls", "settings": {"gateway_ca_file": "/run/tls/ca.crt"}}
assert "tcpSocket" in probe(mutual)

private = {"imagePullSecrets": [{"name": "registry"}], "nodeSelector": {"zone": "a"}}
settings = {"admin_listen": "0.0.0.0:7072", "admin_stuck_after_s": 1000000}
resources = render({"pod": private, "settings": settings})
pod = resources["Deployment"]["spec"]["template"]["spec"]
assert pod["imagePullSecrets"] == private["imagePullSecrets"]
assert resources["Service"]["spec"]["ports"][-1]["port"] == 7072
assert len(render({"settings": {"admin_listen": "off"}})["Service"]["spec"]["ports"]) == 2

# A pod goes on serving until its Service has dropped it.
assert pod["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"] > 0

environment = pod["containers"][0]["env"]
assert {"name": "LATCHKEY_ADMIN_STUCK_AFTER_S", "value": "1000000"} in environment

# Files of the Secret, so that they change without a restart.
files = [it["value"] for it in environment if it["name"].endswith("_FILE")]
assert sorted(files) == ["/run/latchkey/secret", "/run/latchkey/token"], files

for wrong in [{"replicas": 0}, {"settings": {"store": "redis://a"}}, {"replica": 3}, {"pod": {"containers": []}}]:
    try:
        render(wrong)
    except helm_python.HelmError:
        continue
    sys.exit(f"the chart accepts {wrong}")
