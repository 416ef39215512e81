"""Sends each payment twice with a library that follows redirects."""

import sys

import httpx
import requests

for url in sys.argv[1:]:
    headers = {"Idempotency-Key": url.rsplit("/", 1)[1], "x-api-key": "acme-demo-key"}
    with httpx.Client(follow_redirects=True) if "httpx" in url else requests.Session() as client:
        for _ in range(2):
            response = client.post(url, json={"amount": 1200}, headers=headers, timeout=60)
            print(response.status_code, response.text)
