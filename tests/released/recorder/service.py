"""The service behind the gateways. It answers each request as it was told, and notes its runs."""

import contextlib
import http.server
import json
import select
import socket
import threading
import uuid
from typing import Any, NamedTuple

from client import PATIENCE_S

# Names the `Visit` of a request. No rule compares this header.
VISIT_HEADER = "x-visit"

STATUSES_WITHOUT_BODY = (204, 205, 304)
NOTED_BODY_BYTES = 1024

# Where the server's questions and notifications arrive.
QUESTIONS_PATH, NOTIFICATIONS_PATH = "/latchkey/questions", "/latchkey/notifications"


class Run(NamedTuple):
    """A request as the service got it."""

    path: str
    headers: list[tuple[str, str]]
    body: bytes

    def is_guarded(self) -> bool:
        # Only an execution that holds a claim has a fence.
        return any(name == "idempotency-fence" for name, _ in self.headers)


class Visit:
    """One request of a client. `answer` can have `status`, `headers`, `body`, `size`, `hang_up` and `rolls_back`."""

    def __init__(self, answer: dict[str, Any], is_slow: bool) -> None:
        self.id = uuid.uuid4().hex
        self.answer = answer
        self.runs: list[Run] = []
        # With `rolls_back`, whether the service has kept the payment.
        self.has_committed: bool | None = None
        self.has_ended = threading.Event()
        self.has_arrived = threading.Event()
        self.may_answer = threading.Event()
        if not is_slow:
            self.may_answer.set()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Service

    def read_body(self) -> bytes:
        if "chunked" not in self.headers.get("transfer-encoding", ""):
            return self.rfile.read(int(self.headers.get("content-length", 0)))
        chunks = []
        while size := int(self.rfile.readline().strip() or b"0", 16):
            chunks.append(self.rfile.read(size))
            self.rfile.readline()
        self.rfile.readline()
        return b"".join(chunks)

    def has_caller_hung_up(self) -> bool:
        waiting = select.poll()
        waiting.register(self.connection, select.POLLIN)
        try:
            return bool(waiting.poll(0)) and not self.connection.recv(1, socket.MSG_PEEK)
        except ConnectionError:
            return True

    def answer(self) -> None:
        body = self.read_body()
        if self.path == QUESTIONS_PATH:
            question = json.loads(body)["data"]
            self.respond({"status": 200, "body": json.dumps(question | {"answer": "not_done"})})
        elif self.path == NOTIFICATIONS_PATH:
            self.server.notifications.append(json.loads(body))
            self.respond({"status": 200})
        else:
            self.serve(self.server.visits[self.headers[VISIT_HEADER]], body)

    def serve(self, visit: Visit, body: bytes) -> None:
        headers = [(name.lower(), value) for name, value in self.headers.items() if name.lower() != VISIT_HEADER]
        # `self.path` has lost a second slash at its start. Large bodies would fill the memory.
        visit.runs.append(Run(self.requestline.split()[1], headers, body[:NOTED_BODY_BYTES]))
        visit.has_arrived.set()
        visit.may_answer.wait(PATIENCE_S)
        if visit.answer.get("rolls_back"):
            visit.has_committed = not self.has_caller_hung_up()
        visit.has_ended.set()
        if visit.answer.get("hang_up") or visit.has_committed is False:
            self.close_connection = True
        else:
            self.respond(visit.answer)

    def respond(self, answer: dict[str, Any]) -> None:
        status = answer.get("status", 201)
        text = "" if status in STATUSES_WITHOUT_BODY else answer.get("body", "{}").ljust(answer.get("size", 0))
        body = text.encode()
        headers = {"content-type": "application/json", "content-length": str(len(body))}
        self.send_response_only(status, "Recorded")
        for name, value in (headers | answer.get("headers", {})).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = do_OPTIONS = answer

    def handle(self) -> None:
        # The gateway may have given up on this request.
        with contextlib.suppress(ConnectionError):
            super().handle()


class Service(http.server.ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.visits: dict[str, Visit] = {}
        self.notifications: list[dict[str, Any]] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def expect(self, answer: dict[str, Any], is_slow: bool = False) -> Visit:
        visit = Visit(answer, is_slow)
        self.visits[visit.id] = visit
        return visit
