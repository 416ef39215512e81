"""Requests in the forms that senders document. The values are made up.

`crates/core/src/config/senders/facts.rs` has the full names of the sources. A function that makes a
request takes the attempt (0, 1 or 2), and changes what its sender changes in a retry.
Every signed body has the amount 1200, which `run.py` changes to forge it.
"""

import json
from functools import partial
from urllib.parse import urlencode

from signatures import Request, b64

CASES = []
TIME = "2026-01-01T00:00:00Z"
ORDER = {"amount": 1200, "note": "Grüße"}


def once(source, name, make, /, *others, **fields):
    """The event `make(**fields)` runs once. So does the event with each of `others` changed."""
    event = partial(make, **fields)
    others = [partial(event, **changes) for changes in others]
    CASES.append({"source": source, "name": name, "event": event, "others": others})


def always(source, name, request):
    """The request names no event, so it reaches the service every time."""
    CASES.append({"source": source, "name": name, "event": lambda _: request, "unguarded": True})


def as_json(body, signer="", headers={}, kind="application/json"):
    # A gateway that wrote the JSON again would change these spaces, and break the signature.
    return Request({"content-type": kind} | headers, json.dumps(body, ensure_ascii=False), signer)


def as_form(body, signer="", headers={}):
    kind = {"content-type": "application/x-www-form-urlencoded"}
    return Request(kind | headers, urlencode(body), signer)


def later(attempt):
    return ["2026-01-01T00:00:00Z", "2026-01-01T00:00:01Z", "2026-01-01T00:01:01Z"][attempt]


# spec/standard-webhooks.md, "Webhook headers", and svix-docs, how-manual.mdx.
def standard(_, id, prefixes=("webhook",), key=None):
    headers = {f"{it}-id": id for it in prefixes} | ({"idempotency-key": key} if key else {})
    body = {"type": "order.paid", "timestamp": TIME, "data": ORDER}
    return as_json(body, "own_key" if key else "standard", headers)


SOURCE = "standard-webhooks"
once(SOURCE, "webhook-id", standard, {"id": "msg_1b"}, id="msg_1")
once(SOURCE, "svix-id", standard, {"id": "msg_2b"}, id="msg_2", prefixes=["svix"])
once(SOURCE, "both ids", standard, {"id": "msg_3b"}, id="msg_3", prefixes=["svix", "webhook"])
once(SOURCE, "a signed Idempotency-Key", standard, {"id": "msg_4b"}, id="msg_4", key="order-4")


# stripe-python, _event.py and v2/core/_event.py.
def stripe(attempt, id, thin=False):
    if thin:
        related = {"id": "mtr_1200", "type": "billing.meter", "url": "/v1/billing/meters/mtr_1200"}
        body = {"object": "v2.core.event", "related_object": related, "created": TIME}
    else:
        data = {"object": {"id": "pi_1"} | ORDER}
        body = {"object": "event", "data": data, "pending_webhooks": 3 - attempt}
    return as_json(body | {"id": id}, "stripe")


once("stripe-events", "snapshot", stripe, {"id": "evt_1b"}, id="evt_1")
once("stripe-events", "thin", stripe, {"id": "evt_2b"}, id="evt_2", thin=True)
once("stripe-events", "a numeric id", stripe, {"id": 600000000002}, id=600000000001)
# These two are the same number as 64-bit floats.
once("stripe-events", "a long numeric id", stripe, {"id": 2**53 + 1}, id=2**53)


# github/docs, webhook-events-and-payloads.md, "Example delivery".
def github(_, id, hook="1", form=False, size=0):
    headers = {"x-github-event": "issues", "x-github-delivery": f"72d3162e-cc78-11e3-81ab-{id:012}"}
    headers |= {"x-github-hook-id": hook} if hook else {}
    body = {"action": "opened", "issue": {"number": 1200, "body": ""}}
    body["issue"]["body"] = "x" * (size - len(json.dumps(body)))
    if form:
        return as_form({"payload": json.dumps(body)}, "github", headers)
    return as_json(body, "github", headers)


once("github-events", "JSON", github, {"id": 11}, {"hook": "2"}, id=1)
once("github-events", "form", github, {"id": 12}, id=2, form=True)
once("github-events", "no hook id", github, {"id": 13}, id=3, hook=None)
once("github-events", "25 MiB", github, id=4, size=25 << 20)


