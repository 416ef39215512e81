"""Starts a shop that uses a file of docs/examples/rollbacks behind `latchkey up`, and lets its payments fail.

Usage: run.py LATCHKEY DATABASE_URL SHOP_COMMAND...

The shop gets PORT, DATABASE_URL and PROVIDER_URL. `POST /pay/CASE` takes a form with an `amount`. It does what
the case's name says, and fails if the amount is no whole number.

`POST /payments` uses the page's own lines, which are in SNIPPET. Its provider adds each amount to the file CHARGES,
which no framework notices, and then fails if the amount is 13.
"""

import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from contextlib import ExitStack
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlencode

import psycopg

LATCHKEY, DATABASE_URL, *SHOP_COMMAND = sys.argv[1:]

TYPING_ERROR = "12,50"

# Postgres fails the commit of a payment with one of these amounts.
NOT_SERIALIZABLE, DUPLICATE, COMPLETION_UNKNOWN, CONNECTION_LOST = "40001", "23505", "40003", "57001"
SCHEMA = f"""
CREATE TABLE payments (name text, amount integer, id serial PRIMARY KEY);
CREATE FUNCTION fail_commit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    IF NEW.amount = {CONNECTION_LOST} THEN PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(60); END IF;
    RAISE 'the commit fails' USING ERRCODE = NEW.amount::text;
END $$;
CREATE CONSTRAINT TRIGGER fail_commit AFTER INSERT ON payments INITIALLY DEFERRED
    FOR EACH ROW WHEN (NEW.amount > 9999) EXECUTE FUNCTION fail_commit();
"""

RULE = {
    "paths": ["/"],
    "client": {"fixed": "shop"},
    "fingerprint": {"normalize": ["form"], "body_exclude": ["csrfmiddlewaretoken", "authenticity_token"]},
}

provider_calls = []


