import uuid

import requests
from tenacity import retry, retry_if_exception_type, retry_if_result, stop_before_delay, wait_random_exponential

LOST = (requests.ConnectionError, requests.Timeout, requests.exceptions.ChunkedEncodingError)


def should_retry(response):
    hint = response.headers.get("x-should-retry")
    return hint == "true" if hint else response.status_code in (429, 502, 503, 504)


def wait(attempt):
    after = "0" if attempt.outcome.failed else attempt.outcome.result().headers.get("Retry-After", "0")
    return wait_random_exponential(multiplier=0.25, max=10)(attempt) + (int(after) if after.isdecimal() else 0)


@retry(
    retry=retry_if_exception_type(LOST) | retry_if_result(should_retry),
    wait=wait,
    stop=stop_before_delay(60),
    retry_error_callback=lambda attempt: attempt.outcome.result(),
)
def pay(payment, key):
    headers = {"Idempotency-Key": key}
    return requests.post("https://api.example.com/payments", json=payment, headers=headers, timeout=10)


response = pay({"amount": 1200, "currency": "EUR", "reference": "invoice-7"}, key=str(uuid.uuid4()))
print(response.text)
