"""`run.py write FOLDER` prints the cases. `run.py verify FOLDER` checks `received.json` there.

Bodies are files in the folder, because some have many megabytes.
"""

import hashlib
import json
import sys
import time
from dataclasses import asdict, replace
from pathlib import Path

import signatures
from signatures import HOST, Request

command, folder = sys.argv[1], Path(sys.argv[2])


def signed(source, request, now):
    headers = request.headers | {"host": HOST}
    request = replace(request, headers=headers, target=f"/events/scripted/{source}")
    if request.signer:
        getattr(signatures, f"sign_{request.signer}")(request, now)
    body = request.body.encode()
    file = folder / hashlib.sha256(body).hexdigest()
    if not file.exists():
        file.write_bytes(body)
    return asdict(request) | {"body": str(file)}


def write():
    from cases import CASES

    now = int(time.time())
    for case in CASES:
        source, event = case["source"], case.pop("event")
        case["attempts"] = [signed(source, event(n), now + s) for n, s in enumerate([0, 1, 61])]
        case["others"] = [signed(source, other(0), now) for other in case.get("others", [])]
    (folder / "public.pem").write_bytes(signatures.public_key())
    print(json.dumps(CASES))


def forgeries(request):
    if request.signer == "pubsub":
        yield replace(request, target="/other")
    else:
        yield replace(request, body=request.body.replace("1200", "9900"))
    if request.signer == "own_key":
        yield replace(request, headers=request.headers | {"idempotency-key": "other"})


def verify():
    key = (folder / "public.pem").read_bytes()
    signers = set()
    for fields in json.loads((folder / "received.json").read_text()):
        if not fields["signer"]:
            continue
        request = Request(**fields | {"body": Path(fields["body"]).read_bytes().decode()})
        is_valid = getattr(signatures, f"verify_{request.signer}")
        assert is_valid(request, key), f"invalid signature: {fields}"
        for forgery in forgeries(request):
            try:
                accepted = is_valid(forgery, key)
            except Exception:  # Each library has its own error.
                accepted = False
            assert not accepted, f"a forgery is valid: {fields}"
        signers.add(f"verify_{request.signer}")
    missing = {name for name in vars(signatures) if name.startswith("verify_")} - signers
    assert not missing, f"no request for {missing}"


{"write": write, "verify": verify}[command]()
