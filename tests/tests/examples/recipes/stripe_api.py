"""localstripe on loopback. It decides about each charge itself, and our hook reports that to the bank."""

import os
import socket

from aiohttp import request as fetch
from aiohttp import web
from localstripe.resources import Charge, Event, PaymentIntent, Store
from localstripe.server import app

unreported_cards = []
trigger_charge, trigger_intent = Charge._trigger_payment, PaymentIntent._trigger_payment


def note_charge(charge, *arguments, **callbacks):
    unreported_cards.append("good" if charge._authorized else "declined")
    trigger_charge(charge, *arguments, **callbacks)


def add_event(intent):
    """localstripe has no events about Payment Intents."""
    trigger_intent(intent)
    Event("payment_intent." + ("payment_failed" if intent.last_payment_error else intent.status), intent)


async def report_charge(*_):
    if unreported_cards and "BANK_URL" in os.environ:
        async with fetch("GET", os.environ["BANK_URL"] + unreported_cards.pop()):
            pass


Charge._trigger_payment, PaymentIntent._trigger_payment = note_charge, add_event
# All copies of localstripe on a machine would write one file.
Store.dump_to_disk = lambda _: None
app.on_response_prepare.append(report_charge)
listener = socket.create_server(("127.0.0.1", int(os.environ.get("PORT", "0"))))
print(f"Listening on {listener.getsockname()[1]}.", flush=True)
web.run_app(app, sock=listener)
