"""Calls inbox.py in the ways that can lose or repeat a payment. Usage: checks.py DATABASE LIBRARY"""

import itertools
import sqlite3
import subprocess
import sys
import time
import unittest
import uuid
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress

import libraries
from inbox import MIGRATION, InboxError, KeyReused, RolledBack, Unknown, UsageError, adopt_event, event_for, once, step

database, library = sys.argv[1:]
POSTGRES = libraries.is_postgres(database)
admin = libraries.connect(database, **({"autocommit": True} if POSTGRES else {"isolation_level": None}))
# The table of the first version of inbox.py.
admin.execute("CREATE TABLE inbox (key text PRIMARY KEY, fence bigint NOT NULL, response text)")
admin.execute("CREATE TABLE payments (id text PRIMARY KEY, order_id text, amount bigint)")
admin.execute(MIGRATION)
db, insert = getattr(libraries, library)(database)
only = lambda condition: unittest.skipUnless(condition, "for another library or database")


def execute(tx, sql):
    if library == "sqlalchemy":
        return tx.connection().exec_driver_sql(sql)
    return tx.cursor().execute(sql)


def retried(*arguments):
    """Above READ COMMITTED, or on a busy SQLite file, any attempt can fail."""
    for _ in range(100):
        with suppress(InboxError):
            return once(db, *arguments)
    raise AssertionError("each attempt failed")


def until_a_query_waits():
    waits = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
    while not admin.execute(waits).fetchall():
        time.sleep(0.01)


