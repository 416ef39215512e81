"""Leaves keys whose identity or fingerprint is more than the bytes of a header and a body.

`tests/tests/administration/released/fingerprints.rs` sends each key's `retries` in `filling_fingerprints.json`.
Dumps have digests of these requests, so never change a rule or a request there. Add new ones.
"""

import json
from pathlib import Path

from client import send
from releases import Json
from service import VISIT_HEADER, Service

FILE: Json = json.loads(Path(__file__).with_suffix(".json").read_text())
RULES: list[Json] = FILE["rules"]


def leave_keys(port: int, service: Service) -> list[str]:
    """Returns their names. The service answers each request with its key's name."""
    for name, key in FILE["keys"].items():
        request, visit = key["request"], service.expect({"status": 201, "body": name})
        headers = {"host": "api.example", "x-api-key": "globex-demo-key", VISIT_HEADER: visit.id} | request["headers"]
        response = send(port, "POST", request["path"], headers, request["body"].encode())
        has_run_guarded = [run.is_guarded() for run in visit.runs] == [True]
        if response.status != 201 or not has_run_guarded or "idempotency-status" in response.headers:
            raise RuntimeError(f"{name} got {response.status}:\n{response.headers}{response.body!r}")
    return list(FILE["keys"])
