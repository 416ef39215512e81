"""Sends one HTTP request to loopback, exactly as it is written."""

import contextlib
import http.client
from typing import Any, NamedTuple

# Longer than any timeout of the gateway.
PATIENCE_S = 90


class Response(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes


def send(port: int, method: str, path: str, headers: dict[str, Any], body: bytes = b"") -> Response:
    """A list in `headers` repeats the header."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)) as connection:
        connection.connect()
        connection.putrequest(method, path, skip_host=True, skip_accept_encoding=True)
        for name, values in {"host": "localhost", "content-length": str(len(body)), **headers}.items():
            for value in values if isinstance(values, list) else [values]:
                connection.putheader(name, value.encode())
        # A gateway may answer before it has the whole body.
        with contextlib.suppress(ConnectionError):
            connection.endheaders(body)
        response = connection.getresponse()
        return Response(response.status, response.headers, response.read())
