"""Runs each request or event once, on Postgres or SQLite. Copy this file unchanged. service.py shows its use.

    `db`                                 the effect gets
    a psycopg 3 pool or connection       a connection
    a sqlite3 connection                 that connection
    a SQLAlchemy engine                  a new Session
    django.db.connection                 that connection, which your models use

Threads can share a connection if they use it only through this file.
"""

import base64
import hashlib
import hmac
import inspect
import json
import re
import sqlite3
import sys
import threading
import time
import uuid
import weakref
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, nullcontext
from datetime import datetime
from typing import Any

TABLE = "CREATE TABLE IF NOT EXISTS inbox (key text PRIMARY KEY, fence bigint NOT NULL, response text);"
# Only `adopt_event` needs this.
MIGRATION = "ALTER TABLE inbox ADD COLUMN consumer text;"

# Adds the key, or waits for the attempt that has it.
_CLAIM = """
INSERT INTO inbox (key, fence, response) VALUES (?, ?, ?) ON CONFLICT (key) DO UPDATE
SET fence = CASE WHEN excluded.fence > inbox.fence THEN excluded.fence ELSE inbox.fence END,
    response = coalesce(inbox.response, excluded.response)
RETURNING fence, response
"""
# An UPDATE would search the index, so other keys would conflict with it at SERIALIZABLE.
_STORE = """
INSERT INTO inbox (key, fence, response) VALUES (?, 0, ?)
ON CONFLICT (key) DO UPDATE SET response = excluded.response
"""
# The first consumer that asks gets the key without a name.
_ADOPT = """
INSERT INTO inbox (key, fence, consumer) SELECT ?, 0, ? WHERE NOT EXISTS (SELECT 1 FROM inbox WHERE key = ?)
ON CONFLICT (key) DO UPDATE SET consumer = inbox.consumer RETURNING consumer
"""
# The response while the effect runs. If the effect commits, it commits this too, and no retry runs it again.
_BLOCKED = "blocked"
_NO_ASYNC = "The effect must not be async. From async code, call `once` with `asyncio.to_thread`."
# The row with this key says that a step has begun. It is no column, so that existing tables need no migration.
_STEP_MARK = "latchkey:step-began:{key}"
# The row with this key has the SHA-256 of the request's digest as its response.
_DIGEST_ROW = "latchkey:digest:{key}"
_SUPERSEDED = "A newer attempt has started, or a question has closed this attempt."
# How far Latchkey's clock may be from ours. The libraries of Standard Webhooks allow the same.
_TOLERANCE_S = 5 * 60
# How long a question waits for a connection or a lock. Latchkey asks again later.
_WAIT_MS = 1000


class InboxError(Exception):
    """There is no result yet. Return `status`, with `outcome` in the header `Idempotency-Outcome`."""

    status = 503
    outcome = "ambiguous"


class RolledBack(InboxError):
    """This attempt changed nothing."""

    outcome = "retryable"


class Unknown(InboxError):
    """The effect may be committed. A retry is safe."""


class KeyReused(InboxError):
    """The key belongs to a request with another digest. That is no decline: that request may have paid this order."""

    status = 409
    outcome = "final"


class UsageError(TypeError):
    """The call is unsafe, so nothing has started."""


