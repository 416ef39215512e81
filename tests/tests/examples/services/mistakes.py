"""A service with a ledger, whose endpoint for questions has the mistake that a request's path names.

    python3 mistakes.py PORT [CERTIFICATE KEY]

POST /MISTAKE/payments pays, POST /MISTAKE/questions answers, and GET /MISTAKE/ledger lists what has arrived.
Events take the place of time, so no mistake depends on the machine's speed.
"""

import collections
import json
import os
import ssl
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from inbox import InvalidQuestion, read_question

REFUSAL = 503, {"error": "closed"}, {"Idempotency-Outcome": "retryable"}


class Shop:
    def __init__(self):
        self.changed = threading.Condition()
        self.requests, self.questions, self.charges = [], [], []
        self.receipts, self.paid_fences, self.closed = {}, {}, {}
        self.begun, self.replicated, self.asked = set(), set(), collections.Counter()

    def is_closed(self, mistake, key, fence):
        closed = self.closed.get(key, -1)
        return {
            "not_closed": False,
            "only_lower_fences": fence < closed,
            "only_equal_fence": fence == closed,
            "closed_for_good": key in self.closed,
        }.get(mistake, fence <= closed)

    def is_racing(self, mistake):
        """The command makes four payments before its races."""
        return mistake == "running_payment_not_stopped" and len(self.charges) >= 4

    def pay(self, mistake, headers, body):
        key = headers.get("idempotency-operation") or headers["idempotency-key"]
        order = json.loads(body)["order"]
        if mistake == "hangs":
            self.changed.wait_for(lambda: False)
        if mistake in ("401", "400", "500", "302"):
            return int(mistake), {"error": "\x1b[2J"}, {"Location": "/right/payments"}
        if any(charge["order"] == order for charge in self.charges):
            return 409, {"error": "This order is paid."}
        if mistake == "runs_out_of_money" and len(self.charges) >= 4:
            return 402, {"error": "The balance is too low."}
        is_closed = self.is_closed(mistake, key, int(headers["idempotency-fence"]))
        if is_closed and mistake != "pays_and_refuses":
            status = {"refuses_with_409": 409, "refuses_with_429": 429, "refuses_with_504": 504, "refuses_with_200": 200}
            return (status[mistake], {"error": "closed"}) if mistake in status else REFUSAL
        if self.is_racing(mistake):
            self.begun.add(key)
            self.changed.notify_all()
            self.changed.wait_for(lambda: self.asked[key])
        self.charges.append({"key": key, "order": order})
        receipt = {"id": len(self.charges)}
        if mistake != "payment_not_found":
            self.receipts[key], self.paid_fences[key] = receipt, int(headers["idempotency-fence"])
        return REFUSAL if is_closed else (201, receipt)

    def find(self, mistake, key, fence):
        if mistake == "looks_up_by_fence" and self.paid_fences.get(key) != fence:
            return None
        # The replica gets a payment only after one question has missed it.
        if mistake == "lagging_replica" and key in self.receipts and key not in self.replicated:
            self.replicated.add(key)
            return None
        return self.receipts.get(key)

    def answer(self, mistake, headers, body):
        try:
            question = read_question(os.environ["LATCHKEY_WEBHOOK_SECRET"], headers, body)
        except InvalidQuestion as error:
            is_unsigned = "webhook-signature" not in headers
            if mistake != "signature_ignored" and not (mistake == "signature_optional" and is_unsigned):
                return error.status, {"error": str(error)}
            question = json.loads(body)["data"]
        self.questions.append(question)
        key, reply = question["key"], {"key": question["key"], "fence": question["fence"]}
        if mistake == "redirects_questions":
            return 307, {}, {"Location": "/right/questions"}
        if mistake == "maintenance" or (mistake == "fails_once" and len(self.questions) == 2):
            return 503, {}
        if mistake == "no_answer":
            return 200, "<html>"
        if self.is_racing(mistake) and key not in self.receipts:
            self.changed.wait_for(lambda: key in self.begun)
        self.asked[key] += 1
        self.changed.notify_all()
        if receipt := self.find(mistake, key, question["fence"]):
            response = {"status": 402 if mistake == "done_as_declined" else 201, "body": json.dumps(receipt)}
            if mistake == "done_with_other_body":
                response["body"] = "{}"
            if mistake == "done_with_cookie":
                response["headers"] = {"set-cookie": "a=b"}
            return 200, reply | {"answer": "done", "respons" if mistake == "done_misspelt" else "response": response}
        if mistake == "never_closes":
            return 200, reply | {"answer": "still_working"}
        self.closed[key] = max(0 if mistake == "fence_lowered" else self.closed.get(key, 0), question["fence"])
        return 200, reply | {"answer": "not_done"}


SHOPS = collections.defaultdict(Shop)
SHOPS_LOCK = threading.Lock()


class Handler(BaseHTTPRequestHandler):
    def respond(self):
        _, name, action = self.path.split("/")[:3]
        # `right.2` is a second shop like `right`.
        mistake = name.split(".")[0]
        headers = {header.lower(): value for header, value in self.headers.items()}
        body = self.rfile.read(int(headers.get("content-length", 0)))
        with SHOPS_LOCK:
            shop = SHOPS[name]
        with shop.changed:
            if action == "payments":
                shop.requests.append({"method": self.command, "path": self.path, "headers": headers})
                status, reply, *more = shop.pay(mistake, headers, body)
            elif action == "questions":
                status, reply, *more = shop.answer(mistake, headers, body)
            else:
                status, more = 200, []
                reply = {"charges": shop.charges, "requests": shop.requests, "questions": shop.questions}
            text = json.dumps(reply).replace("\\u001b", "\x1b" if status != 200 else "").encode()
        self.send_response(status)
        for header, value in ({"Content-Length": str(len(text)), "Connection": "close"} | dict(*more)).items():
            self.send_header(header, value)
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_POST = do_PUT = do_DELETE = respond


server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler)
if sys.argv[2:]:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*sys.argv[2:])
    server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()
