"""Asks inbox.py in the situations where not_done could be a lie. Usage: questions.py DATABASE LIBRARY"""

import json
import os
import socket
import subprocess
import sys
import threading
import time
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import timedelta
from pathlib import Path

import inbox
from inbox import (
    TABLE,
    KeyReused,
    RolledBack,
    Unknown,
    UsageError,
    answer,
    is_signed,
    once,
    step,
)
from signing import SECRET, post, question, sign

import libraries

database, library = sys.argv[1:]
POSTGRES = libraries.is_postgres(database)
admin = libraries.connect(database, **({"autocommit": True} if POSTGRES else {"isolation_level": None}))
# Without the migration.
admin.execute(TABLE)
admin.execute("CREATE TABLE payments (id text PRIMARY KEY, order_id text, amount bigint)")
db, insert = getattr(libraries, library)(database)


def only(condition):
    return unittest.skipUnless(condition, "for another library or database")


def respond(result, asked):
    return {"status": 201, "headers": {"x-rule": asked["rule"]}, "body": result}


def send(call, **options):
    status, reply = answer(db, SECRET, *sign(call), **({"respond": respond} | options))
    assert status == 200, reply
    return reply


def settle(call, **options):
    """Asks until the database is not busy, as Latchkey does. A slow machine can make any question wait too long."""
    for _ in range(30):
        reply = send(call, **options)
        if "is busy" not in reply.get("detail", ""):
            break
    return reply


def behind(rows, call):
    """Runs `call` while a transaction with new `rows` is open, and commits as soon as `call` waits for it."""
    waits = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
    with ThreadPoolExecutor() as threads, libraries.connect(database) as other:
        other.execute(f"INSERT INTO inbox VALUES {rows}")
        waiting = threads.submit(call)
        while not admin.execute(waits).fetchall() and not waiting.done():
            time.sleep(0.01)
    return waiting.result()


