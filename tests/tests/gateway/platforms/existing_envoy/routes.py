"""Compares how `latchkey check` reads generated routes with how Envoy reads them.

In Envoy, each route answers with its own name. In the file for `check`, each route has a mirror, so
`route-mirrors` names the routes that `check` expects payments on. Each listener has its own routes and rule.

* No route that Envoy chooses for a payment is missed, and no route that Envoy chooses is called shadowed.
* With plain routes, which leave nothing open, `check` expects no payments on a route that only gets other requests.
"""

import argparse
import http.client
import itertools
import json
import random
import re
import socket
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from stage import Failure, run, running, until

TYPES = "type.googleapis.com/envoy.extensions"
STARTS = ["/", "/a", "/a/", "/a/pay", "/a/pay/", "/a/pay/x", "/a/payx", "/b"]
CAPITALS = ["/A/", "/A/Pay"]
PATHS = [*STARTS, "/a/pay/q", "/a/pay/xq", "/a/pay/x/q", "/a/payq", "/a/payxq", "/a/payx/q", "/a/pay/^", "/c"]
METHODS = ["POST", "PATCH", "GET", "OPTIONS"]
HOSTS = ["api.shop.test", "api.shop.test:8443", "api.shop.test:9"]
DOMAINS = ["*", "api.shop.test", "API.shop.test:8443", "api.shop.test:*", "*.shop.test", "*.TEST", "api.shop.t*",
           "*api.shop.test", "api.shop.test*", "*:8443", "web.shop.test"]

# The query and the headers of requests. Each condition below holds for some of them, or for none.
EXTRAS = [("", ""), ("?beta=1", "x-plan: gold\r\ncookie: a=1\r\n"), ("", "content-type: application/grpc\r\n")]
CONDITIONS = [
    {"grpc": {}},
    {"tls_context": {"presented": True}},
    {"filter_state": [{"key": "a", "string_match": {"exact": "b"}}]},
    {"dynamic_metadata": [{"filter": "a", "path": [{"key": "b"}], "value": {"bool_match": True}}]},
    {"runtime_fraction": {"default_value": {"numerator": 0}}},
    {"query_parameters": [{"name": "beta", "present_match": True}]},
    {"headers": [{"name": "x-plan"}]},
    {"headers": [{"name": "x-plan", "present_match": False}]},
]


@dataclass
class Table:
    """A listener's virtual hosts, and its rule."""

    name: str
    hosts: list
    rule: dict
    is_plain: bool

    def requests(self):
        has_capitals = any(start in json.dumps(self.hosts) for start in CAPITALS)
        paths = PATHS + (["/A/pay", "/A/Pay", "/A/Pay/q"] if has_capitals else [])
        hosts = HOSTS if len(self.hosts) > 1 else HOSTS[:1]
        return list(itertools.product(METHODS, hosts, paths, EXTRAS[:1] if self.is_plain else EXTRAS))

    def guards(self, method, path, host):
        """Whether this is a payment in a usual spelling: the rule's, or one that a route of its host has."""
        match, written = self.rule["match"], json.dumps(host)
        is_usual = path.islower() or any(path.startswith(it) and f'"{it}"' in written for it in CAPITALS)
        is_exact = path.lower() == match.get("path_exact")
        return method in match["methods"] and is_usual and (is_exact or path.lower().startswith(match.get("path_prefix", "?")))


def method_test(dice):
    method = dice.choice(METHODS)
    test = dice.choice([
        {"string_match": {"exact": method}},
        {"string_match": {"exact": method.lower(), "ignore_case": dice.random() < 0.7}},
        {"string_match": {dice.choice(["prefix", "suffix", "contains"]): dice.choice(["P", "T", "O"])}},
        {"string_match": {"safe_regex": {"regex": dice.choice(["POST|GET", "P.*", "POS"])}}},
        {"exact_match": method},
    ])
    return {"name": dice.choice([":method", ":METHOD"]), "invert_match": dice.random() < 0.3, **test}