class InvalidQuestion(Exception):
    """The call gets no answer. Return `status`."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


def event_for(consumer, id):
    """The key of an event, so that each consumer runs it: `once(db, event_for("mail", id), 0, effect)`."""
    return json.dumps([consumer, str(id)], separators=(",", ":"), ensure_ascii=False)


def adopt_event(db, consumer, id):
    """Replaces `event_for` if the consumer used the id alone before. Its stored events do not run again."""
    named = event_for(consumer, id)
    row = _query(db, _ADOPT, str(id), consumer, named)
    return id if row and row[0] in (None, consumer) else named


def once(db, key, fence, effect, digest=None):
    """Runs `effect` once for each key, and returns its committed result, as JSON keeps it, to all attempts.

    The effect must write only through its argument. Pass `fence` as the header's text, or as an int.
    `digest` is a text or bytes that all retries share, such as the order and the amount. Another one raises KeyReused.
    """
    key, fence = _checked(key, fence, effect)
    digest = _hashed(digest)
    started, escaped, cause = False, False, None
    while not started:
        try:
            with _transaction(db) as (sql, handle):
                highest, response = sql(_CLAIM, key, fence, None)
                is_starting = response is None and fence >= highest
                _compare_digest(sql, key, fence, digest, is_starting)
                if is_starting:
                    sql(_STORE, key, _BLOCKED)
                    sql("SAVEPOINT inbox")
                    started = True
                    try:
                        with handle as argument:
                            result = effect(argument)
                        escaped = hasattr(result, "add_done_callback")  # A task can write after the rollback.
                        if inspect.iscoroutine(result):
                            result.close()
                        if escaped or inspect.isawaitable(result):
                            raise TypeError(_NO_ASYNC)
                        response = json.dumps(result)
                        sql("RELEASE SAVEPOINT inbox")
                    except Exception:
                        escaped |= _has_ended(sql)
                        raise
                    sql(_STORE, key, response)
        except Exception as error:
            if started:
                cause = error
            elif isinstance(error, (UsageError, KeyReused)):
                raise
            elif not _is_conflict(error):
                raise RolledBack(f"The effect did not start: {error}") from error
        else:
            if not started:
                return _result(key, response, _SUPERSEDED, None)

    # Only the table knows. A COMMIT can fail after it worked, and Postgres and Django can silently roll back instead.
    try:
        row = None if cause else _query(db, "SELECT fence, response FROM inbox WHERE key = ?", key)
        if not row or row[1] is None:
            # This waits for a commit that still runs. From now on, older attempts do nothing.
            row = _query(db, _CLAIM, key, fence, _BLOCKED if escaped else None)
        # After our rollback, another request may have stored the result.
        if digest and row[1] is not None and (cause or row[1] != response):
            _reject_other_digest(key, digest, _query(db, _CLAIM, _DIGEST_ROW.format(key=key), 0, None)[1])
    except KeyReused:
        raise
    except Exception as error:
        raise Unknown(f"The outcome is unknown: {cause or error}") from error
    return _result(key, row[1], f"The effect was rolled back: {cause or 'its transaction failed'}", cause)


def step(
    db: Any, key: str, fence: int | str, name: str, work: Callable[[str], Any], digest: str | bytes | None = None
) -> Any:
    """Runs `work`, such as a call to a provider, and returns its result as JSON keeps it. Call it before `once`.

    `work` gets a key for the provider. It is the same in all attempts, since a step whose result was lost runs again.
    Once a step has begun, `answer` never says not_done for `key`. Pass the same `digest` as to `once`.
    """
    key, fence = _checked(key, fence, work)
    digest = _hashed(digest)
    step_key = str(uuid.uuid5(uuid.NAMESPACE_OID, f"{key}/{name}"))
    while True:
        try:
            # This holds the key, as a question does. So either the question sees the mark, or we see its fence.
            with _transaction(db) as (sql, _):
                highest, response = sql(_CLAIM, key, fence, None)
                _compare_digest(sql, key, fence, digest, response is None and fence >= highest)
                stored = sql("SELECT response FROM inbox WHERE key = ?", step_key)
                if fence >= highest:
                    sql(_CLAIM, _STEP_MARK.format(key=key), fence, None)
            break
        except (UsageError, KeyReused):
            raise
        except Exception as error:
            if not _is_conflict(error):
                raise RolledBack(f"The step did not start: {error}") from error
    if response == _BLOCKED:
        raise _blocked(key, None)
    if stored and stored[0] is not None:
        return _result(step_key, stored[0], _SUPERSEDED, None)
    if fence < highest:
        raise RolledBack(_SUPERSEDED)
    try:
        result = work(step_key)
        return once(db, step_key, fence, lambda _: result)
    except Exception as error:
        raise Unknown(f"The outcome of the step {name} is unknown: {error}") from error


def answer(
    db: Any,
    secret: str,
    headers: Mapping[str, str],
    body: bytes,
    respond: Callable[[Any, dict[str, Any]], dict[str, Any]],
    retention_s: float = 24 * 60 * 60,
) -> tuple[int, dict[str, Any]]:
    """Answers a question from Latchkey. Pass the unchanged body. Returns the status and the JSON to send.

    `respond(result, question)` makes the response for retries: {"status": 201, "headers": {...}, "body": "text"}.
    `retention_s` is how long you keep the rows of the table at least. An older key never gets not_done.
    """
    try:
        question = read_question(secret, headers, body)
    except InvalidQuestion as error:
        return error.status, {"error": str(error)}
    reply = {"key": question["key"], "fence": question["fence"]}
    while True:
        try:
            with _short_waits(db) as ready, _transaction(ready, limits_lock_wait=True) as (sql, _):
                response, doubt = _find_or_close(sql, question, retention_s)
            break
        except UsageError:
            raise
        except Exception as error:  # noqa: BLE001 - Each driver has its own errors.
            if not _is_conflict(error):
                response, doubt = None, f"A transaction is still open, or the database is busy or down: {error}"
                break
    if doubt:
        return 200, reply | {"answer": "still_working", "detail": doubt}
    if response is None:
        return 200, reply | {"answer": "not_done"}
    try:
        return 200, reply | {"answer": "done", "response": respond(json.loads(response), question)}
    except Exception as error:  # noqa: BLE001 - The key's page shows any error of `respond`.
        detail = f"The inbox has a result, but the service cannot make a response of it: {error!r}"
        return 200, reply | {"answer": "still_working", "detail": detail}


def read_question(secret: str, headers: Mapping[str, str], body: bytes) -> dict[str, Any]:
    """Returns the `data` of a signed question, or raises InvalidQuestion."""
    if not is_signed(secret, headers, body, time.time()):
        raise InvalidQuestion(401, "Invalid or expired signature. Check the webhook secret and the clocks.")
    try:
        call = json.loads(body)
    except ValueError:
        call = None
    match call:
        # To close an attempt, the inbox stores the next fence.
        case {"type": "latchkey.question", "data": {"key": str(key), "fence": fence}}:
            if key and type(fence) is int and 0 <= fence < 2**63 - 1:
                return call["data"]
    raise InvalidQuestion(400, "Invalid question. Send a latchkey.question with a key and a fence.")


def is_signed(secret: str, headers: Mapping[str, str], body: bytes, now: float) -> bool:
    """Whether the call is recent and has a signature from `secret`: whsec_BASE64, or several with spaces between.

    See "Verifying signatures" in
    https://github.com/standard-webhooks/standard-webhooks/blob/main/spec/standard-webhooks.md
    """
    secrets = (secret or "").split()
    if not secrets or not all(re.fullmatch("whsec_[A-Za-z0-9+/]{2,}={0,2}", text) for text in secrets):
        raise UsageError("Invalid webhook secret. Use the one of your Latchkey server: whsec_ and then Base64.")
    header = {name.lower(): value for name, value in headers.items()}
    message_id, timestamp = header.get("webhook-id"), header.get("webhook-timestamp", "")
    if not message_id or not re.fullmatch("[0-9]{1,19}", timestamp) or abs(now - int(timestamp)) > _TOLERANCE_S:
        return False
    content = f"{message_id}.{timestamp}.".encode() + body
    for text in secrets:
        digest = hmac.digest(base64.b64decode(text.removeprefix("whsec_")), content, "sha256")
        for signature in header.get("webhook-signature", "").encode().split():
            if hmac.compare_digest(signature, b"v1," + base64.b64encode(digest)):
                return True
    return False


def _find_or_close(
    sql: Callable[..., Any], question: dict[str, Any], retention_s: float
) -> tuple[str | None, str | None]:
    """Returns the stored result, and the reason for still_working. With neither, it has closed the attempt."""
    key = question["key"]
    # This waits for an open transaction. It leaves the fence, so that an attempt between two steps can finish.
    _, response = sql(_CLAIM, key, 0, None)
    if response == _BLOCKED:
        return None, str(_blocked(key, None))
    if response is not None:
        row = sql("SELECT fence FROM inbox WHERE key = ? AND response IS NOT NULL", _DIGEST_ROW.format(key=key))
        if row and _is_from_earlier_use(row[0], question):
            return None, "The inbox has a result from an earlier use of this key, which may be another request."
        return response, None
    if sql("SELECT 1 FROM inbox WHERE key = ?", _STEP_MARK.format(key=key)):
        return None, "A step at a provider has begun, and the operation has no result. Check it at the provider."
    if not _is_retained(question, retention_s):
        return None, "The inbox has no result, but may have deleted it: the first attempt is too old."
    # All versions of this file run an attempt only if its fence is at least the stored one.
    # So 8 stops the attempts up to fence 7, and lets the next one run.
    sql(_CLAIM, key, question["fence"] + 1, None)
    return None, None


def _is_retained(question: dict[str, Any], retention_s: float) -> bool:
    try:
        first_attempt = datetime.fromisoformat(question["first_attempt_at"]).timestamp()
    except (KeyError, TypeError, ValueError):
        return False
    return time.time() - first_attempt + _TOLERANCE_S < retention_s


def _is_from_earlier_use(fence: int, question: dict[str, Any]) -> bool:
    """Whether the attempt with this fence came before the request that the question is about.

    A key pays order 7, expires at the gateway, and comes again for order 8. A question has no digest, so done would
    give order 8 the receipt of order 7. The gateway's fence is the time of its attempt, in microseconds.
    """
    try:
        first_fence = round(datetime.fromisoformat(question["first_attempt_at"]).timestamp() * 1e6)
    except (KeyError, TypeError, ValueError):
        return False
    return fence < first_fence <= question["fence"]


def _hashed(digest: str | bytes | None) -> str | None:
    if digest is None:
        return None
    if not isinstance(digest, (str, bytes)):
        raise UsageError("Invalid digest. Pass a text or bytes.")
    return hashlib.sha256(digest.encode(errors="surrogatepass") if isinstance(digest, str) else digest).hexdigest()


def _compare_digest(sql: Callable[..., Any], key: str, fence: int, digest: str | None, is_starting: bool) -> None:
    """Only a request that starts its work ties the key to its digest. An older result does not say whose it is."""
    if digest:
        _, stored = sql(_CLAIM, _DIGEST_ROW.format(key=key), fence, digest if is_starting else None)
        # The error rolls back, so the row keeps the fence of the last attempt that had the row's digest.
        _reject_other_digest(key, digest, stored)


def _reject_other_digest(key: str, digest: str, stored: str | None) -> None:
    if stored not in (None, digest):
        raise KeyReused(f"Key {key} belongs to a different request. Check what that request did.")


@contextmanager
def _short_waits(db: Any) -> Iterator[Any]:
    """Yields what to use as `db`. Otherwise a question could wait for as long as another thread's effect runs."""
    with ExitStack() as stack:
        is_sqlite_engine = _is(db, "sqlalchemy", "Engine") and db.dialect.name == "sqlite"
        if _is(db, "psycopg_pool", "ConnectionPool"):
            db = stack.enter_context(db.connection(timeout=_WAIT_MS / 1000))
        elif isinstance(db, sqlite3.Connection) or _is(db, "psycopg", "Connection") or is_sqlite_engine:
            lock = _lock(db)
            if not lock.acquire(timeout=_WAIT_MS / 1000):
                raise TimeoutError("another thread has the connection")
            stack.callback(lock.release)
        if isinstance(db, sqlite3.Connection):
            cursor = db.cursor()
            cursor.row_factory = None
            [(usual_ms,)] = cursor.execute("PRAGMA busy_timeout")
            db.execute(f"PRAGMA busy_timeout = {_WAIT_MS}")
            stack.callback(db.execute, f"PRAGMA busy_timeout = {usual_ms}")
        yield db


