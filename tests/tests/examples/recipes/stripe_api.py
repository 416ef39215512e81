"""localstripe on loopback. It decides about each charge itself, and our hook reports that to the bank."""

import os
import socket

from aiohttp import request as fetch
from aiohttp import web
from localstripe.resources import Store
from localstripe.server import app


async def report_charge(request, response):
    if (request.method, request.path) == ("POST", "/v1/charges"):
        async with fetch("GET", os.environ["BANK_URL"] + ("good" if response.status == 200 else "declined")):
            pass


# All copies of localstripe on a machine would write one file.
Store.dump_to_disk = lambda _: None
app.on_response_prepare.append(report_charge)
listener = socket.create_server(("127.0.0.1", 0))
print(f"Listening on {listener.getsockname()[1]}.", flush=True)
web.run_app(app, sock=listener)
