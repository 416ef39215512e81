"""With a rule's own timeout, a slow success ejects no host, and a frozen host is still ejected."""

import json
from collections import defaultdict
from uuid import uuid4

import hosts
from rig import STATE, Rig, address, arguments, listener, rule_for, send
from stage import until

# For each cluster: its host, its route's action, and its rule's `execute`.
CASES = {
    "whole": ("live", {"timeout": "0.2s"}, {"timeout_ms": 100_000}),
    "try": ("live", {"retry_policy": {"per_try_timeout": "0.2s"}}, {"timeout_ms": 100_000}),
    "frozen": ("frozen", {"timeout": "0.2s"}, {"timeout_ms": 2000}),
    "deaf": ("frozen", {"timeout": "0.2s"}, {"timeout_ms": 3000, "listen_ms": 0}),
}


def write_files(rig):
    routes, clusters, rules = [], [], []
    for name, (host, action, execute) in CASES.items():
        endpoint = address(hosts.start(rig, host, defaultdict(list)))
        routes.append({"match": {"prefix": f"/{name}/"}, "route": {"cluster": name, **action}})
        rules.append(rule_for(name, f"/{name}/", execute=execute))
        clusters.append({
            "name": name,
            "load_assignment": {"cluster_name": name, "endpoints": [{"lb_endpoints": [{"endpoint": endpoint}]}]},
            "outlier_detection": {"consecutive_5xx": 1, "max_ejection_percent": 100},
        })

    virtual_host = {"name": "api", "domains": ["*"], "routes": routes}
    rig.write("envoy.json", [listener("edge", rig.port, [virtual_host])], clusters)
    (rig.folder / "rules.json").write_text(json.dumps({"state": STATE, "rules": rules}))
    result = rig.into("envoy.json", "--config", "rules.json")
    assert result.returncode == 0, result.stderr.decode()


def pay(rig, name):
    headers = {"idempotency-key": str(uuid4()), "x-seconds": "1"}
    return send(rig.port, "POST", f"/{name}/pay", headers).start


def is_ejected(rig, name):
    return f"cluster.{name}.outlier_detection.ejections_enforced_total" in rig.statistics()


def main():
    with Rig(arguments(__doc__).parse_args()) as rig:
        rig.start_server()
        write_files(rig)
        rig.start_envoy("guarded-envoy.json", "--disable-hot-restart")

        for name in ("whole", "try"):
            until(f"{name} succeeds", lambda name=name: pay(rig, name) == "201")
        for name in ("frozen", "deaf"):
            until(f"{name} is ejected", lambda name=name: pay(rig, name) and is_ejected(rig, name))

        # Envoy ejects hosts in the order of their failures, so these would be gone by now.
        for name in ("whole", "try"):
            assert not is_ejected(rig, name), f"a success has ejected the host of {name}"


if __name__ == "__main__":
    main()
