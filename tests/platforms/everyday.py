"""What has to hold in all four forms. A subclass has the platform's own resources for each change."""

import contextlib
import itertools
import signal

import recording
from rig import shop, until

# These differ from one request to the next, or are Latchkey's own.
VARYING = ("x-request-id", "x-envoy-", "idempotency-", "content-length")

MODES = {"attached": {"mode": "attached"}, "direct": {"direct": True}, "cluster": {"cluster": "latchkey_execute"}}


def lasting(headers):
    return {name.lower(): value for name, value in headers.items() if not name.lower().startswith(VARYING)}


class Everyday:
    """The tests run in the order of their names, and each leaves Latchkey installed."""

    site = None
    maxDiff = None

    def setUp(self):
        self.client = self.enterContext(contextlib.closing(shop.Client(self.site)))
        self.site.choose()
        if "manual" not in self._testMethodName:
            self.site.install()

    @contextlib.contextmanager
    def change(self, name, retries=True, hangs_up=True):
        with self.subTest(name), shop.traffic(self.site, retries), shop.held_payments(self.site, hangs_up):
            yield

    def received_headers(self):
        order = shop.new_order()
        self.assertEqual(self.client.pay(order).status, 201)
        self.client.close()
        return self.site.service.charges[order][0]

    def print_again(self):
        self.site.apply_stage(1)
        until("stage 1 has arrived", lambda: self.site.shell("manifests --stage 2", check=False).returncode == 0)
        self.site.apply_stage(2)

    def prepare_pods(self, mode):
        """Replaces the pods, if stage 1 changes them for this mode."""

    def change_modes(self, *modes):
        """Follows the manual from each mode to the next."""
        site = self.site
        for earlier, mode in itertools.pairwise(["cluster", *modes]):
            def is_in_use(mode=mode):
                return {rule["execute"] for route in site.check()["routes"] for rule in route["rules"]} == {mode}

            site.choose(execute=MODES[mode])
            self.prepare_pods(mode)
            # In attached mode, a client that hangs up leaves a stuck key by design.
            with self.change(mode, hangs_up=earlier != "attached"):
                self.print_again()
                until(f"the rule executes {mode}", is_in_use)
            with self.change(f"stage 1 after {mode}", hangs_up=mode != "attached"):
                site.apply_stage(1)
                site.assert_guards()
            self.assertEqual("cluster-update-cuts" in site.findings("warning"), mode == "direct")
            site.replace_pod()
            # This drops what only the earlier mode needed.
            self.print_again()
            site.wait_for_dump("not_internal", is_there=mode == "direct")
            site.wait_for_dump("envoy_internal_address", is_there=mode == "cluster")
            if mode == "direct":
                site.replace_pod()
                recording.save(site, "direct")
        for headers in (it for all_charges in site.service.charges.values() for it in all_charges):
            self.assertFalse({"latchkey-context", "x-envoy-internal"} & {it.lower() for it in headers})

    def says_guarded(self):
        return any(it["coverage"] in ("guarded", "partly_guarded") for it in self.site.check()["routes"])

    def assert_refused(self, flags, words):
        refused = self.site.shell(f"manifests {flags}", check=False)
        self.assertEqual(refused.stdout, "")
        self.assertIn(words, refused.stderr)

    def test_0_a_user_of_the_manual_gets_guarded_payments(self):
        site = self.site
        usual = lasting(self.received_headers())
        recording.save(site, "before", "--stage 1")
        self.assert_refused("--stage 2", "Finish stage 1")
        with shop.traffic(site, retries=False):
            site.prepare()
        self.assertEqual(lasting(self.received_headers()), usual)
        recording.save(site, "prepared", "--stage 2")
        site.switch_on()
        guarded = site.assert_guards()
        self.assertEqual(lasting(guarded), usual)
        self.assertNotIn("x-envoy-internal", guarded)
        self.assertTrue(self.says_guarded())
        for stage in [1, 2]:
            self.assertEqual(site.shell(f"manifests --stage {stage}").stdout, (site.folder / f"latchkey-{stage}.yaml").read_text())
        recording.save(site, "installed")

    def test_everyday_changes_cut_no_payment_and_let_no_retry_pass(self):
        site = self.site
        with self.change("add a backend"):
            self.add_backend()
        with self.change("add a traffic policy"):
            self.add_traffic_policy()
        with self.change("add a listener"):
            self.set_second_listener(True)
        with self.change("remove that listener"):
            self.set_second_listener(False)
        with self.change("change a rule"):
            site.choose(ttl_s=86401)
            self.print_again()
            site.wait_for_dump("86401")
        with self.change("change the image"):
            loaded = sum(site.stats("v8.created").values())
            site.choose("2", ttl_s=86402)
            self.print_again()
            until("Envoy runs the new image", lambda: sum(site.stats("v8.created").values()) > loaded)
            site.wait_for_dump("86402")
        with self.change("restart the control plane"):
            site.restart_control_plane()
        with self.subTest("start a new Envoy"), shop.traffic(site):
            site.replace_pod()
        site.wait_until_guarded()
        site.assert_guards()

    def test_envoy_accepts_a_changed_rule(self):
        site = self.site
        for fields in {"key": {"required": False}, "on_conflict": {"wait": {"timeout_ms": 35000}}}, {}:
            site.choose(**fields)
            self.print_again()
            site.wait_for_dump("35000", is_there=bool(fields))
            site.wait_until_guarded()
            site.assert_guards()

    def test_check_fails_while_envoy_rejects_new_rules(self):
        site = self.site
        applied = (site.folder / "latchkey-2.yaml").read_text()
        site.cluster.apply(applied.replace('"rules":', '"secrets": [{"id": "2", "env": "UNSET"}], "rules":'))
        try:
            self.assertIn("keeps the old rules", site.wait_for_error("filter-not-loaded")["what"])
            self.assertFalse(self.says_guarded())
        finally:
            site.cluster.apply(applied)
        site.wait_until_guarded()
        site.assert_guards()

    def test_removal_cuts_no_running_payment(self):
        site = self.site
        with self.change("delete stage 2", retries=False):
            site.switch_off()
        self.assertEqual(self.client.pay(shop.new_order()).status, 201)
        self.client.close()
        site.shell("kubectl apply -f latchkey-2.yaml")
        site.is_installed = True
        site.wait_until_guarded()

    def test_without_a_server_check_does_not_say_guarded(self):
        site = self.site
        server = next(it for it in site.cluster.pods if it.namespace == "latchkey").processes["latchkey"]
        server.send_signal(signal.SIGSTOP)
        try:
            site.wait_for_error("state-unreachable")
            self.assertFalse(self.says_guarded())
        finally:
            server.send_signal(signal.SIGCONT)
        site.wait_until_guarded()
