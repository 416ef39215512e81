"""A guarded request takes the route that it would take without Latchkey, with routes by RDS or in the listener, or in a direct call."""

import json
import sys
from collections import defaultdict

import hosts
import table
from rig import STATE, Rig, address, arguments, listener, rule_for, send, typed
from stage import Failure

# For each path: the header that sends a request to the cluster `other`, its value, and what the client adds.
# The filter's call drops or replaces each of these headers.
CHOICES = {
    "internal": ("x-envoy-internal", "true", {}),
    "key": ("idempotency-key", "key", {}),
    "encoding": ("accept-encoding", "br", {"accept-encoding": "br"}),
    "identity": ("accept-encoding", "identity", {"accept-encoding": "gzip"}),
    "deadline": ("grpc-timeout", "9S", {"grpc-timeout": "9S"}),
    "envoys": ("x-envoy-lane", "fast", {"x-envoy-lane": "fast"}),
}
REFUSALS = {
    "closed": {"direct_response": {"status": 403}},
    "moved": {"redirect": {"path_redirect": "/elsewhere", "response_code": "PERMANENT_REDIRECT"}},
}
ADDED = [
    {"header": {"key": "x-frame-options", "value": "deny"}},
    {"header": {"key": "cache-control", "value": "private"}},
    {"header": {"key": "x-version", "value": "7"}, "append_action": "OVERWRITE_IF_EXISTS_OR_ADD"},
]
SCRIPT = """function envoy_on_request(request)
  request:headers():replace('x-user-id', 'alice')
  request:streamInfo():dynamicMetadata():set('login', 'user', { name = 'Zoë, {x}', level = 2.5, paid = true, roles = { 'a', 'b' } })
  LATER
end"""
# What the route `known` tells the service. Only the client's listener has these values.
KNOWN = "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT% " + " ".join(f"%DYNAMIC_METADATA(login:user:{name})%" for name in ("name", "level", "paid", "roles"))
FORGED = {"x-user-id": "forged", "x-latchkey-context": "{,smetadata,{,},}", "x-latchkey-context-address": "127.0.0.9"}
# The user adds this after `--into`. Only the new path has a route.
LATER = "if request:headers():get(':path') == '/v1/old' then request:headers():replace(':path', '/v1/plain') end"


def route_for(path, header=None, value=None, **action):
    conditions = [{"name": header, "string_match": {"exact": value}}] if header else []
    return {"match": {"path": f"/v1/{path}", "headers": conditions}, **action}


def route_table():
    routes = [route_for(path, header, value, route={"cluster": "other"}) for path, (header, value, _) in CHOICES.items()]
    routes += [route_for(path, "idempotency-key", path, **action) for path, action in REFUSALS.items()]
    routes += [route_for(path, route={"cluster": "api"}) for path in [*CHOICES, *REFUSALS, "plain"]]
    known = route_for("known", route={"cluster": "api"}, request_headers_to_add=[{"header": {"key": "x-known", "value": KNOWN}}])
    has_paid = {"filter": "login", "path": [{"key": "user"}, {"key": "paid"}], "value": {"bool_match": True}}
    known["match"]["dynamic_metadata"] = [has_paid]
    routes += [known, {"match": {"prefix": "/v2/"}, "route": {"cluster": "api"}}]
    host = {"name": "api", "domains": ["*"], "routes": routes, "response_headers_to_add": ADDED}
    return {"name": "api", "internal_only_headers": ["x-user-id"], "virtual_hosts": [host]}


