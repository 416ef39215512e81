"""The hosts behind the features' clusters. A host's name says how it behaves, and a request's headers can ask for more.

    gone      refuses connections
    frozen    never answers
    broken    answers 500
    sick      answers 503, also to health checks
    goaway    speaks HTTP/2, and refuses the second request of each connection
    refusing  speaks HTTP/2, and refuses each request after it has run, as HAProxy can

Any other name is a healthy host.
"""

import contextlib
import gzip
import http.server
import socketserver
import threading
import time

from stage import Handler, Message

DATA, HEADERS, RST_STREAM, SETTINGS, GOAWAY = 0, 1, 3, 4, 7
REFUSED_STREAM = 7
END_STREAM = ACK = 1
END_HEADERS = 4


class Http1(Handler):
    is_new = True

    def do_GET(self):
        self.respond(503 if self.server.name == "sick" else 200, [])

    def do_POST(self):
        name = self.server.name
        headers = [(header.lower(), value) for header, value in self.headers.items()]
        if self.headers["x-note-connection"]:
            headers.append(("(new connection)", str(self.is_new)))
        self.is_new = False
        request = Message(self.requestline, headers, self.read_body())
        call = request.header("x-call")
        is_first = not self.server.received[call]
        self.server.received[call].append((name, request))
        if name == "frozen":
            self.rfile.read()
        if name == "frozen" or request.header("x-crash"):
            self.close_connection = True
            return
        time.sleep(float(request.header("x-seconds") or 0))
        status = {"broken": 500, "sick": 503}.get(name, int(request.header("x-status") or 201))
        if is_first:
            status = int(request.header("x-first-status") or status)
        headers = [("content-type", "application/json"), ("set-cookie", "seen=1")]
        body = b"7" * int(request.header("x-bytes") or 100)
        if request.header("x-compress") and "gzip" in request.header("accept-encoding"):
            headers.append(("content-encoding", "gzip"))
            body = gzip.compress(body)
        self.respond(status, headers, body)


class Http2(socketserver.StreamRequestHandler):
    """It cannot decode headers, so it takes the call's name from the body."""

    def send(self, kind, flags, stream, payload=b""):
        self.wfile.write(len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload)

    def handle(self):
        with contextlib.suppress(ConnectionError):
            self.rfile.read(len("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"))
            self.send(SETTINGS, 0, 0)
            body = b""
            while head := self.rfile.read(9):
                kind, flags, stream = head[3], head[4], int.from_bytes(head[5:], "big")
                payload = self.rfile.read(int.from_bytes(head[:3], "big"))
                if kind == SETTINGS and not flags & ACK:
                    self.send(SETTINGS, ACK, 0)
                elif self.server.name == "refusing":
                    if kind == DATA and flags & END_STREAM:
                        self.server.received[payload.decode()].append((self.server.name, Message("HTTP/2", [], payload)))
                        self.send(RST_STREAM, 0, stream, REFUSED_STREAM.to_bytes(4, "big"))
                elif kind == HEADERS and stream > 1:
                    self.send(GOAWAY, 0, 0, (1).to_bytes(4, "big") + bytes(4))
                elif kind == DATA and stream == 1:
                    body += payload
                    if flags & END_STREAM:
                        self.server.received[body.decode()].append((self.server.name, Message("HTTP/2", [], body)))
                        self.send(HEADERS, END_STREAM | END_HEADERS, stream, b"\x08\x03201")


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128


def start(rig, name, received):
    """Returns the host's port. `received` gets a host's name and a request, for each time that a call arrives."""
    if name == "gone":
        return rig.reserve_port()
    server = Server(("127.0.0.1", 0), Http2 if name in ("goaway", "refusing") else Http1)
    server.name, server.received = name, received
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_port
