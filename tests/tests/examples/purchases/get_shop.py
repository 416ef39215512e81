"""A shop whose script pays, and which declines with 200. Usage: get_shop.py [--graphql]

Like OpenCart 4, it saves the card in the session, pays by GET, and keeps the cart until the receipt page.
With --graphql, it pays by POST /graphql, without `operationName`. Neither way refuses a repeat.
"""

import json
import sys
from itertools import count
from secrets import token_hex

from django.conf import settings
from django.core.servers.basehttp import ThreadedWSGIServer, WSGIRequestHandler
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse, JsonResponse
from django.shortcuts import redirect
from django.urls import path

DECLINED_CARD = "4000000000000002"
RECEIPT = "/index.php?route=checkout/success"
ORDER_NUMBERS = count(1001)

# OpenCart's script opens the receipt at once. This page shows a link instead: Chromium drops a page's
# response bodies when it leaves the page, so a recording would have the payment's body only by luck.
CHECKOUT = """
<label>Card <input id="card"></label> <button id="confirm">Confirm order</button>
<p id="error"></p> <a id="receipt" hidden>View receipt</a>
<script>
const element = id => document.getElementById(id);
element("confirm").onclick = async () => {
  const {error, redirect} = await pay(element("card").value);
  element("error").textContent = error ?? "";
  if (redirect) Object.assign(element("receipt"), {href: redirect, hidden: false});
};
</script>
"""

PAY_BY_GET = """
async function pay(card) {
  const saved = await fetch("/index.php?route=checkout/card", {method: "POST", body: new URLSearchParams({card})});
  await saved.json();
  return (await fetch("/index.php?route=checkout/confirm")).json();
}
"""

PAY_BY_GRAPHQL = """
async function call(query, variables) {
  const headers = {"content-type": "application/json"};
  const response = await fetch("/graphql", {method: "POST", headers, body: JSON.stringify({query, variables})});
  return (await response.json()).data;
}
async function pay(card) {
  const checkoutId = (await call("query Checkout { checkout { id } }", {})).checkout.id;
  await call(`mutation SetEmail($checkoutId: ID!, $email: String!) {
    checkoutEmailUpdate(id: $checkoutId, email: $email) { email } }`, {checkoutId, email: "anna@shop.example"});
  const {checkoutComplete} = await call(`mutation Pay($checkoutId: ID!, $card: String!) {
    checkoutComplete(id: $checkoutId, card: $card) { status order { number } } }`, {checkoutId, card});
  return checkoutComplete.order ? {redirect: "/index.php?route=checkout/success"} : {error: "Card declined"};
}
"""


def page(title, content):
    response = HttpResponse(f"<!doctype html><link rel='icon' href='data:,'><h1>{title}</h1>{content}")
    # This cookie changes with every page, so a rule must not take it for the session.
    response.set_cookie("visit", token_hex(16))
    return response


def charge(session, card):
    """Returns the new order's number, or None after a decline."""
    if card == DECLINED_CARD:
        return None
    session["order"] = next(ORDER_NUMBERS)
    return session["order"]


def product(_):
    return page("Book", "<form method='post' action='/index.php?route=cart/add'><button>Add to cart</button></form>")


def add_to_cart(request):
    request.session["cart"] = token_hex(8)
    return redirect("/index.php?route=checkout/checkout")


def checkout(_):
    script = PAY_BY_GRAPHQL if "--graphql" in sys.argv else PAY_BY_GET
    return page("Checkout", f"<script>{script}</script>{CHECKOUT}")


def save_card(request):
    request.session["card"] = request.POST["card"]
    return JsonResponse({"success": "Card saved"})


def confirm(request):
    if "cart" not in request.session:
        return JsonResponse({"error": "Your cart is empty"})
    order = charge(request.session, request.session["card"])
    return JsonResponse({"redirect": RECEIPT} if order else {"error": "Card declined"})


def receipt(request):
    request.session.pop("cart", None)
    return page(f"Order {request.session['order']}: confirmation", "<a href='/index.php'>Continue shopping</a>")


def index(request):
    routes = {
        "product": product,
        "cart/add": add_to_cart,
        "checkout/checkout": checkout,
        "checkout/card": save_card,
        "checkout/confirm": confirm,
        "checkout/success": receipt,
    }
    return routes[request.GET.get("route", "product")](request)


def graphql(request):
    call = json.loads(request.body)
    if "checkoutComplete" in call["query"]:
        order = charge(request.session, call["variables"]["card"])
        result = {"status": "PAID", "order": {"number": order}} if order else {"status": "DECLINED", "order": None}
        return JsonResponse({"data": {"checkoutComplete": result}})
    if "checkoutEmailUpdate" in call["query"]:
        return JsonResponse({"data": {"checkoutEmailUpdate": {"email": call["variables"]["email"]}}})
    return JsonResponse({"data": {"checkout": {"id": request.session["cart"]}}})


settings.configure(
    SECRET_KEY="test",
    ALLOWED_HOSTS=["127.0.0.1"],
    ROOT_URLCONF=__name__,
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware", "django.middleware.common.CommonMiddleware"],
    LOGGING={"version": 1, "handlers": {"log": {"class": "logging.StreamHandler"}}, "root": {"handlers": ["log"]}},
)
urlpatterns = [path("index.php", index), path("graphql", graphql)]

server = ThreadedWSGIServer(("127.0.0.1", 0), WSGIRequestHandler)
server.set_app(get_wsgi_application())
print(f"Listening on {server.server_port}.", flush=True)
server.serve_forever()