class Checks(unittest.TestCase):
    def setUp(self):
        self.key = self._testMethodName

    def pay(self, tx):
        id = str(uuid.uuid4())
        insert(tx, id, self.key)
        return id

    def paid(self):
        return [id for (id,) in admin.execute(f"SELECT id FROM payments WHERE order_id = '{self.key}'").fetchall()]

    def pay_and(self, *steps):
        def effect(tx):
            id = self.pay(tx)
            for step in steps:
                step(tx)
            return id

        return effect

    def fail_now(self, _):
        raise KeyError("no connection to the bank")

    def assert_rolls_back(self, effect):
        with self.assertRaises(RolledBack) as raised:
            once(db, self.key, 1, effect)
        self.assertEqual((raised.exception.outcome, self.paid()), ("retryable", []))

    def assert_retry_pays(self):
        self.assertEqual([once(db, self.key, 2, self.pay)], self.paid())

    def assert_rejects(self, advice, db, key, fence, effect):
        with self.assertRaisesRegex(UsageError, advice):
            once(db, key, fence, effect)
        self.assertEqual(admin.execute(f"SELECT * FROM inbox WHERE key = '{self.key}'").fetchall(), [])

    def assert_blocks(self, effect, payments):
        for fence, attempt in enumerate([effect, self.pay], 1):
            with self.assertRaisesRegex(Unknown, "is blocked") as raised:
                once(db, self.key, fence, attempt)
        self.assertEqual((raised.exception.outcome, len(self.paid())), ("ambiguous", payments))

    def test_threads_share_db(self):
        def order(number):
            key = f"{self.key}{number % 6}"
            with suppress(InboxError):
                once(db, key, 1, self.pay_and(self.fail_now))
            return retried(key, 1, self.pay)

        with ThreadPoolExecutor(6) as threads:
            receipts = list(threads.map(order, sorted(range(18), key=lambda number: number % 6)))
        self.assertEqual((len(self.paid()), set(receipts)), (6, set(self.paid())))

    def test_fence_is_the_text_of_the_header(self):
        for older, newer in [("9", "10"), (str(2**63 - 2), str(2**63 - 1))]:
            self.assertRaises(RolledBack, once, db, self.key, newer, self.pay_and(self.fail_now))
            self.assertRaisesRegex(RolledBack, "newer attempt", once, db, self.key, older, self.pay)
        self.assertEqual([once(db, self.key, newer, self.pay)], self.paid())
        self.assertEqual([once(db, self.key, "1", self.pay)], self.paid())

    def test_invalid_arguments(self):
        for fence in [None, "", "-1", "1.5", "1\n", True, 2**63]:
            self.assert_rejects("Invalid fence", db, self.key, fence, self.pay)
        for key in [None, ""]:
            self.assert_rejects("Invalid key", db, key, 1, self.pay)
        self.assert_rejects("Unsupported db", database, self.key, 1, self.pay)

    def test_async_effect(self):
        async def effect(tx):
            return self.pay(tx)

        self.assert_rejects("async", db, self.key, 1, effect)
        self.assert_rolls_back(lambda tx: effect(tx))
        self.assert_retry_pays()

    def test_effect_returns_a_task(self):
        self.assert_blocks(lambda _: Future(), payments=0)

    def test_effect_returns_nothing(self):
        for fence in [1, 2]:
            self.assertIsNone(once(db, self.key, fence, lambda tx: self.pay(tx) and None))
        self.assertEqual(len(self.paid()), 1)

    def test_result_is_not_json(self):
        self.assert_rolls_back(lambda tx: {self.pay(tx)})

    def test_effect_commits_and_fails(self):
        self.assert_rolls_back(self.pay_and(lambda tx: tx.commit(), self.fail_now))
        self.assert_retry_pays()

    def test_effect_rolls_back(self):
        self.assert_rolls_back(self.pay_and(lambda tx: tx.rollback()))
        self.assert_retry_pays()

    def test_effect_commits_in_sql(self):
        self.assert_blocks(self.pay_and(lambda tx: execute(tx, "COMMIT"), self.fail_now), payments=1)
        admin.execute(f"UPDATE inbox SET response = '7' WHERE key = '{self.key}'")
        self.assertEqual(once(db, self.key, 3, self.pay), 7)

    def test_effect_rolls_back_in_sql(self):
        self.assert_blocks(self.pay_and(lambda tx: execute(tx, "ROLLBACK")), payments=0)
        admin.execute(f"UPDATE inbox SET response = NULL WHERE key = '{self.key}'")
        self.assert_retry_pays()

    def test_effect_swallows_an_error_that_ends_the_transaction(self):
        def swallow(tx):
            with suppress(Exception):
                execute(tx, f"INSERT {'' if POSTGRES else 'OR ROLLBACK'} INTO payments SELECT * FROM payments")

        if POSTGRES:
            self.assert_rolls_back(self.pay_and(swallow))
            self.assert_retry_pays()
        else:
            self.assert_blocks(self.pay_and(swallow), payments=0)

    def test_result_goes_only_to_requests_with_its_digest_or_without_one(self):
        self.assertRaisesRegex(UsageError, "Invalid digest", once, db, self.key, 1, self.pay, 7)
        self.assertRaises(RolledBack, once, db, self.key, 1, self.pay_and(self.fail_now), "order 8")
        receipt = once(db, self.key, 2, self.pay, "order 7")
        self.assertRaises(KeyReused, once, db, self.key, 3, self.pay, "order 8")
        self.assertEqual([once(db, self.key, 4, self.pay, digest) for digest in [b"order 7", None]], [receipt] * 2)
        self.assertEqual(self.paid(), [receipt])

    def test_result_without_a_digest_fits_every_request(self):
        receipts = {once(db, self.key, 1, self.pay, digest) for digest in [None, "order 7", "order 8"]}
        self.assertEqual(list(receipts), self.paid())

    def test_step_ties_the_key_to_its_digest(self):
        step(db, self.key, 1, "charge", str, "order 7")
        for name in ["charge", "notify"]:
            self.assertRaises(KeyReused, step, db, self.key, 2, name, self.fail_now, "order 8")
        self.assertRaises(KeyReused, once, db, self.key, 2, self.pay, "order 8")
        step(db, self.key, 3, "charge", self.fail_now, "order 7")
        self.assertEqual([once(db, self.key, 3, self.pay, "order 7")], self.paid())

    @only(POSTGRES and library == "driver")
    def test_failed_request_does_not_get_the_result_of_one_that_waited(self):
        with libraries.connect(database) as other, ThreadPoolExecutor() as threads:
            waiting = []
            start = lambda _: waiting.append(threads.submit(once, other, self.key, 2, self.pay, "order 8"))
            effect = self.pay_and(start, lambda _: until_a_query_waits(), self.fail_now)
            # Either request can get the key first after the rollback.
            self.assertRaises((KeyReused, RolledBack), once, db, self.key, 1, effect, "order 7")
            self.assertEqual([waiting[0].result()], self.paid())

    def test_events(self):
        consumers = ["billing", "mail"] * 2
        run = lambda key: [once(db, key(name), 0, self.pay) for name in consumers]
        self.assertEqual(event_for("mäil", 7), '["mäil","7"]')
        self.assertEqual(len(set(run(lambda name: event_for(name, "a")))), 2)
        admin.execute("""INSERT INTO inbox (key, fence, response) VALUES ('7', 0, '{"id": 1}')""")
        self.assertEqual(run(lambda name: adopt_event(db, name, 7)), [{"id": 1}] * 4)
        billing, mail, *again = run(lambda name: adopt_event(db, name, "new"))
        self.assertEqual((again, once(db, "new", 0, self.pay)), ([billing, mail], billing))
        self.assertEqual(len(self.paid()), 4)

    @only(POSTGRES)
    def test_lost_connection(self):
        # Without a new connection, `once` cannot ask what happened.
        own, error = (libraries.connect(database), Unknown) if library == "driver" else (db, RolledBack)
        cut = lambda tx: execute(tx, "SELECT pg_terminate_backend(pg_backend_pid())")
        self.assertRaises(error, once, own, self.key, 1, self.pay_and(cut))
        self.assert_retry_pays()

    @only(POSTGRES)
    def test_commit_fails(self):
        admin.execute("CREATE TABLE late (id int UNIQUE DEFERRABLE INITIALLY DEFERRED)")
        self.assert_rolls_back(self.pay_and(lambda tx: execute(tx, "INSERT INTO late VALUES (1), (1)")))
        self.assert_retry_pays()

    @only(POSTGRES and library == "driver")
    def test_attempt_waits_for_another_at_each_isolation_level(self):
        import psycopg

        for level in psycopg.IsolationLevel:
            with libraries.connect(database) as other, ThreadPoolExecutor() as threads:
                other.isolation_level, key, waiting = level, self.key + level.name, []
                start = lambda _: waiting.append(threads.submit(once, other, key, 2, self.pay))
                first = once(db, key, 1, self.pay_and(start, lambda _: until_a_query_waits()))
                self.assertEqual(waiting[0].result(), first)

    @only(library == "driver")
    def test_connection_is_in_a_transaction(self):
        self.pay(db)
        self.assert_rejects("in a transaction", db, self.key, 1, self.pay)
        db.commit()
        self.assertEqual(len(self.paid()), 1)

    @only(not POSTGRES and library == "driver")
    def test_sqlite_commits_in_other_ways(self):
        def block(tx):
            with tx:
                self.pay(tx)

        self.assert_rolls_back(block)
        self.assert_rolls_back(self.pay_and(lambda tx: tx.executescript("SELECT 1")))
        self.assert_blocks(self.pay_and(lambda _: db.commit(), self.fail_now), payments=1)

    @only(not POSTGRES)
    def test_failure_leaves_no_lock(self):
        self.assert_rolls_back(self.pay_and(self.fail_now))
        sqlite3.connect(database, timeout=0).executescript("BEGIN EXCLUSIVE; COMMIT")

    @only(not POSTGRES and library == "driver")
    def test_another_process_has_the_file(self):
        hold = "import sqlite3, sys; db = sqlite3.connect(sys.argv[1]); db.execute('BEGIN IMMEDIATE'); input('.')"
        with subprocess.Popen([sys.executable, "-c", hold, database], stdin=-1, stdout=-1) as other:
            other.stdout.read(1)
            self.assertRaisesRegex(RolledBack, "locked", once, sqlite3.connect(database, timeout=0), self.key, 1, self.pay)
            other.stdin.write(b"\n")
            other.stdin.flush()
            self.assertEqual([retried(self.key, 2, self.pay)], self.paid())

    @only(library == "sqlalchemy")
    def test_sqlalchemy_session(self):
        from sqlalchemy import exc, orm

        self.assert_rejects("engine", orm.Session(db), self.key, 1, self.pay)
        if POSTGRES:
            self.assert_rejects("AUTOCOMMIT", db.execution_options(isolation_level="AUTOCOMMIT"), self.key, 1, self.pay)

        def duplicate(session):
            with suppress(exc.IntegrityError):
                insert(session, "same", "other")
                session.expunge_all()
                insert(session, "same", "other")

        def handled(session):
            with suppress(exc.IntegrityError), session.begin_nested():
                execute(session, "INSERT INTO payments SELECT * FROM payments")

        self.assert_rolls_back(self.pay_and(duplicate))
        self.assert_rolls_back(self.pay_and(lambda session: session.close()))
        self.assertEqual([once(db, self.key, 1, self.pay_and(handled, lambda tx: tx.commit()))], self.paid())

    @only(library == "django")
    def test_django_marks_the_transaction_for_rollback(self):
        self.assert_rolls_back(self.pay_and(lambda tx: tx.set_rollback(True)))

    @only(library == "django")
    def test_django_fails_after_the_commit(self):
        effect = self.pay_and(lambda tx: tx.on_commit(lambda: self.fail_now(tx)))
        self.assertEqual([once(db, self.key, 1, effect)], self.paid())

    @only(library == "django")
    def test_django_views(self):
        from django.core.handlers.base import BaseHandler
        from django.db import transaction

        self.addCleanup(db.settings_dict.update, ATOMIC_REQUESTS=False)
        for is_atomic, is_exempt in itertools.product([True, False], [False, True]):
            db.settings_dict["ATOMIC_REQUESTS"] = is_atomic
            view = lambda: once(db, self.key, "1", self.pay)
            view = BaseHandler().make_view_atomic(transaction.non_atomic_requests(view) if is_exempt else view)
            if is_atomic and not is_exempt:
                self.assertRaisesRegex(UsageError, "non_atomic_requests", view)
                self.assertEqual(self.paid(), [])
            else:
                self.assertEqual([view()], self.paid())


unittest.main(argv=["checks"])
