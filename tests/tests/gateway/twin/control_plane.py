"""Envoy's resources change while clients pay. With the parts of docs/envoy-files.md, payments go as in the twin."""

import contextlib
import copy
import http.client
import json
import shlex
import subprocess
import sys
import threading
import uuid
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

import table
from hosts import Server
from policies import HEDGING, ONLY_GET, PER_TRY, RETRIES
from rig import STATE, Rig, address, arguments, http_options, rule_for, send
from snippets import snippet, snippets
from stage import Failure, Handler, run, until

BOOTSTRAP, LISTENERS = map(json.loads, snippets("docs/envoy-files.md", "Print the parts", "json"))
COMMAND = shlex.split(snippet("docs/envoy-files.md", "Print the parts", "console").splitlines()[0])[2:]
TYPES = {
    "lds": "listener.v3.Listener",
    "rds": "route.v3.RouteConfiguration",
    "cds": "cluster.v3.Cluster",
    "eds": "endpoint.v3.ClusterLoadAssignment",
}
PAYMENTS = 6


class Service(Handler):
    def do_GET(self):
        self.respond(200, [], f"{self.server.name} {self.path}".encode())

    def do_POST(self):
        self.read_body()
        self.server.runs[self.headers["x-call"]] += 1
        if self.headers["x-holds"]:
            self.server.may_answer.wait()
        if self.headers["x-outlasts-try"]:
            # Envoy's timer for a try is shorter, so a hedged request comes meanwhile.
            threading.Event().wait(0.5)
        self.respond(int(self.headers["x-status"] or 201), [], f"{self.server.name} {self.path}".encode())


def manager_of(listener):
    return listener["filter_chains"][0]["filters"][0]["typed_config"]


