"""Renders the chart with Helm, and checks the result with the schemas of Kubernetes."""

import json
import re
import sys
from pathlib import Path

import chart_pods
import helm
import kubernetes_validate
import yaml

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
path = sys.argv[1]
helm.run("lint", "--strict", path, "--set-json", f"image={json.dumps(helm.IMAGE)}")
LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
valid = set()


def files(values, name="latchkey", namespace="latchkey"):
    return helm.render(path, values, name=name, namespace=namespace)


def objects(values, **release):
    texts = [text for name, text in files(values, **release).items() if name.endswith(".yaml")]
    return {helm.kind(it): it for text in texts for it in yaml.load_all(text, LOADER) if it}


def render(values):
    resources = objects(values)
    # chart_cluster.py checks the kinds of Prometheus Operator.
    for kind in set(resources) - {"ServiceMonitor", "PrometheusRule"}:
        text = json.dumps(resources[kind])
        if text not in valid:
            for version in ["1.33", "1.37"]:
                kubernetes_validate.validate(resources[kind], version, strict=True)
            valid.add(text)
    return resources


def probe(values):
    containers = render(values)["Deployment"]["spec"]["template"]["spec"]["containers"]
    return containers[0]["readinessProbe"]


assert set(render({})) == {"Deployment", "Service", "HeadlessService", "PodDisruptionBudget"}
assert probe({})["httpGet"]["scheme"] == "HTTP"
assert probe({"tlsSecret": "tls"})["httpGet"]["scheme"] == "HTTPS"
# Probes have no certificate.
mutual = {"tlsSecret": "tls", "settings": {"gateway_ca_file": "/run/tls/ca.crt"}}
assert "tcpSocket" in probe(mutual)

private = {"imagePullSecrets": [{"name": "registry"}], "nodeSelector": {"zone": "a"}}
settings = {"admin_listen": "0.0.0.0:7072", "admin_environment": 1000000}
resources = render({"pod": private, "settings": settings})
pod = resources["Deployment"]["spec"]["template"]["spec"]
assert pod["imagePullSecrets"] == private["imagePullSecrets"]
assert resources["Service"]["spec"]["ports"][-1]["port"] == 7072
assert len(render({"settings": {"admin_listen": "off"}})["Service"]["spec"]["ports"]) == 2

# Envoy Gateway finds each server under the name in its manifest. Prometheus must not find them twice.
headless = resources["HeadlessService"]
assert f"address: {headless['metadata']['name']}.latchkey.svc" in (ROOT / "deploy/envoy-gateway.yaml").read_text()
assert headless["spec"]["selector"] == resources["Service"]["spec"]["selector"]
assert headless["spec"]["ports"] == resources["Service"]["spec"]["ports"][:1]

# A pod goes on serving until its Service has dropped it.
assert pod["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"] > 0

environment = pod["containers"][0]["env"]
assert {"name": "LATCHKEY_ADMIN_ENVIRONMENT", "value": "1000000"} in environment

# Files of the Secret, so that they change without a restart.
paths = [it["value"] for it in environment if it["name"].endswith("_FILE")]
assert sorted(paths) == ["/run/latchkey/secret", "/run/latchkey/token"], paths

# The schema has exactly the server's settings, but not those that the chart sets or the server refuses.
table = (ROOT / "crates/latchkey/src/config/table.rs").read_text()
known = set(re.findall(r'name: "([a-z0-9_]+)",', table))
assert len(known) == table.count(" = Row {"), "cannot read all settings of table.rs"
reserved = {"store", "token_file", "tls_cert_file", "tls_key_file", "sqlite_synchronous"}
allowed = known - reserved | {"config", "server", "ca_file", "admin_token"}
schema = json.loads((ROOT / "deploy/helm/latchkey/values.schema.json").read_text())
listed = set(schema["properties"]["settings"]["propertyNames"]["enum"])
assert listed == allowed, f"add or remove these settings in values.schema.json: {listed ^ allowed}"
files({"settings": dict.fromkeys(allowed, "")})

# The schema's Kubernetes types have exactly the fields that some version of Kubernetes has.
fields = {name: set() for name in schema["definitions"] if name[0].isupper()}
for file in Path(kubernetes_validate.__file__).parent.glob("kubernetes-json-schema/*-local/_definitions.json"):
    types = json.loads(file.read_text())["$defs"]
    for name in fields:
        upstream = types.get(f"io.k8s.api.core.v1.{name}") or types[f"io.k8s.api.apps.v1.{name}"]
        fields[name].update(upstream["properties"])
for name, expected in fields.items():
    difference = expected ^ set(schema["definitions"][name]["propertyNames"]["enum"])
    assert not difference, f"add or remove these fields of {name} in values.schema.json: {difference}"

for empty in [None, ""]:
    removed = {"securityContext": empty, "topologySpreadConstraints": empty}
    resources = render({"pod": removed, "container": dict.fromkeys(["securityContext", "livenessProbe", "lifecycle", "resources"], empty)})
    assert not set(removed) & set(resources["Deployment"]["spec"]["template"]["spec"])

