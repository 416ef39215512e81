"""service.py for gunicorn, with payments of 200 ms, and with faults that files in its folder control."""

import time
from pathlib import Path

import service

handle_payment = service.handle_payment


def hang_once(name, body):
    """The first attempt of the order with this name waits until the test kills it."""
    if name.encode() in body and not Path(name).exists():
        Path(name).touch()
        time.sleep(600)


def handle_slow_payment(headers, body):
    time.sleep(0.1)
    hang_once("killed-before-commit", body)
    reply = handle_payment(headers, body)
    hang_once("killed-after-commit", body)
    time.sleep(0.1)
    return reply


def application(environ, start_response):
    if not Path("maintenance").exists():
        return service.application(environ, start_response)
    environ["wsgi.input"].read()
    start_response("503 Service Unavailable", [("Retry-After", "2"), ("Content-Length", "0")])
    return []


service.handle_payment = handle_slow_payment