class Site:
    """An Envoy with its control plane. `form` is `ads`, `delta` or `files`."""

    def __init__(self, rig, form, has_latchkey):
        self.rig, self.form, self.has_latchkey = rig, form, has_latchkey
        self.runs, self.may_answer = defaultdict(int), threading.Event()
        self.hosts = {name: self.start_host(name) for name in ("blue-1", "blue-2", "green")}
        self.xds_port, self.control_plane, self.version = rig.reserve_port(), None, 0

        self.listener = copy.deepcopy(LISTENERS["resources"][0]) | address(rig.port)
        self.action = {"cluster": "blue", "timeout": "30s"}
        self.earlier_routes = []
        self.clusters, self.endpoints = {"blue": {}}, {"blue": "blue-1", "green": "green"}
        rules = [rule_for("api", "/v1/")]
        (rig.folder / "rules.json").write_text(json.dumps({"state": STATE, "rules": rules}))

        self.start_control_plane()
        self.publish()
        (rig.folder / "envoy.json").rename(rig.folder / "started.json")
        rig.start_envoy("started.json", "--disable-hot-restart")

    def start_host(self, name):
        server = Server(("127.0.0.1", 0), Service)
        server.name, server.runs, server.may_answer = name, self.runs, self.may_answer
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return server.server_port

    def start_control_plane(self):
        if self.form in ("ads", "delta"):
            self.control_plane = subprocess.Popen([self.rig.options.ads, f"127.0.0.1:{self.xds_port}"], stdin=subprocess.PIPE)
            self.rig.callback(self.stop_control_plane)

    def stop_control_plane(self):
        if self.control_plane:
            self.control_plane.kill()
            self.control_plane.wait()

    def source(self, name):
        return {"ads": {}} if self.control_plane else {"path_config_source": {"path": str(self.rig.folder / f"live.{name}.json")}}

    def bootstrap(self):
        bootstrap = json.loads(json.dumps(BOOTSTRAP).replace("18000", str(self.xds_port))) | {"admin": address(self.rig.admin)}
        if not self.control_plane:
            bootstrap["dynamic_resources"] = {f"{name}_config": self.source(name) for name in ("lds", "cds")}
        elif self.form == "delta":
            bootstrap["dynamic_resources"]["ads_config"]["api_type"] = "DELTA_GRPC"
        return bootstrap

    def guarded(self, listener):
        """The listeners after the guide's command, which starts from the user's own files each time."""
        folder = self.rig.folder
        (folder / "envoy.json").write_text(json.dumps(self.bootstrap(), indent=1))
        (folder / "listeners.json").write_text(json.dumps({"resources": [listener]}, indent=1))
        if self.has_latchkey:
            options = self.rig.options
            flags = ["--filter", options.filter, f"--state=127.0.0.1:{self.rig.server_ports[0]}"]
            result = run([options.latchkey, *COMMAND, *flags], folder)
            if result.returncode:
                raise Failure(result.stderr.decode())
        return json.loads((folder / "listeners.json").read_text())["resources"]

    def resources(self):
        route = {"match": {"prefix": "/v1/"}, "route": self.action}
        routes = {"name": "api", "virtual_hosts": [{"name": "api", "domains": ["*"], "routes": [*self.earlier_routes, route]}]}
        listener = copy.deepcopy(self.listener)
        manager_of(listener)["rds"]["config_source"] = self.source("rds")
        if self.rig.options.inline:
            del manager_of(listener)["rds"]
            manager_of(listener)["route_config"] = routes

        all_of = {"lds": self.guarded(listener), "rds": [routes], "cds": [], "eds": []}
        for name, settings in self.clusters.items():
            discovery = {"type": "EDS", "eds_cluster_config": {"eds_config": self.source(f"eds.{name}")}}
            all_of["cds"].append({"name": name, **discovery, **settings})
            hosts = [{"endpoint": address(self.hosts[self.endpoints[name]])}]
            all_of["eds"].append({"cluster_name": name, "endpoints": [{"lb_endpoints": hosts}]})
        return {name: [{**it, "@type": f"type.googleapis.com/envoy.config.{TYPES[name]}"} for it in all_of[name]] for name in TYPES}

    def deliver(self, resources):
        if self.control_plane:
            everything = [it for of_type in resources.values() for it in of_type]
            self.control_plane.stdin.write(json.dumps({"resources": everything}).encode() + b"\n")
            return self.control_plane.stdin.flush()
        files = {f"eds.{it['cluster_name']}": [it] for it in resources["eds"]} | {name: resources[name] for name in ("cds", "rds", "lds")}
        for name, content in files.items():
            (self.rig.folder / "next").write_text(json.dumps({"resources": content}))
            (self.rig.folder / "next").rename(self.rig.folder / f"live.{name}.json")

    def publish(self):
        self.deliver(self.resources())

    def apply(self, shown="", hidden="\0"):
        """Publishes the resources, and waits until Envoy has the text `shown` and routes as they say."""
        self.publish()
        path = f"{self.action.get('prefix_rewrite', '/v1/')}probe"
        expected = f"{self.endpoints[self.action['cluster']]} {path}".encode()

        def is_applied():
            dump = send(self.rig.admin, "GET", "/config_dump").body.decode()
            is_ready = shown in dump and hidden not in dump and "warming_" not in dump
            with contextlib.suppress(ConnectionError):
                return is_ready and send(self.rig.port, "GET", "/v1/probe").body == expected

        until(f"Envoy has {shown or expected}", is_applied)

    def apply_routes(self, earlier_routes):
        self.version += 1
        self.earlier_routes = earlier_routes
        manager_of(self.listener)["server_name"] = f"routes-{self.version}-"
        self.apply(f"routes-{self.version}-")

    def pay(self, call, **headers):
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        return send(self.rig.port, "POST", "/v1/payouts", {"x-call": call, "idempotency-key": call, **headers})

    def pay_during(self, change):
        """What becomes of payments that run during the change, and of those that follow it."""
        calls = [str(uuid.uuid4()) for _ in range(2 * PAYMENTS)]
        self.may_answer.clear()
        with ThreadPoolExecutor(PAYMENTS) as pool:
            try:
                running = [pool.submit(self.pay, call, x_holds="yes") for call in calls[:PAYMENTS]]
                until("the payments run", lambda: all(self.runs[call] for call in calls[:PAYMENTS]))
                change(self)
                later = [self.pay(call) for call in calls[PAYMENTS:]]
            finally:
                self.may_answer.set()
        responses = [it.result() for it in running] + later

        if self.has_latchkey:
            for call, response in zip(calls, responses, strict=True):
                if self.pay(call).body != response.body:
                    raise Failure(f"the retry of {response} gets no replay")
        return [(it.start, it.body, self.runs[call]) for call, it in zip(calls, responses, strict=True)]

    def most_runs(self):
        """How often the service gets a request that fails, or one that is slow."""
        calls = [str(uuid.uuid4()) for _ in range(2)]
        self.pay(calls[0], x_status="500")
        self.pay(calls[1], x_outlasts_try="yes")
        return max(self.runs[call] for call in calls)

    def findings(self):
        result = run([self.rig.options.latchkey, "check", "--envoy", f"http://127.0.0.1:{self.rig.admin}", "--json"], self.rig.folder)
        return json.loads(result.stdout)["findings"]


def move_endpoint(site):
    site.endpoints["blue"] = "blue-2" if site.endpoints["blue"] == "blue-1" else "blue-1"
    site.apply()


def change_manager(site):
    manager_of(site.listener)["server_name"] = "changed-manager"
    site.apply("changed-manager")


def change_listener(site):
    site.listener["stat_prefix"] = "changed-listener"
    site.apply("changed-listener")


def restart_control_plane(site):
    site.stop_control_plane()
    site.start_control_plane()
    site.apply()


def change_cluster(site):
    site.clusters["blue"] = {"connect_timeout": "7s"}
    site.apply('"7s"')


def replace_blue_by_green(site):
    site.clusters["green"] = {}
    site.apply('"name": "green"')
    site.action["cluster"] = "green"
    site.apply()
    del site.clusters["blue"]
    site.apply(hidden='"name": "blue"')


