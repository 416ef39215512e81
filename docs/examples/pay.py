"""Pays an order once, however often you start it. For Python 3.15 or later, with httpx 0.29.

    PAY_URL=... PAY_ORDER=/var/orders/7 PAY_BODY='{"order": "7", "amount": 1200}' python3 pay.py

Exit code 0: paid. 10: not paid, so use a new order. 11: another request has completed the order, so look it up.
12: pending, so the payment may still succeed or fail.
Any other: unknown, so run it again with the same order.
"""

import asyncio
import contextlib
import os
import random
import sys
import tempfile
import time
import uuid
from email.utils import parsedate_to_datetime
from pathlib import Path

import httpx

TIMEOUT = int(os.environ.get("PAY_TIMEOUT", 10))  # Seconds for one attempt.
DEADLINE = int(os.environ.get("PAY_DEADLINE", 60))  # Seconds for all attempts.
RETENTION = 23 * 3600  # Keep it below the rule's ttl_s. An expired key pays again.


def stored_key(order, body):
    """Stores the order with a new key, unless it exists. In a database, insert a row with a unique order id."""
    with tempfile.NamedTemporaryFile(dir=order.parent) as draft:
        draft.write(f"{uuid.uuid4()}\n{int(time.time())}\n{body}".encode())
        draft.flush()
        os.fsync(draft.fileno())
        # A link appears whole or not at all, and the first process wins.
        with contextlib.suppress(FileExistsError):
            os.link(draft.name, order)
    folder = os.open(order.parent, os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)
    key, created, stored = order.read_bytes().decode().split("\n", 2)
    print("Idempotency-Key:", key, file=sys.stderr)
    if stored != body or time.time() - int(created) > RETENTION:
        raise ValueError("The order has another body, or is too old. Check whether it is paid")
    return key


def retry_after(response):
    value = response.headers.get("Retry-After", "0")
    try:
        return int(value) if value.isdecimal() else max(0, parsedate_to_datetime(value).timestamp() - time.time())
    except ValueError:
        return 0


async def pay(client, url, key, body):
    """Returns the last response, or None if it got lost."""
    headers = {"Idempotency-Key": key, "Content-Type": "application/json"}
    deadline, pause = time.monotonic() + DEADLINE, 0.25
    while True:
        response, wait = None, random.uniform(0, pause)
        try:
            # httpx's own timeout is for each read, so it never ends a response that trickles.
            async with asyncio.timeout(min(TIMEOUT, deadline - time.monotonic())):
                response = await client.post(url, content=body, headers=headers, timeout=None)
        except (httpx.TransportError, TimeoutError) as error:
            print("No complete response:", repr(error), file=sys.stderr)
        else:
            hint = response.headers.get("x-should-retry")
            if not (hint == "true" if hint else response.status_code in (429, 502, 503, 504)):
                return response
            wait += retry_after(response)
        if wait >= deadline - time.monotonic():
            return response
        await asyncio.sleep(wait)
        pause = min(2 * pause, 10)


def result_of(response):
    """Returns "succeeded" or "declined". Any other value means that the order may be paid."""
    # The headers count before the status, because even a 2xx or a 402 can leave the result open.
    hint, standing = response.headers.get("x-should-retry"), response.headers.get("Idempotency-Key-Standing")
    if hint == "true":
        return "unknown"
    if standing:
        # With idempotency-key-reused, the standing is that of another request.
        return standing if response.is_success or "idempotency-replay-unavailable" in response.text else "unknown"
    if response.is_success:
        return "succeeded"
    # Without a standing, only the service can decline. A 401 says nothing about earlier attempts.
    return "declined" if response.status_code in (400, 402, 422) and not hint else "unknown"


async def main():
    url, body = os.environ["PAY_URL"], os.environ["PAY_BODY"]
    if not url.startswith(("http://", "https://")):
        sys.exit("PAY_URL must start with http:// or https://")
    key = stored_key(Path(os.environ["PAY_ORDER"]), body)
    async with httpx.AsyncClient() as client:
        response = await pay(client, url, key, body)
    if response is None:
        print("Unknown: no response")
        return 1
    # This request did not run, and no other key would. The request that did may have had another card or amount.
    if "Idempotency-Order-Status" in response.headers:
        print("Already completed:", response.status_code, response.text)
        return 11
    result = result_of(response)
    if result == "succeeded" and response.headers.get("Idempotency-Key-Status", str(response.status_code)) == "202":
        print("Pending:", response.status_code, response.text)
        return 12
    if result == "succeeded":
        print("Paid:", response.status_code, response.text)
        return 0
    if result == "declined":
        print("Not paid:", response.status_code, response.text)
        return 10
    print("Unknown:", response.status_code, response.text)
    return 1


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
