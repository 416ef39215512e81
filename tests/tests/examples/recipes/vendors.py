"""Plays each recipe against a mock. The requests and responses have the shapes of the sources that the page names.

A request is its first line, its body and its headers. `$ID` stands for a new cart, session or order.
"""

import json
import re
from uuid import uuid4

from stage import RECIPES, Call, GatedServer, Stage, expect, until

FREE, COMPLETED, UNKNOWN = "free", "idempotency-order-completed", "idempotency-outcome-unknown"
TOKEN = {"authorization": "Bearer $TOKEN"}
WOO_COOKIE = {"cookie": "woocommerce_items_in_cart=1; wp_woocommerce_session_HASH=t_$ID%7C%7C1798761600"}
WOO_CHECKOUT = ("POST /wp-json/wc/store/v1/checkout?_locale=site", {"payment_method": "stripe"})
WOO_ERROR = (400, {"code": "woocommerce_rest_checkout_process_payment_error", "data": {"status": 400}})
MAGENTO_BODY = {"cartId": "$ID", "paymentMethod": {"method": "braintree"}}
MAGENTO_GUEST = ("POST /rest/default/V1/guest-carts/$ID/payment-information", MAGENTO_BODY, {})
MAGENTO_ERROR = (400, {"message": "An error occurred on the server. Please try to place the order again."})
PRETIX_ORDER = {"api_meta": {"order": "$ID"}, "positions": [{"item": 1}]}
PRETIX_LINE = "POST /api/v1/organizers/acme/events/fair/orders/"


def paypal_captures(*statuses):
    units = [{"payments": {"captures": [{"id": "3C679366HH908993F", "status": status}]}} for status in statuses]
    return 201, {"id": "5O190127TN364715T", "status": "COMPLETED", "purchase_units": units}


def paypal_issue(issue):
    return 422, {"name": "UNPROCESSABLE_ENTITY", "details": [{"issue": issue}]}


# The recipe, a payment, the replacement that makes it another operation, and a failure that may follow a charge.
SESSIONS = [
    ("django-oscar", ("POST /checkout/preview/", "action=place_order", {"cookie": "sessionid=$ID"}),
     ("preview", "shipping-address"), (200, "A problem occurred while placing this order.")),
    ("Vendure", ("POST /shop-api", {"operationName": "AddPayment"}, {"cookie": "session.sig=1; session=$ID"}),
     ("AddPayment", "Cart"), (200, {"data": {"addPaymentToOrder": {"__typename": "PaymentFailedError"}}})),
    ("Vendure", ("POST /shop-api", {"operationName": "AddPayment"}, {"authorization": "Bearer $ID"}),
     ("AddPayment", "Cart"), (200, {"data": None, "errors": [{"message": "fetch failed"}]})),
    ("Medusa", ("POST /store/carts/cart_$ID/complete", None, {}),
     ("complete", "line-items"), (200, {"type": "cart", "error": {"message": "Payment authorization failed"}})),
    ("Saleor", ("POST /graphql/", {"operationName": "checkoutComplete", "variables": {"checkoutId": "$ID"}}, {}),
     ("Complete", "LinesAdd"), (200, {"data": {"checkoutComplete": {"order": None, "confirmationNeeded": True}}})),
    ("WooCommerce", ("POST /?wc-ajax=checkout", "payment_method=stripe", WOO_COOKIE),
     ("checkout", "update_order_review"), (200, {"result": "failure", "refresh": False, "reload": False})),
    ("WooCommerce", (*WOO_CHECKOUT, WOO_COOKIE), ("checkout", "cart/add-item"), WOO_ERROR),
    ("WooCommerce", (*WOO_CHECKOUT, {"cart-token": "$ID"}), ("checkout", "cart/add-item"), WOO_ERROR),
    ("Shopware", ("POST /store-api/checkout/order", {}, {"sw-context-token": "$ID"}),
     ("order", "cart/line-item"), (500, {"errors": [{"status": "500"}]})),
    ("Shopware", ("POST /store-api/handle-payment", {"orderId": "7"}, {"sw-context-token": "$ID"}),
     ("handle-payment", "order/payment"), (200, {"redirectUrl": "/error?error-code=400"})),
    ("Shopware", ("GET /store-api/handle-payment?orderId=7", None, {"sw-context-token": "$ID"}),
     ("handle-payment", "context"), (200, {"redirectUrl": "/error?error-code=400"})),
    ("Magento", MAGENTO_GUEST, ("payment-", "set-payment-"), MAGENTO_ERROR),
    ("Magento", ("POST /rest/default/V1/carts/mine/payment-information", MAGENTO_BODY, {"cookie": "PHPSESSID=$ID"}),
     ("POST", "GET"), MAGENTO_ERROR),
    ("Spree", ("PATCH /api/v2/storefront/checkout/complete", None, {"x-spree-order-token": "$ID"}),
     ("/complete", ""), (422, {"error": "Unable to connect to gateway."})),
]

