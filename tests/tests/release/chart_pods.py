"""The chart takes the usual values, and its pods start. chart.py runs these tests.

The server is the program next to the packed chart. For a chart's folder, name the program in LATCHKEY.
"""

import contextlib
import http.client
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
from pathlib import Path

import helm
import kubernetes_validate
import yaml

CHART = Path(sys.argv[1])
LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
SECRET = "0123456789abcdef0123456789abcdef"
WEBHOOK_SECRET = "whsec_" + "A" * 44
ASK = "payments=http://127.0.0.1:1/ask"
WILDCARDS = ("0.0.0.0:", "[::]:")


def parse(manifest):
    return [it for it in yaml.load_all(manifest, LOADER) if it]


def render(values):
    manifest = helm.render(CHART, values, name="latchkey", namespace="latchkey")["manifest.yaml"]
    return {helm.kind(it): it for it in parse(manifest)}


def pod_of(workload):
    return workload["spec"]["template"]["spec"]


def ports_of(service):
    return {it["name"]: it["port"] for it in service["spec"].get("ports", [])}


class Node:
    """Runs the first container of a pod as a process. Its Secrets and its store are in `folder`."""

    def __init__(self, folder):
        self.folder = Path(folder)
        self.program = os.environ.get("LATCHKEY") or next(CHART.parent.glob("latchkey-*-linux-*"))
        self.secret = {"store": f"sqlite:{folder}/state.sqlite", "token": SECRET, "secret": SECRET, "webhook": WEBHOOK_SECRET}

    def mount(self, pod):
        secrets = {it["name"]: it["secret"]["secretName"] for it in pod["volumes"]}
        for mount in pod["containers"][0]["volumeMounts"]:
            folder = self.folder / mount["mountPath"].lstrip("/")
            folder.mkdir(parents=True, exist_ok=True)
            if secrets[mount["name"]] == "tls":
                key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "tls.key"]
                command = ["openssl", "req", "-x509", *key, "-subj", "/CN=latchkey", "-out", "tls.crt"]
                subprocess.run(command, cwd=folder, capture_output=True, check=True)
                shutil.copy(folder / "tls.crt", folder / "ca.crt")
            else:
                for name, text in self.secret.items():
                    (folder / name).write_text(text)

    def variables(self, container):
        variables = {"LATCHKEY_ADMIN_LISTEN": "127.0.0.1:7072"}
        for it in container["env"]:
            variables[it["name"]] = it["value"] if "value" in it else self.secret[it["valueFrom"]["secretKeyRef"]["key"]]
        assert len({it["name"] for it in container["env"]}) == len(container["env"]), "a variable appears twice"
        return variables

    def start(self, pod):
        """Each listener gets a free port on loopback, whatever its address in the pod is."""
        self.mount(pod)
        container = pod["containers"][0]
        variables = self.variables(container)
        for name, value in variables.items():
            if name.endswith("LISTEN") and re.search(r":\d+$", value):
                variables[name] = "127.0.0.1:0"
            elif value.startswith("/run/"):
                variables[name] = f"{self.folder}{value}"
        command = [self.program, *container.get("args", ["serve"])]
        with (self.folder / "log").open("w") as log:
            return subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, stderr=log, text=True)

    def run(self, pod):
        output, _ = (process := self.start(pod)).communicate(timeout=60)
        assert process.returncode == 0, (self.folder / "log").read_text()
        return output

    @contextlib.contextmanager
    def serve(self, pod):
        """Yields the server's output, and the real port for each port of the pod that the kubelet could reach."""
        with self.start(pod) as server:
            try:
                # The server prints all its addresses in one write.
                output = os.read(server.stdout.fileno(), 4096).decode()
                assert output, (self.folder / "log").read_text()
                variables = self.variables(pod["containers"][0])
                ports = {}
                for listener, port in re.findall(r"(state|metrics|admin)[\w ]* on https?://127.0.0.1:(\d+)", output):
                    address = variables["LATCHKEY_LISTEN" if listener == "state" else f"LATCHKEY_{listener.upper()}_LISTEN"]
                    if address.startswith(WILDCARDS):
                        ports[int(address.rsplit(":", 1)[1])] = int(port)
                yield output, ports
            finally:
                server.kill()