# `helm upgrade --reuse-values` has only the values of the chart's first version.
first = {"global", "image", "replicas", "existingSecret", "tlsSecret", "settings", "pod", "resources"}
defaults = yaml.safe_load((ROOT / "deploy/helm/latchkey/values.yaml").read_text())
assert objects(dict.fromkeys(set(defaults) - first)) == objects({})

options = json.loads((HERE / "chart_values.json").read_text())
assert set(defaults) - first <= set(options), "add the new value to chart_values.json"
full = render(options)
deployment = full["Deployment"]["spec"]
template = deployment["template"]
container = template["spec"]["containers"][0]

# Only one of Helm and the autoscaler sets the number of servers.
assert objects({})["Deployment"]["spec"]["replicas"] == 2
assert "replicas" not in objects({"replicas": None})["Deployment"]["spec"]
assert "replicas" not in deployment
autoscaler = full["HorizontalPodAutoscaler"]["spec"]
assert (autoscaler["minReplicas"], autoscaler["maxReplicas"]) == (3, 9)
assert autoscaler["metrics"][0]["resource"]["target"]["averageUtilization"] == 60
metrics = [{"type": "Resource", "resource": {"name": "memory", "target": {"type": "AverageValue", "averageValue": "1Gi"}}}]
assert objects({"autoscaling": {"enabled": True, "metrics": metrics}})["HorizontalPodAutoscaler"]["spec"]["metrics"] == metrics

assert container["imagePullPolicy"] == "Never"
assert container["env"][-1:] == options["extraEnv"] and container["envFrom"] == options["extraEnvFrom"]
assert container["volumeMounts"][-1:] == options["extraVolumeMounts"]
assert template["spec"]["volumes"][-1:] == options["extraVolumes"]
assert container["lifecycle"]["preStop"]["sleep"]["seconds"] == 25
assert template["spec"]["terminationGracePeriodSeconds"] == 60
assert "lifecycle" not in objects({"preStopSeconds": 0})["Deployment"]["spec"]["template"]["spec"]["containers"][0]

# Labels stay out of selectors, which an upgrade cannot change, and out of other objects.
selector = {"app.kubernetes.io/name": "latchkey", "app.kubernetes.io/instance": "latchkey"}
common = {**selector, "team": "payments"}
own = {
    "Service": {"tier": "state"},
    "ServiceMonitor": {"release": "prometheus"},
    "PrometheusRule": {"release": "prometheus"},
    "ConfigMap": {"grafana_dashboard": "1"},
}
for kind, it in full.items():
    assert it["metadata"]["labels"] == {**common, **own.get(kind, {})}, kind
    assert it["metadata"]["annotations"]["owner"] == ("network" if kind == "Service" else "payments"), kind
assert template["metadata"] == {"labels": {**common, "mesh": "true"}, "annotations": {"logs": "json"}}
assert full["Service"]["spec"]["selector"] == full["NetworkPolicy"]["spec"]["podSelector"]["matchLabels"] == selector
for kind in ["Deployment", "PodDisruptionBudget", "ServiceMonitor"]:
    assert full[kind]["spec"]["selector"] == {"matchLabels": selector}, kind


def admitted(resources):
    return {rule["ports"][0]["port"]: rule["from"] for rule in resources["NetworkPolicy"]["spec"]["ingress"]}


# A port without peers is closed.
peers = options["networkPolicy"]
assert admitted(full) == {7070: peers["gateways"], 7071: peers["metrics"], 7072: peers["admin"]}
policy = {"enabled": True, "gateways": peers["gateways"]}
assert admitted(objects({"networkPolicy": policy, "tlsSecret": "tls", "settings": options["settings"]})) == {7070: peers["gateways"]}


def endpoint(monitor, values=None, **release):
    values = {"serviceMonitor": {"enabled": True, **monitor}, **(values or {})}
    return objects(values, **release)["ServiceMonitor"]["spec"]["endpoints"][0]


def job(monitor, **release):
    return next(it["replacement"] for it in endpoint(monitor, **release)["relabelings"] if it["targetLabel"] == "job")


releases = [{"namespace": "a", "name": "b-c"}, {"namespace": "a-b", "name": "c"}, {"namespace": "a", "name": "c"}]
assert [job({}, **it) for it in releases] == ["a/b-c", "a-b/c", "a/c"]
assert job({"job": "payments"}) == "payments"
assert endpoint({})["port"] in [it["name"] for it in full["Service"]["spec"]["ports"]]
assert "scheme" not in endpoint({})
secure = endpoint({}, {"tlsSecret": "tls"})
assert secure["scheme"] == "https"
assert secure["tlsConfig"] == {"ca": {"secret": {"name": "tls", "key": "ca.crt"}}, "serverName": "latchkey.latchkey.svc.cluster.local"}
assert endpoint({"tlsConfig": {"serverName": "own"}}, {"tlsSecret": "tls"})["tlsConfig"] == {"serverName": "own"}