# The same, with each response and the state in which it leaves the order. The first response is a success.
ORDERS = [
    ("Magento, once per cart", MAGENTO_GUEST, ("payment-", "set-payment-"), [
        ((200, "7"), COMPLETED),
        (MAGENTO_ERROR, UNKNOWN),
    ]),
    ("Stripe", ("POST /v1/charges", "amount=1200&metadata[order]=$ID", TOKEN), ("charges", "charges/ch_1/capture"), [
        ((200, {"object": "charge", "status": "succeeded"}), COMPLETED),
        ((200, {"object": "charge", "status": "pending"}), COMPLETED),
        ((402, {"error": {"code": "card_declined"}}), FREE),
        ((500, {"error": {"type": "api_error"}}), UNKNOWN),
    ]),
    ("Adyen", ("POST /v71/payments", {"reference": "$ID"}, {"x-api-key": "$TOKEN"}), ("payments", "payments/details"), [
        ((200, {"resultCode": "Authorised"}), COMPLETED),
        ((200, {"resultCode": "RedirectShopper", "action": {"type": "redirect"}}), COMPLETED),
        ((200, {"resultCode": "Refused", "refusalReason": "Expired Card"}), FREE),
        ((422, {"status": 422, "errorType": "validation"}), FREE),
        ((200, {"resultCode": "Error"}), UNKNOWN),
        ((200, {"resultCode": "PartiallyAuthorised"}), UNKNOWN),
    ]),
    ("PayPal", ("POST /v2/checkout/orders/$ID/capture", {}, TOKEN), ("capture", "confirm-payment-source"), [
        (paypal_captures("COMPLETED"), COMPLETED),
        (paypal_captures("PENDING"), COMPLETED),
        (paypal_captures("DECLINED"), FREE),
        (paypal_captures("DECLINED", "COMPLETED"), UNKNOWN),
        (paypal_issue("INSTRUMENT_DECLINED"), FREE),
        (paypal_issue("ORDER_ALREADY_CAPTURED"), UNKNOWN),
        (paypal_issue("ORDER_COMPLETION_IN_PROGRESS"), UNKNOWN),
    ]),
    ("PayPal", ("POST /v2/checkout/orders/$ID/capture", {}, TOKEN | {"paypal-request-id": "$ID"}), ("/capture", ""), [
        (paypal_captures("COMPLETED"), "idempotency-key-reused"),
        (paypal_issue("INSTRUMENT_DECLINED"), FREE),
        ((401, {"name": "AUTHENTICATION_FAILURE"}), FREE),
    ]),
    ("pretix", (PRETIX_LINE, PRETIX_ORDER, TOKEN), ("orders/", "orders/ABC12/mark_paid/"), [
        ((201, {"code": "ABC12", "status": "n"}), COMPLETED),
        ((400, {"positions": [{"item": ["There is not enough quota available."]}]}), FREE),
    ]),
    ("pretix", (PRETIX_LINE, PRETIX_ORDER | {"simulate": False}, TOKEN), ("false", "true"), [
        ((201, {"code": "ABC12", "status": "n"}), COMPLETED),
    ]),
]

