"""A customer of each real program.

`fill_cart` goes through the pages before the payment. `open_tab` returns a function that presses Pay, and each tab
sends another request. `result` says what a response tells the customer.
"""

import json
import re
from urllib.parse import urlencode
from uuid import uuid4

from stage import Call, expect


class Customer:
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
    def fill_cart(self):
        for mutation in [
            "addItemToOrder(productVariantId: 1, quantity: 1)",
            'setCustomerForOrder(input: {firstName: "Anna", lastName: "Lee", emailAddress: "anna@shop.example"})',
            "setOrderShippingMethod(shippingMethodId: [1])",
            'transitionOrderToState(state: "ArrangingPayment")',
        ]:
            body = {"operationName": "Step", "query": f"mutation Step {{ step: {mutation} {{ __typename }} }}"}
            expect(json.loads(self.visit("POST /shop-api", body)), {"data": {"step": {"__typename": "Order"}}})
        assert "Book" in self.visit("POST /shop-api", {"query": "{ products { items { name } } }"})

    def open_tab(self, card="good"):
        query = "mutation AddPayment($input: PaymentInput!) { addPaymentToOrder(input: $input) { __typename } }"
        payment = {"method": "bank", "metadata": {"card": card, "nonce": uuid4().hex}}
        body = {"operationName": "AddPayment", "query": query, "variables": {"input": payment}}
        return lambda: self.send("POST /shop-api", body)

    def result(self, response):
        name = json.loads(response.text)["data"]["addPaymentToOrder"]["__typename"]
        return {"Order": "paid", "PaymentDeclinedError": "declined", "NoActiveOrderError": "too late"}[name]


class VendureWithToken(Vendure):
    def remember(self, response):
        if token := response.getheader("vendure-auth-token"):
            self.headers["authorization"] = f"Bearer {token}"


class Stripe(Customer):
    def fill_cart(self):
        self.order, self.headers["authorization"] = uuid4().hex, "Bearer sk_test_shop"
        self.visit("GET /v1/charges")

    def open_tab(self, card="good"):
        number = {"good": "4242424242424242", "declined": "4000000000000341"}[card]
        details = f"type=card&card[number]={number}&card[exp_month]=12&card[exp_year]=2099&card[cvc]=123"
        source = json.loads(self.visit("POST /v1/payment_methods", details))["id"]
        form = urlencode({"amount": 1200, "currency": "eur", "source": source, "metadata[order]": self.order})
        key = {"idempotency-key": uuid4().hex}
        return lambda: self.send("POST /v1/charges", form, key)

    def result(self, response):
        if "idempotency-order-completed" in response.text:
            return "too late"
        return {200: "paid", 402: "declined"}[response.status]
