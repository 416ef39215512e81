"""Asks ask_provider.py, in front of a stand-in for Stripe's search. It needs no database."""

import importlib
import json
import os
import threading
import time
import unittest
from datetime import timedelta
from urllib.parse import parse_qs
from wsgiref.simple_server import make_server

from signing import SECRET, post, question, sign

searches, stripe = [], {}


def search(environ, start_response):
    searches.append((environ["PATH_INFO"], environ["HTTP_AUTHORIZATION"], parse_qs(environ["QUERY_STRING"])["query"]))
    start_response(stripe["status"], [("Content-Type", "application/json")])
    return [json.dumps(stripe["page"]).encode()]


def serve(application):
    server = make_server("127.0.0.1", 0, application)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


os.environ.update(LATCHKEY_WEBHOOK_SECRET=SECRET, STRIPE_KEY="test", STRIPE_URL=serve(search), no_proxy="127.0.0.1")
URL = serve(importlib.import_module("ask_provider").application)


def payment(status, request_id="this", order="order-1", age_s=0):
    metadata = {"order_id": order, "request_id": request_id}
    return {"status": status, "created": int(time.time()) - age_s, "metadata": metadata}


def send(payments, status="200 OK", has_more=False, **members):
    stripe.update(status=status, page={"data": payments, "has_more": has_more})
    members = {"label": "order-1", "request_id": "this", "age": timedelta(minutes=10)} | members
    return post(URL, *sign(question("key", 7, **members)))


def ask(*payments, **members):
    reply = json.loads(send(payments, **members)[1])
    assert (reply["key"], reply["fence"]) == ("key", 7), reply
    return reply["answer"]


class Provider(unittest.TestCase):
    def test_only_final_statuses_decide(self):
        self.assertEqual([ask(payment("succeeded")), ask(payment("canceled"))], ["done", "not_done"])
        waiting = ["requires_payment_method", "requires_confirmation", "requires_action", "requires_capture"]
        for status in [*waiting, "processing", "a_future_status"]:
            self.assertEqual(ask(payment(status)), "still_working", status)

    def test_nothing_found_is_still_working_however_old_the_attempt_is(self):
        self.assertEqual([ask(), ask(age=timedelta(days=300))], ["still_working"] * 2)

    def test_payments_of_other_requests_and_orders_decide_nothing(self):
        for status in ["canceled", "succeeded"]:
            self.assertEqual(ask(payment(status, request_id="other")), "still_working")
            self.assertEqual(ask(payment(status, order="ORDER-1")), "still_working")

    def test_each_attempt_needs_its_own_canceled_payment(self):
        this = payment("canceled")
        self.assertEqual(ask(this, payment("canceled", "first"), attempt=2), "not_done")
        self.assertEqual(ask(this, payment("processing", "first"), attempt=2), "still_working")
        # A client can send the same request id with each attempt, and with an earlier key.
        self.assertEqual(ask(this, attempt=2), "still_working")
        self.assertEqual(ask(this, payment("canceled", age_s=3600), attempt=2), "still_working")

    def test_an_incomplete_list_is_still_working(self):
        self.assertEqual(ask(payment("canceled"), has_more=True), "still_working")

    def test_a_key_without_a_label_or_a_request_id_is_still_working(self):
        self.assertEqual(ask(payment("canceled"), label=None), "still_working")
        self.assertEqual(ask(payment("canceled", request_id=""), request_id=""), "still_working")

    def test_an_error_of_the_provider_is_no_answer(self):
        for status in ["404 Not Found", "429 Too Many Requests"]:
            self.assertEqual(send([payment("canceled")], status)[0], 500)

    def test_only_signed_questions_reach_the_provider_and_the_label_is_quoted(self):
        searches.clear()
        self.assertEqual(post(URL, {}, b"{}")[0], 401)
        ask(label='a"b')
        self.assertEqual(searches, [("/v1/payment_intents/search", "Bearer test", [r'metadata["order_id"]:"a\"b"'])])


unittest.main(argv=["provider"])
