"""A listener's small buffers stay after `--into`, and large payments still pass in each mode."""

import json
import sys
from collections import defaultdict

import hosts
import table
from rig import STATE, Rig, address, arguments, listener, rule_for, send
from stage import Failure

SMALL, LARGE = 65536, 900_000
MODES = {"internal": {"cluster": "latchkey_execute"}, "attached": {"mode": "attached"}}


def main():
    received, problems = defaultdict(list), {}
    with Rig(arguments(__doc__).parse_args()) as rig:
        rig.start_server()
        routes = [{"match": {"prefix": f"/{name}/"}, "route": {"cluster": "api"}} for name in [*MODES, "other"]]
        edge = listener("edge", rig.port, [{"name": "api", "domains": ["*"], "routes": routes}])
        endpoints = [{"lb_endpoints": [{"endpoint": address(hosts.start(rig, "live", received))}]}]
        cluster = {"name": "api", "load_assignment": {"cluster_name": "api", "endpoints": endpoints}}
        rig.write("envoy.json", [edge | {"per_connection_buffer_limit_bytes": SMALL}], [cluster])
        rules = [rule_for(mode, f"/{mode}/", execute=MODES[mode]) for mode in MODES]
        (rig.folder / "rules.json").write_text(json.dumps({"state": STATE, "rules": rules}))
        if (result := rig.into("envoy.json", "--config", "rules.json")).returncode:
            raise Failure(result.stderr.decode())
        rig.start_envoy("guarded-envoy.json", "--disable-hot-restart")

        for mode in MODES:
            headers = {"x-call": mode, "idempotency-key": mode, "x-bytes": "200000"}
            first, retry = (send(rig.port, "POST", f"/{mode}/pay", headers, b"7" * LARGE) for _ in range(2))
            is_right = first.start == "201" and retry.body == first.body and len(received[mode]) == 1
            problems[mode] = [] if is_right else [f"{first.start}, and then {retry.start} with {retry.headers}"]

        written = json.loads(result.stdout)["static_resources"]["listeners"][0]
        problems["the listener's limit"] = [] if written["per_connection_buffer_limit_bytes"] == SMALL else ["has changed"]
    return table.report(problems)


if __name__ == "__main__":
    sys.exit(main())
