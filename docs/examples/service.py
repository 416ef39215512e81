"""A service that pays each order once. It needs inbox.py, and for Postgres `pip install "psycopg[binary,pool]"`.

    python3 service.py 8081 shop.sqlite
    python3 service.py 8081 postgres://shop@127.0.0.1/shop
    SHOP_DATABASE=shop.sqlite gunicorn --bind 127.0.0.1:8081 --workers 4 service:application

Do not use gunicorn's --preload, since each worker needs its own connections.
With LATCHKEY_WEBHOOK_SECRET, the service answers Latchkey's questions at POST /latchkey/questions.
"""

import json
import logging
import os
import sqlite3
import sys
import uuid
from http import HTTPStatus
from socketserver import ThreadingMixIn
from typing import Any, NamedTuple
from wsgiref.simple_server import WSGIServer, make_server
from wsgiref.types import StartResponse, WSGIEnvironment

from inbox import TABLE, InboxError, KeyReused, answer, once

PAYMENTS = "CREATE TABLE IF NOT EXISTS payments (id text, order_id text, amount bigint);"
BODY_BYTES_MAX = 64 * 1024

logger = logging.getLogger("shop")
database = sys.argv[2] if __name__ == "__main__" else os.environ["SHOP_DATABASE"]
db: Any

if database.startswith(("postgres://", "postgresql://")):
    from psycopg_pool import ConnectionPool

    db = ConnectionPool(database, open=True)
    with db.connection() as connection:
        # Workers start together, and Postgres fails if two of them create the same table.
        connection.execute("SELECT pg_advisory_xact_lock(1);" + TABLE + PAYMENTS)
    INSERT = "INSERT INTO payments VALUES (%s, %s, %s)"
else:
    db = sqlite3.connect(database, check_same_thread=False)
    db.executescript(TABLE + PAYMENTS)
    INSERT = "INSERT INTO payments VALUES (?, ?, ?)"


class Reply(NamedTuple):
    status: int
    body: dict[str, Any]
    outcome: str | None = None


def pay(tx: Any, order: str, amount: int) -> dict[str, Any]:
    # A decline is a result, so retries get it too. An exception rolls back, and a retry runs again.
    if amount > 100_000:
        return {"order": order, "declined": "The amount is above the limit."}
    id = str(uuid.uuid4())
    tx.execute(INSERT, (id, order, amount))
    return {"id": id, "order": order}


def status_of(receipt: dict[str, Any]) -> int:
    return 402 if "declined" in receipt else 201


def handle_payment(headers: dict[str, str], body: bytes) -> Reply:
    key = headers.get("idempotency-operation") or headers.get("idempotency-key")
    fence = headers.get("idempotency-fence")
    try:
        request = json.loads(body)
        order, amount = request["order"], request["amount"]
    except (KeyError, TypeError, ValueError):
        order = amount = None
    # With 400, a client would take an order as declined that it has paid through the gateway.
    if not key or not fence:
        return Reply(403, {"error": "Send the request through the gateway."})
    if not isinstance(order, str) or type(amount) is not int:
        return Reply(400, {"error": "Send JSON with an order and an amount."})
    try:
        # A key can come again after it has expired at the gateway. The digest keeps its receipt from another order.
        receipt = once(db, key, fence, lambda tx: pay(tx, order, amount), digest=f"{amount} {order}")
    except KeyReused as error:
        logger.error("%s", error)
        return Reply(error.status, {"error": "This key belongs to a different request."}, error.outcome)
    except InboxError as error:
        logger.error("%s: %s", key, error)
        return Reply(error.status, {"error": "Retry with the same key."}, error.outcome)
    return Reply(status_of(receipt), receipt)


def handle_question(headers: dict[str, str], body: bytes) -> Reply:
    secret = os.environ.get("LATCHKEY_WEBHOOK_SECRET")
    if not secret:
        return Reply(503, {"error": "This service answers no questions. Set LATCHKEY_WEBHOOK_SECRET."})
    return Reply(*answer(db, secret, headers, body, respond))


def respond(receipt: dict[str, Any], _question: dict[str, Any]) -> dict[str, Any]:
    """Retries get what the lost response had."""
    return {"status": status_of(receipt), "headers": {"content-type": "application/json"}, "body": json.dumps(receipt)}


def handle(environ: WSGIEnvironment) -> Reply:
    if environ["REQUEST_METHOD"] != "POST":
        return Reply(501, {"error": "Send a POST."})
    length = environ.get("CONTENT_LENGTH") or "0"
    if not length.isdecimal() or int(length) > BODY_BYTES_MAX:
        return Reply(413, {"error": "Send a Content-Length of at most 64 KiB."})
    body = environ["wsgi.input"].read(int(length))
    headers = {name[5:].replace("_", "-").lower(): value for name, value in environ.items() if name.startswith("HTTP_")}
    if environ["PATH_INFO"] == "/latchkey/questions":
        return handle_question(headers, body)
    return handle_payment(headers, body)


def application(environ: WSGIEnvironment, start_response: StartResponse) -> list[bytes]:
    reply = handle(environ)
    body = json.dumps(reply.body).encode()
    headers = [("Content-Type", "application/json"), ("Content-Length", str(len(body)))]
    if reply.outcome:
        headers.append(("Idempotency-Outcome", reply.outcome))
    start_response(f"{reply.status} {HTTPStatus(reply.status).phrase}", headers)
    return [body]


class Server(ThreadingMixIn, WSGIServer):
    daemon_threads = True
    request_queue_size = 128


def serve(port: int) -> None:
    make_server("127.0.0.1", port, application, Server).serve_forever()


if __name__ == "__main__":
    serve(int(sys.argv[1]))
