"""As much of Envoy as a payment needs, around the filter in Wasmtime. Its clock and its randomness repeat exactly."""

import collections
import http.client
import random
import struct
from collections.abc import Callable
from typing import Any

import wasmtime
from module import COUNTER

Pairs = list[tuple[bytes, bytes]]

ROOT = 1
FUEL = 10**15
TURN_NS = 200_000
PIECE_BYTES = 16_384
EPOCH_NS = 1_800_000_000 * 10**9

# Numbers of Proxy-Wasm 0.2.1.
NOT_FOUND, EMPTY = 1, 7
REQUEST_BODY, CALL_BODY, MESSAGE, CONFIGURATION = 0, 4, 5, 7
REQUEST_HEADERS = 0
CONTINUE, STOP_AND_BUFFER = 0, 1

# Numbers of `crates/core/src/wire/stream.rs`.
BATCH, OK = b"\x01", b"\x00\xc8"

ENVIRONMENT = b"LATCHKEY_SECRET=0123456789abcdef0123456789abcdef\0"
PAID = b'{"id":1,"status":"paid"}'
SERVICE_TIME = (b"x-envoy-upstream-service-time", b"0")
PAID_HEADERS = [(b":status", b"201"), (b"content-type", b"application/json"), (b"content-length", b"24"),
                (b"date", b"Fri, 15 Jan 2027 08:00:00 GMT"), SERVICE_TIME]


def serialized(pairs: Pairs) -> bytes:
    sizes = b"".join(struct.pack("<II", len(name), len(value)) for name, value in pairs)
    return struct.pack("<I", len(pairs)) + sizes + b"".join(name + b"\0" + value + b"\0" for name, value in pairs)


