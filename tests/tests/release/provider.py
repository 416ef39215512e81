"""A provider with TLS, which answers with the names that it was called by.

It reads provider.pem for each connection, so that a test can change its certificate.
"""

import http.server
import ssl
import sys


class Provider(http.server.BaseHTTPRequestHandler):
    def setup(self):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain("provider.pem")
        context.sni_callback = lambda _socket, name, _context: setattr(self, "sni", name)
        self.request = context.wrap_socket(self.request, server_side=True)
        super().setup()

    def do_POST(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.send_response(201)
        self.send_header("x-names", f"{self.sni} {self.headers['host']}")
        self.send_header("x-has-key", str("idempotency-key" in self.headers))
        self.send_header("content-length", "0")
        self.end_headers()


server = http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Provider)
print("listening", flush=True)
server.serve_forever()