def add_rewrite(site):
    site.action["prefix_rewrite"] = "/v2/"
    site.apply()


CHANGES = [move_endpoint, move_endpoint, change_manager, change_listener, restart_control_plane, change_cluster]
CHANGES += [replace_blue_by_green, add_rewrite]

# The settings of the route, and those of its cluster.
LATER_POLICIES = {
    "retries of a route": (RETRIES, {}),
    "hedging of a route": (PER_TRY | HEDGING, {}),
    "hedging that excludes a POST from retries": (ONLY_GET | HEDGING, {}),
    "retries of a cluster": ({}, RETRIES),
    "hedging with a cluster's policy": (PER_TRY | HEDGING, ONLY_GET),
}


def most_runs_under(site, of_route, of_cluster):
    site.version += 1
    site.action = {"cluster": "green", "prefix_rewrite": f"/policy-{site.version}/", **of_route}
    site.clusters["green"] = {"alt_stat_name": f"green-{site.version}", **http_options(**of_cluster)}
    site.apply(f"green-{site.version}")
    return site.most_runs()


def problems_of_check(site):
    """The check of the running Envoy is content, until a copy is old or Latchkey's cluster comes by CDS."""
    problems = [f"check has {it}" for it in site.findings() if it["severity"] == "error" or it["id"] == "cluster-from-cds"]
    if site.rig.options.inline:
        problems += problems_of_draining(site)
        site.apply_routes([tenant_route("own")])
        problems += [f"check has {it}" for it in site.findings() if it["severity"] == "error"]

        resources = site.resources()
        manager_of(resources["lds"][0])["route_config"]["virtual_hosts"][0]["routes"][0]["route"]["prefix_rewrite"] = "/v3/"
        site.deliver(resources)
        until("check finds the old copy", lambda: any(it["id"] == "inner-route-differs" for it in site.findings()))
    return problems


def tenant_route(tenant):
    conditions = {"prefix": "/v1/", "headers": [{"name": "x-tenant", "string_match": {"exact": tenant}}]}
    return {"match": conditions, "route": {"cluster": "green", "prefix_rewrite": f"/{tenant}/"}}


def problems_of_draining(site):
    """A connection that outlives its listener gets the route that a new connection would get."""
    site.action = {"cluster": "green"}
    own, other = tenant_route("own"), tenant_route("other")
    steps = [
        ([own], [other, own], "own", (201, b"green /own/payouts")),
        ([own], [other, own], "none", (201, b"green /v1/payouts")),
        ([own], [other], "own", (201, b"green /v1/payouts")),
        ([], [own], "own", (201, b"green /own/payouts")),
    ]
    problems = []
    for old_routes, routes, tenant, expected in steps:
        site.apply_routes(old_routes)
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", site.rig.port)) as connection:
            connection.request("GET", "/v1/probe")
            connection.getresponse().read()
            site.apply_routes(routes)

            call = str(uuid.uuid4())
            connection.request("POST", "/v1/payouts", "", {"x-call": call, "idempotency-key": call, "x-tenant": tenant})
            response = connection.getresponse()
            got = (response.status, response.read() if response.status == 201 else site.runs[call])
        retry = site.pay(call, x_tenant=tenant)
        is_right = got == expected and retry.start == "201" and site.runs[call] == 1
        problems += [] if is_right else [f"{got}, and then {retry} for `{tenant}` under {routes}"]
    site.apply_routes([])
    return problems


def play(options, has_latchkey):
    with Rig(options) as rig:
        rig.start_server()
        site = Site(rig, options.form, has_latchkey)
        site.apply()
        payments = [site.pay_during(change) for change in CHANGES]
        runs = [most_runs_under(site, *policy) for policy in LATER_POLICIES.values()]
        return payments, runs, problems_of_check(site) if has_latchkey else []


def main():
    parser = arguments(__doc__)
    parser.add_argument("--form", choices=["ads", "delta", "files"], required=True)
    parser.add_argument("--inline", action="store_true", help="put the routes into the listener, in place of RDS")
    parser.add_argument("--ads", help="the program in the folder `ads`")
    options = parser.parse_args()
    (plain, plain_runs, _), (guarded, guarded_runs, of_check) = play(options, False), play(options, True)

    problems = {"check": of_check}
    for number, (change, twin, ours) in enumerate(zip(CHANGES, plain, guarded, strict=True), 1):
        is_right = twin == ours and all(status == "201" and runs == 1 for status, _, runs in ours)
        problems[f"{number} {change.__name__}"] = [] if is_right else [f"{twin} without Latchkey, and {ours} with it"]
    for name, twin, ours in zip(LATER_POLICIES, plain_runs, guarded_runs, strict=True):
        problems[name] = [] if twin > 1 and ours == 1 else [f"{twin} runs without Latchkey, and {ours} with it"]
    return table.report(problems)


if __name__ == "__main__":
    sys.exit(main())