class Questions(unittest.TestCase):
    def setUp(self):
        self.key = self._testMethodName

    def pay(self, tx):
        id = str(uuid.uuid4())
        insert(tx, id, self.key)
        return id

    def paid(self):
        return [id for (id,) in admin.execute(f"SELECT id FROM payments WHERE order_id = '{self.key}'").fetchall()]

    def ask(self, fence):
        return settle(question(self.key, fence))

    def assert_still_working(self, reply, detail):
        self.assertEqual(reply["answer"], "still_working")
        self.assertIn(detail, reply["detail"])

    def assert_cannot_act(self, fence):
        self.assertRaisesRegex(RolledBack, "closed", step, db, self.key, fence, "charge", self.fail)
        self.assertRaisesRegex(RolledBack, "closed", once, db, self.key, fence, self.pay)

    def test_a_committed_result_is_done_with_the_response_of_the_service(self):
        response = {"status": 201, "headers": {"x-rule": "payments"}, "body": once(db, self.key, 1, self.pay)}
        self.assertEqual(self.ask(1), {"key": self.key, "fence": 1, "answer": "done", "response": response})

    def test_a_result_of_none_is_done(self):
        once(db, self.key, 1, lambda _: None)
        self.assertEqual(self.ask(1)["answer"], "done")

    def test_a_response_that_fails_is_still_working(self):
        once(db, self.key, 1, self.pay)
        self.assert_still_working(settle(question(self.key, 1), respond=lambda *_: 1 / 0), "has a result")

    def test_not_done_stops_all_attempts_up_to_the_fence_and_lets_the_next_one_run(self):
        self.assertEqual(self.ask(7), {"key": self.key, "fence": 7, "answer": "not_done"})
        self.assert_cannot_act(6)
        self.assert_cannot_act(7)
        self.assertEqual(self.ask(7)["answer"], "not_done", "the refused steps left no mark")
        self.assertEqual([once(db, self.key, 8, self.pay)], self.paid())
        self.assertRaises(RolledBack, step, db, self.key, 7, "charge", self.fail)

    def test_repeated_and_late_questions_neither_reopen_an_attempt_nor_close_a_newer_one(self):
        for fence in [5, 5, 2, 5, 2]:
            self.assertEqual(self.ask(fence)["answer"], "not_done")
        self.assert_cannot_act(5)
        self.assertEqual([once(db, self.key, 6, self.pay)], self.paid())
        self.assertEqual(self.ask(2)["answer"], "done")

    def test_an_open_transaction_is_still_working_until_it_commits_or_rolls_back(self):
        def ask_during_the_effect(commits):
            has_paid, may_end = threading.Event(), threading.Event()

            def effect(tx):
                id = self.pay(tx)
                has_paid.set()
                may_end.wait()
                return id if commits else 1 / 0

            with ThreadPoolExecutor() as threads:
                threads.submit(once, db, self.key, 1, effect).add_done_callback(lambda _: has_paid.set())
                has_paid.wait()
                try:
                    return send(question(self.key, 1))
                finally:
                    may_end.set()

        for commits, expected in [(True, "done"), (False, "not_done")]:
            self.key += expected
            self.assert_still_working(ask_during_the_effect(commits), "still open")
            self.assertEqual((self.ask(1)["answer"], len(self.paid())), (expected, commits))

    @only(library == "driver")
    def test_a_lock_of_another_connection_is_still_working_and_the_timeout_is_restored(self):
        setting = "SHOW lock_timeout" if POSTGRES else "PRAGMA busy_timeout"
        other = libraries.connect(database)
        other.execute(f"INSERT INTO inbox VALUES ('{self.key}', 1, NULL)")
        self.assert_still_working(send(question(self.key, 1)), "still open")
        other.close()
        self.assertEqual(self.ask(1)["answer"], "not_done")
        self.assertEqual(db.execute(setting).fetchall(), admin.execute(setting).fetchall())
        db.rollback()

    @only(POSTGRES)
    def test_a_question_sees_the_result_or_the_step_that_commits_while_it_waits(self):
        self.assertEqual(behind(f"('{self.key}', 1, '7')", lambda: self.ask(1))["answer"], "done")
        self.key += "2"
        rows = f"('{self.key}', 1, NULL), ('latchkey:step-began:{self.key}', 1, NULL)"
        self.assert_still_working(behind(rows, lambda: self.ask(1)), "step")

    @only(POSTGRES)
    def test_a_step_does_not_begin_if_a_question_closes_its_attempt_while_it_waits(self):
        with self.assertRaisesRegex(RolledBack, "closed"):
            behind(f"('{self.key}', 2, NULL)", lambda: step(db, self.key, 1, "charge", self.fail))

    def test_a_question_during_or_between_steps_lets_the_attempt_finish(self):
        for name in ["reserve", "capture"]:
            self.assert_still_working(step(db, self.key, 1, name, lambda _: self.ask(1)), "step")
            self.assert_still_working(self.ask(1), "step")
        once(db, self.key, 1, self.pay)
        self.assertEqual(self.ask(1)["answer"], "done")

    def test_a_process_that_died_in_a_step_rules_out_not_done(self):
        die = (
            "import inbox, libraries, os, sys; db, _ = getattr(libraries, sys.argv[2])(sys.argv[1]);"
            "inbox.step(db, sys.argv[3], 1, 'charge', lambda _: os._exit(9))"
        )
        command = [sys.executable, "-c", die, database, library, self.key]
        self.assertEqual(subprocess.run(command, cwd=Path(__file__).parent, check=False).returncode, 9)
        for fence in [1, 2]:
            self.assert_still_working(self.ask(fence), "step")

    def test_steps_with_a_result_are_skipped_and_others_keep_their_key(self):
        self.assertRaises(Unknown, step, db, "key", 1, "charge", lambda _: 1 / 0)
        # The inbox in Rust has the same key for this step.
        step_key = str(uuid.uuid5(uuid.NAMESPACE_OID, "key/charge"))
        self.assertEqual(step(db, "key", 2, "charge", lambda key: key), step_key)
        self.assertEqual(step(db, "key", 3, "charge", self.fail), step_key)

    def test_a_blocked_key_is_still_working_and_begins_no_step(self):
        admin.execute(f"INSERT INTO inbox VALUES ('{self.key}', 1, 'blocked')")
        self.assert_still_working(self.ask(1), "is blocked")
        self.assertRaisesRegex(Unknown, "is blocked", step, db, self.key, 2, "charge", self.fail)

    def test_a_key_whose_result_may_have_been_deleted_is_never_not_done(self):
        old = question(self.key, 1, age=timedelta(days=2))
        once(db, self.key, 1, self.pay)
        self.assertEqual(settle(old)["answer"], "done")
        admin.execute(f"DELETE FROM inbox WHERE key = '{self.key}'")
        for call in [old, old, question(self.key, 1, first_attempt_at=None)]:
            self.assert_still_working(settle(call), "deleted")

    def test_a_longer_retention_lets_an_older_key_be_not_done(self):
        old = question(self.key, 1, age=timedelta(days=2))
        self.assertEqual(settle(old, retention_s=3 * 86400)["answer"], "not_done")

    def test_unsigned_calls_and_invalid_questions_close_nothing(self):
        headers, body = sign(question(self.key, 1))
        for unsigned in [({}, body), (headers, body + b" ")]:
            self.assertEqual(answer(db, SECRET, *unsigned, respond)[0], 401)
        invalid = [question(self.key, fence) for fence in [-1, "1", 1.5, True, None, 2**63 - 1]]
        for call in [*invalid, [], question("", 1), question(self.key, 1) | {"type": "latchkey.notification"}]:
            self.assertEqual(answer(db, SECRET, *sign(call), respond)[0], 400, call)
        for secret in [None, "", "whsec_", "AAAA"]:
            self.assertRaisesRegex(UsageError, "secret", answer, db, secret, headers, body, respond)
        self.assertEqual([once(db, self.key, 1, self.pay)], self.paid())

    def test_the_test_vector_of_standard_webhooks_is_valid_for_five_minutes(self):
        # From `test_sign_function` in libraries/python/tests/test_webhooks.py of the specification's repository.
        secret, signature = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="

        def accepts(secret=secret, signature=signature, age_s=0):
            headers = {"webhook-id": "msg_p5jXN8AQM9LWM0D4loKWxJek", "webhook-timestamp": "1614265330"}
            headers["webhook-signature"] = signature
            return is_signed(secret, headers, b'{"test": 2432232314}', 1614265330 + age_s)

        self.assertEqual([accepts(age_s=age_s) for age_s in [-301, -300, 300, 301]], [False, True, True, False])
        self.assertTrue(accepts(f"{SECRET} {secret}\n", f"v1,AAAA v1a,AAAA v1,ä {signature}"))
        self.assertFalse(accepts(SECRET))
        for wrong in ["", "v1,", signature[:10], signature.replace("v1", "v2")]:
            self.assertFalse(accepts(signature=wrong), wrong)

    def test_a_result_from_an_earlier_use_of_the_key_is_done_only_after_the_same_digest(self):
        once(db, self.key, 1, self.pay, "order 7")
        # The gateway's fences are times. This one is after the question's first attempt.
        fence = 2**53 - 1
        self.assert_still_working(self.ask(fence), "earlier use")
        self.assertRaises(KeyReused, once, db, self.key, fence, self.pay, "order 8")
        self.assert_still_working(self.ask(fence), "earlier use")
        once(db, self.key, fence, self.pay, "order 7")
        self.assertEqual(self.ask(fence)["answer"], "done")

    @only(library == "driver")
    def test_the_example_service_answers_with_the_response_that_was_lost(self):
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        command = [sys.executable, Path(inbox.__file__).with_name("service.py"), str(port), database]
        service = self.enterContext(subprocess.Popen(command, env=os.environ | {"LATCHKEY_WEBHOOK_SECRET": SECRET}))
        self.addCleanup(service.kill)
        while service.poll() is None:
            with suppress(ConnectionError), socket.create_connection(("127.0.0.1", port)):
                break
            time.sleep(0.02)

        def pay(fence):
            headers = {"Idempotency-Key": self.key, "Idempotency-Fence": str(fence)}
            return post(f"http://127.0.0.1:{port}/pay", headers, json.dumps({"order": self.key, "amount": 1}).encode())

        url = f"http://127.0.0.1:{port}/latchkey/questions"
        self.assertEqual(post(url, {}, b"{}")[0], 401)
        self.assertEqual(json.loads(post(url, *sign(question(self.key, 1)))[1])["answer"], "not_done")
        self.assertEqual(pay(1)[0], 503)
        status, body = pay(2)
        response = json.loads(post(url, *sign(question(self.key, 2)))[1])["response"]
        self.assertEqual(response, {"status": status, "headers": {"content-type": "application/json"}, "body": body})
        self.assertEqual((status, len(self.paid())), (201, 1))


unittest.main(argv=["questions"])
