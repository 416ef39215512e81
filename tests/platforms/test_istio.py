"""Latchkey under the real Istio, in its three forms."""

import json
import unittest

import recording
import shared
from everyday import Everyday
from rig import shop, until
from rig import site as manual
from rig.istio import ApiGateway, ChartGateway, Sidecar, chart, host, resource


class UnderIstio(Everyday):
    @classmethod
    def setUpClass(cls):
        cls.mesh = shared.mesh()
        cls.site, cls.cluster = cls.form(cls.mesh), cls.mesh.cluster

    def add_traffic_policy(self):
        policy = {"connectionPool": {"http": {"http2MaxRequests": 51, "idleTimeout": "4s"}}}
        self.cluster.apply(resource("DestinationRule", "payments", self.site.backend, host=host(self.site.backend), trafficPolicy=policy))
        self.site.wait_for_dump('"max_requests": 51')

    def add_for_test(self, manifest):
        self.cluster.apply(manifest)
        metadata = manifest["metadata"]
        self.addCleanup(self.cluster.kubectl, "delete", f"--namespace={metadata['namespace']}", manifest["kind"], metadata["name"])


class AtGateway(UnderIstio):
    def add_backend(self):
        self.site.set_backends(self.site.backend, self.site.canary)
        self.site.wait_for_dump("weighted_clusters")

    def set_second_listener(self, exists):
        self.site.set_ports(80, *[81] * exists)
        until("Envoy has the listeners", lambda: any(it["listener"] == "0.0.0.0_81" for it in self.site.check()["routes"]) == exists)


class ApiGatewayUnderIstio(AtGateway, unittest.TestCase):
    form = ApiGateway


class ChartGatewayUnderIstio(AtGateway, unittest.TestCase):
    form = ChartGateway

    def test_payments_pass_if_the_server_has_a_sidecar(self):
        self.mesh.replace_server(is_in_mesh=True)
        self.add_for_test(resource("PeerAuthentication", "latchkey", "strict", mtls={"mode": "STRICT"}))
        self.site.replace_pod()
        self.site.wait_until_guarded()
        with shop.traffic(self.site), shop.held_payments(self.site, hangs_up=True):
            self.site.assert_guards()
        self.doCleanups()
        self.mesh.replace_server(is_in_mesh=False)
        self.site.replace_pod()

    def test_a_wrong_image_leaves_the_running_filter(self):
        site = self.site
        site.choose("missing")
        site.apply_stage(2)
        until("the download has failed", lambda: "filter:missing" in site.pod.log("istio-proxy"))
        site.assert_guards()
        site.choose()
        site.apply_stage(2)

    def test_a_pod_that_starts_without_the_registry_rejects_only_guarded_paths(self):
        site = self.site
        self.cluster.registry.is_down = True
        try:
            site.replace_pod()
        finally:
            self.cluster.registry.is_down = False
        self.assert_only_guarded_paths_fail()
        self.assertIn("replacing its pod", site.wait_for_error("filter-not-loaded")["instead"])
        recording.save(site, "no-download")
        site.replace_pod()
        site.assert_guards()

    def test_a_pod_without_the_secrets_rejects_only_guarded_paths(self):
        site = self.site
        self.cluster.patch(site.namespace, "deployment/istio-ingress", [{"op": "remove", "path": "/spec/template/spec/containers/0/env"}], "json")
        site.replace_pod()
        self.assert_only_guarded_paths_fail()
        site.wait_for_error("filter-not-loaded")
        site.finish_first_stage()
        site.replace_pod()

    def assert_only_guarded_paths_fail(self):
        for path in ["/payments", "/PAYMENTS", "/search/../payments", "/p%61yments"]:
            self.assertEqual(self.client.send("POST", path, json.dumps({"order": "never"})).status, 503, path)
        self.assertEqual(self.client.send("POST", "/search?q=%20").status, 200)
        self.assertEqual(self.client.send("GET", "/search/payments.js").status, 200)
        self.assertEqual(self.client.send("GET", "/payments", x_http_method_override="POST").status, 503)

    def test_two_issuers_are_refused_until_the_issuer_is_compared(self):
        site = self.site
        self.addCleanup(self.cluster.apply, site.authentication(shop.ISSUER))
        two = site.authentication(shop.ISSUER, "https://partners.example")
        self.cluster.apply(two)
        site.wait_for_error("clients-collide")
        recording.save(site, "two-issuers")
        self.assert_refused("--stage 2", "outputClaimToHeaders")
        for rule in two["spec"]["jwtRules"]:
            rule["outputClaimToHeaders"] = [{"header": "x-issuer", "claim": "iss"}]
        self.cluster.apply(two)
        site.wait_for_dump("x-issuer")
        site.choose(fingerprint={"headers": ["x-issuer"]})
        site.apply_stage(2)
        site.wait_until_guarded()
        order = shop.new_order()
        self.assertEqual(self.client.pay(order).status, 201)
        self.assertEqual(self.client.pay(order, issuer="https://partners.example").status, 422)
        site.choose()
        self.doCleanups()
        site.wait_for_dump("partners.example", is_there=False)
        site.apply_stage(2)

    def test_the_remedies_for_expect_and_for_filtered_clusters_work(self):
        site = self.site
        self.assertIn("ENABLE_100_CONTINUE_HEADERS", site.findings("warning")["proxy-100-continue"]["instead"])
        site.switch_off()
        self.mesh.configure(ENABLE_100_CONTINUE_HEADERS="false", PILOT_FILTER_GATEWAY_CLUSTER_CONFIG="true")
        self.addCleanup(self.mesh.configure)
        site.replace_pod()
        self.assert_refused("--stage 2", "VirtualService")
        self.cluster.apply(manual.snippet("docs/istio.md", "Let the pod see the servers", "yaml"))
        site.wait_for_dump("outbound|7070||latchkey.latchkey")
        site.switch_on()
        self.assertNotIn("proxy-100-continue", site.findings("warning"))
        with self.change("edit the routes"):
            site.set_backends(site.canary)
            site.wait_for_dump("weighted_clusters", is_there=False)
        site.assert_guards()

    def test_no_change_of_mode_cuts_a_payment(self):
        self.change_modes("attached", "cluster")


