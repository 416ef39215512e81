"""A shop behind a control plane, in which tests follow the manual."""

import contextlib
import json
import os
import re
import secrets
import sys

from . import REPOSITORY, program, registry, run, shop, until
from .pods import Pod

sys.path.append(str(REPOSITORY / "tests/pages"))

from snippets import snippet, snippets

RULES = json.loads(snippet("docs/kubernetes.md", "Without a running Envoy", "json"))
COPY_SECRETS = {
    "envoy-gateway.md": snippet("docs/envoy-gateway.md", "3. Copy the secrets", "sh"),
    "istio.md": snippet("docs/istio.md", "3. Copy the secrets", "sh"),
}
ADD_FILTER = {
    "envoy-gateway.md": snippets("docs/envoy-gateway.md", "4. Add the filter", "sh"),
    "istio.md": snippets("docs/istio.md", "4. Add the filter", "sh"),
}
APPLY_STAGES = snippet("docs/envoy-gateway.md", "6. Enforce", "sh").splitlines()
SERVER_PORT = 7070


def start_server(cluster, with_proxy=None):
    """Runs Latchkey's server behind the Services of its chart. `with_proxy` starts a sidecar that was injected."""
    if not cluster.kubectl("get", "namespace", "latchkey", "--ignore-not-found"):
        cluster.add_namespace("latchkey")
        cluster.add_chart("latchkey", "latchkey", REPOSITORY / "deploy/helm/latchkey",
                          "--set=image.repository=127.0.0.1:5000/latchkey")
        values = {name: secrets.token_hex(16) for name in ["secret", "token"]}
        cluster.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "latchkey", "namespace": "latchkey"}, "stringData": values})
    labels = cluster.get("latchkey", "service/latchkey")["spec"]["selector"]
    pod = Pod(cluster, "latchkey", "latchkey", {
        "metadata": {"labels": {**labels, "sidecar.istio.io/inject": "true" if with_proxy else "false"}},
        "spec": {"containers": [{
            "name": "latchkey", "image": "latchkey", "args": ["serve"],
            "ports": [{"name": "state", "containerPort": SERVER_PORT}, {"name": "metrics", "containerPort": 7071}],
            "env": [
                {"name": "LATCHKEY_LISTEN", "value": f"0.0.0.0:{SERVER_PORT}"},
                {"name": "LATCHKEY_DATA_DIR", "value": "/tmp/latchkey"},
                {"name": "LATCHKEY_TOKEN", "valueFrom": {"secretKeyRef": {"name": "latchkey", "key": "token"}}},
            ],
        }]},
    })
    # The store outlives its pod. With an empty one, the next server would notice the loss, and stop all payments.
    store = cluster.folder / "store"
    store.mkdir(exist_ok=True)
    pod.start("latchkey", {"/usr/local/bin/latchkey": program("PROGRAM"), "/tmp/latchkey": store}, "latchkey")
    pod.wait_for(SERVER_PORT, "/readyz")
    if with_proxy:
        with_proxy(pod)
    for service in ["latchkey", "latchkey-headless"]:
        cluster.expose(service, pod)
    return pod


def service_manifest(namespace, name):
    port = {"name": "http", "port": 80, "targetPort": shop.PORT, "appProtocol": "http"}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": namespace}, "spec": {"selector": {"app": name}, "ports": [port]}}


def service_pod(name, **labels):
    container = {"name": name, "image": name, "ports": [{"containerPort": shop.PORT}]}
    return {"metadata": {"labels": {"app": name, **labels}}, "spec": {"containers": [container]}}