def ask_probes(container, ports):
    numbers = {it["name"]: it["containerPort"] for it in container["ports"]}
    for probe in [container["startupProbe"], container["readinessProbe"], container["livenessProbe"]]:
        request = probe.get("httpGet")
        port = ports[numbers[(request or probe["tcpSocket"])["port"]]]
        if not request:
            socket.create_connection(("127.0.0.1", port), timeout=30).close()
            continue
        if request["scheme"] == "HTTPS":
            # The kubelet does not verify certificates.
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=30, context=context)
        else:
            connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
        with contextlib.closing(connection):
            connection.request("GET", request["path"])
            assert connection.getresponse().status == 200, probe


def test_the_server_answers_its_probes_and_on_each_port_of_its_service():
    unusual_settings = {
        "ask": [ASK, f"shop/{ASK}"], "webhook_secret_file": "/run/latchkey/webhook", "secret_file": "", "only": "",
        "notify_url": "http://127.0.0.1:1/old", "ask_rate": "1000", "admin_base_path": "/a.b/c", "admin_redact": "",
        "admin_hosts": "a, b", "admin_trusted_proxies": "127.0.0.1, 127.0.1.0/24", "admin_links": "A=http://127.0.0.1/{rule}",
    }
    variables = [{"name": "LATCHKEY_SECRET", "value": SECRET}, {"name": "LATCHKEY_NOTIFY_URL", "value": "http://127.0.0.1:1/new"}]
    usual = {"state": 7070, "metrics": 7071}
    for values, expected in [
        ({"settings": {"only": "admin"}}, {"metrics": 7071}),
        ({"settings": {"only": "admin", "admin_listen": "[::]:9000", "metrics_listen": "off"}, "tlsSecret": "tls"}, {"admin": 9000}),
        ({"settings": {"only": "state", "listen": "[::]:8080", "metrics_listen": "127.0.0.1:7071"}, "tlsSecret": "tls"}, {"state": 8080}),
        ({"settings": {"gateway_ca_file": "/run/tls/ca.crt"}, "tlsSecret": "tls"}, usual),
        # YAML reads `off` as false.
        ({"settings": {"admin_listen": False, "metrics_listen": "0.0.0.0:9090"}, "tlsSecret": None}, {"state": 7070, "metrics": 9090}),
        ({"settings": unusual_settings, "extraEnv": variables * 2}, usual),
    ]:
        objects = render(values)
        pod = pod_of(objects["Deployment"])
        with tempfile.TemporaryDirectory() as folder, Node(folder).serve(pod) as (_, ports):
            ask_probes(pod["containers"][0], ports)
        assert ports_of(objects["Service"]) == expected, values
        assert set(ports) == set(expected.values()), values
        assert ports_of(objects["HeadlessService"]).get("state") == expected.get("state"), values


def test_a_first_install_with_an_open_admin_api_gets_a_token_that_nobody_can_use():
    values = {"settings": {"admin_listen": "0.0.0.0:7072"}, "pod": {"containers": [{"name": "proxy", "image": "proxy"}]}}
    objects = render(values)
    kubernetes_validate.validate(objects["Job"], "1.33", strict=True)
    job, pod = pod_of(objects["Job"]), pod_of(objects["Deployment"])
    with tempfile.TemporaryDirectory() as folder:
        node = Node(folder)
        # Without a token, a server prints a link on loopback, and does not start on any other address.
        with node.serve(pod) as (output, _):
            assert "sign in" in output
        token = node.run(job).strip()
        with node.serve(pod) as (output, ports):
            assert "sign in" not in output
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", ports[7072], timeout=30)) as connection:
                connection.request("GET", "/api/v1/me", headers={"authorization": f"Bearer {token}"})
                response = connection.getresponse()
                assert response.status == 401 and b"expired" in response.read()
    # The Job ends although it has a sidecar, and gets no requests.
    assert job["initContainers"] == [{"name": "proxy", "image": "proxy", "restartPolicy": "Always"}]
    assert not objects["Service"]["spec"]["selector"].items() <= objects["Job"]["spec"]["template"]["metadata"]["labels"].items()
    assert "Job" not in render({**values, "firstTokenJob": False})


