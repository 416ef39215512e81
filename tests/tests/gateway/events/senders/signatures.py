"""Signs requests as each sender does, and verifies them with the sender's own library.

`sign_*` changes a request. `verify_*` returns false or raises if the signature is invalid.
Libraries are imported on use, because some of them take seconds. Nothing here opens a connection.
"""

import base64
import functools
import hashlib
import hmac
import json
import zlib
from dataclasses import dataclass
from urllib.parse import parse_qsl, urlencode

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa

SECRET = "00112233445566778899aabbccddeeff"
HOST = "127.0.0.1"
PAYPAL_WEBHOOK = "1JE4291016473214C"


@dataclass
class Request:
    headers: dict
    body: str
    signer: str = ""
    method: str = "POST"
    target: str = ""

    def url(self):
        return f"https://{self.headers['host']}{self.target}"

    def is_form(self):
        return "urlencoded" in self.headers.get("content-type", "")

    def fields(self):
        return dict(parse_qsl(self.body, True)) if self.is_form() else json.loads(self.body)


def b64(data):
    return base64.b64encode(data).decode()


def mac(text, key=SECRET.encode(), digest="sha256"):
    return hmac.digest(key, text.encode(), digest)


@functools.cache
def private_key():
    return rsa.generate_private_key(65537, 2048)


def public_key():
    pem = serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
    return private_key().public_key().public_bytes(*pem)


def rsa_sign(text):
    return private_key().sign(text.encode(), padding.PKCS1v15(), hashes.SHA256())


def rsa_verify(key, signature, text):
    key = serialization.load_pem_public_key(key)
    key.verify(base64.b64decode(signature), text.encode(), padding.PKCS1v15(), hashes.SHA256())
    return True


# spec/standard-webhooks.md, "Signature scheme". Svix has the same with another prefix.
def sign_standard(request, now):
    for prefix in ["webhook", "svix"]:
        if id := request.headers.get(f"{prefix}-id"):
            request.headers[f"{prefix}-timestamp"] = str(now)
            request.headers[f"{prefix}-signature"] = "v1," + b64(mac(f"{id}.{now}.{request.body}"))


def verify_standard(request, _):
    from standardwebhooks import Webhook

    headers = {name.replace("svix-", "webhook-"): it for name, it in request.headers.items()}
    return Webhook("whsec_" + b64(SECRET.encode())).verify(request.body, headers)


# A made-up sender that signs its own `Idempotency-Key`.
def sign_own_key(request, now):
    sign_standard(request, now)
    request.headers["x-signature"] = mac(request.headers["idempotency-key"] + request.body).hex()


def verify_own_key(request, key):
    expected = mac(request.headers["idempotency-key"] + request.body).hex()
    return request.headers["x-signature"] == expected and verify_standard(request, key)


def sign_stripe(request, now):
    request.headers["stripe-signature"] = f"t={now},v1={mac(f'{now}.{request.body}').hex()}"


def verify_stripe(request, _):
    from stripe import WebhookSignature

    return WebhookSignature.verify_header(request.body, request.headers["stripe-signature"], SECRET)


# github/docs, webhook-events-and-payloads.md, "Delivery headers".
def sign_github(request, _):
    request.headers["x-hub-signature-256"] = "sha256=" + mac(request.body).hex()


def verify_github(request, _):
    return request.headers["x-hub-signature-256"] == "sha256=" + mac(request.body).hex()


# The token names the endpoint, and does not cover the body.
def sign_pubsub(request, now):
    def part(data):
        return base64.urlsafe_b64encode(data).decode().rstrip("=")

    parts = [{"alg": "RS256", "typ": "JWT"}, {"aud": request.url(), "iat": now, "exp": now + 3600}]
    text = ".".join(part(json.dumps(it).encode()) for it in parts)
    request.headers["authorization"] = f"Bearer {text}.{part(rsa_sign(text))}"


def verify_pubsub(request, key):
    from google.auth import jwt

    token = request.headers["authorization"].removeprefix("Bearer ")
    return jwt.decode(token, certs=key, audience=request.url())


# amazon-sns-developer-guide, sns-verify-signature-of-message.md, signature version 2.
def sns_text(message):
    names = "Message MessageId Subject SubscribeURL Timestamp Token TopicArn Type".split()
    return "".join(f"{name}\n{message[name]}\n" for name in names if name in message)