def _checked(key: Any, fence: Any, function: Callable[..., Any]) -> tuple[str, int]:
    if key is None or key == "" or isinstance(key, bytes):
        raise UsageError("Invalid key. Pass the text of the header Idempotency-Key.")
    if not re.fullmatch("[0-9]{1,19}", str(fence)) or int(fence) >= 2**63:
        raise UsageError("Invalid fence. Pass the text of the header Idempotency-Fence, or 0 for an event.")
    if inspect.iscoroutinefunction(function):
        raise UsageError(_NO_ASYNC)
    return str(key), int(fence)


def _result(key, response, reason, cause):
    if response is None:
        raise RolledBack(reason) from cause
    if response == _BLOCKED:
        raise _blocked(key, cause) from cause
    return json.loads(response)


def _blocked(key: str, cause: Exception | None) -> Unknown:
    return Unknown(
        f"Key {key} is blocked, because its effect left the transaction. Check what it wrote. "
        "Then set inbox.response to the result as JSON, or to NULL to run it again, and release the key at the gateway."
        + (f" Cause: {cause}" if cause else "")
    )


def _has_ended(sql):
    """Whether the effect ended the transaction, and its savepoint. A lost connection only rolls back."""
    try:
        sql("ROLLBACK TO SAVEPOINT inbox")
    except Exception as error:
        return getattr(error, "sqlstate", None) in ("25P01", "3B001") or "no such savepoint" in str(error)
    return False


