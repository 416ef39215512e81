"""Sends a payment with a client library, and says how that ends."""

import uuid

URL = "https://api.example.com"
KEY = {"Idempotency-Key": str(uuid.uuid4())}


def stripe():
    import stripe

    client = stripe.StripeClient("sk_test", base_addresses={"api": URL})
    return client.v1.charges.create({"amount": 1200, "currency": "eur"})


def increase():
    import increase

    return increase.Increase(api_key="test", base_url=URL).accounts.create(name="payments")


def modern_treasury():
    import modern_treasury

    client = modern_treasury.ModernTreasury(organization_id="a", api_key="test", base_url=URL)
    return client.counterparties.create(name="payments")


def openai():
    import openai

    client = openai.OpenAI(api_key="test", base_url=URL)
    return client.embeddings.create(model="a", input="b", extra_headers=KEY)


def anthropic():
    import anthropic

    client = anthropic.Anthropic(api_key="test", base_url=URL)
    message = {"role": "user", "content": "a"}
    return client.messages.create(model="a", max_tokens=1, messages=[message], extra_headers=KEY)


try:
    print("success:", LIBRARY())
except Exception as error:
    print("error:", error)
