"""Lets Oscar's customers pay at Stripe after they have ordered. A call to the bank stands for shipping the order."""

import json
import os
from urllib.error import HTTPError
from urllib.request import urlopen

from customers import stripe_client
from django.http import HttpResponse
from django.urls import path
from django.views.decorators.csrf import csrf_exempt
from oscar.core.loading import get_class, get_model


def complete_order(intent_id):
    intent = stripe_client(os.environ["STRIPE_URL"]).payment_intents.retrieve(intent_id)
    order = get_model("order", "Order").objects.get(number=intent.metadata["order"])
    if order.status == "Paid":
        return HttpResponse("too late")
    try:
        urlopen(os.environ["BANK_URL"] + ("good" if intent.status == "succeeded" else "declined")).close()
    except HTTPError:
        return HttpResponse("declined")
    order.status = "Paid"
    order.save()
    return HttpResponse("paid")


def return_page(request):
    return complete_order(request.GET["payment_intent"])


@csrf_exempt
def webhook(request):
    return complete_order(json.loads(request.body)["data"]["object"]["id"])


def install(urlpatterns):
    get_class("checkout.views", "PaymentDetailsView").handle_payment = lambda *_, **__: None
    urlpatterns.extend([path("stripe/return", return_page), path("stripe/webhook", webhook)])