def test_the_pod_and_its_network_policy_follow_the_settings():
    peers = [{"podSelector": {"matchLabels": {"app": "gateway"}}}]
    policy = {"enabled": True, "gateways": peers, "metrics": peers}
    objects = render({"settings": {"listen": "[::]:443", "store_wait_s": 120}, "networkPolicy": policy})
    pod = pod_of(objects["Deployment"])
    container = pod["containers"][0]
    assert {"name": "LATCHKEY_METRICS_LISTEN", "value": "[::]:7071"} in container["env"]
    assert container["startupProbe"]["periodSeconds"] * container["startupProbe"]["failureThreshold"] > 120
    assert pod["securityContext"]["sysctls"] == [{"name": "net.ipv4.ip_unprivileged_port_start", "value": "443"}]
    assert [it["ports"][0]["port"] for it in objects["NetworkPolicy"]["spec"]["ingress"]] == [443, 7071]


def test_your_fields_are_merged_over_the_defaults():
    proxy = {"name": "proxy", "image": "proxy", "volumeMounts": [{"name": "socket", "mountPath": "/socket"}]}
    zones = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
    extra = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "extra"}, "data": {"template": "{{ .key }}"}}
    objects = render({
        "pod": {
            "containers": [proxy], "initContainers": [{"name": "wait", "image": "wait"}], "volumes": [{"name": "socket", "emptyDir": {}}],
            "securityContext": {"runAsUser": None, "fsGroup": None}, "topologySpreadConstraints": [zones], "nodeSelector": {"infra": ""},
        },
        "container": {"livenessProbe": None, "readinessProbe": {"tcpSocket": {"port": "state"}}},
        "podSecurityContext": {"runAsGroup": ""},
        "securityContext": {"readOnlyRootFilesystem": False, "runAsUser": 1000680000},
        "nodeSelector": {"zone": "a"},
        "serviceAccount": {"create": True},
        "service": {"type": "NodePort", "spec": {"ipFamilyPolicy": "PreferDualStack"}},
        "deployment": {"minReadySeconds": 5},
        "extraObjects": [extra],
    })
    for kind in ["Deployment", "Service", "ServiceAccount"]:
        kubernetes_validate.validate(objects[kind], "1.33", strict=True)
    pod = pod_of(objects["Deployment"])
    server, sidecar = pod["containers"]
    assert sidecar == proxy and pod["initContainers"][0]["name"] == "wait"
    assert pod["securityContext"] == {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}
    assert pod["volumes"][0]["secret"]["defaultMode"] == 0o444, "without fsGroup, the server cannot read its Secret"
    assert pod["topologySpreadConstraints"] == [{**zones, "labelSelector": objects["Deployment"]["spec"]["selector"]}]
    assert pod["nodeSelector"] == {"zone": "a", "infra": ""}
    assert pod["serviceAccountName"] == objects["ServiceAccount"]["metadata"]["name"]
    assert server["securityContext"] == {
        "allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}, "readOnlyRootFilesystem": False, "runAsUser": 1000680000,
    }
    assert "livenessProbe" not in server and server["readinessProbe"] == {"tcpSocket": {"port": "state"}, "periodSeconds": 5}
    assert objects["Service"]["spec"].items() >= {"type": "NodePort", "ipFamilyPolicy": "PreferDualStack"}.items()
    assert objects["Deployment"]["spec"]["minReadySeconds"] == 5
    assert objects["ConfigMap"] == extra


def test_the_names_of_other_charts_give_the_same_objects():
    sidecars = [{"name": "proxy", "image": "proxy"}]
    fields = {
        "priorityClassName": "payments",
        "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}],
        "initContainers": [{"name": "wait", "image": "wait"}],
    }
    with_job = {"settings": {"admin_listen": "0.0.0.0:7072"}}
    usual = {"replicaCount": 3, "commonLabels": {"team": "shop"}, "extraContainers": sidecars, "serviceAccount": {"automount": True}}
    own = {"replicas": 3, "labels": {"team": "shop"}, "pod": {**fields, "containers": sidecars, "automountServiceAccountToken": True}}
    assert render({**with_job, **usual, **fields}) == render({**with_job, **own})


def test_a_request_can_reach_its_limit_in_any_unit():
    resources = {
        "requests": {"cpu": "700m", "memory": "1Gi", "ephemeral-storage": "1025M"},
        "limits": {"cpu": 0.7, "memory": 2**30, "ephemeral-storage": "1Gi"},
    }
    assert pod_of(render({"resources": resources})["Deployment"])["containers"][0]["resources"] == resources


