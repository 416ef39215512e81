"""Envoy Gateway from its own chart, and a Gateway with the routes `payments` and `search`."""

import json
import shutil

from . import program, shop, until
from .pods import Pod
from .site import Site

NAMESPACE = "envoy-gateway-system"
CRDS = "charts/gateway-helm/charts/crds/crds"


def resource(kind, name, **spec):
    group = "gateway.networking.k8s.io/v1" if kind in ("GatewayClass", "Gateway", "HTTPRoute") else "gateway.envoyproxy.io/v1alpha1"
    return {"apiVersion": group, "kind": kind, "metadata": {"name": name, "namespace": "default"}, "spec": spec}


def target(kind, name, **more):
    return [{"group": "gateway.networking.k8s.io", "kind": kind, "name": name, **more}]


def listener(name, port):
    return {"name": name, "port": port, "protocol": "HTTP"}


def route(name, /, *backends, **rule):
    rule = {"matches": [{"path": {"value": f"/{name}"}}], "backendRefs": [{"name": it, "port": 80} for it in backends], **rule}
    return resource("HTTPRoute", name, parentRefs=[{"name": "eg"}], hostnames=[shop.HOST], rules=[rule])


def add_gateway_api(cluster):
    cluster.apply((program("ENVOY_GATEWAY_SOURCE") / CRDS / "gatewayapi-crds.yaml").read_text())
    cluster.kubectl("wait", "--for=condition=Established", "crd", "--all")


class EnvoyGateway(Site):
    form, page, namespace = "envoy-gateway", "envoy-gateway.md", NAMESPACE
    # Envoy Gateway adds 10000 to the ports below 1024.
    port, admin_port = 10080, 19000

    def __init__(self, cluster):
        super().__init__(cluster)
        self.control_plane, self.image_files = None, {"/usr/local/bin/envoy-gateway": program("ENVOY_GATEWAY")}
        source = program("ENVOY_GATEWAY_SOURCE")
        cluster.apply(*(it.read_text() for it in (source / CRDS / "generated").iterdir()))
        add_gateway_api(cluster)
        chart = shutil.copytree(source / "charts/gateway-helm", self.folder / "chart")
        values = (chart / "values.tmpl.yaml").read_text()
        (chart / "values.yaml").write_text(values.replace("${GatewayImagePullPolicy}", "Never").replace("${GatewayImage}", "127.0.0.1/envoyproxy/gateway:1"))
        cluster.add_namespace(NAMESPACE)
        cluster.add_chart(NAMESPACE, "eg", chart, "--set=config.envoyGateway.extensionApis.enableEnvoyPatchPolicy=true")
        job = Pod.of(cluster, cluster.get(NAMESPACE, "jobs")["items"][0])
        assert job.start("envoy-gateway-certgen", self.image_files, None).wait() == 0, job.log("envoy-gateway-certgen")
        self.restart_control_plane()
        for name in ["payments", "canary"]:
            self.add_service(name)
        provider = {"name": "shop", "issuer": shop.ISSUER, "localJWKS": {"type": "Inline", "inline": shop.KEY_SET}}
        cluster.apply(
            resource("GatewayClass", "eg", controllerName="gateway.envoyproxy.io/gatewayclass-controller"),
            resource("Gateway", "eg", gatewayClassName="eg", listeners=[listener("http", 80)]),
            resource("SecurityPolicy", "tokens", targetRefs=target("Gateway", "eg"), jwt={"providers": [provider]}),
            route("payments", "payments"), route("search", "payments"),
        )
        self.replace_pod()
        self.wait_for_dump("httproute/default/search")

    def restart_control_plane(self):
        if self.control_plane:
            self.control_plane.delete()
        self.control_plane = Pod.of(self.cluster, self.cluster.get(NAMESPACE, "deployment/envoy-gateway"), [8080])
        # Otherwise the new pod would wait for the lease of the old one.
        self.cluster.kubectl("delete", f"--namespace={NAMESPACE}", "leases", "--all")
        self.cluster.expose("envoy-gateway", self.control_plane)
        self.control_plane.start("envoy-gateway", self.image_files, "envoy-gateway")
        self.control_plane.wait_for(8081, "/readyz")

    def add_service(self, name):
        self.cluster.names[f"{name}.pods.example"] = self.start_service("default", name).host.ip
        # Kubernetes rejects loopback addresses as endpoints, but takes a name.
        self.cluster.apply({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "FQDN",
            "metadata": {"name": name, "namespace": "default", "labels": {"kubernetes.io/service-name": name}},
            "ports": [{"name": "http", "port": shop.PORT}], "endpoints": [{"addresses": [f"{name}.pods.example"]}],
        })

    def deployment(self):
        selector = "--selector=gateway.envoyproxy.io/owning-gateway-name=eg"
        return until("the Gateway has a Deployment", lambda: self.cluster.get(NAMESPACE, "deployments", selector)["items"])[0]

    def finish_first_stage(self):
        until("the Deployment has the secret", lambda: "LATCHKEY_SECRET" in json.dumps(self.deployment()))

    def start_pod(self):
        pod = Pod.of(self.cluster, self.deployment())
        pod.start("envoy", {"/usr/local/bin/envoy": program("ENVOY_OF_ENVOY_GATEWAY")}, "envoy")
        pod.wait_for(self.admin_port, "/ready")
        return pod

    def set_listeners(self, *listeners):
        self.cluster.patch("default", "gateway/eg", {"spec": {"listeners": listeners}})
