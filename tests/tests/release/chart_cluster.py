"""Installs, scales and upgrades the chart with Helm 3 and 4, on its own API server. Pods are created, but no node runs them.
It then applies the gateway's Deployment as the manual says, which needs `latchkey` on the path.

    micromamba create -p /tmp/kubernetes -c conda-forge kubernetes-server kubernetes-client etcd kubernetes-helm=4
    micromamba create -p /tmp/helm3 -c conda-forge kubernetes-helm=3
    PATH=/tmp/kubernetes/bin:$PATH LATCHKEY_HELM3=/tmp/helm3/bin/helm python3 tests/tests/release/chart_cluster.py deploy/helm/latchkey

A second argument is the chart of an earlier release, to upgrade from.
Set LATCHKEY_CRDS to a folder with the CRDs of Prometheus Operator to check its fields too. Otherwise all fields are accepted.
"""

import base64
import contextlib
import json
import os
import secrets
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from gateway import guide

CHART, EARLIER_CHART = sys.argv[1], sys.argv[-1]
ALL_OPTIONS = ["--values", Path(__file__).with_name("chart_values.json")]
HELMS = {3: os.environ.get("LATCHKEY_HELM3", "helm3"), 4: "helm"}
KINDS = "deployment,service,pdb,hpa,networkpolicy,servicemonitor,prometheusrule,configmap"


def run(*command, stdin=None, fails=False):
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=120, check=False)
    assert (done.returncode != 0) == fails, f"{command}\n{done.stdout}{done.stderr}"
    return done.stderr if fails else done.stdout


def wait(what, condition):
    deadline = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < deadline, f"timeout: {what}"
        time.sleep(0.5)


def free_ports(count):
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


def start_cluster(stack, folder):
    def start(program, *flags):
        log = folder / f"{program}.log"
        process = subprocess.Popen([program, *flags], stdout=stack.enter_context(log.open("w")), stderr=subprocess.STDOUT)
        stack.callback(process.wait)
        stack.callback(process.kill)
        stack.callback(lambda: process.poll() is not None and print(log.read_text()[-2000:], file=sys.stderr))
        return process

    client, peer, api = (f"127.0.0.1:{port}" for port in free_ports(3))
    token, key = secrets.token_hex(16), folder / "accounts.key"
    (folder / "tokens.csv").write_text(f"{token},test,test,system:masters\n")
    run("openssl", "genrsa", "-out", key, "2048")
    cluster = {"server": f"https://{api}", "certificate-authority": f"{folder}/apiserver.crt"}
    config = folder / "kubeconfig"
    config.touch(0o600)
    config.write_text(json.dumps({
        "apiVersion": "v1", "kind": "Config", "current-context": "test",
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
    }))
    # Nothing may lead to your own cluster.
    for name in [it for it in os.environ if it.startswith(("HELM_", "KUBE"))]:
        del os.environ[name]
    os.environ.update(KUBECONFIG=str(config), KUBECACHEDIR=f"{folder}/cache", HELM_CACHE_HOME=f"{folder}/cache")

    start(
        "etcd", f"--data-dir={folder}/etcd", "--unsafe-no-fsync",
        f"--listen-client-urls=http://{client}", f"--advertise-client-urls=http://{client}",
        f"--listen-peer-urls=http://{peer}", f"--initial-advertise-peer-urls=http://{peer}", f"--initial-cluster=default=http://{peer}",
    )
    server = start(
        "kube-apiserver", f"--etcd-servers=http://{client}", f"--cert-dir={folder}", f"--token-auth-file={folder}/tokens.csv",
        "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", f"--secure-port={api.split(':')[1]}",
        "--endpoint-reconciler-type=none", "--service-cluster-ip-range=127.1.0.0/24", "--authorization-mode=RBAC",
        f"--service-account-issuer=https://{api}", f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}",
    )

    def is_ready():
        assert server.poll() is None, "the API server has ended"
        if not (folder / "apiserver.crt").exists():
            return False
        return subprocess.run(["kubectl", "get", "--raw=/readyz"], capture_output=True, check=False).returncode == 0

    wait("the API server", is_ready)
    start(
        "kube-controller-manager", f"--kubeconfig={config}", "--secure-port=0", "--leader-elect=false",
        "--controllers=deployment,replicaset,serviceaccount,horizontalpodautoscaling", "--horizontal-pod-autoscaler-sync-period=2s",
    )


