"""Django keeps the cart in a signed cookie, so a request that has waited still has a full cart."""

import json
import threading
from functools import partial

import django
from customers import Customer
from django.conf import settings
from django.core.servers.basehttp import ThreadedWSGIServer, WSGIRequestHandler
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path
from stage import Call, GatedServer, Stage, expect

BANK = GatedServer(lambda _: (200, None))


def add(request):
    request.session["cart"] = request.GET["item"]
    return HttpResponse()


def pay(request):
    cart, card = request.session["cart"], request.POST["card"]
    Call(BANK.server_port, f"POST /{card}").response()
    if card == "declined":
        request.session["last_error"] = card
        return HttpResponse(status=402)
    del request.session["cart"]
    return HttpResponse(cart)


class Buyer(Customer):
    def fill_cart(self):
        self.visit(f"GET /add?item={len(BANK.received)}")


settings.configure(
    SECRET_KEY="for this test", ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"],
    SESSION_ENGINE="django.contrib.sessions.backends.signed_cookies",
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
)
django.setup()
urlpatterns = [path("add", add), path("pay", pay)]
shop = ThreadedWSGIServer(("127.0.0.1", 0), WSGIRequestHandler)
shop.set_app(get_wsgi_application())
threading.Thread(target=shop.serve_forever, daemon=True).start()

with Stage(BANK) as stage:
    rule = {"paths": ["/pay"], "one_at_a_time": "cookie:sessionid"}
    stage.start_gateway(json.dumps({"rules": [rule]}), shop.server_port)
    for port, cards, statuses, at_bank in [
        (shop.server_port, ["visa", "amex"], [200, 200], ["/visa", "/amex"]),
        (stage.port, ["visa", "visa"], [200, 200], ["/visa"]),
        (stage.port, ["visa", "amex"], [200, 409], ["/visa"]),
        (stage.port, ["declined", "amex"], [402, 200], ["/declined", "/amex"]),
    ]:
        buyer, before = Buyer(port), len(BANK.received)
        responses = stage.overlap(*(partial(buyer.send, "POST /pay", f"card={card}") for card in cards))
        expect(([response.status for response in responses], BANK.received[before:]), (statuses, at_bank))
        expect("idempotency-may-have-paid" in responses[1].text, 409 in statuses)