def start(rig, form, is_internal, has_latchkey, received):
    login = typed("login", "filters.http.lua.v3.Lua", default_source_code={"inline_string": SCRIPT})
    network = {"address_prefix": "127.0.0.1" if is_internal else "127.0.0.2", "prefix_len": 32}
    edge = listener("edge", rig.port, [], [login], use_remote_address=True, internal_address_config={"cidr_ranges": [network]})
    manager = edge["filter_chains"][0]["filters"][0]["typed_config"]
    manager["route_config"] = route_table()
    if form == "direct":
        plain = [route_for(path, route={"cluster": "api"}) for path in [*REFUSALS, "plain"]]
        plain.append({"match": {"prefix": "/v2/"}, "route": {"cluster": "api"}})
        manager["route_config"] = {"virtual_hosts": [{"name": "api", "domains": ["*"], "routes": plain}]}
        del manager["internal_address_config"]
    if form == "rds":
        resource = {"@type": "type.googleapis.com/envoy.config.route.v3.RouteConfiguration", **manager.pop("route_config")}
        (rig.folder / "routes.json").write_text(json.dumps({"resources": [resource]}))
        manager["rds"] = {"route_config_name": "api", "config_source": {"path_config_source": {"path": "./routes.json"}}}

    clusters = []
    for name in ("api", "other"):
        endpoints = [{"lb_endpoints": [{"endpoint": address(hosts.start(rig, name, received))}]}]
        clusters.append({"name": name, "load_assignment": {"cluster_name": name, "endpoints": endpoints}})
    rig.write("envoy.json", [edge], clusters)

    if has_latchkey:
        rig.start_server()
        # The first rule gives each file an internal listener, whose headers no direct call may have.
        rules = [rule_for("listener", "/v2/"), rule_for("api", "/v1/", execute={"direct": True} if form == "direct" else {})]
        (rig.folder / "rules.json").write_text(json.dumps({"state": STATE, "rules": rules}))
        if (result := rig.into("envoy.json", "--config", "rules.json")).returncode:
            raise Failure(result.stderr.decode())
    file = "guarded-envoy.json" if has_latchkey else "envoy.json"
    edited = json.loads((rig.folder / file).read_text().replace("LATER", LATER))
    if form == "direct":
        # With these routes, `--into` would not have chosen a direct call.
        manager = edited["static_resources"]["listeners"][0]["filter_chains"][0]["filters"][0]["typed_config"]
        manager["route_config"]["virtual_hosts"][0]["routes"][:0] = [route_for(path, **action) for path, action in REFUSALS.items()]
    (rig.folder / file).write_text(json.dumps(edited))
    rig.start_envoy(file, "--disable-hot-restart", "--service-node", "edge", "--service-cluster", "edge")


def play(options, form, is_internal, has_latchkey):
    """For each path: what the client gets, and what the hosts get. With Latchkey, a retry adds nothing."""
    received, facts = defaultdict(list), {}
    with Rig(options) as rig:
        start(rig, form, is_internal, has_latchkey, received)
        for path in [*CHOICES, *REFUSALS, "plain", "known", "old", "missing"]:
            headers = {"x-call": path, "idempotency-key": path, **FORGED}
            headers |= CHOICES[path][2] if path in CHOICES else {}
            responses = [send(rig.port, "POST", f"/v1/{path}", headers, "{}")]
            if has_latchkey and received[path]:
                responses.append(send(rig.port, "POST", f"/v1/{path}", headers, "{}"))

            if has_latchkey and any(it.header("idempotency-key") in ("", path) for _, it in received[path]):
                raise Failure(f"the service has not got the upstream key for {path}")

            names = ["location", *(added["header"]["key"] for added in ADDED)]
            of_client = {(it.start, *(it.header(name).replace(str(rig.port), "PORT") for name in names)) for it in responses}
            if has_latchkey and any(it.header(name) for _, it in received[path] for name in FORGED if "context" in name):
                raise Failure(f"the service has got the context of {path}")
            of_hosts = [(host, *map(it.header, ["x-user-id", "x-envoy-internal", "x-known"])) for host, it in received[path]]
            facts[path] = (of_client, of_hosts)

        # Latchkey guards these under `/v1/`, but they would take the route of `/v2/`.
        for number, dots in enumerate(["../", "..%2F", "%2e%2E/", "..;a/"] if has_latchkey and form != "direct" else []):
            response = send(rig.port, "POST", f"/v2/{dots}v1/plain", {"x-call": dots, "idempotency-key": f"dots-{number}"}, "{}")
            if response.start != "403" or received[dots]:
                raise Failure(f"a path with {dots} gets {response.start}")
    return facts


def main():
    options = arguments(__doc__).parse_args()
    problems = {}
    for form in ("rds", "inline", "direct"):
        for is_internal in (True, False):
            plain, guarded = (play(options, form, is_internal, has_latchkey) for has_latchkey in (False, True))
            for path, expected in plain.items():
                case = f"{path}, {form} routes, {'internal' if is_internal else 'external'} client"
                problems[case] = [] if guarded[path] == expected else [f"{expected} without Latchkey, and {guarded[path]} with it"]
    return table.report(problems)


if __name__ == "__main__":
    sys.exit(main())