def add_crds():
    if "LATCHKEY_CRDS" in os.environ:
        run("kubectl", "create", "--filename", os.environ["LATCHKEY_CRDS"])
    else:
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        for kind in ["ServiceMonitor", "PrometheusRule"]:
            group, plural = "monitoring.coreos.com", f"{kind.lower()}s"
            run("kubectl", "create", "--filename=-", stdin=json.dumps({
                "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
                "metadata": {"name": f"{plural}.{group}"},
                "spec": {
                    "group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                    "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
                },
            }))
    run("kubectl", "wait", "--for=condition=Established", "crd", "--all")


def check(version):
    """All releases have the same name, each in its own namespace."""
    namespace = f"helm{version}"

    def kubectl(*words, **options):
        return run("kubectl", "--namespace", namespace, *words, **options)

    def helm(verb, *flags, version=version, chart=CHART, **options):
        return run(HELMS[version], verb, "latchkey", chart, "--namespace", namespace, *flags, **options)

    def get(*words):
        return json.loads(kubectl("get", *words, "--output=json"))

    def spec():
        return get("deployment/latchkey")["spec"]

    def scale(replicas):
        kubectl("scale", "deployment/latchkey", f"--replicas={replicas}")

    def change_secret(**entries):
        kubectl("patch", "secret/latchkey", "--patch", json.dumps({"stringData": entries}))

    def passed(what):
        print(f"Helm {version}: {what}", flush=True)

    kubectl("create", "namespace", namespace)
    kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")
    kubectl("create", "secret", "generic", "latchkey", "--from-literal=store=redis://127.0.0.1:1", "--from-literal=token=old")

    assert "gateway_ca_flie" in helm("install", "--set", "settings.gateway_ca_flie=ca.crt", fails=True)
    passed("rejects a misspelt setting")

    notes = helm("install", *ALL_OPTIONS)
    assert f"latchkey.{namespace}.svc.cluster.local:7070" in notes and f'"{namespace}/latchkey"' in notes, notes
    objects = {it["kind"]: it for it in get(KINDS, "--selector=team=payments")["items"]}
    assert len(objects) == len(KINDS.split(",")), list(objects)
    assert objects["ServiceMonitor"]["spec"]["endpoints"][0]["relabelings"][0]["replacement"] == f"{namespace}/latchkey"
    # Helm 3 only warns about unknown fields.
    kubectl("apply", "--dry-run=server", "--validate=strict", "--filename=-", stdin=helm("template", *ALL_OPTIONS))
    wait("the autoscaler's 3 pods", lambda: len(get("pods")["items"]) == 3)
    passed("installs all options, and the autoscaler gets 3 restricted pods")

    restore = guide.snippet("docs/kubernetes.md", "Backups with the chart", "sh")
    run("env", "BACKUP=/backups/monday.sqlite", "bash", "-ec", restore.replace("--namespace latchkey", f"--namespace {namespace}"))
    expected = get("cronjob/latchkey-backup")["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    expected["containers"][0]["args"] = ["store", "restore", "/backups/monday.sqlite"]
    assert get("job/restore")["spec"]["template"]["spec"] == expected
    kubectl("delete", "job/restore")
    passed("makes a Job for a restore from the CronJob for backups")

    scale(7)
    before = spec()
    change_secret(token="new")
    helm("upgrade", *ALL_OPTIONS)
    assert spec() == before and before["replicas"] == 7
    passed("keeps 7 servers, and a new token restarts none")

    change_secret(store="redis://127.0.0.1:2")
    helm("upgrade", "--reuse-values")
    wait("pods for the new store", lambda: len({it["metadata"]["annotations"]["checksum/store"] for it in get("pods")["items"]}) == 2)
    assert spec()["replicas"] == 7
    passed("restarts the servers for a new store")

    own = ["--set", "image.repository=127.0.0.1:5000/latchkey"]
    helm("upgrade", *own, "--set", "replicas=null")
    assert len(get(KINDS, "--selector=app.kubernetes.io/instance=latchkey")["items"]) == 4
    scale(5)
    for upgrader in [version, 7 - version, version]:
        helm("upgrade", *own, "--set", f"replicas=null,image.tag=helm{upgrader}", version=upgrader)
        assert spec()["replicas"] == 5
    helm("upgrade", "--reuse-values")
    assert spec()["replicas"] == 5
    passed("removes the options, and with replicas=null, upgrades of both Helms keep 5 servers")

    run(HELMS[version], "uninstall", "latchkey", "--namespace", namespace)
    helm("install", *own, chart=EARLIER_CHART)
    before = spec()
    for flags in [["--reuse-values"], own]:
        helm("upgrade", *flags)
        assert spec() == before and before["replicas"] == 2
    passed("upgrades a release with the defaults, and restarts nothing")

    # values.yaml warns about Helm 3, which removes the field that it has written before.
    scale(7)
    helm("upgrade", *own, "--set", "replicas=null")
    assert spec()["replicas"] == {3: 1, 4: 7}[version]
    scale(2)
    helm("upgrade", *ALL_OPTIONS)
    wait("the autoscaler's minimum", lambda: spec()["replicas"] == 3)
    passed("adds all options to a release that was scaled")

    def jobs():
        return {it["metadata"]["name"] for it in get("jobs")["items"]}

    def make_servers_ready():
        ready = json.dumps({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})
        for pod in kubectl("get", "pods", "--output=name").split():
            # The rollout may have deleted this pod.
            with contextlib.suppress(AssertionError):
                kubectl("patch", pod, "--subresource=status", "--patch", ready)
        status = get("deployment/latchkey")["status"]
        return status.get("updatedReplicas") == status["replicas"] and not status.get("unavailableReplicas")

    open_admin = [*own, "--set", "replicas=null,settings.admin_listen=0.0.0.0:7072"]
    helm("upgrade", *open_admin)
    [first] = jobs()
    helm("upgrade", *open_admin, "--set", "image.tag=corrected")
    wait("a Job with the new image", lambda: len(jobs()) == 1 and first not in jobs())
    wait("ready servers", make_servers_ready)
    helm("upgrade", "--reuse-values")
    wait("no Job", lambda: not jobs())
    passed("has a Job for the first token until servers run with an open admin API")


def check_gateway():
    def get(*words):
        return json.loads(run("kubectl", "get", *words, "--output=json"))

    def secret(*words):
        return {name: base64.b64decode(value).decode() for name, value in get("secret", *words)["data"].items()}

    def apply():
        guide.follow("kubectl apply", without="kubectl rollout")
        return get("deployment/gateway")["spec"]["template"]["spec"]

    run("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
    Path("ca.pem").touch()
    guide.add_latchkey()
    guide.follow("create secret")
    guide.follow("deploy/kubernetes")
    pod = apply()
    wait("two gateways", lambda: len(get("pods")["items"]) == 2)
    servers = secret("latchkey", "--namespace=latchkey")
    gateways = secret(pod["containers"][0]["envFrom"][0]["secretRef"]["name"])
    assert gateways == {"LATCHKEY_SECRET": servers["secret"], "LATCHKEY_TOKEN": servers["token"]}

    assert apply() == pod, "the same files replace the pods"
    for file, old, new in [("rules.json", "240000", "200000"), ("latchkey.env", "TOKEN=", "TOKEN=new")]:
        Path(file).write_text(Path(file).read_text().replace(old, new))
        before = pod
        pod = apply()
        assert pod != before, f"a change of {file} does not reach the pods"

    give_servers = guide.commands("changes.md", "patch secret", without="  kubectl -n latchkey rollout")
    run("bash", "-e", "-c", f"{give_servers}\ngive_servers 'new old' 1234")
    assert secret("latchkey", "--namespace=latchkey") == {**servers, "secret": "new old", "token": "1234"}


missing = [it for it in ["etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "latchkey", "openssl", *HELMS.values()] if not shutil.which(it)]
if missing:
    sys.exit(f"Missing: {', '.join(missing)}.\n\n{__doc__}")
for major, program in HELMS.items():
    assert run(program, "version", "--short").startswith(f"v{major}."), f"{program} is not Helm {major}"
with contextlib.ExitStack() as cleanup:
    start_cluster(cleanup, Path(cleanup.enter_context(tempfile.TemporaryDirectory())))
    add_crds()
    for major in HELMS:
        check(major)
    os.chdir(cleanup.enter_context(tempfile.TemporaryDirectory()))
    check_gateway()
