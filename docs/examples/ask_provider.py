"""Answers Latchkey's questions for a service that you cannot change, by looking the order up at Stripe.

    LATCHKEY_WEBHOOK_SECRET=whsec_... STRIPE_KEY=rk_... gunicorn --bind 127.0.0.1:8082 ask_provider:application

It needs inbox.py, and is safe only if all of this is true for your service:

* A request creates at most one PaymentIntent, and has no other effect.
* Its metadata has `order_id`, which is the key's label, and `request_id`, which is the request's x-request-id.

Of Stripe's statuses, only `succeeded` and `canceled` are final. After a decline, a payment can still succeed:
https://docs.stripe.com/payments/paymentintents/lifecycle and https://docs.stripe.com/api/payment_intents/cancel
"""

import json
import os
from datetime import datetime
from http import HTTPStatus
from typing import Any
from urllib.parse import urlencode
from urllib.request import Request, urlopen
from wsgiref.types import StartResponse, WSGIEnvironment

from inbox import InvalidQuestion, read_question

SECRET, STRIPE_KEY = os.environ["LATCHKEY_WEBHOOK_SECRET"], os.environ["STRIPE_KEY"]
STRIPE_URL = os.environ.get("STRIPE_URL", "https://api.stripe.com")


def decide(question: dict[str, Any]) -> dict[str, str]:
    if not question["label"] or not question["request_id"]:
        return {"answer": "still_working", "detail": "The key has no label or no request id to look up."}
    query = urlencode({"query": f'metadata["order_id"]:{json.dumps(question["label"], ensure_ascii=False)}', "limit": 100})
    search = Request(f"{STRIPE_URL}/v1/payment_intents/search?{query}", headers={"Authorization": f"Bearer {STRIPE_KEY}"})
    with urlopen(search, timeout=3) as response:
        page = json.load(response)
    # Older payments of this order belong to other keys.
    since = int(datetime.fromisoformat(question["first_attempt_at"]).timestamp())
    payments = [it for it in page["data"] if it["metadata"]["order_id"] == question["label"] and it["created"] >= since]
    statuses = [it["status"] for it in payments]
    this_attempt = [it["status"] for it in payments if it["metadata"].get("request_id") == question["request_id"]]
    if "succeeded" in this_attempt:
        return {"answer": "done"}
    # Each attempt needs its own canceled payment. A missing payment proves nothing, however long you wait:
    # the service may still create it, and the search lags behind (https://docs.stripe.com/search, "Data freshness").
    if this_attempt and statuses == ["canceled"] * question["attempt"] and not page["has_more"]:
        return {"answer": "not_done"}
    return {"answer": "still_working", "detail": f"Payments at Stripe: {', '.join(statuses) or 'none found'}."}


def application(environ: WSGIEnvironment, start_response: StartResponse) -> list[bytes]:
    """If Stripe fails, the exception becomes a 500, which decides nothing."""
    headers = {name[5:].replace("_", "-"): value for name, value in environ.items() if name.startswith("HTTP_")}
    body = environ["wsgi.input"].read(min(int(environ.get("CONTENT_LENGTH") or 0), 64 * 1024))
    try:
        question = read_question(SECRET, headers, body)
        status, reply = 200, {"key": question["key"], "fence": question["fence"], **decide(question)}
    except InvalidQuestion as error:
        status, reply = error.status, {"error": str(error)}
    start_response(f"{status} {HTTPStatus(status).phrase}", [("Content-Type", "application/json")])
    return [json.dumps(reply).encode()]