class Provider(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        provider_calls.append(self.path.removeprefix("/"))
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def wait_for(what, find):
    deadline = time.monotonic() + 120
    while not (found := find()):
        assert time.monotonic() < deadline, f"still waiting for {what}"
        time.sleep(0.05)
    return found


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def reserve_port(stack):
    """A bound socket keeps the port from other tests, and lets a server with SO_REUSEADDR listen on it."""
    holder = stack.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return holder.getsockname()[1]


def start(stack, command, log, variables=None):
    output = stack.enter_context(log.open("w"))
    environment = os.environ | (variables or {})
    process = stack.enter_context(subprocess.Popen(command, stdout=output, stderr=output, env=environment))
    stack.callback(process.terminate)
    return process


def start_all(stack, folder):
    """Returns the gateway's port."""
    provider = ThreadingHTTPServer(("127.0.0.1", 0), Provider)
    threading.Thread(target=provider.serve_forever, daemon=True).start()
    port = reserve_port(stack)
    variables = {"PORT": str(port), "DATABASE_URL": DATABASE_URL}
    variables["PROVIDER_URL"] = f"http://127.0.0.1:{provider.server_port}/"
    variables["CHARGES"] = str(folder / "charges")
    (folder / "charges").touch()
    shop = start(stack, SHOP_COMMAND, folder / "shop.log", variables)
    (folder / "rules.json").write_text(json.dumps({"rules": [RULE]}))
    up = [LATCHKEY, "up", "--upstream", f"127.0.0.1:{port}", "--config", folder / "rules.json"]
    up += ["--data-dir", folder / "data", "--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0"]
    log, variables = folder / "up.log", {"HOME": str(folder)}
    gateway = start(stack, up, log, variables)

    def find_gateway():
        nonlocal gateway
        # Another test can take a port that `up` has chosen, before Envoy listens on it.
        if gateway.poll() is not None and "Address already in use" in log.read_text():
            gateway = start(stack, up, log, variables)
        assert shop.poll() is None and gateway.poll() is None, "a program has ended"
        return is_listening(port) and re.search(r"ready at http://127.0.0.1:(\d+)", log.read_text())

    return int(wait_for("the shop and the gateway", find_gateway)[1])


def send(method, path, form=None, headers=None):
    connection = HTTPConnection("127.0.0.1", gateway_port, timeout=60)
    headers = {"Content-Type": "application/x-www-form-urlencoded"} | (headers or {})
    connection.request(method, path, form and urlencode(form), headers)
    response = connection.getresponse()
    response.text = response.read().decode()
    connection.close()
    return response


def pay(case, amount, key):
    return post(f"/pay/{case}", amount, key)


def post(path, amount, key):
    """Like a client of the guide, it waits where the gateway says so."""

    def attempt():
        response = send("POST", path, {"amount": amount}, {"Idempotency-Key": key})
        return response.getheader("Retry-After") is None and response

    return wait_for(f"a response for {key}", attempt)


def count_effects(case):
    (payments,) = database.execute("SELECT count(*) FROM payments WHERE name = %s", [case]).fetchone()
    return payments + provider_calls.count(case)


class Rollbacks(unittest.TestCase):
    def fail_once(self, case, amount):
        """Returns the key, and how much the failed request has left behind."""
        key, before = f"{case}-{amount.replace(',', '.')}", count_effects(case)
        self.assertEqual(pay(case, amount, key).status, 500)
        return key, count_effects(case) - before

    def check_retryable(self, case, amount=TYPING_ERROR):
        key, effects = self.fail_once(case, amount)
        self.assertEqual(effects, 0)
        # The retry reaches the shop, and fails in the same way.
        retry = pay(case, amount, key)
        self.assertEqual((retry.status, retry.getheader("Idempotent-Replayed")), (500, None), retry.text)

    def check_held(self, case, amount=TYPING_ERROR, effects=1):
        key, found = self.fail_once(case, amount)
        self.assertEqual(found, effects)
        retry = pay(case, amount, key)
        self.assertEqual(retry.status, 409)
        self.assertEqual(json.loads(retry.text)["code"], "idempotency-outcome-unknown")

    def test_the_pages_lines_charge_each_key_once(self):
        self.assertEqual(post("/payments", TYPING_ERROR, "page").status, 500)
        self.assertEqual(post("/payments", "1250", "page").status, 201)
        self.assertEqual(post("/payments", "1250", "page").getheader("Idempotent-Replayed"), "true")
        self.assertEqual([post("/payments", "13", "page-crash").status for _ in range(2)], [500, 409])
        self.assertEqual((home / "charges").read_text().split(), ["1250", "13"])

    def test_a_typing_error_is_not_held(self):
        self.check_retryable("plain")

    def test_a_typing_error_that_gets_400_can_be_corrected_under_its_key(self):
        self.assertEqual(pay("validated", TYPING_ERROR, "validated").status, 400)
        self.assertEqual(pay("validated", "1250", "validated").status, 201)
        self.assertEqual(pay("validated", "1250", "validated").getheader("Idempotent-Replayed"), "true")
        self.assertEqual(count_effects("validated"), 1)

    def test_a_typing_error_that_gets_500_can_be_corrected_under_its_key(self):
        key, _ = self.fail_once("corrected", TYPING_ERROR)
        self.assertEqual(pay("corrected", "1250", key).status, 201)
        self.assertEqual(count_effects("corrected"), 1)

    def test_a_retry_pays_once_when_the_cause_is_gone(self):
        database.execute("ALTER TABLE payments ADD CONSTRAINT closed CHECK (name <> 'passing')")
        key, _ = self.fail_once("passing", "1")
        database.execute("ALTER TABLE payments DROP CONSTRAINT closed")
        self.assertEqual([pay("passing", "1", key).status for _ in range(2)], [201, 201])
        self.assertEqual(count_effects("passing"), 1)

    def test_a_released_savepoint_is_rolled_back_too(self):
        self.check_retryable("savepoint")

    def test_a_refused_commit_runs_again(self):
        self.check_retryable("plain", NOT_SERIALIZABLE)
        self.check_retryable("plain", DUPLICATE)

    def test_a_commit_that_may_have_succeeded_is_held(self):
        self.check_held("plain", COMPLETION_UNKNOWN, effects=0)
        self.check_held("plain", CONNECTION_LOST, effects=0)

    def test_an_error_after_the_commit_is_held(self):
        self.check_held("after-commit")

    def test_a_hook_that_fails_like_a_refused_commit_is_held(self):
        self.check_held("failing-hook", "1")

    def test_a_commit_in_sql_is_held(self):
        self.check_held("sql-commit")

    def test_a_second_transaction_is_held(self):
        self.check_held("earlier-transaction")
        self.check_held("other-connection")
        self.check_held("write-after-rollback")

    def test_a_call_to_a_provider_is_held(self):
        self.check_held("provider")
        # This call may find an open connection.
        self.check_held("provider", "1.5")

    def test_an_effect_that_the_code_declares_is_held(self):
        self.check_held("declared", effects=0)

    def test_a_route_that_does_not_opt_in_is_held(self):
        self.check_held("unmarked", effects=0)

    def test_doubt_does_not_reach_the_next_request(self):
        self.check_held("provider", "2.5")
        self.check_retryable("plain", "2.5")

    @unittest.skipUnless("django" in SHOP_COMMAND[-1], "only Django's shop has a form")
    def test_a_reloaded_form_is_replayed_despite_its_new_csrf_token(self):
        first = send("GET", "/form")
        cookie = {"Cookie": first.getheader("Set-Cookie").split(";")[0]}
        second = send("GET", "/form", headers=cookie)
        self.assertNotEqual(first.text, second.text)
        for page, amount, status in [(first, 5, 201), (second, 5, 201), (second, 6, 422)]:
            form = {"csrfmiddlewaretoken": page.text, "amount": amount}
            self.assertEqual(send("POST", "/form", form, cookie | {"Idempotency-Key": "form"}).status, status)
        self.assertEqual(count_effects("form"), 1)


with ExitStack() as resources:
    home = Path(resources.enter_context(tempfile.TemporaryDirectory()))
    database = resources.enter_context(psycopg.connect(DATABASE_URL, autocommit=True))
    database.execute(SCHEMA)
    has_passed = False
    try:
        gateway_port = start_all(resources, home)
        has_passed = unittest.main(argv=["run.py"], exit=False).result.wasSuccessful()
    finally:
        if not has_passed:
            for file in home.glob("*.log"):
                print(f"The end of {file.name}:\n{file.read_text()[-1500:]}")
sys.exit(0 if has_passed else 1)