# cloudevents/spec, bindings/http-protocol-binding.md and formats/json-format.md.
def cloud(attempt, id, modes, source="/studio", second="next"):
    event = {"specversion": "1.0", "type": "order.paid", "source": source, "id": id}
    mode = modes[attempt % len(modes)]
    if mode == "binary":
        headers = {f"ce-{name}": it for name, it in event.items() if it}
        # The data looks like an event, and is the same in all of them.
        return as_json({"source": "/data", "id": "data"}, headers=headers)
    if mode == "structured":
        return as_json(event | {"data": ORDER}, kind="application/cloudevents+json; charset=utf-8")
    return as_json([event, event | {"id": second}], kind="application/cloudevents-batch+json")


SOURCE, LMS = "cloud-events", {"source": "/lms"}
once(SOURCE, "binary", cloud, LMS, {"id": "101"}, id="100", modes=["binary"])
once(SOURCE, "structured", cloud, LMS, {"id": "201"}, id="200", modes=["structured"])
once(SOURCE, "batched", cloud, LMS, {"second": "other"}, id="300", modes=["batched"])
once(SOURCE, "a retry in another mode", cloud, LMS, id="400", modes=["binary", "structured"])
once(SOURCE, "no source", cloud, {"id": "501"}, id="500", modes=["binary"], source=None)
once(SOURCE, "parts stay apart", cloud, {"source": "/a6", "id": "00"}, source="/a", id="600", modes=["binary"])
always(SOURCE, "an empty batch", as_json([], kind="application/cloudevents-batch+json"))
always(SOURCE, "Avro", Request({"content-type": "application/cloudevents+avro"}, "\x02\x04id"))
# http-webhook.md, "Abuse Protection".
always(SOURCE, "validation", Request({"webhook-request-origin": "127.0.0.1"}, "", method="OPTIONS"))


# pubsub.proto, and cloud.google.com/pubsub/docs/payload-unwrapping.
def pubsub(attempt, id, subscription="orders", wrapped=True, size=4):
    name = subscription and f"projects/shop/subscriptions/{subscription}"
    if not wrapped:
        headers = {"x-goog-pubsub-message-id": id}
        headers |= {"x-goog-pubsub-subscription-name": name} if name else {}
        # The data looks like a wrapped message, and is the same in all of them.
        return as_json({"subscription": "data", "message": {"messageId": "1"}}, "pubsub", headers)
    message = {"data": b64(b"x" * size), "messageId": id, "message_id": id, "publishTime": TIME}
    body = {"deliveryAttempt": attempt + 1, "message": message}
    return as_json(body | ({"subscription": name} if name else {}), "pubsub")


SOURCE, REFUNDS = "pubsub-push", {"subscription": "refunds"}
once(SOURCE, "wrapped", pubsub, REFUNDS, {"id": "11"}, id="10")
once(SOURCE, "unwrapped", pubsub, REFUNDS, {"id": "21"}, id="20", wrapped=False)
once(SOURCE, "no subscription", pubsub, {"id": "31"}, id="30", subscription=None)
once(SOURCE, "only an id", pubsub, {"id": "51"}, id="50", subscription=None, wrapped=False)
once(SOURCE, "10 MiB", pubsub, id="40", size=10 << 20)


# amazon-sns-developer-guide, sns-message-and-json-formats.md.
def sns(_, id, kind="Notification", raw=False):
    id, topic = f"22b80b92-fdea-4c2c-8f9d-{id:012}", "arn:aws:sns:us-west-2:123456789012:Orders"
    headers = {"x-amz-sns-message-type": kind, "x-amz-sns-message-id": id}
    headers |= {"x-amz-sns-topic-arn": topic, "content-type": "text/plain; charset=UTF-8"}
    if raw:
        return as_json({"MessageId": "data"}, headers=headers | {"x-amz-sns-rawdelivery": "true"})
    body = {"Type": kind, "MessageId": id, "TopicArn": topic, "Message": "1200", "Timestamp": TIME}
    if kind != "Notification":
        body |= {"Token": "2336412f37", "SubscribeURL": "https://127.0.0.1/confirm"}
    return as_json(body, "sns", headers)


