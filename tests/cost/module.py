"""Adds a counter of allocations to a WebAssembly module. The format is that of the specification's chapter 5."""

from collections.abc import Iterator

CUSTOM, IMPORTS, GLOBALS, EXPORTS, CODE = 0, 2, 6, 7, 10
FUNCTION_NAMES = 1
HEADER_BYTES = 8

# The exported counter.
COUNTER = "allocations"

# Every allocation of wasi-libc, also a `realloc` that has to move, ends in this function.
ALLOCATOR = b"dlmalloc"


class Reader:
    def __init__(self, data: bytes) -> None:
        self.data, self.at = data, 0

    def number(self) -> int:
        number = shift = 0
        while True:
            byte = self.data[self.at]
            self.at += 1
            number |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return number

    def sized(self) -> bytes:
        size = self.number()
        self.at += size
        return self.data[self.at - size:self.at]

    def rest(self) -> bytes:
        return self.data[self.at:]

    def sections(self) -> Iterator[tuple[int, bytes]]:
        while self.at < len(self.data):
            yield self.number(), self.sized()


def encoded(number: int) -> bytes:
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + encoded(number >> 7)


def sized(data: bytes) -> bytes:
    return encoded(len(data)) + data


def appended(section: bytes, item: bytes) -> bytes:
    reader = Reader(section)
    return encoded(reader.number() + 1) + reader.rest() + item


def function_named(wanted: bytes, sections: list[tuple[int, bytes]]) -> int:
    for kind, section in sections:
        reader = Reader(section)
        if kind == CUSTOM and reader.sized() == b"name":
            names = Reader(dict(reader.sections())[FUNCTION_NAMES])
            for _ in range(names.number()):
                index, name = names.number(), names.sized()
                if name == wanted:
                    return index
    raise SystemExit(f"the filter has no function {wanted.decode()}")


def counting(body: bytes, counter: int) -> bytes:
    """The function's `body`, which first adds 1 to the global `counter`."""
    reader = Reader(body)
    for _ in range(2 * reader.number()):
        reader.number()
    # global.get, i32.const 1, i32.add, global.set
    add_one = b"\x23" + encoded(counter) + b"\x41\x01\x6a\x24" + encoded(counter)
    return body[:reader.at] + add_one + reader.rest()


def with_counter(module: bytes) -> bytes:
    sections = list(Reader(module[HEADER_BYTES:]).sections())
    by_kind = dict(sections)
    # The filter imports nothing but functions.
    allocator = function_named(ALLOCATOR, sections) - Reader(by_kind[IMPORTS]).number()
    counter = Reader(by_kind[GLOBALS]).number()
    code = Reader(by_kind[CODE])
    bodies = [code.sized() for _ in range(code.number())]
    bodies[allocator] = counting(bodies[allocator], counter)
    changed = {
        # A mutable i32 that begins at 0.
        GLOBALS: appended(by_kind[GLOBALS], b"\x7f\x01\x41\x00\x0b"),
        EXPORTS: appended(by_kind[EXPORTS], sized(COUNTER.encode()) + b"\x03" + encoded(counter)),
        CODE: encoded(len(bodies)) + b"".join(map(sized, bodies)),
    }
    return module[:HEADER_BYTES] + b"".join(bytes([kind]) + sized(changed.get(kind, it)) for kind, it in sections)