def generate_match(dice, is_plain):
    start = dice.choice(STARTS if is_plain else STARTS + CAPITALS)
    template = {"@type": f"{TYPES}.path.match.uri_template.v3.UriTemplateMatchConfig",
                "path_template": dice.choice(["/a/*", "/a/pay/{id}", "/a/**", "/A/**", "/{all=**}"])}
    forms = [{"prefix": start}, {"prefix": start}, {"path": start}, {"path_separated_prefix": start.rstrip("/") or "/a"}]
    if not is_plain:
        forms += [
            {"safe_regex": {"regex": dice.choice(["/a/.*", "/a/pay", "pay", "/[ab]/pay(/x)?"])}},
            {"path_match_policy": {"name": "template", "typed_config": template}},
            dice.choice([{"connect_matcher": {}}, {"prefix": ""}]),
        ]
    match = dice.choice(forms)
    if dice.random() < 0.3:
        match["case_sensitive"] = False
    if not is_plain and dice.random() < 0.4:
        match |= dice.choice(CONDITIONS)
    if not is_plain and dice.random() < 0.4:
        match["headers"] = match.get("headers", []) + [method_test(dice) for _ in range(dice.randint(1, 2))]
    return match


def generate(dice, number):
    name, is_plain = f"t{number}", number % 3 == 0
    match = {dice.choice(["path_prefix", "path_exact"]): "/a/pay", "methods": METHODS[:dice.randint(1, 2)]}
    domains = ["*"]
    if number % 4 == 0:
        domains, match["hosts"] = dice.sample(DOMAINS, 4), HOSTS[:1]
    hosts = [{"name": f"h{at}", "domains": [domain], "routes": [
        {"name": f"{name}-{at}-{position}", "match": generate_match(dice, is_plain)} for position in range(6)
    ]} for at, domain in enumerate(domains)]
    return Table(name, hosts, {"match": match, "client": {"fixed": "a"}, "execute": {"mode": "attached"}}, is_plain)


def listener(table, action, filters):
    hosts = [{**host, "routes": [route | action(route) for route in host["routes"]]} for host in table.hosts]
    router = {"name": "router", "typed_config": {"@type": f"{TYPES}.filters.http.router.v3.Router"}}
    manager = {
        "@type": f"{TYPES}.filters.network.http_connection_manager.v3.HttpConnectionManager",
        "stat_prefix": "all", "route_config": {"virtual_hosts": hosts}, "http_filters": [*filters, router],
    }
    return {
        "name": table.name, "address": {"socket_address": {"address": "127.0.0.1", "port_value": 0}},
        "filter_chains": [{"filters": [{"name": "http", "typed_config": manager}]}],
    }


def exchange(port, texts):
    """Sends these requests on one connection, and returns the route and the body of each response."""
    responses = []
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection:
        for text in texts:
            connection.sendall(text.encode())
            response = http.client.HTTPResponse(connection)
            response.begin()
            responses.append((response.getheader("x-route"), response.read().decode()))
    return responses


def ask_envoy(envoy, folder, tables):
    """Returns each table's requests, with the name of the route that took each."""
    def answer(route):
        header = {"header": {"key": "x-route", "value": route["name"]}}
        return {"direct_response": {"status": 200}, "response_headers_to_add": [header]}

    admin = {"address": {"socket_address": {"address": "127.0.0.1", "port_value": 0}}}
    config = {"admin": admin, "static_resources": {"listeners": [listener(it, answer, []) for it in tables]}}
    (folder / "envoy.json").write_text(json.dumps(config))
    flags = ["--concurrency", "1", "--use-dynamic-base-id", "--log-level", "error", "--admin-address-path", "admin"]
    with running([envoy, "-c", "envoy.json", *flags], folder, "envoy.log") as process:
        def admin_port():
            if process.poll() is not None:
                raise Failure((folder / "envoy.log").read_text())
            return (folder / "admin").exists() and (folder / "admin").read_text().partition(":")[2]

        def get(path):
            return exchange(int(until("Envoy starts", admin_port)), [f"GET {path} HTTP/1.1\r\nhost: a\r\n\r\n"])[0][1]

        until("Envoy is ready", lambda: get("/ready").startswith("LIVE"))
        ports = dict(re.findall(r"(t\d+)::127\.0\.0\.1:(\d+)", get("/listeners")))
        taken = {}
        for table in tables:
            requests = table.requests()
            texts = [f"{method} {path}{query} HTTP/1.1\r\nhost: {host}\r\ncontent-length: 0\r\n{headers}\r\n"
                     for method, host, path, (query, headers) in requests]
            names = [name for name, _ in exchange(int(ports[table.name]), texts)]
            taken[table.name] = [(request, name) for request, name in zip(requests, names, strict=True) if name]
        return taken


