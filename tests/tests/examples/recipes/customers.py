"""A customer of each real program.

`fill_cart` goes through the pages before the payment. `open_tab` returns a function that presses Pay, and each tab
sends another request. `result` says what a response tells the customer.
"""

import json
import os
import re
from itertools import cycle
from urllib.parse import urlencode, urlsplit
from uuid import uuid4

from stage import Call, expect, until


class Customer:
    has_session = True

    def __init__(self, port):
        self.port, self.cookies, self.headers = port, {}, {}
        self.fill_cart()

    def send(self, line, body=None, headers=None):
        cookies = {"cookie": "; ".join(self.cookies.values())} if self.cookies else {}
        return Call(self.port, line, body, self.headers | cookies | (headers or {}))

    def visit(self, line, body=None, status=200):
        response = self.send(line, body).response()
        assert response.status == status, (line, response.status, response.text)
        self.remember(response)
        return response.text

    def remember(self, response):
        for cookie in response.headers.get_all("set-cookie", []):
            self.cookies[cookie.split("=")[0]] = cookie.split(";")[0]


class Oscar(Customer):
    def form(self, page, **fields):
        token = re.search(r'name="csrfmiddlewaretoken" value="(\w+)"', self.visit(f"GET {page}"))[1]
        return urlencode({"csrfmiddlewaretoken": token, **fields})

    def fill_cart(self):
        token = self.form("/catalogue/book_1/")
        self.visit("POST /basket/add/1/", f"{token}&quantity=1", 302)
        self.visit("POST /checkout/", f"{token}&options=anonymous&username=anna@shop.example", 302)
        address = "first_name=Anna&last_name=Lee&line1=Street&line4=London&postcode=N12+9RT"
        self.visit("POST /checkout/shipping-address/", f"{token}&{address}", 302)
        self.visit("GET /checkout/shipping-method/", status=302)

    def open_tab(self, card="good"):
        form = self.form("/checkout/preview/", action="place_order", card=card)
        return lambda: self.send("POST /checkout/preview/", form)

    def result(self, response):
        if response.status == 200:
            return "declined" if "Card declined" in response.text else "error"
        return {"/checkout/thank-you/": "paid", "/basket/": "too late"}[response.getheader("location")]


class Vendure(Customer):
    """Sends what `src/lib/vendure/api.ts` in `vendurehq/nextjs-starter-vendure` sends: no `operationName`."""

    def fill_cart(self):
        self.headers["vendure-token"] = "__default_channel__"
        email = f"{uuid4().hex}@shop.example"
        for mutation in [
            "addItemToOrder(productVariantId: 1, quantity: 1)",
            f'setCustomerForOrder(input: {{firstName: "Anna", lastName: "Lee", emailAddress: "{email}"}})',
            "setOrderShippingMethod(shippingMethodId: [1])",
            'transitionOrderToState(state: "ArrangingPayment")',
        ]:
            body = {"query": f"mutation Step {{ step: {mutation} {{ __typename }} }}", "variables": {}}
            expect(json.loads(self.visit("POST /shop-api", body)), {"data": {"step": {"__typename": "Order"}}})
        assert "Book" in self.visit("POST /shop-api", {"query": "{ products { items { name } } }"})

    def open_tab(self, card="good"):
        query = """mutation AddPaymentToOrder($input: PaymentInput!) {
          addPaymentToOrder(input: $input) { __typename ... on Order { code } ... on ErrorResult { errorCode } }
        }"""
        payment = {"method": "bank", "metadata": {"card": card, "nonce": uuid4().hex}}
        return lambda: self.send("POST /shop-api", {"query": query, "variables": {"input": payment}})

    def result(self, response):
        name = json.loads(response.text)["data"]["addPaymentToOrder"]["__typename"]
        return {"Order": "paid", "PaymentDeclinedError": "declined", "NoActiveOrderError": "too late"}[name]


class VendureWithToken(Vendure):
    def remember(self, response):
        if token := response.getheader("vendure-auth-token"):
            self.headers["authorization"] = f"Bearer {token}"


STRIPE_CARDS = {"good": "pm_card_visa", "declined": "pm_card_chargeCustomerFail"}


def stripe_client(url, **options):
    import stripe

    return stripe.StripeClient("sk_test_shop", base_addresses={"api": url}, max_network_retries=0, **options).v1


