"""Ordinary uses of real clients. Each function yields the responses that its client gets."""

import subprocess
import sys

import requests

NAME, ORIGIN, PATH, API_KEY = sys.argv[1:]
URL = ORIGIN + PATH
CLIENT = {"X-Api-Key": API_KEY}
HEADERS = {**CLIENT, "Idempotency-Key": NAME}
PAYMENT = {"amount": 1200, "description": "café au lait"}


def stripe(method, **params):
    from stripe import StripeClient

    client = StripeClient("sk_test", base_addresses={"api": ORIGIN})
    return client.raw_request(method, PATH, idempotency_key=NAME, headers=CLIENT, **params).body


def curl(*options):
    headers = [f"-H{name}: {value}" for name, value in HEADERS.items()]
    return subprocess.check_output(["curl", "-sS", "-damount=1200", *headers, *options, URL], text=True)


def new_boundary():
    """httpx draws a boundary for each request (httpx/_multipart.py), and Increase's SDK builds a new
    request for each retry (increase/_base_client.py)."""
    import httpx

    for _ in range(2):
        yield httpx.post(URL, headers=HEADERS, files={"file": b"a receipt\r\n" * 500}).text


def other_order():
    """stripe-python writes parameters in the order of the caller's map (stripe/_encode.py)."""
    yield stripe("post", metadata={"order": "7", "shop": "a"})
    yield stripe("post", metadata={"shop": "a", "order": "7"})


def delete():
    """Stripe's libraries send keys with DELETE in version 2 of the API (stripe/_api_requestor.py)."""
    for _ in range(2):
        yield stripe("delete")


def upgrade():
    """curl and Java's HttpClient offer `Upgrade: h2c` with a POST (github.com/helidon-io/helidon/issues/9354,
    github.com/jetty/jetty.project/issues/9998)."""
    yield curl("--http2")
    yield curl()


def compressed():
    """Only the first attempt can read a compressed response (`--compressed` in curl's manual)."""
    yield curl("--compressed")
    yield curl()


def generator():
    """requests sends a generator in chunks, and bytes with a length (requests/models.py)."""
    for body in iter([b"amount=", b"1200"]), b"amount=1200":
        yield requests.post(URL, headers=HEADERS, data=body).text


def other_library():
    """httpx writes compact JSON in UTF-8 (httpx/_content.py). requests uses spaces and escapes
    (requests/models.py)."""
    import httpx

    for library in requests, httpx:
        yield library.post(URL, headers=HEADERS, json=PAYMENT).text


def other_header():
    """Checkout.com's SDK has its own header (github.com/checkout/checkout-sdk-net/pull/93)."""
    for _ in range(2):
        yield requests.post(URL, headers={**CLIENT, "Cko-Idempotency-Key": NAME}, json=PAYMENT).text


def see_other():
    """requests follows a 303 with a GET that still has the key (requests/sessions.py)."""
    for _ in range(2):
        yield requests.post(URL, headers=HEADERS, data=PAYMENT).text


def retry_after():
    """urllib3 retries a 429 as soon as `Retry-After` has passed (urllib3/util/retry.py)."""
    import urllib3

    once = urllib3.Retry(1, allowed_methods=["POST"])
    for _ in range(2):
        yield urllib3.request("POST", URL, headers=HEADERS, json=PAYMENT, retries=once, timeout=60).data.decode()


print(*globals()[NAME]())
