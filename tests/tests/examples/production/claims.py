"""Pays at a server as a gateway would, but without Envoy, and without a gateway's memory of the store.

The numbers are those of the fields in crates/core/proto/state.proto.
"""

import os
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from io import BytesIO

DAY_US = 86_400_000_000
CLAIM, COMPLETE, FAIL = 3, 5, 6
AMBIGUOUS = 3
CLAIMED, FAILED = 1, 10
NEVER_VOID = {1: 1 << 53}
REPORTS_MAX = 30

# The execution of each key whose claim has had no answer. That claim may have landed, and only the same execution gets it again.
unanswered = {}


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def read_varint(stream):
    [byte] = stream.read(1)
    return byte if byte < 128 else byte & 127 | read_varint(stream) << 7


def encode(fields):
    message = b""
    for number, value in fields.items():
        if isinstance(value, int):
            message += varint(number << 3) + varint(value)
        else:
            content = encode(value) if isinstance(value, dict) else value
            message += varint(number << 3 | 2) + varint(len(content)) + content
    return message


def decode(message):
    stream, fields = BytesIO(message), {}
    while stream.tell() < len(message):
        tag, value = read_varint(stream), read_varint(stream)
        fields[tag >> 3] = stream.read(value) if tag & 7 == 2 else value
    return fields


def call(port, token, operation):
    """The operation's result, which is empty if the server or its store fails."""
    headers = {"authorization": f"Bearer {token}", "content-type": "application/x-protobuf"}
    with closing(HTTPConnection("127.0.0.1", port, timeout=120)) as connection:
        try:
            connection.request("POST", "/state/v2/batch", encode({2: NEVER_VOID | operation}), headers)
            response = connection.getresponse()
            body = response.read()
        except (ConnectionError, HTTPException):
            return {}
    assert response.status in (200, 503) and b"not an operation" not in body, (response.status, body)
    result = decode(decode(body)[2]) if response.status == 200 else {}
    return {} if FAILED in result else result


def pay(port, token, key, crashes=False):
    """Whether the payment has run. If it `crashes`, its key is stuck."""
    execution = unanswered.pop(key, None) or os.urandom(16)
    candidate = {1: {1: 1, 2: b"a", 3: bytes(32)}, 2: b"upstream-key"}
    terms = {1: 2, 2: 3, 3: 60_000_000, 4: DAY_US, 5: DAY_US}
    subject = {1: b"shop", 2: b"payments", 3: b"acme", 4: key.encode()}
    limits = {1: 200, 2: 10, 3: 10}
    claim = {1: execution, 2: candidate, 3: terms, 4: subject, 5: b"edge", 6: {1: limits, 2: limits}, 8: True}
    result = call(port, token, {CLAIM: claim})
    if not result:
        unanswered[key] = execution
    if CLAIMED not in result:
        return False
    fence = decode(result[CLAIMED])[1]
    ticket = {1: execution, 2: fence, 3: 1, 4: 1, 5: candidate, 6: terms, 7: subject, 8: b"edge"}
    response = {1: 201, 2: 1, 3: b"a", 4: bytes(16), 5: bytes(32)}
    failure = {1: execution, 2: fence, 3: candidate[1], 4: AMBIGUOUS, 5: 500, 7: subject}
    report = {FAIL: failure} if crashes else {COMPLETE: {1: ticket, 3: response}}
    for _ in range(REPORTS_MAX):
        if call(port, token, report):
            break
    return True