def stripe_request(call):
    """The request that Stripe's library makes for `call(client)`. A test can then repeat it, or hang up on it."""
    import stripe

    class Recorder(stripe.HTTPClient):
        name = "recorder"

        def request(self, method, url, headers, post_data=None, **_):
            headers = {name.lower(): value for name, value in headers.items()}
            self.recorded = f"{method.upper()} {urlsplit(url).path}", post_data, headers
            return "{}", 200, {}

    recorder = Recorder()
    call(stripe_client("http://127.0.0.1", http_client=recorder))
    return recorder.recorded


class Backend(Customer):
    has_session = False

    def fill_cart(self):
        self.order = uuid4().hex

    def result(self, response):
        if "idempotency-order-completed" in response.text:
            return "too late"
        if "idempotency-outcome-unknown" in response.text:
            return "unknown"
        return self.vendor_result(response.status, json.loads(response.text))


class Stripe(Backend):
    def payment(self, **fields):
        return {"amount": 1200, "currency": "eur", "metadata": {"order": self.order, "tab": uuid4().hex}} | fields

    def pay(self, client, card):
        client.payment_intents.create(self.payment(payment_method=card, confirm=True))

    def request(self, card):
        return stripe_request(lambda client: self.pay(client, STRIPE_CARDS[card]))

    def open_tab(self, card="good"):
        request = self.request(card)
        return lambda: self.send(*request)

    def vendor_result(self, status, body):
        if status == 402 or body.get("last_payment_error"):
            return "declined"
        return "paid" if body.get("status") == "succeeded" else body


class StripeCharges(Stripe):
    def pay(self, client, card):
        client.charges.create(self.payment(source=card))


class WithoutKey(Stripe):
    """All tabs send the same bytes."""

    def payment(self, **fields):
        return super().payment(**fields) | {"metadata": {"product": self.order}}

    def request(self, card):
        line, body, headers = super().request(card)
        del headers["idempotency-key"]
        return line, body, headers | self.headers


class Pretix(Backend):
    """Calls the REST API directly. An order stands for a charge, and a sold-out ticket for a declined card."""

    ORDERS = "/api/v1/organizers/acme/events/fair/orders/"

    def send(self, line, body=None, headers=None):
        return super().send(line, body, {"authorization": "Token backend"} | (headers or {}))

    def open_tab(self, card="good", headers=None, **fields):
        positions = [{"item": {"good": 1, "declined": 2}[card]}]
        body = {"api_meta": {"order": self.order}, "comment": uuid4().hex, "positions": positions}
        body |= {"status": "p", "payment_provider": "manual"} | fields
        return lambda: self.send(f"POST {self.ORDERS}", body, headers)

    def vendor_result(self, status, body):
        if status == 400 and "not enough quota" in str(body):
            return "declined"
        if status == 409 and "too busy" in body["detail"]:
            return "busy"
        return {"p": "paid", "n": "unpaid"}[body["status"]] if status == 201 else body


class Delivery(Call):
    """A provider sends a webhook again after a 409."""

    def __init__(self, *request):
        super().__init__(*request)
        self.request = request

    def response(self):
        def unless_busy(response):
            return response.status != 409 and response

        def again():
            return unless_busy(Call(*self.request).response())

        return unless_busy(super().response()) or until("the webhook is taken", again, 600, pause_s=0.5)


class ReturnPageFirst(Oscar):
    """Orders at Oscar, and pays at localstripe. The return page and the webhook take turns as the next tab."""

    TURNS = ("return", "webhook")

    def fill_cart(self):
        super().fill_cart()
        self.remember(super().open_tab()().response())
        self.order = re.search(r"Order (\d+): confirmation", self.visit("GET /checkout/thank-you/"))[1]
        self.intents, self.turns = {}, cycle(self.TURNS)

    def open_tab(self, card="good"):
        client = stripe_client(os.environ["STRIPE_URL"])
        if card not in self.intents:
            payment = {"amount": 1200, "currency": "gbp", "payment_method": STRIPE_CARDS[card], "confirm": True}
            self.intents[card] = client.payment_intents.create(payment | {"metadata": {"order": self.order}}).id
        intent = self.intents[card]
        if next(self.turns) == "return":
            return lambda: self.send(f"GET /stripe/return?payment_intent={intent}")
        events = json.loads(client.events.list({"limit": 100}).last_response.body)["data"]
        [event] = [event for event in events if event["data"]["object"].get("id") == intent]
        return lambda: Delivery(self.port, "POST /stripe/webhook", event)

    def result(self, response):
        return response.text


class WebhookFirst(ReturnPageFirst):
    TURNS = ("webhook", "return")
