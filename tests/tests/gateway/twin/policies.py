"""Each of these policies makes Envoy run a request several times. After `--into`, none does, in any mode."""

import itertools
import json
import re
import sys
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

import hosts
import table
from rig import (
    OPTIONS,
    STATE,
    Rig,
    address,
    arguments,
    http_options,
    listener,
    rule_for,
    send,
)
from stage import Failure, run, until

RETRIES = {"retry_policy": {"retry_on": "5xx", "num_retries": 5}}
PER_TRY = {"retry_policy": {"retry_on": "connect-failure", "num_retries": 5, "per_try_timeout": "0.1s"}}
HEDGING = {"hedge_policy": {"hedge_on_per_try_timeout": True}}
# For a POST, Envoy then ignores `x-envoy-max-retries`, and still hedges.
IS_GET = {"name": ":method", "string_match": {"exact": "GET"}}
ONLY_GET = {"retry_policy": PER_TRY["retry_policy"] | {"retriable_request_headers": [IS_GET]}}
ASKS = {"x-envoy-retry-on": "5xx", "x-envoy-max-retries": "5"}
HEDGES = {"x-envoy-hedge-on-per-try-timeout": "true", "x-envoy-upstream-rq-per-try-timeout-ms": "100"}

POLICIES = {
    "route": {"route": RETRIES},
    "host": {"host": RETRIES},
    "cluster": {"cluster": RETRIES},
    "client": {"client": ASKS},
    "route-hedges": {"route": PER_TRY | HEDGING},
    "host-hedges": {"host": PER_TRY | HEDGING},
    "cluster-hedges": {"route": PER_TRY | HEDGING, "cluster": PER_TRY},
    "client-hedges": {"client": ASKS | HEDGES},
    "route-excludes": {"route": ONLY_GET | HEDGING},
    "cluster-excludes": {"route": PER_TRY | HEDGING, "cluster": ONLY_GET},
    "later-cluster-excludes": {"route": PER_TRY | HEDGING, "cluster": ONLY_GET, "is_added_later": True},
    "client-excludes": {"route": ONLY_GET, "client": HEDGES},
}
FAULTS = [{"x-status": "500"}, {"x-crash": "yes"}, {"x-seconds": "1.5"}]
MODES = {"direct": {"direct": True}, "internal": {"cluster": "latchkey_execute"}, "attached": {"mode": "attached"}}


def comes_after_into(mode, policy):
    return mode == "direct" or "is_added_later" in policy


def write_files(rig, cases, received):
    live, gone = (hosts.start(rig, name, received) for name in ("live", "gone"))
    virtual_hosts, clusters = [], []
    for name, (mode, policy) in cases.items():
        action = {"cluster": name, **policy.get("route", {})}
        route = {"match": {"prefix": f"/{mode}/"}, "route": action}
        virtual_hosts.append({"name": name, "domains": [name], "routes": [route], **policy.get("host", {})})
        # The gone host makes the filter repeat its calls. But Envoy stops hedging at a failure that it may not retry.
        ports = [live] if "excludes" in name else [live, gone]
        endpoints = [{"lb_endpoints": [{"endpoint": address(port)} for port in ports]}]
        cluster = {"name": name, "load_assignment": {"cluster_name": name, "endpoints": endpoints}}
        cluster["circuit_breakers"] = {"thresholds": [{"max_retries": 100}]}
        if mode == "internal":
            action["timeout"] = "1.2s"
        clusters.append(cluster | http_options(**({} if comes_after_into(mode, policy) else policy.get("cluster", {}))))
    rig.write("envoy.json", [listener("edge", rig.port, virtual_hosts, use_remote_address=True)], clusters)
    rules = [rule_for(mode, f"/{mode}/", execute=MODES[mode]) for mode in MODES]
    (rig.folder / "rules.json").write_text(json.dumps({"state": STATE, "rules": rules}))
    result = rig.into("envoy.json", "--config", "rules.json")
    if result.returncode or rb'\"direct\": true' not in result.stdout:
        raise Failure(result.stderr.decode())
    # Envoy obeys only the headers of internal clients. These, and a cluster's policy, rule out direct mode, so they come last.
    for file in (rig.folder / "envoy.json", rig.folder / "guarded-envoy.json"):
        content = json.loads(file.read_text())
        manager = content["static_resources"]["listeners"][0]["filter_chains"][0]["filters"][0]["typed_config"]
        manager["internal_address_config"] = {"cidr_ranges": [{"address_prefix": "127.0.0.0", "prefix_len": 8}]}
        for cluster in content["static_resources"]["clusters"]:
            mode, policy = cases.get(cluster["name"], (None, {}))
            if comes_after_into(mode, policy):
                cluster["typed_extension_protocol_options"][OPTIONS] |= policy.get("cluster", {})
        file.write_text(json.dumps(content))


def runs(rig, name, mode, policy, received):
    """How often the service gets a request with each fault."""
    counts = []
    for fault in FAULTS:
        call = f"{name}-{len(counts)}"
        headers = {"host": name, "x-call": call, "idempotency-key": call, **fault, **policy.get("client", {})}

        def reaches_service(call=call, headers=headers):
            send(rig.port, "POST", f"/{mode}/pay", headers)
            return received[call]

        until(f"{call} reaches the service", reaches_service)
        counts.append(len(received[call]))
    return counts


def main():
    options = arguments(__doc__).parse_args()
    received, sides = defaultdict(list), []
    with Rig(options) as rig:
        version = re.search(rb"/1\.(\d+)\.", run([options.envoy, "--version"], rig.folder).stdout)
        cases = {
            f"{mode}-{name}": (mode, POLICIES[name]) for mode, name in itertools.product(MODES, POLICIES)
            # Clusters have policies since Envoy 1.37.
            if int(version[1]) >= 37 or "cluster" not in POLICIES[name]
        }
        rig.start_server()
        write_files(rig, cases, received)
        for file in ("envoy.json", "guarded-envoy.json"):
            envoy = rig.start_envoy(file, "--disable-hot-restart")
            received.clear()
            with ThreadPoolExecutor(12) as pool:
                sides.append(list(pool.map(lambda name: runs(rig, name, *cases[name], received), cases)))
            envoy.terminate()
            envoy.wait()
    problems = {}
    for name, plain, guarded in zip(cases, *sides, strict=True):
        is_right = max(plain) > 1 and max(guarded) == 1
        problems[name] = [] if is_right else [f"{plain} runs without Latchkey, and {guarded} with it"]
    return table.report(problems)


if __name__ == "__main__":
    sys.exit(main())
