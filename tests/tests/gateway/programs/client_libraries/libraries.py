"""Sends a payment with a client library, and says how that ends."""

import os
import uuid

URL = "https://api.example.com"
KEY = {"Idempotency-Key": str(uuid.uuid4())}
TIMEOUT_S = int(os.environ.get("TIMEOUT_S", "80"))
OPTIONS = {"api_key": "test", "base_url": URL, "timeout": TIMEOUT_S}


def stripe():
    import stripe

    # Unlike the module's own functions, a client has no retries unless it is given the default.
    options = {"http_client": stripe.RequestsClient(timeout=TIMEOUT_S), "max_network_retries": stripe.max_network_retries}
    client = stripe.StripeClient("sk_test", base_addresses={"api": URL}, **options)
    return client.v1.charges.create({"amount": 1200, "currency": "eur"})


def increase():
    import increase

    return increase.Increase(**OPTIONS).accounts.create(name="payments")


def modern_treasury():
    import modern_treasury

    client = modern_treasury.ModernTreasury(organization_id="a", **OPTIONS)
    return client.counterparties.create(name="payments")


def openai():
    import openai

    client = openai.OpenAI(**OPTIONS)
    return client.embeddings.create(model="a", input="b", extra_headers=KEY)


def anthropic():
    import anthropic

    client = anthropic.Anthropic(**OPTIONS)
    message = {"role": "user", "content": "a"}
    return client.messages.create(model="a", max_tokens=1, messages=[message], extra_headers=KEY)


try:
    print("success:", LIBRARY())
except Exception as error:
    print("error:", error)