# The packed chart has the alerts and the dashboard, and Helm leaves their templates alone.
alerts = yaml.load((ROOT / "deploy/status-alerts.yaml").read_text(), LOADER)["groups"]
rendered = objects({"prometheusRule": {"enabled": True}})["PrometheusRule"]["spec"]["groups"]
assert rendered == alerts
rendered = objects({"prometheusRule": {"enabled": True, "file": "status-alerts.yaml"}})["PrometheusRule"]["spec"]
assert rendered == {"groups": alerts}
assert objects({"prometheusRule": {"file": "alerts.yaml"}}) == objects({})
for group in alerts:
    group["rules"] = [it for it in group["rules"] if it.get("alert") != "LatchkeyRunningOut"]
    for rule in [it for it in group["rules"] if "alert" in it]:
        rule["labels"] = {**rule["labels"], "team": "payments"}
        if rule["alert"] == "LatchkeyFinding":
            rule["for"], rule["labels"]["severity"] = "1h", "page"
assert full["PrometheusRule"]["spec"]["groups"] == alerts

source = json.loads((ROOT / "deploy/grafana.json").read_text())
names = []
for release in releases:
    [(name, text)] = objects({"grafanaDashboard": {"enabled": True}}, **release)["ConfigMap"]["data"].items()
    dashboard = json.loads(text)
    assert {**dashboard, "uid": source["uid"], "title": source["title"]} == source
    assert len(dashboard["uid"]) <= 40
    names += [name, dashboard["uid"], dashboard["title"]]
assert len(set(names)) == len(names), names
[text] = full["ConfigMap"]["data"].values()
assert all(it["current"]["value"] == "latchkey/latchkey" for it in json.loads(text)["templating"]["list"] if it["name"] == "job")


def notes(values):
    return next(text for name, text in files(values).items() if name.endswith("NOTES.txt"))


assert "WARNING" not in notes({}) and "WARNING" not in notes(options)
assert "http://localhost:7072" in notes({}) and "https://localhost:7072" in notes(options)
assert "port-forward" not in notes({"settings": {"admin_listen": "off"}})

# Each error names what to change.
for wrong, name in [
    ({"image": {"repository": "", "tag": "1"}}, "set image.repository"),
    ({"replicas": 0}, "replicas"),
    ({"replica": 3}, "replica"),
    ({"pod": {"nodeSelecter": {"zone": "a"}}}, "nodeSelecter"),
    ({"pod": {"securityContext": {"runAsUsr": ""}}}, "runAsUsr"),
    ({"container": {"livenessProbe": {"httpGet": {"paht": "/"}}}}, "paht"),
    ({"deployment": {"strategy": {"rollingUpdate": {"maxSurg": 1}}}}, "'maxSurg'"),
    ({"service": {"spec": {"ipFamilyPolcy": "SingleStack"}}}, "ipFamilyPolcy"),
    ({"securityContext": {"capabilities": {"dorp": ["ALL"]}}}, "dorp"),
    ({"extraContainers": [{"name": "proxy", "imgae": "proxy"}]}, "imgae"),
    ({"resources": {"limtis": {"cpu": 1}}}, "limtis"),
    ({"pod": {"containers": [{"name": "latchkey"}]}}, "`container`"),
    *(({"settings": {it: "a"}}, it) for it in ["gateway_ca_flie", "token", "secret", *reserved]),
    ({"extraEnv": [{"name": "LATCHKEY_GATEWAY_CA_FLIE", "value": "a"}]}, "LATCHKEY_GATEWAY_CA_FLIE"),
    ({"podLabels": {"app.kubernetes.io/name": "a"}}, "app.kubernetes.io/name"),
    ({"preStopSeconds": 21}, "terminationGracePeriodSeconds to at least 31"),
    ({"pod": {"terminationGracePeriodSeconds": 0}}, "terminationGracePeriodSeconds to at least 15"),
    ({"autoscaling": {"enabled": True, "minReplicas": 7}}, "maxReplicas"),
    ({"autoscaling": {"enabled": True}, "resources": None}, "resources.requests.cpu"),
    ({"networkPolicy": {"enable": True}}, "enable"),
    ({"networkPolicy": {"enabled": True}}, "networkPolicy.gateways"),
    ({"networkPolicy": {**policy, "gateways": [{"podSelector": {"matchLabel": {"app": "a"}}}]}}, "matchLabel"),
    ({"networkPolicy": {**policy, "admin": peers["admin"]}}, "settings.admin_listen"),
    ({"networkPolicy": policy, "serviceMonitor": {"enabled": True}}, "networkPolicy.metrics"),
    ({"serviceMonitor": {"intervalSeconds": 60}}, "intervalSeconds"),
    ({"prometheusRule": {"enabled": True, "alerts": {"LatchkeyKeyHeld": {"for": "1h"}}}}, "LatchkeyKeyHeld"),
    ({"prometheusRule": {"enabled": True, "file": "alerts.yaml"}}, "prometheusRule.file=status-alerts.yaml"),
]:
    try:
        files(wrong)
    except helm.HelmError as error:
        assert name in str(error), error
        continue
    sys.exit(f"the chart accepts {wrong}")

chart_pods.run_all()
