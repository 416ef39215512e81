"""Istio from its own charts, and its three kinds of proxies."""

import json
import re

from . import program, run, shop, until
from .envoy_gateway import add_gateway_api
from .pods import Pod
from .site import Site, service_manifest, service_pod, start_server

NAMESPACE = "istio-system"
ADMIN_PORT = 15000
INBOUND_PORT = 15006

# These filters are only in Istio's own build of Envoy.
WITHOUT_PRIVATE_FILTERS = [
    "--set=telemetry.enabled=false",
    "--set-string=pilot.env.PILOT_ENABLE_METADATA_EXCHANGE=false,pilot.env.PILOT_ENABLE_ALPN_FILTER=false",
]


def resource(kind, namespace, name, **spec):
    group = "security" if kind.endswith(("Authentication", "Policy")) else "networking"
    return {"apiVersion": f"{group}.istio.io/v1", "kind": kind, "metadata": {"name": name, "namespace": namespace}, "spec": spec}


def host(service):
    return f"{service}.payments.svc.cluster.local"


def chart(name):
    return program("ISTIO") / "manifests/charts" / name


class Mesh:
    def __init__(self, cluster, server):
        self.cluster, self.control_plane, self.server = cluster, None, server
        add_gateway_api(cluster)
        cluster.add_namespace(NAMESPACE)
        cluster.add_chart(NAMESPACE, "base", chart("base"))
        cluster.kubectl("wait", "--for=condition=Established", "crd", "--all")
        self.configure()
        for name in ["payments", "istio-ingress"]:
            cluster.add_namespace(name)
        self.add_endpoint(server)

    def configure(self, **variables):
        flags = [f"--set-string=pilot.env.{name}={value}" for name, value in variables.items()]
        self.cluster.add_chart(NAMESPACE, "istiod", chart("istio-control/istio-discovery"), *WITHOUT_PRIVATE_FILTERS, *flags)
        self.restart()

    def restart(self):
        if self.control_plane:
            self.control_plane.delete()
        self.control_plane = Pod.of(self.cluster, self.cluster.get(NAMESPACE, "deployment/istiod"))
        # Otherwise the new pod would wait for the leases of the old one.
        self.cluster.kubectl("delete", f"--namespace={NAMESPACE}", "leases", "--all")
        self.cluster.expose("istiod", self.control_plane)
        self.control_plane.start("discovery", {"/usr/local/bin/pilot-discovery": program("ISTIO") / "bin/pilot-discovery"}, "pilot-discovery")
        self.control_plane.wait_for(8080, "/ready")
        webhook = "mutatingwebhookconfiguration/istio-sidecar-injector"
        until("the webhook has a certificate", lambda: "caBundle" in json.dumps(self.cluster.get(NAMESPACE, webhook)))

    def add_endpoint(self, pod):
        """Kubernetes rejects loopback addresses as endpoints, but Istio's own resource takes them."""
        labels = {"security.istio.io/tlsMode": "disabled", **pod.manifest["metadata"]["labels"]}
        entry = resource("WorkloadEntry", pod.namespace, pod.name.rsplit("-", 1)[0], address=pod.host.ip, labels=labels)
        entry["spec"]["ports"] = {name: port for name, port in pod.ports.items() if name}
        entry["spec"]["serviceAccount"] = pod.manifest["spec"]["serviceAccountName"]
        self.cluster.apply(entry)

    def start_proxy(self, pod):
        pod.start("istio-proxy", {
            "/usr/local/bin/pilot-agent": program("ISTIO") / "bin/pilot-agent",
            "/usr/local/bin/envoy": program("ENVOY_OF_ISTIO"),
            "/var/lib/istio/envoy/envoy_bootstrap_tmpl.json": program("ISTIO") / "tools/packaging/common/envoy_bootstrap.json",
        }, "pilot-agent")
        pod.wait_for(15021, "/healthz/ready")

    def start_sidecar(self, pod):
        """Istio's own rules skip loopback, so this one redirects inbound connections. The sidecar calls from 127.0.0.6."""
        self.start_proxy(pod)
        for port in {shop.PORT, 7070} & pod.host.own_ports:
            rule = f"-t nat -A OUTPUT -p tcp ! -s 127.0.0.6 -d {pod.host.ip} --dport {port} -j REDIRECT --to-ports {INBOUND_PORT}"
            pod.host.call(run, "iptables", *rule.split())

    def replace_server(self, is_in_mesh):
        self.server.delete()
        self.server = start_server(self.cluster, self.start_sidecar if is_in_mesh else None)
        self.add_endpoint(self.server)