def ask_check(latchkey, folder, tables):
    """Returns the routes on which `check` expects payments, and the coverage of each route."""
    def with_latchkey(table):
        rules = {"@type": "type.googleapis.com/google.protobuf.StringValue", "value": json.dumps({"rules": [table.rule]})}
        wasm = {"@type": f"{TYPES}.filters.http.wasm.v3.Wasm", "config": {"configuration": rules}}
        mirrored = {"route": {"cluster": "a", "request_mirror_policies": [{"cluster": "a"}]}}
        return listener(table, lambda _: mirrored, [{"name": "latchkey", "typed_config": wasm}])

    (folder / "check.json").write_text(json.dumps({"static_resources": {"listeners": list(map(with_latchkey, tables))}}))
    result = run([latchkey, "check", "--json", "--envoy", "check.json"], folder)
    if result.returncode > 1:
        raise Failure(result.stderr.decode())
    report = json.loads(result.stdout)
    names = {route["path"]: route["name"] for route in report["routes"]}
    mirrors = [it["path"].partition(".route.")[0] for it in report["findings"] if it["id"] == "route-mirrors"]
    return {names[path] for path in mirrors}, {route["name"]: route["coverage"] for route in report["routes"]}


def compare(table, taken, expected, coverage):
    """Yields what is wrong."""
    hosts = {route["name"]: host for host in table.hosts for route in host["routes"]}
    payments = [(request, name) for request, name in taken if table.guards(request[0], request[2], hosts[name])]
    paid = {name: request for request, name in payments}
    for name in sorted(paid.keys() - expected):
        yield f"Envoy gives the payment {paid[name]} to {name}, which check misses"
    # The list of routes leaves out the payments that differ only in case.
    for name in sorted({name for request, name in payments if request[2].islower() and coverage[name] == "unguarded"}):
        yield f"Envoy gives the payment {paid[name]} to {name}, which check calls unguarded"
    for name, request in {name: request for request, name in taken}.items():
        if coverage[name] == "shadowed":
            yield f"Envoy gives {request} to {name}, which check calls shadowed"
    if table.is_plain:
        reached = {name for _, name in taken}
        for name in sorted(reached & expected - paid.keys()):
            yield f"check expects payments on {name}, and Envoy gives it only other requests"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--envoy", default="envoy")
    parser.add_argument("--latchkey", default="latchkey")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--listeners", type=int, default=60)
    options = parser.parse_args()
    dice = random.Random(options.seed)
    tables = [generate(dice, number) for number in range(options.listeners)]
    with tempfile.TemporaryDirectory() as name:
        taken = ask_envoy(options.envoy, Path(name), tables)
        expected, coverage = ask_check(options.latchkey, Path(name), tables)
    wrong = 0
    for table in tables:
        if problems := list(compare(table, taken[table.name], expected, coverage)):
            print(*problems, json.dumps(table.rule), json.dumps(table.hosts), sep="\n  ")
            wrong += 1
    requests = sum(map(len, taken.values()))
    print(f"Seed {options.seed}: {wrong} of {len(tables)} listeners are wrong. {requests} requests found a route")
    sys.exit(1 if wrong or not expected or "shadowed" not in coverage.values() else 0)


if __name__ == "__main__":
    main()