def test_a_parent_chart_can_have_the_chart_twice_and_turn_it_off():
    version = yaml.safe_load(helm.run("show", "chart", CHART))["version"]
    dependencies = [{"name": "latchkey", "version": version, "alias": it} for it in ["state", "admin", "unused"]]
    values = {
        "global": {"region": "eu"},
        "state": {"image": helm.IMAGE, "enabled": True, "nameOverride": "state", "podSecurityContext": {"runAsUser": ""}},
        "admin": {"image": helm.IMAGE, "fullnameOverride": "dashboard", "settings": {"only": "admin"}},
        "unused": {**json.loads(Path(__file__).with_name("chart_values.json").read_text()), "enabled": False},
    }
    with tempfile.TemporaryDirectory() as folder:
        parent = Path(folder)
        (parent / "charts").mkdir()
        (shutil.copytree if CHART.is_dir() else shutil.copy)(CHART, parent / "charts" / CHART.name)
        (parent / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": dependencies}))
        (parent / "values.yaml").write_text(json.dumps(values))
        objects = parse(helm.run("template", "shop", parent))
    assert {it["metadata"]["name"] for it in objects} == {"shop-state", "shop-state-headless", "dashboard", "dashboard-headless"}
    deployments = {it["metadata"]["name"]: it for it in objects if it["kind"] == "Deployment"}
    assert deployments["shop-state"]["spec"]["selector"] != deployments["dashboard"]["spec"]["selector"]
    assert "runAsUser" not in pod_of(deployments["shop-state"])["securityContext"]


def test_values_that_cannot_start_are_refused_with_the_way_out():
    signed = {"ask": ASK, "webhook_secret_file": "/run/latchkey/webhook"}
    wrong_settings = [
        ({"listen": "127.0.0.1:7070"}, "[::]:PORT"),
        ({"admin_listen": "0.0.0.0:0"}, "settings.admin_listen"),
        ({"listen": "0.0.0.0:7072"}, "both use port 7072"),
        ({"store_wait_s": 3601}, "0 to 3600"),
        ({"only": "admin", "admin_listen": "off"}, "Remove settings.admin_listen"),
        ({"only": "admin", "metrics_listen": "off"}, "Set settings.metrics_listen"),
        ({"gateway_ca_file": "/run/latchkey/ca.crt"}, "Set tlsSecret"),
        ({"ask_ca_file": "/run/latchkey-ca/ca.crt"}, "extraVolumeMounts"),
        ({"admin_oidc_client_id": "latchkey"}, "settings.admin_oidc_issuer"),
        ({"ask": ASK}, "settings.webhook_secret_file"),
        ({**signed, "ask_trial": ASK}, "Name each rule once"),
        ({**signed, "admin_read_only": True}, "Remove settings.admin_read_only"),
        ({**signed, "admin_listen": "off"}, "settings.only to state"),
    ]
    for values, way_out in [
        *(({"settings": settings}, way_out) for settings, way_out in wrong_settings),
        ({"extraEnv": [{"name": "LATCHKEY_SECRET", "value": SECRET}]}, 'settings.secret_file to ""'),
        ({"settings": {"metrics_listen": "off"}, "serviceMonitor": {"enabled": True}}, "turn off serviceMonitor"),
        ({"extraVolumeMounts": [{"name": "authority", "mountPath": "/run/authority"}]}, "Add it to extraVolumes"),
        ({"container": {"args": ["serve", "--only=admin"]}}, "Use settings"),
        ({"securityContext": {"runAsUser": 0}}, "choose another user"),
        ({"securityContext": {"privileged": True}}, "Remove securityContext.privileged"),
        ({"resources": {"requests": {"memory": "1Gi"}}}, "Raise resources.limits.memory"),
        ({"container": {"resources": {"requests": {"memory": 2**30}}}}, "Raise resources.limits.memory"),
        ({"resources": {"limits": {"cpu": "50m"}}}, "lower resources.requests.cpu"),
        ({"pod": {"restartPolicy": "Never"}}, "Remove pod.restartPolicy"),
        ({"extraEnv": [{"name": "A", "value": 1}]}, "in quotes"),
        ({"initContainers": [{"name": "wait", "image": "wait", "env": [{"name": "A", "value": False}]}]}, "in quotes"),
        ({"service": {"port": 80}}, "Use settings.listen"),
        ({"podDisruptionBudget": {"enabled": False}}, "raise replicas"),
    ]:
        try:
            render(values)
        except helm.HelmError as error:
            assert way_out in str(error), error
        else:
            raise AssertionError(f"the chart accepts {values}")


def run_all():
    for name, test in globals().items():
        if name.startswith("test_"):
            test()
