"""A payment service for gunicorn. It writes each charge to `ledger`, and answers when there is no file `hold-ORDER`."""

import json
import time
from pathlib import Path
from urllib.parse import parse_qsl


def application(request, respond):
    order = dict(parse_qsl(request["wsgi.input"].read().decode())).get("description")
    if order:
        with Path("ledger").open("a") as ledger:
            ledger.write(f"{order} {request['SERVER_PORT']}\n")
        while Path(f"hold-{order}").exists():
            time.sleep(0.02)
    respond("200 OK", [("content-type", "application/json")])
    return [json.dumps({"id": order}).encode()]
