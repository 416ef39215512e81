"""A host refuses an HTTP/2 stream after its request has run. In each mode, the request and its retry run once."""

import json
import sys
from collections import defaultdict

import hosts
import table
from rig import STATE, Rig, address, arguments, http_options, listener, rule_for, send
from stage import Failure

MODES = {"default": {}, "direct": {"execute": {"direct": True}}, "attached": {"execute": {"mode": "attached"}}}


def main():
    received, problems = defaultdict(list), {}
    with Rig(arguments(__doc__).parse_args()) as rig:
        rig.start_server()
        routes = [{"match": {"prefix": "/"}, "route": {"cluster": "api"}}]
        endpoints = [{"lb_endpoints": [{"endpoint": address(hosts.start(rig, "refusing", received))}]}]
        cluster = {"name": "api", "load_assignment": {"cluster_name": "api", "endpoints": endpoints}}
        cluster |= http_options(explicit_http_config={"http2_protocol_options": {}})
        rig.write("envoy.json", [listener("edge", rig.port, [{"name": "api", "domains": ["*"], "routes": routes}])], [cluster])
        rules = [rule_for(mode, f"/{mode}/", **fields) for mode, fields in MODES.items()]
        (rig.folder / "rules.json").write_text(json.dumps({"state": STATE, "rules": rules}))
        if (result := rig.into("envoy.json", "--config", "rules.json")).returncode:
            raise Failure(result.stderr.decode())
        rig.start_envoy("guarded-envoy.json", "--disable-hot-restart")

        for mode in MODES:
            statuses = [send(rig.port, "POST", f"/{mode}/pay", {"idempotency-key": mode}, mode).start for _ in range(2)]
            is_right = statuses == ["502", "409"] and len(received[mode]) == 1
            problems[mode] = [] if is_right else [f"{statuses} after {len(received[mode])} runs"]
    return table.report(problems)


if __name__ == "__main__":
    sys.exit(main())