once("sns", "notification", sns, {"id": 11}, id=1)
once("sns", "raw", sns, {"id": 12}, id=2, raw=True)
once("sns", "subscription", sns, {"id": 13}, id=3, kind="SubscriptionConfirmation")
once("sns", "unsubscription", sns, {"id": 14}, id=4, kind="UnsubscribeConfirmation")


# shopify.dev, webhooks/verify-deliveries and events/verify-deliveries.
def shopify(_, id, prefix, shop="studio"):
    headers = {"topic": "orders/paid", "shop-domain": shop, "webhook-id": id, "event-id": "event-1"}
    headers = {prefix + name: it for name, it in headers.items() if it}
    return as_json({"id": 820982911946154508} | ORDER, "shopify", headers)


once("shopify", "webhook", shopify, {"id": "w1b"}, {"shop": "lms"}, id="w1", prefix="x-shopify-")
once("shopify", "event", shopify, {"id": "w2b"}, {"shop": "lms"}, id="w2", prefix="shopify-")
for prefix in ["x-shopify-", "shopify-"]:
    once("shopify", "no shop", shopify, {"id": f"{prefix}4"}, id=f"{prefix}3", prefix=prefix, shop="")


# paypalrestsdk/notifications.py, and developer.paypal.com/api/nvp-soap/ipn.
def paypal(attempt, id):
    headers = {"paypal-transmission-id": f"{id}-{attempt}", "paypal-transmission-time": later(attempt)}
    resource = {"id": "42311647XV020574X"} | ORDER
    body = {"resource": resource, "id": id, "event_type": "PAYMENT.CAPTURE.COMPLETED"}
    return as_json(body, "paypal", headers)


def ipn(_, status):
    return as_form({"txn_id": "61E67681CH3238416", "payment_status": status, "mc_gross": "12.00"})


once("paypal", "webhook", paypal, {"id": "WH-1B"}, id="WH-1")
once("paypal", "IPN", ipn, {"status": "Completed"}, status="Pending")
always("paypal", "IPN without a transaction", as_form({"txn_type": "subscr_failed", "subscr_id": "I-1"}))


# adyen-openapi, Webhooks-v1.json.
def adyen(attempt, psp, form=False, second=None, **changes):
    amount = {"currency": "EUR", "value": changes.pop("value", 1200)}
    item = {"pspReference": psp, "eventCode": "AUTHORISATION", "success": "false"}
    item |= {"merchantAccountCode": "Shop", "merchantReference": "order-1200"} | changes
    item["eventDate"] = TIME if second else later(attempt)
    if form:
        return as_form(item | amount | {"live": "false"}, "adyen")
    items = [item, item | {"pspReference": second}] if second else [item]
    items = [{"NotificationRequestItem": it | {"amount": amount}} for it in items]
    return as_json({"live": "false", "notificationItems": items}, "adyen")


# adyen-openapi, BalancePlatformTransferNotification-v4.json.
def platform(_, kind, timestamp=TIME, **data):
    body = {"data": {"id": "JN4227222422265"} | ORDER | data, "environment": "test"}
    return as_json(body | {"type": f"balancePlatform.{kind}", "timestamp": timestamp}, "adyen")


NEWS = [{"eventCode": "CAPTURE"}, {"success": "true"}, {"value": 600}, {"merchantAccountCode": "B"}]
once("adyen", "JSON", adyen, *NEWS, {"psp": "PSP1B"}, psp="PSP1")
once("adyen", "form", adyen, *NEWS, {"psp": "PSP2B"}, psp="PSP2", form=True)
once("adyen", "two items", adyen, {"second": "PSP5"}, {"second": None}, psp="PSP3", second="PSP4")
once("adyen", "transfer", platform, {"sequenceNumber": 2}, kind="transfer.updated", sequenceNumber=1)
once("adyen", "account", platform, {"timestamp": later(2)}, kind="balanceAccount.updated")
always("adyen", "no time", as_json({"type": "updated", "data": {"id": "BA1"} | ORDER}, "adyen"))
always("adyen", "SOAP", Request({"content-type": "text/xml"}, "<Envelope><Body/></Envelope>"))