class Host:
    """One worker. Its methods with the names of imports are these imports, and all other imports do nothing."""

    def __init__(self, engine: wasmtime.Engine, module: wasmtime.Module, configuration: bytes, server: str) -> None:
        self.receipt = PAID
        self.store = wasmtime.Store(engine)
        self.store.set_fuel(FUEL)
        self.server = http.client.HTTPConnection(server, timeout=60)
        self.dice = random.Random(configuration)
        self.host_calls = self.last_token = self.last_stream = self.queued = self.tick_ns = self.ticked_ns = 0
        self.context, self.now_ns = ROOT, 10**9
        self.buffers = {CONFIGURATION: configuration}
        self.maps: dict[tuple[int, int], Pairs] = {}
        self.call_headers: Pairs = []
        self.shared: dict[bytes, tuple[bytes, int]] = collections.defaultdict(lambda: (b"", 0))
        self.under_way: list[Callable[[], None]] = []
        self.answers: dict[int, tuple[int, bytes]] = {}
        imports = [wasmtime.Func(self.store, it.type, self.counted(it.name)) for it in module.imports]
        self.exports: Any = wasmtime.Instance(self.store, module, imports).exports(self.store)
        self.exports["_initialize"](self.store)
        self.exports["main"](self.store, 0, 0)
        self.enter("proxy_on_context_create", ROOT, 0)
        if not self.enter("proxy_on_configure", ROOT, len(configuration)):
            raise SystemExit("the filter rejects its configuration")

    def counts(self) -> dict[str, int]:
        return {
            "instructions": FUEL - self.store.get_fuel(),
            "allocations": self.exports[COUNTER].value(self.store),
            "host_calls": self.host_calls,
        }

    def send(self, requests: list[tuple[Pairs, bytes]], outcome: bytes) -> None:
        """Sends these requests at once, and runs until each has got 201 with this `outcome`."""
        waiting = []
        for headers, body in requests:
            self.last_stream += 1
            stream = ROOT + self.last_stream
            waiting.append(stream)
            self.maps[stream, REQUEST_HEADERS], self.buffers[REQUEST_BODY] = headers, body
            self.enter("proxy_on_context_create", stream, ROOT)
            self.enter("proxy_on_request_headers", stream, len(headers), 0)
            self.enter("proxy_on_request_body", stream, len(body), 1)
        while waiting:
            self.turn()
            for stream in [it for it in waiting if it in self.answers]:
                if (answer := self.answers.pop(stream)) != (201, b"latchkey_" + outcome):
                    raise SystemExit(f"a request got {answer!r}")
                waiting.remove(stream)
                self.enter("proxy_on_response_headers", stream, 1, 0)
                self.enter("proxy_on_response_body", stream, len(self.receipt), 1)
                for callback in ("proxy_on_done", "proxy_on_log", "proxy_on_delete"):
                    self.enter(callback, stream)

    def pass_on(self, headers: Pairs, body: bytes) -> None:
        """Sends a request that no rule guards, in pieces."""
        self.last_stream += 1
        stream, shown_from, action = ROOT + self.last_stream, 0, None
        self.maps[stream, REQUEST_HEADERS] = headers
        self.enter("proxy_on_context_create", stream, ROOT)
        self.enter("proxy_on_request_headers", stream, len(headers), 0)
        for end in range(PIECE_BYTES, len(body) + PIECE_BYTES, PIECE_BYTES):
            self.buffers[REQUEST_BODY] = body[shown_from:end]
            action = self.enter("proxy_on_request_body", stream, len(self.buffers[REQUEST_BODY]), int(end >= len(body)))
            shown_from = 0 if action == STOP_AND_BUFFER else end
        if action != CONTINUE:
            raise SystemExit(f"a request has not passed: {self.answers}")
        for callback in ("proxy_on_log", "proxy_on_done", "proxy_on_delete"):
            self.enter(callback, stream)

    def turn(self) -> None:
        self.now_ns += TURN_NS
        if self.queued:
            self.enter("proxy_on_queue_ready", ROOT, 1)
        under_way, self.under_way = self.under_way, []
        for finish in under_way:
            finish()
        if self.now_ns - self.ticked_ns >= self.tick_ns:
            self.tick()

    def tick(self) -> None:
        self.ticked_ns = self.now_ns
        self.enter("proxy_on_tick", ROOT)

    def ask_server(self, batch: bytes) -> bytes:
        self.server.request("POST", "/state/v2/batch", batch, {"content-type": "application/x-protobuf"})
        response = self.server.getresponse()
        reply = response.read()
        if response.status != 200:
            raise SystemExit(f"the server has answered {reply!r}")
        return reply

    def enter(self, callback: str, context: int, *arguments: int) -> int:
        self.context = context
        return int(self.exports[callback](self.store, context, *arguments) or 0)

    def counted(self, name: str) -> Callable[..., int | None]:
        def call(*arguments: int) -> int | None:
            self.host_calls += 1
            status = getattr(self, name)(*arguments) if hasattr(self, name) else None
            return None if name == "proc_exit" else status or 0

        return call

    def read(self, address: int, size: int) -> bytes:
        return bytes(self.exports["memory"].read(self.store, address, address + size))

    def write(self, address: int, data: bytes | int) -> None:
        data = struct.pack("<I", data) if isinstance(data, int) else data
        if data:
            self.exports["memory"].write(self.store, data, address)

    def give(self, data: bytes, address_out: int, size_out: int) -> None:
        address = self.exports["proxy_on_memory_allocate"](self.store, len(data)) if data else 0
        self.write(address, data)
        self.write(address_out, address)
        self.write(size_out, len(data))

    def new_token(self, out: int) -> int:
        self.last_token += 1
        self.write(out, self.last_token)
        return self.last_token

    def receive(self, token: int, message: bytes) -> None:
        self.buffers[MESSAGE] = message
        self.enter("proxy_on_grpc_receive", ROOT, token, len(message))

    def environ_sizes_get(self, count_out: int, size_out: int) -> None:
        self.write(count_out, 1)
        self.write(size_out, len(ENVIRONMENT))

    def environ_get(self, addresses: int, text: int) -> None:
        self.write(addresses, text)
        self.write(text, ENVIRONMENT)

    def random_get(self, address: int, size: int) -> None:
        self.write(address, self.dice.randbytes(size))

    def clock_time_get(self, clock: int, _precision: int, out: int) -> None:
        self.write(out, struct.pack("<Q", self.now_ns + (EPOCH_NS if clock == 0 else 0)))

    def proxy_log(self, _level: int, address: int, size: int) -> None:
        print(self.read(address, size).decode())

    def proxy_set_tick_period_milliseconds(self, period_ms: int) -> None:
        self.tick_ns = period_ms * 10**6

    def proxy_get_buffer_bytes(self, kind: int, _start: int, _size_max: int, address_out: int, size_out: int) -> None:
        self.give(self.buffers[kind], address_out, size_out)

    def proxy_get_header_map_pairs(self, kind: int, address_out: int, size_out: int) -> None:
        self.give(serialized(self.maps.get((self.context, kind), self.call_headers)), address_out, size_out)

    def proxy_get_property(self, path: int, size: int, address_out: int, size_out: int) -> int:
        if self.read(path, size) != b"xds\0cluster_name":
            return NOT_FOUND
        self.give(b"payments", address_out, size_out)
        return 0

    def proxy_define_metric(self, _kind: int, _name: int, _size: int, out: int) -> None:
        self.new_token(out)

    def proxy_register_shared_queue(self, _name: int, _size: int, out: int) -> None:
        self.write(out, 1)

    def proxy_enqueue_shared_queue(self, *_: int) -> None:
        self.queued += 1

    def proxy_dequeue_shared_queue(self, _queue: int, address_out: int, size_out: int) -> int:
        if not self.queued:
            return EMPTY
        self.queued -= 1
        self.give(b"\0", address_out, size_out)
        return 0

    def proxy_set_effective_context(self, context: int) -> None:
        self.context = context

    def proxy_get_shared_data(self, name: int, size: int, address_out: int, size_out: int, version_out: int) -> None:
        value, version = self.shared[self.read(name, size)]
        self.give(value, address_out, size_out)
        self.write(version_out, version)

    def proxy_set_shared_data(self, name: int, name_size: int, value: int, size: int, _version: int) -> None:
        key = self.read(name, name_size)
        self.shared[key] = self.read(value, size), self.shared[key][1] + 1

    def proxy_send_local_response(self, status: int, details: int, size: int, *_: int) -> None:
        self.answers[self.context] = status, self.read(details, size)

    def proxy_http_call(self, name: int, name_size: int, _headers: int, _size: int, body: int, size: int, *more: int) -> None:
        cluster, batch, token = self.read(name, name_size), self.read(body, size), self.new_token(more[-1])

        def finish() -> None:
            reply = self.receipt if cluster == b"payments" else self.ask_server(batch)
            self.call_headers = PAID_HEADERS if cluster == b"payments" else [(b":status", b"200"), SERVICE_TIME]
            self.buffers[CALL_BODY] = reply
            self.enter("proxy_on_http_call_response", ROOT, token, len(self.call_headers), len(reply), 0)

        self.under_way.append(finish)

    def proxy_grpc_stream(self, *arguments: int) -> None:
        token = self.new_token(arguments[-1])
        self.under_way.append(lambda: self.receive(token, OK))

    def proxy_grpc_send(self, token: int, address: int, size: int, _end: int) -> None:
        message = self.read(address, size)
        kind, batch = message[:1], message[1:]
        self.under_way.append(lambda: self.receive(token, OK + (self.ask_server(batch) if kind == BATCH else b"")))