class Site:
    """A subclass has the platform's names, starts its Envoys, and finishes stage 1."""

    def __init__(self, cluster):
        self.cluster, self.service, self.pod = cluster, shop.Service(), None
        # For each client that waits for an answer.
        self.pods_in_use = {}
        self.folder = cluster.folder / self.form
        (self.folder / "bin").mkdir(parents=True)
        (self.folder / "bin/latchkey").symlink_to(program("PROGRAM"))
        (self.folder / "bin/kubectl").symlink_to(program("KUBERNETES") / "kubectl")
        self.functions, *self.steps = ADD_FILTER[self.page]
        self.is_installed = False
        self.choose()

    def start_service(self, namespace, name):
        self.cluster.apply(service_manifest(namespace, name))
        pod = Pod(self.cluster, namespace, name, service_pod(name))
        self.service.serve_in(pod)
        self.cluster.network.route((pod.host.ip, shop.PORT), pod.host, shop.PORT)
        return pod

    def choose(self, tag="1", **fields):
        """The image and the rule for the next manifests. By default, the rule is the manual's."""
        self.image = registry.image(tag)
        (self.folder / "rules.json").write_text(json.dumps({"rules": [{**RULES["rules"][0], **fields}]}))

    def shell(self, script, check=True):
        self.cluster.network.forward(self.admin_port, self.pod.host)
        script = re.sub(r"registry\.example\.com/filter:\S+", self.image, self.functions + script)
        variables = {**os.environ, "PATH": f"{self.folder}/bin:{os.environ['PATH']}", "NAMESPACE": self.namespace, "FORM": self.form}
        # In a list with `&&`, `set -e` would not end the script.
        return run("bash", "-euo", "pipefail", "-c", script.replace(" && ", "\n"), cwd=self.folder, env=variables, check=check)

    def apply_stage(self, number):
        self.shell(APPLY_STAGES[number - 1])

    def copy_secrets(self):
        if not self.cluster.kubectl("get", f"--namespace={self.namespace}", "secret", "latchkey-filter", "--ignore-not-found"):
            self.shell(COPY_SECRETS[self.page])

    def prepare(self):
        self.copy_secrets()
        self.shell(self.steps[0])
        self.finish_first_stage()
        self.replace_pod()

    def switch_on(self):
        self.shell(self.steps[-2])
        self.wait_until_guarded()
        self.shell(self.steps[-1])
        self.is_installed = True

    def install(self):
        if not self.is_installed:
            self.prepare()
            self.switch_on()

    def switch_off(self):
        self.shell("kubectl delete -f latchkey-2.yaml")
        self.is_installed = False
        self.wait_for_error("filter-not-found")

    def replace_pod(self):
        """Clients move to a new pod. The old one ends when it has answered them."""
        old, self.pod = self.pod, self.start_pod()
        if old:
            until("the old pod has no client", lambda: old not in list(self.pods_in_use.values()))
            old.delete()

    def stats(self, pattern):
        lines = self.pod.get(self.admin_port, f"/stats?filter={pattern}").splitlines()
        return {name: int(value) for name, value in (it.rsplit(": ", 1) for it in lines) if value.isdigit()}

    def dump(self):
        return self.pod.get(self.admin_port, "/config_dump")

    def wait_for_dump(self, text, is_there=True):
        def is_in_use():
            return (text in self.dump()) == is_there and not any(self.stats("_warming$|warming_clusters$").values())

        until(f"Envoy uses a configuration {'with' if is_there else 'without'} {text}", is_in_use)

    def check(self):
        return json.loads(self.shell(f"latchkey check --json --envoy http://127.0.0.1:{self.admin_port}", check=False).stdout)

    def findings(self, severity="error"):
        return {it["id"]: it for it in self.check()["findings"] if it["severity"] == severity}

    def wait_for_error(self, name):
        return until(f"check reports {name}", lambda: self.findings().get(name))

    def wait_until_guarded(self):
        self.wait_for_errors([])

    def wait_for_errors(self, names):
        try:
            until(f"check reports only {names}", lambda: list(self.findings()) == names, 100)
        except AssertionError as error:
            raise AssertionError(f"{error}: {json.dumps(self.findings(), indent=2)}") from None

    def assert_guards(self, port=None):
        with contextlib.closing(shop.Client(self, port)) as client:
            order = shop.new_order()
            first, again = client.pay(order), client.pay(order)
            assert (first.status, again.status) == (201, 201), (first, again)
            assert again.headers["idempotent-replayed"] == "true" and len(self.service.charges[order]) == 1
            assert client.pay(order, subject=None).status in (401, 403)
            assert "idempotent-replayed" not in client.pay(order, subject="bob").headers
            return self.service.charges[order][0]
