"""For Django: tells Latchkey that a request which failed and was rolled back is safe to retry.

The rule: an error gets the header only if the view's transaction was rolled back, and the request did
nothing that a rollback leaves behind. Without the header, the outcome stays unknown.
"""

import re
import sys
from collections.abc import Callable
from contextlib import ExitStack
from contextvars import ContextVar
from dataclasses import dataclass
from functools import wraps
from typing import Any

from django.db import connections, transaction
from django.http import HttpRequest, HttpResponse

View = Callable[..., HttpResponse]

# Other statements may commit, as COMMIT does, or CREATE TABLE in MySQL.
UNDOABLE = re.compile(r"\s*(SELECT|INSERT|UPDATE|DELETE|WITH|SAVEPOINT|RELEASE|ROLLBACK TO)\b[^;]*", re.IGNORECASE)
# Middleware may read, for example to find the user.
READING = re.compile(r"\s*(SELECT|BEGIN)\b[^;]*", re.IGNORECASE)
# Postgres has refused the commit: a constraint, a serialization failure or a deadlock.
REFUSED = re.compile(r"23...|40001|40P01")
# Python's audit events for a new connection, an HTTP request, a process and a thread.
OUTSIDE_CALLS = ("socket.connect", "http.client.send", "subprocess.Popen", "os.system", "_thread.start")


@dataclass
class Watch:
    in_view: bool = False
    rolled_back: bool = False
    in_doubt: bool = False

    def check_statement(self, execute: Callable, sql: Any, params: Any, many: bool, context: dict) -> Any:
        if self.in_view:
            is_safe = context["connection"].alias == "default" and UNDOABLE.fullmatch(str(sql))
        else:
            is_safe = READING.fullmatch(str(sql))
        if not is_safe:
            self.in_doubt = True
        return execute(sql, params, many, context)


current: ContextVar[Watch] = ContextVar("rollbacks")


def cannot_roll_back() -> None:
    """Call this before anything that a rollback does not undo, such as a call to a provider."""
    current.get(Watch()).in_doubt = True


sys.addaudithook(lambda event, _: cannot_roll_back() if event.startswith(OUTSIDE_CALLS) else None)


def middleware(get_response: View) -> View:
    def respond(request: HttpRequest) -> HttpResponse:
        watch = Watch()
        with ExitStack() as stack:
            stack.callback(current.reset, current.set(watch))
            for connection in connections.all():
                stack.enter_context(connection.execute_wrapper(watch.check_statement))
            response = get_response(request)
        if response.status_code >= 400 and watch.rolled_back and not watch.in_doubt:
            response["Idempotency-Outcome"] = "not_done"
        return response

    return respond


def retry_after_rollback(view: View) -> View:
    """Runs the view in one transaction, in place of ATOMIC_REQUESTS."""

    @transaction.non_atomic_requests
    @wraps(view)
    def run(*args: Any, **kwargs: Any) -> HttpResponse:
        watch, is_committing = current.get(Watch()), False
        try:
            with transaction.atomic(durable=True):
                # This hook is the first, so it runs even if a later one raises.
                transaction.on_commit(cannot_roll_back)
                watch.in_view = True
                response = view(*args, **kwargs)
                is_committing = True
            return response
        except Exception as error:
            # A commit that fails for another reason, such as a lost connection, may have succeeded.
            if is_committing and not REFUSED.fullmatch(getattr(error.__cause__, "sqlstate", None) or ""):
                watch.in_doubt = True
            watch.rolled_back = True
            raise
        finally:
            watch.in_view = False

    return run