def _is_conflict(error):
    """Above READ COMMITTED, Postgres fails a statement if another attempt has just changed its row."""
    return any(getattr(it, "sqlstate", None) == "40001" for it in (error, error.__cause__))


def _query(db, statement, *values):
    while True:
        try:
            with _transaction(db) as (sql, _):
                return sql(statement, *values)
        except Exception as error:
            if not _is_conflict(error):
                raise


def _is(db, module, name):
    """`isinstance` that needs no import, so you install only the library that you use."""
    return isinstance(db, getattr(sys.modules.get(module), name, ()))


_locks, _locks_lock = weakref.WeakValueDictionary(), threading.Lock()


def _lock(db):
    """A connection has one transaction, so its threads take turns."""
    with _locks_lock:
        return _locks.setdefault(id(db), threading.RLock())


@contextmanager
def _transaction(db, limits_lock_wait=False):
    """Yields a function that runs SQL, and a context manager for the effect's argument."""
    with ExitStack() as stack:
        if _is(db, "psycopg_pool", "ConnectionPool"):
            db = stack.enter_context(db.connection())
        if _is(db, "psycopg", "Connection"):
            begin = _psycopg
        elif isinstance(db, sqlite3.Connection):
            begin = _sqlite
        elif _is(db, "sqlalchemy", "Engine"):
            begin = _sqlalchemy
        elif "django.db" in sys.modules and hasattr(db, "in_atomic_block"):
            begin = _django
        else:
            raise UsageError(
                f"Unsupported db: {type(db).__name__}. Pass a psycopg 3 pool or connection, a sqlite3 connection, "
                "a SQLAlchemy engine, or django.db.connection. None of them may be async."
            )
        driver, handle = stack.enter_context(begin(db))
        if isinstance(driver, sqlite3.Connection):
            cursor, mark = driver.cursor(), "?"
            cursor.row_factory = None
        elif _is(driver, "psycopg", "Connection"):
            cursor, mark = driver.cursor(row_factory=sys.modules["psycopg"].rows.tuple_row), "%s"
            if limits_lock_wait:
                cursor.execute(f"SET LOCAL lock_timeout = {_WAIT_MS}")
        else:
            raise UsageError("Unsupported driver. Use psycopg 3 or sqlite3.")

        def sql(statement, *values):
            cursor.execute(statement.replace("?", mark), values)
            return next(iter(cursor.fetchall()), None) if cursor.description else None

        yield sql, handle


