"""A service that records each request, and then does what the test has planned."""

import json
import threading
from contextlib import suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import GeneratorType


@dataclass
class Request:
    path: str
    headers: dict
    body: bytes
    peer_port: int


@dataclass
class Reply:
    status: int = 201
    body: dict | bytes | GeneratorType = field(default_factory=dict)
    headers: dict = field(default_factory=dict)

    def __call__(self, _request):
        return self


def crash(_request):
    """Closes the connection without a response, like a worker that dies after its work."""


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        headers = {name.lower(): value for name, value in self.headers.items()}
        request = Request(self.path, headers, body, self.client_address[1])
        if self.path not in self.server.aside:
            self.server.requests.append(request)

        reply = self.server.aside.get(self.path, self.server.respond)(request)
        if reply is None:
            self.close_connection = True
            return

        if isinstance(reply.body, GeneratorType):
            self.send_pieces(reply)
            return

        text = reply.body if isinstance(reply.body, bytes) else json.dumps(reply.body).encode()
        self.send_response(reply.status)
        for name, value in {"content-type": "application/json", "content-length": len(text), **reply.headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text)

    def send_pieces(self, reply):
        self.send_response(reply.status)
        self.send_header("transfer-encoding", "chunked")
        self.end_headers()
        for piece in reply.body:
            self.wfile.write(b"%x\r\n%s\r\n" % (len(piece), piece))
        self.wfile.write(b"0\r\n\r\n")

    do_GET = do_PUT = do_DELETE = do_POST

    def handle(self):
        with suppress(ConnectionError):
            super().handle()

    def log_message(self, *_):
        pass


class Service(ThreadingHTTPServer):
    """`respond` takes a `Request`, and returns a `Reply`, or None for a crash.

    `aside` has such functions by path, for requests that do no work. These are not recorded.
    """

    request_queue_size = 128

    def __init__(self, respond=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.respond, self.requests, self.aside = respond or Reply(), [], {}
        self.address = f"127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()