class SidecarUnderIstio(UnderIstio, unittest.TestCase):
    form = Sidecar

    def add_backend(self):
        self.mesh.add_endpoint(self.site.start_service("payments", "canary"))
        self.site.wait_for_dump(host("canary"))

    def set_second_listener(self, exists):
        ports = [{"name": "http", "port": 80, "targetPort": shop.PORT, "appProtocol": "http"}, {"name": "tcp", "port": 81, "targetPort": 8081}]
        self.cluster.patch("payments", "service/payments", {"spec": {"ports": ports[: 1 + exists]}})
        self.site.wait_for_dump("inbound|8081||", exists)

    def inbound_cluster(self):
        clusters = next(it for it in json.loads(self.site.dump())["configs"] if "dynamic_active_clusters" in it)
        return next(it["cluster"] for it in clusters["dynamic_active_clusters"] if it["cluster"]["name"] == "inbound|8080||")

    def test_latchkey_changes_no_setting_of_the_service(self):
        site = self.site
        self.add_traffic_policy()
        self.cluster.patch("payments", "service/payments", [{"op": "replace", "path": "/spec/ports/0/appProtocol", "value": "http2"}], "json")
        until("the cluster speaks HTTP/2", lambda: "http2_protocol_options" in str(self.inbound_cluster()))
        self.print_again()
        installed = self.inbound_cluster()
        site.switch_off()
        site.shell("kubectl delete -f latchkey-1.yaml")
        site.wait_for_dump("envoy_internal_address", is_there=False)
        self.assertEqual(installed, self.inbound_cluster())
        self.set_second_listener(False)
        site.install()

    def test_a_sidecar_that_cannot_see_the_servers_is_refused(self):
        site = self.site
        limits = resource("Sidecar", "payments", "limits", workloadSelector={"labels": site.labels}, egress=[{"hosts": ["./*", "istio-system/*"]}])
        self.add_for_test(limits)
        self.assertIn("latchkey/*", site.wait_for_error("cluster-missing")["instead"])
        recording.save(site, "hidden-server")
        self.assert_refused("--stage 2", "latchkey/*")
        limits["spec"]["egress"][0]["hosts"].append("latchkey/*")
        self.cluster.apply(limits)
        site.wait_until_guarded()
        site.assert_guards()

    def test_certificates_name_clients_only_if_no_gateway_may_call(self):
        site = self.site
        self.cluster.add_chart("istio-ingress", "istio-ingress", chart("gateway"))
        self.add_for_test(resource("PeerAuthentication", "payments", "strict", mtls={"mode": "STRICT"}))
        site.wait_for_dump("outbound|15021||")
        site.choose(client={"uri_san": True})
        until("the gateway is refused", lambda: "may call this pod" in site.shell("manifests --stage 2", check=False).stderr)
        recording.save(site, "open-to-gateway")
        original = self.cluster.get("payments", "authorizationpolicy/istio-sidecar")["spec"]
        self.addCleanup(self.cluster.apply, resource("AuthorizationPolicy", "payments", site.form, **original))
        rules = [{"from": [{"source": {"principals": ["cluster.local/ns/shop/sa/shop"]}}]}]
        self.cluster.apply(resource("AuthorizationPolicy", "payments", site.form, selector=original["selector"], rules=rules))
        until("the callers are accepted", lambda: site.shell("manifests --stage 2", check=False).returncode == 0)
        recording.save(site, "only-services")
        self.doCleanups()
        site.wait_for_dump("sa/shop", is_there=False)
        site.replace_pod()

    def test_no_change_of_mode_cuts_a_payment(self):
        self.change_modes("direct", "cluster")
        self.cluster.kubectl("delete", "--namespace=payments", "sidecar", "latchkey")