class Istio(Site):
    page, admin_port = "istio.md", ADMIN_PORT

    def __init__(self, mesh):
        super().__init__(mesh.cluster)
        self.mesh = mesh
        self.deploy()
        selector = {"matchLabels": self.labels}
        rules = [{"from": [{"source": {"requestPrincipals": ["*"]}}]}]
        self.cluster.apply(
            self.authentication(shop.ISSUER),
            resource("AuthorizationPolicy", self.namespace, self.form, selector=selector, rules=rules),
        )
        self.replace_pod()
        self.wait_for_dump(shop.ISSUER)

    def authentication(self, *issuers):
        rules = [{"issuer": it, "jwks": shop.KEY_SET} for it in issuers]
        return resource("RequestAuthentication", self.namespace, self.form, selector={"matchLabels": self.labels}, jwtRules=rules)

    def restart_control_plane(self):
        self.mesh.restart()

    def commented_fields(self):
        """The first block of YAML in the comments of stage 1."""
        block = re.search(r"^#\n((?:#   .*\n)+)", (self.folder / "latchkey-1.yaml").read_text(), re.MULTILINE)[1]
        return re.sub(r"^#   ", "", block, flags=re.MULTILINE)


class Gateway(Istio):
    namespace, port = "istio-ingress", 80

    def deploy(self):
        self.backend, self.canary = f"{self.form}-backend", f"{self.form}-canary"
        for name in [self.backend, self.canary]:
            self.mesh.add_endpoint(self.start_service("payments", name))
        self.set_ports(80)
        self.set_backends(self.backend)

    def start_pod(self):
        pod = Pod.of(self.cluster, self.deployment())
        self.mesh.start_proxy(pod)
        return pod


class ChartGateway(Gateway):
    form = "istio-gateway"

    def deploy(self):
        self.labels = {"istio": "ingress"}
        self.cluster.add_chart(self.namespace, "istio-ingress", chart("gateway"))
        super().deploy()

    def deployment(self):
        return self.cluster.get(self.namespace, "deployment/istio-ingress")

    def finish_first_stage(self):
        (self.folder / "values.yaml").write_text(self.commented_fields())
        self.cluster.add_chart(self.namespace, "istio-ingress", chart("gateway"), f"--values={self.folder}/values.yaml")

    def set_ports(self, *ports):
        servers = [{"port": {"number": it, "name": f"http-{it}", "protocol": "HTTP"}, "hosts": [shop.HOST]} for it in ports]
        self.cluster.apply(resource("Gateway", self.namespace, "ingress", selector=self.labels, servers=servers))

    def set_backends(self, *names):
        http = [{"route": [{"destination": {"host": host(it)}, "weight": 100 // len(names)} for it in names]}]
        self.cluster.apply(resource("VirtualService", self.namespace, "shop", hosts=[shop.HOST], gateways=["ingress"], http=http))


class ApiGateway(Gateway):
    form = "istio-gateway-api"

    def deploy(self):
        self.labels = {"gateway.networking.k8s.io/gateway-name": "gateway"}
        super().deploy()

    def deployment(self):
        selector = "--selector=gateway.networking.k8s.io/gateway-name=gateway"
        return until("the Gateway has a Deployment", lambda: self.cluster.get(self.namespace, "deployments", selector)["items"])[0]

    def finish_first_stage(self):
        self.shell(self.steps[1])
        until("the Deployment has the secret", lambda: "LATCHKEY_SECRET" in json.dumps(self.deployment()))

    def gateway_resource(self, kind, namespace, name, **spec):
        return {**resource(kind, namespace, name, **spec), "apiVersion": "gateway.networking.k8s.io/v1"}

    def set_ports(self, *ports):
        listeners = [{"name": f"http-{it}", "port": it, "protocol": "HTTP", "allowedRoutes": {"namespaces": {"from": "All"}}} for it in ports]
        self.cluster.apply(self.gateway_resource("Gateway", self.namespace, "gateway", gatewayClassName="istio", listeners=listeners))

    def set_backends(self, *names):
        self.cluster.apply(self.gateway_resource(
            "HTTPRoute", "payments", "shop", parentRefs=[{"name": "gateway", "namespace": self.namespace}],
            hostnames=[shop.HOST], rules=[{"backendRefs": [{"name": it, "port": 80} for it in names]}]))


class Sidecar(Istio):
    form, namespace, port, backend = "istio-sidecar", "payments", shop.PORT, "payments"

    def deploy(self):
        self.labels = {"app": "payments"}
        self.cluster.apply(service_manifest("payments", "payments"), {
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "payments", "namespace": "payments"},
            "spec": {"selector": {"matchLabels": self.labels}, "template": service_pod("payments", **{"sidecar.istio.io/inject": "true"})},
        })

    def finish_first_stage(self):
        template = re.sub("^", "    ", self.commented_fields(), flags=re.MULTILINE)
        self.cluster.patch("payments", "deployment/payments", f"spec:\n  template:\n{template}", "strategic")

    def start_pod(self):
        pod = Pod.of(self.cluster, self.cluster.get("payments", "deployment/payments"))
        self.service.serve_in(pod)
        self.mesh.start_sidecar(pod)
        return pod
