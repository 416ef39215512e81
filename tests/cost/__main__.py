"""Counts the filter's instructions, allocations and calls to Envoy for one request, and compares them with `filter.json`.

Timings vary by more than the changes that matter, and counts do not. The filter talks to a real server with an empty store.
With LATCHKEY_UPDATE=1, it writes the file instead.
"""

import argparse
import json
import os
import sys
from pathlib import Path
from typing import Any

import wasmtime
from host import Host, Pairs
from module import with_counter

KEPT = Path(__file__).with_name("filter.json")
GROWTH_MAX = 0.02
REQUESTS = 64

CONDITION_COST_MAX = 0.15

# Under `match.when`, a body of 1 MiB may cost this many times as much as one of 100 kB.
LARGE_BODY_COST_MAX = 12
PART = b"--b\r\ncontent-disposition: form-data; name="
# For each type, the text before and after a body's bulk. The condition's field comes last.
BODIES = {
    b"application/json": (b'{"scan":"', b'","op":"Save"}'),
    b"application/json-rpc": (b'{"scan":"', b'","op":"Save"}'),
    b"application/x-www-form-urlencoded": (b"scan=", b"&op=Save"),
    b"multipart/form-data; boundary=b": (PART + b"scan; filename=a\r\n\r\n", b"\r\n" + PART + b"op\r\n\r\nSave\r\n--b--"),
}

OUTCOMES = {"succeeded": [{"body:result": "Authorised"}], "declined": [{"body:result": ["Refused", "Cancelled"]}]}
RULES: dict[str, dict[str, Any]] = {
    "plain": {}, "label": {"label": "x-order"}, "once_per": {"once_per": "x-order"},
    "100kB": {}, "1kB": {}, "1kB-condition": {"outcomes": OUTCOMES},
}
# Many short members cost most, and the condition's field comes last.
RECEIPT_OF_1KB = json.dumps({f"member_{number}": "some text 123" for number in range(34)} | {"result": "Authorised"}).encode()
BODY = b'{"amount":1200,"note":"' + b"x" * 75 + b'"}'

# Method, path, and the header that is left out.
UNGUARDED = {
    "page": (b"GET", b"/products/42", b"idempotency-key"),
    "other method": (b"GET", b"/direct/42", b"idempotency-key"),
    "other path": (b"POST", b"/api/v2/customers/42/addresses", b"idempotency-key"),
    "other path with a key": (b"POST", b"/v2/direct", b""),
    "no key": (b"POST", b"/direct", b"idempotency-key"),
}

Counts = dict[str, dict[str, float]]


def configuration(name: str, fields: dict[str, Any]) -> bytes:
    rule: dict[str, Any] = {"paths": ["/direct"], "client": {"header": "x-client-id"}, "lease_ms": 60_000, **fields}
    return json.dumps({"namespace": name, "state": {"timeout_ms": 3_000}, "rules": [rule]}).encode()


def request(number: int, body: bytes = BODY) -> tuple[Pairs, bytes]:
    key = b"key-0b1c2d3e-%08d" % number
    return [
        (b":authority", b"127.0.0.1:10000"), (b":path", b"/direct"), (b":method", b"POST"), (b":scheme", b"http"),
        (b"content-type", b"application/json"), (b"content-length", b"%d" % len(body)), (b"idempotency-key", key),
        (b"x-forwarded-proto", b"http"), (b"x-request-id", b"0b1c2d3e-0000-4000-8000-%012d" % number),
        (b"x-client-id", b"acme"), (b"x-order", key),
    ], body


def measure(host: Host, name: str) -> Counts:
    if name.startswith("1kB"):
        host.receipt = RECEIPT_OF_1KB
    # The first requests open the streams to the server.
    for number in range(4):
        host.send([request(number)], b"executed")
        host.tick()
        host.turn()
    counts = {}
    body = BODY.ljust(100_000) if name == "100kB" else BODY
    for at_once in (1, REQUESTS):
        requests = [request(1_000 * at_once + number, body) for number in range(REQUESTS)]
        for kind, outcome in (("first", b"executed"), ("replay", b"replayed")):
            before = host.counts()
            for start in range(0, REQUESTS, at_once):
                host.send(requests[start:start + at_once], outcome)
            each = {what: (count - before[what]) / REQUESTS for what, count in host.counts().items()}
            counts[f"{name}, {kind}, {at_once} at once"] = {what: round(count, 1) for what, count in each.items()}
    return counts


def measure_unguarded(host: Host) -> Counts:
    counts = {}
    for name, (method, path, dropped) in UNGUARDED.items():
        before = host.counts()
        for number in range(REQUESTS):
            headers = dict(request(number)[0]) | {b":method": method, b":path": path}
            host.pass_on([pair for pair in headers.items() if pair[0] != dropped], BODY)
        counts[f"unguarded, {name}"] = {what: round((count - before[what]) / REQUESTS, 1) for what, count in host.counts().items()}
    return counts


def check_large_bodies(host: Host) -> None:
    for kind, (start, end) in BODIES.items():
        costs = []
        for size in (100_000, 1 << 20):
            before = host.counts()["instructions"]
            host.pass_on([*request(0)[0][:4], (b"content-type", kind)], start.ljust(size - len(end), b"x") + end)
            costs.append(host.counts()["instructions"] - before)
        print(f"{kind.decode()}: {costs[0]} instructions for 100 kB, and {costs[1] / costs[0]:.1f} times that for 1 MiB")
        if costs[1] > LARGE_BODY_COST_MAX * costs[0]:
            sys.exit("the cost of `match.when` grows faster than the body")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("filter", type=Path)
    parser.add_argument("server", help="its address for gateways, as HOST:PORT")
    options = parser.parse_args()
    settings = wasmtime.Config()
    settings.consume_fuel, settings.cranelift_opt_level = True, "none"
    engine = wasmtime.Engine(settings)
    module = wasmtime.Module(engine, with_counter(options.filter.read_bytes()))
    counts: Counts = {}
    for name, fields in RULES.items():
        counts |= measure(Host(engine, module, configuration(name, fields), options.server), name)
    counts |= measure_unguarded(Host(engine, module, configuration("open", {"key": {"required": False}}), options.server))
    lines = "{\n" + ",\n".join(f"  {json.dumps(case)}: {json.dumps(it)}" for case, it in counts.items()) + "\n}\n"
    print(lines)
    when = configuration("when", {"match": {"when": {"body:op": "Pay"}}})
    check_large_bodies(Host(engine, module, when, options.server))
    for case in [case for case in counts if "-condition" in case]:
        cost = counts[case]["instructions"] / counts[case.replace("-condition", "")]["instructions"] - 1
        if cost > CONDITION_COST_MAX:
            sys.exit(f"{case}: the condition costs {cost:.1%} more instructions")
    if os.environ.get("LATCHKEY_UPDATE"):
        KEPT.write_text(lines)
    kept: Counts = json.loads(KEPT.read_text())
    grown = [
        f"{case}: {count} {what}, and not {kept[case][what]}"
        for case, it in counts.items() for what, count in it.items() if count > kept[case][what] * (1 + GROWTH_MAX)
    ]
    if grown:
        sys.exit("\n".join([*grown, "If a change is worth this cost, run the test with LATCHKEY_UPDATE=1."]))


if __name__ == "__main__":
    main()