EVENTS = [
    ("Stripe's events in WooCommerce", ("POST /?wc-api=wc_stripe", {"id": "evt_$ID"}, {"stripe-signature": "$TOKEN"}),
     ("wc-api=wc_stripe", "wc-ajax=checkout"), (204, None)),
]


def name_of(recipe):
    return re.sub(r"\W+", "-", recipe.lower())


def all_rules():
    """One gateway starts faster than one for each recipe. So each recipe gets its own host, names and orders."""
    for recipe, text in RECIPES.items():
        for number, rule in enumerate(json.loads(text)["rules"]):
            rule["name"] = f"{name_of(recipe)}-{number}"
            rule.setdefault("match", {})["hosts"] = [f"{name_of(recipe)}.localhost"]
            yield rule | ({"orders": rule["name"]} if "once_per" in rule else {})


class Cart:
    """Sends the requests for one `$ID`."""

    def __init__(self, stage, recipe, request):
        self.stage, self.host = stage, {"host": f"{name_of(recipe)}.localhost"}
        self.request = json.dumps(request).replace("$ID", uuid4().hex)

    def send(self, old="", new=""):
        line, body, headers = json.loads(self.request.replace(old, new))
        return Call(self.stage.port, line, body, headers | self.host)

    def send_another(self):
        """With another credential, or else with another payment method."""
        return self.send("$TOKEN" if "$TOKEN" in self.request else "braintree", "another")

    def expect_runs(self, runs, answer, *sends):
        """All of `sends` overlap and get `answer`, but only `runs` of them reach the vendor."""
        vendor = self.stage.server
        vendor.answer, vendor.received = lambda _: answer, []
        responses = self.stage.overlap(*sends) if sends[1:] else [until("no pause", lambda: unpaused(*sends))]
        for response in responses:
            expect((response.status, json.loads(response.text or "null")), answer)
        expect(len(vendor.received), runs)


def unpaused(send):
    response = send().response()
    return "idempotency-retry-later" not in response.text and response


def check_session(new_cart, failure):
    cart = new_cart()
    cart.expect_runs(1, failure, cart.send, cart.send)
    cart.expect_runs(2, (200, {}), cart.send, new_cart().send)


def check_order(new_cart, answers):
    success = answers[0][0]
    cart = new_cart()
    cart.expect_runs(1, success, cart.send, cart.send)
    cart.expect_runs(0, success, cart.send)
    for answer, state in answers:
        print(" ", answer)
        cart = new_cart()
        cart.expect_runs(1, answer, cart.send)
        if state == FREE:
            cart.expect_runs(1, success, cart.send_another)
        else:
            cart.send().response()
            refusal = cart.send_another().response().text
            assert state in refusal, refusal
            expect(len(cart.stage.server.received), 1)


def check_event(new_cart, rejection):
    event = new_cart()
    event.expect_runs(1, rejection, event.send_another)
    event.expect_runs(1, (200, None), event.send)
    event.expect_runs(0, (200, None), event.send)


def play(stage, check, recipe, request, other_operation, answers):
    print(recipe, request)
    cart = Cart(stage, recipe, request)
    cart.expect_runs(2, (200, {}), *[lambda: cart.send(*other_operation)] * 2)
    check(lambda: Cart(stage, recipe, request), answers)


def main():
    expect({row[0] for row in SESSIONS + ORDERS + EVENTS}, set(RECIPES))
    with Stage(GatedServer()) as stage:
        stage.start_gateway(json.dumps({"rules": list(all_rules())}), stage.server.server_port)
        for check, rows in (check_session, SESSIONS), (check_order, ORDERS), (check_event, EVENTS):
            for row in rows:
                play(stage, check, *row)


main()