def _require_idle(is_idle, advice="Commit it first, or use another connection."):
    if not is_idle:
        raise UsageError(f"The connection is in a transaction, so `once` cannot commit. {advice}")


def _reject(*_):
    raise RuntimeError("The effect must not commit, roll back or close. Return a result, or raise an error.")


@contextmanager
def _psycopg(db):
    with _lock(db):
        _require_idle(db.closed or db.info.transaction_status.name == "IDLE")
        # In this block, psycopg rejects commit() and rollback(): see `_commit_gen` in its _connection_base.py.
        with db.transaction():
            yield db, nullcontext(db)


class _SqliteHandle:
    """In sqlite3, `with db:` and `executescript` commit too."""

    def __init__(self, db):
        self._db = db

    def __getattr__(self, name):
        return getattr(self._db, name)

    commit = rollback = executescript = __enter__ = __exit__ = close = _reject


@contextmanager
def _sqlite(db):
    with _lock(db):
        _require_idle(not db.in_transaction)
        db.execute("BEGIN IMMEDIATE")
        try:
            yield db, nullcontext(_SqliteHandle(db))
            db.execute("COMMIT")
        finally:
            if db.in_transaction:
                db.execute("ROLLBACK")


@contextmanager
def _django(db):
    from django.db import transaction

    # An inner atomic() is only a savepoint: see `Atomic` in django/db/transaction.py. The outer one could still fail.
    advice = "Call it outside of atomic(). With ATOMIC_REQUESTS, add @transaction.non_atomic_requests to the view."
    _require_idle(not db.in_atomic_block and db.get_autocommit(), advice)
    with transaction.atomic(using=db.alias):
        yield db.connection, nullcontext(db)


@contextmanager
def _sqlalchemy(engine):
    from sqlalchemy import event, orm

    @contextmanager
    def handle():
        # commit() only releases a savepoint. See `join_transaction_mode` in sqlalchemy/orm/session.py.
        with orm.Session(connection, join_transaction_mode="create_savepoint") as session:
            ended = []
            event.listen(session, "after_soft_rollback", lambda _, transaction: ended.append(transaction.parent))
            session.close = session.reset = _reject  # These would silently drop the effect's writes.
            try:
                yield session
            finally:
                del session.close, session.reset
            if None in ended:
                raise RuntimeError("The effect rolled back its session. To handle an error, use begin_nested().")
            session.commit()

    with ExitStack() as stack:
        if engine.dialect.name == "sqlite":  # Its StaticPool gives one connection to all threads.
            stack.enter_context(_lock(engine))
        connection = stack.enter_context(engine.begin())
        driver = connection.connection.dbapi_connection
        if getattr(driver, "autocommit", None) is True:
            raise UsageError("The engine has no transactions. Pass one without AUTOCOMMIT.")
        if isinstance(driver, sqlite3.Connection) and not driver.in_transaction:
            driver.execute("BEGIN IMMEDIATE")  # SQLAlchemy sends no BEGIN: see its dialects/sqlite/base.py.
        yield driver, handle()
