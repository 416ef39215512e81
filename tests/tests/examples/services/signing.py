"""Latchkey's side of a question."""

import base64
import hmac
import json
import time
from datetime import UTC, datetime, timedelta
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener

SECRET_BYTES = b"the secret of these tests"
SECRET = "whsec_" + base64.b64encode(SECRET_BYTES).decode()


def question(key, fence, age=timedelta(), **members):
    first_attempt_at = (datetime.now(UTC) - age).isoformat().replace("+00:00", "Z")
    data = {"key": key, "fence": fence, "attempt": 1, "rule": "payments", "first_attempt_at": first_attempt_at}
    return {"type": "latchkey.question", "data": data | members}


def sign(call):
    """Returns the headers and the body."""
    body, now = json.dumps(call).encode(), str(int(time.time()))
    signature = base64.b64encode(hmac.digest(SECRET_BYTES, f"msg_1.{now}.".encode() + body, "sha256")).decode()
    return {"Webhook-Id": "msg_1", "Webhook-Timestamp": now, "Webhook-Signature": f"v1,{signature}"}, body


def post(url, headers, body):
    """Returns the status and the body."""
    try:
        response = build_opener(ProxyHandler({})).open(Request(url, body, headers))
    except HTTPError as error:
        response = error
    with response:
        return response.status, response.read().decode()