# api.slack.com, types/event and events/app_rate_limited.
def slack(attempt, id, app="A1"):
    retry = {"x-slack-retry-num": str(attempt), "x-slack-retry-reason": "http_timeout"}
    body = {"type": "event_callback", "team_id": "T1", "api_app_id": app, "event_id": id}
    event = {"event": {"type": "app_mention", "text": "Pay 1200"}, "event_time": 1767225600}
    return as_json(body | event, "slack", retry if attempt else {})


once("slack", "event", slack, {"id": "Ev2"}, {"app": "A2"}, id="Ev1")
once("slack", "no app", slack, {"id": "Ev4"}, id="Ev3", app="")
always("slack", "url_verification", as_json({"type": "url_verification", "challenge": "1200"}, "slack"))
LIMITED = {"type": "app_rate_limited", "api_app_id": "A1", "minute_rate_limited": 1767231200}
always("slack", "app_rate_limited", as_json(LIMITED, "slack"))
always("slack", "command", as_form({"command": "/pay", "text": "1200", "api_app_id": "A1"}, "slack"))
always("slack", "interaction", as_form({"payload": json.dumps({"value": "1200"})}, "slack"))


# square-python-sdk, types/payment_updated_event.py.
def square(attempt, id, merchant="M1"):
    retry = {"square-retry-number": str(attempt), "square-retry-reason": "http_timeout"}
    body = {"type": "payment.updated", "event_id": id, "data": {"id": "P1", "object": ORDER}}
    body |= {"merchant_id": merchant} if merchant else {}
    return as_json(body, "square", retry if attempt else {})


once("square", "event", square, {"id": "e1b"}, {"merchant": "M2"}, id="e1")
once("square", "no merchant", square, {"id": "e2b"}, id="e2", merchant=None)


# mollie-api-py, `EntityWebhookEvent`, and docs.mollie.com/reference/webhooks.
def mollie(_, id, full=False):
    body = {"resource": "event", "id": id, "type": "payment-link.paid", "entityId": "pl_1200"}
    entity = {"_embedded": {"entity": {"resource": "payment-link", "id": "pl_1200"}}}
    return as_json(body | {"createdAt": TIME} | (entity if full else {}), "mollie")


once("mollie", "simple", mollie, {"id": "event_1b"}, id="event_1")
once("mollie", "full", mollie, {"id": "event_2b"}, id="event_2", full=True)
always("mollie", "classic", as_form({"id": "tr_5B8cwPMGnU6qLbRvo7qEZo"}))


# twilio.com/docs, usage/webhooks and events.
def twilio(_, token, **fields):
    headers = {"i-twilio-idempotency-token": token} if token else {}
    return as_form({"AccountSid": "AC1", "To": "+15550101200"} | fields, "twilio", headers)


def stream(_, ids, kind="com.twilio.messaging.message.sent", data="1200"):
    event = {"specversion": "1.0", "type": kind, "source": "Sink", "time": TIME, "data": data}
    return as_json([event | {"id": id} for id in ids], "twilio")


DELIVERED = {"token": "t1b", "MessageStatus": "delivered"}
once("twilio", "status", twilio, DELIVERED, token="t1", MessageSid="SM1", MessageStatus="sent")
# A caller presses the same key twice.
once("twilio", "TwiML", twilio, {"token": "t2b"}, token="t2", CallSid="CA1", Digits="1")
once("twilio", "Event Streams", stream, {"ids": ["EZ1", "EZ2"]}, {"ids": ["EZ3"]}, ids=["EZ1"])
TEST_EVENT = "com.twilio.eventstreams.test-event"
once("twilio", "sink test", stream, {"data": "1200b"}, ids=["AC1"], kind=TEST_EVENT)
always("twilio", "no token", twilio(0, None, CallSid="CA2", Digits="1"))


# amazon-eventbridge-user-guide, eb-events.md.
def bridge(_, id, detail=ORDER):
    body = {"version": "0", "id": f"6a7e8feb-b491-4cf7-a9f1-{id:012}", "detail-type": "Order paid"}
    body |= {"source": "shop", "account": "111122223333", "time": TIME, "region": "us-west-1"}
    return as_json(body | {"resources": [], "detail": detail})


once("eventbridge", "envelope", bridge, {"id": 2}, {"detail": {"transformed": True}}, id=1)
always("eventbridge", "transformed", as_json({"id": "order-1", "source": "shop"} | ORDER))
always("eventbridge", "pipe", as_json([{"id": "order-1"}]))
