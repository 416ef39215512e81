"""The service behind the gateways. It answers each request as it was told, and notes its runs."""

import contextlib
import http.server
import threading
import uuid
from typing import Any

from client import PATIENCE_S

# Names the `Visit` of a request. No rule compares this header.
VISIT_HEADER = "x-visit"

STATUSES_WITHOUT_BODY = (204, 205, 304)


class Visit:
    """One request of a client. `answer` can have `status`, `headers`, `size` and `hang_up`."""

    def __init__(self, answer: dict[str, Any], is_slow: bool) -> None:
        self.id = uuid.uuid4().hex
        self.answer = answer
        # Whether each run was guarded.
        self.runs: list[bool] = []
        self.has_arrived = threading.Event()
        self.may_answer = threading.Event()
        if not is_slow:
            self.may_answer.set()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: "Service"

    def skip_body(self) -> None:
        if "chunked" not in self.headers.get("transfer-encoding", ""):
            self.rfile.read(int(self.headers.get("content-length", 0)))
            return
        while size := int(self.rfile.readline().strip() or b"0", 16):
            self.rfile.read(size + len(b"\r\n"))
        self.rfile.readline()

    def answer(self) -> None:
        self.skip_body()
        visit = self.server.visits[self.headers[VISIT_HEADER]]
        # Only an execution that holds a claim has a fence.
        visit.runs.append("idempotency-fence" in self.headers)
        visit.has_arrived.set()
        visit.may_answer.wait(PATIENCE_S)
        if visit.answer.get("hang_up"):
            self.close_connection = True
            return
        status = visit.answer.get("status", 201)
        body = b"" if status in STATUSES_WITHOUT_BODY else b"{}".ljust(visit.answer.get("size", 0))
        headers = {"content-type": "application/json", "content-length": str(len(body))}
        self.send_response_only(status, "Recorded")
        for name, value in (headers | visit.answer.get("headers", {})).items():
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
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def expect(self, answer: dict[str, Any], is_slow: bool = False) -> Visit:
        visit = Visit(answer, is_slow)
        self.visits[visit.id] = visit
        return visit
