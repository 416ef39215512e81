"""One HTTP call to a port of this machine, and the tokens of a login."""

import base64
import hmac
import json
import ssl
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPMessage, HTTPSConnection

from .programs import PATIENCE_S

LOGIN_KEY = b"the signing key of a reader's login"


@dataclass
class Response:
    status: int
    headers: HTTPMessage
    text: str

    def json(self):
        return json.loads(self.text)

    @property
    def code(self):
        """The code of the gateway's error, without its prefix."""
        if self.headers["content-type"] != "application/problem+json":
            return None
        return self.json()["code"].removeprefix("idempotency-")


def call(port, method, path, body=None, headers=None, tls=None):
    """A dict is sent as JSON. A header with the value None is left out."""
    headers = {"content-type": "application/json"} | (headers or {})
    connection = HTTPSConnection("127.0.0.1", port, context=tls) if tls else HTTPConnection("127.0.0.1", port)
    connection.timeout = PATIENCE_S
    with closing(connection):
        text = json.dumps(body) if isinstance(body, dict) else body
        connection.request(method, path, text, {name: value for name, value in headers.items() if value})
        response = connection.getresponse()
        return Response(response.status, response.headers, response.read().decode(errors="replace"))


def tls_context(folder, certificate=None):
    context = ssl.create_default_context(cafile=folder / "ca.crt")
    if certificate:
        context.load_cert_chain(folder / f"{certificate}.crt", folder / f"{certificate}.key")
    return context


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def jwt(**claims):
    signed = encode(b'{"alg":"HS256"}') + "." + encode(json.dumps(claims).encode())
    return signed + "." + encode(hmac.digest(LOGIN_KEY, signed.encode(), "sha256"))


def login(**claims):
    return {"authorization": f"Bearer {jwt(**claims)}"}