def sign_sns(request, _):
    message = request.fields()
    signature = b64(rsa_sign(sns_text(message)))
    request.body = json.dumps(message | {"SignatureVersion": "2", "Signature": signature})


def verify_sns(request, key):
    message = request.fields()
    return rsa_verify(key, message["Signature"], sns_text(message))


def sign_shopify(request, _):
    prefix = "x-" if "x-shopify-topic" in request.headers else ""
    request.headers[f"{prefix}shopify-hmac-sha256"] = b64(mac(request.body))


def verify_shopify(request, _):
    from shopify_app import ShopifyApp

    fields = {"method": request.method, "headers": request.headers, "body": request.body}
    return ShopifyApp("client", SECRET).verify_webhook_req(fields | {"url": request.url()}).ok


# As in paypalrestsdk/notifications.py. That library only accepts PayPal's own certificates.
def paypal_text(request):
    id, time = (request.headers[f"paypal-transmission-{it}"] for it in ["id", "time"])
    return f"{id}|{time}|{PAYPAL_WEBHOOK}|{zlib.crc32(request.body.encode())}"


def sign_paypal(request, _):
    request.headers["paypal-auth-algo"] = "SHA256withRSA"
    request.headers["paypal-transmission-sig"] = b64(rsa_sign(paypal_text(request)))


def verify_paypal(request, key):
    return rsa_verify(key, request.headers["paypal-transmission-sig"], paypal_text(request))


def adyen_signature(item):
    names = "pspReference originalReference merchantAccountCode merchantReference value currency"
    item = item | item.get("amount", {})
    text = ":".join(str(item.get(name, "")) for name in [*names.split(), "eventCode", "success"])
    return b64(mac(text, bytes.fromhex(SECRET)))


def sign_adyen(request, _):
    body = request.fields()
    if request.is_form():
        request.body = urlencode(body | {"additionalData.hmacSignature": adyen_signature(body)})
    elif "notificationItems" in body:
        for item in (it["NotificationRequestItem"] for it in body["notificationItems"]):
            item["additionalData"] = {"hmacSignature": adyen_signature(item)}
        request.body = json.dumps(body)
    else:
        request.headers["hmacsignature"] = b64(mac(request.body, bytes.fromhex(SECRET)))


def verify_adyen(request, _):
    from Adyen.util import is_valid_hmac_notification, is_valid_hmac_payload

    if signature := request.headers.get("hmacsignature"):
        return is_valid_hmac_payload(signature, SECRET, request.body.encode())
    body = request.fields()
    if request.is_form():
        signature = {"hmacSignature": body["additionalData.hmacSignature"]}
        items = [body | {"amount": body, "additionalData": signature}]
    else:
        items = [it["NotificationRequestItem"] for it in body["notificationItems"]]
    return all(is_valid_hmac_notification(item, SECRET) for item in items)


def sign_slack(request, now):
    request.headers["x-slack-request-timestamp"] = str(now)
    request.headers["x-slack-signature"] = "v0=" + mac(f"v0:{now}:{request.body}").hex()


def verify_slack(request, _):
    from slack_sdk.signature import SignatureVerifier

    return SignatureVerifier(SECRET).is_valid_request(request.body, request.headers)


def sign_square(request, _):
    request.headers["x-square-hmacsha256-signature"] = b64(mac(request.url() + request.body))


def verify_square(request, _):
    from square.utils.webhooks_helper import verify_signature

    return verify_signature(
        request_body=request.body,
        signature_header=request.headers["x-square-hmacsha256-signature"],
        signature_key=SECRET,
        notification_url=request.url(),
    )


def sign_mollie(request, _):
    request.headers["x-mollie-signature"] = "sha256=" + mac(request.body).hex()


def verify_mollie(request, _):
    from mollie.utils.webhooks.signature_validator import SignatureValidator

    return SignatureValidator.validate(request.body, SECRET, request.headers["x-mollie-signature"])


def sign_twilio(request, _):
    fields = request.fields() if request.is_form() else {}
    if not request.is_form():
        request.target += "?bodySHA256=" + hashlib.sha256(request.body.encode()).hexdigest()
    text = request.url() + "".join(name + fields[name] for name in sorted(fields))
    request.headers["x-twilio-signature"] = b64(mac(text, digest="sha1"))


def verify_twilio(request, _):
    from twilio.request_validator import RequestValidator

    body = request.fields() if request.is_form() else request.body
    signature = request.headers["x-twilio-signature"]
    return RequestValidator(SECRET).validate(request.url(), body, signature)
