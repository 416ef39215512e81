"""Starts an empty store of each kind, and dumps it as text. It reads the stores directly, without Latchkey."""

import contextlib
import os
import re
import signal
import socket
import sqlite3
import subprocess
from abc import ABC, abstractmethod
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple

from client import PATIENCE_S
from stage import Stage

# Postgres does not run as root.
NOBODY = 65534


class StorePrograms(NamedTuple):
    redis: Path
    postgres: Path


class Entry(NamedTuple):
    collection: str
    # In hexadecimal. A key's record and its pointers have the key's identity as their name.
    name: str


class Store(ABC):
    """`collections` has the names of all collections, in the order of their numbers."""

    file: str
    url: str

    def __init__(self, stage: Stage, programs: StorePrograms, collections: list[str]) -> None:
        self.stage, self.programs, self.collections = stage, programs, collections

    @abstractmethod
    def start(self) -> None:
        """Sets `url`."""

    @abstractmethod
    def entries(self) -> set[Entry]: ...

    @abstractmethod
    def dump(self) -> str: ...

    @abstractmethod
    def replace_with(self, dump: str) -> None:
        """Deletes all data, and loads a dump, which can be empty."""


class Sqlite(Store):
    file = "sqlite.sql"

    def start(self) -> None:
        self.path = self.stage.folder / "state.sqlite"
        self.url = f"sqlite:{self.path}"

    def connect(self) -> contextlib.closing[sqlite3.Connection]:
        return contextlib.closing(sqlite3.connect(f"file:{self.path}?mode=ro", uri=True, timeout=PATIENCE_S))

    def entries(self) -> set[Entry]:
        with self.connect() as file:
            rows = file.execute("SELECT collection, name FROM entries")
            return {Entry(self.collections[number], name.hex()) for number, name in rows}

    def statement_for(self, entry: Entry) -> str:
        """The statement that adds this entry again."""
        query = """
            SELECT collection, quote(name), version, quote(ends_at_us), quote(value) FROM entries
            WHERE collection = ? AND name = ?"""
        with self.connect() as file:
            row = file.execute(query, (self.collections.index(entry.collection), bytes.fromhex(entry.name))).fetchone()
        return f"INSERT INTO entries VALUES(NULL,{','.join(map(str, row))});"

    def dump(self) -> str:
        with self.connect() as file:
            def pragma(name: str) -> str:
                return f"PRAGMA {name}={file.execute(f'PRAGMA {name}').fetchone()[0]};"

            before = [pragma(it) for it in ("page_size", "auto_vacuum")]
            after = [pragma(it) for it in ("application_id", "user_version", "journal_mode")]
            return "".join(line + "\n" for line in [*before, *file.iterdump(), *after])

    def replace_with(self, dump: str) -> None:
        for path in self.path.parent.glob(f"{self.path.name}*"):
            path.unlink()
        with contextlib.closing(sqlite3.connect(self.path)) as file:
            file.executescript(dump)


def read_reply(replies: BinaryIO) -> Any:
    """One reply of Redis."""
    line = replies.readline().rstrip(b"\r\n")
    kind, rest = line[:1], line[1:]
    if kind == b"*":
        return [read_reply(replies) for _ in range(int(rest))]
    if kind == b"$":
        return None if int(rest) < 0 else replies.read(int(rest) + len(b"\r\n"))[:-2]
    if kind in (b"+", b":"):
        return rest
    raise ConnectionError(f"Redis has answered {line!r}")


def word(value: bytes) -> str:
    return value.decode() if re.fullmatch(rb"[\w:{}#.-]+", value) else f"X'{value.hex()}'"


class Redis(Store):
    file = "redis.txt"

    # `lk:{SHARD}:COLLECTION:NAME`
    ENTRY_KEY = re.compile(rb"lk:\{\w+\}:(\w+):(.{32})", re.DOTALL)

    def start(self) -> None:
        self.port = self.stage.reserve_port()
        address = ["--bind", "127.0.0.1", "--port", str(self.port)]
        # `latchkey init` wants an append-only file. Each start gets a new one.
        log = ["--dir", str(self.stage.folder), "--appendonly", "yes", "--appenddirname", f"redis-{self.port}"]
        self.stage.start("redis", [str(self.programs.redis), *address, *log, "--save", ""])
        self.stage.wait_for("redis", lambda: self.ask(b"PING") == b"PONG")
        self.url = f"redis://127.0.0.1:{self.port}"

    def ask(self, *words: bytes) -> Any:
        with socket.create_connection(("127.0.0.1", self.port), PATIENCE_S) as connection:
            connection.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(it), it) for it in words))
            with connection.makefile("rb") as replies:
                return read_reply(replies)

    def entries(self) -> set[Entry]:
        found = [self.ENTRY_KEY.fullmatch(key) for key in self.ask(b"KEYS", b"*")]
        return {Entry(it[1].decode(), it[2].hex()) for it in found if it}

    def commands_for(self, key: bytes) -> list[list[bytes]]:
        kind = self.ask(b"TYPE", key)
        if kind == b"string":
            commands = [[b"SET", key, self.ask(b"GET", key)]]
        elif kind == b"hash":
            commands = [[b"HSET", key, *self.ask(b"HGETALL", key)]]
        elif kind == b"zset":
            members = self.ask(b"ZRANGE", key, b"0", b"-1", b"WITHSCORES")
            scored = zip(members[::2], members[1::2], strict=True)
            commands = [[b"ZADD", key, score, member] for member, score in scored]
        else:
            raise RuntimeError(f"cannot dump {key!r}, which has the type {kind!r}")
        ends_ms = self.ask(b"PEXPIRETIME", key)
        return commands if ends_ms == b"-1" else [*commands, [b"PEXPIREAT", key, ends_ms]]

    def dump(self) -> str:
        """Each line is a command, with tabs between its words."""
        commands = [command for key in sorted(self.ask(b"KEYS", b"*")) for command in self.commands_for(key)]
        return "".join("\t".join(map(word, command)) + "\n" for command in commands)

    def replace_with(self, dump: str) -> None:
        self.ask(b"FLUSHALL")
        for line in dump.splitlines():
            words = [bytes.fromhex(text[2:-1]) if text.startswith("X'") else text.encode() for text in line.split("\t")]
            # What is loaded must not depend on today's date.
            if words[0] != b"PEXPIREAT":
                self.ask(*words)


class Postgres(Store):
    file = "postgres.sql"

    def program(self, name: str) -> str:
        # If `postgres` is a link, the other programs are next to its target.
        return str(self.programs.postgres.resolve().with_name(name))

    def start(self) -> None:
        # Postgres refuses root, and another user could not start a download below `/root`.
        # In this namespace root has another name, and keeps its files.
        as_user = ["unshare", f"--map-user={NOBODY}", f"--map-group={NOBODY}"] if os.geteuid() == 0 else []
        data = self.stage.folder / "postgres"
        data.mkdir()
        create = [self.program("initdb"), "-D", str(data), "--username=postgres", "--auth=trust", "--no-sync"]
        create += ["--encoding=UTF8", "--locale=C"]
        subprocess.run([*as_user, *create], cwd=data, stdout=subprocess.DEVNULL, check=True)
        self.port = self.stage.reserve_port()
        serve = [self.program("postgres"), "-D", str(data), "-h", "127.0.0.1", "-p", str(self.port), "-k", ""]
        self.stage.start("postgres", [*as_user, *serve, "-c", "fsync=off"])
        # A killed Postgres would leave its shared memory behind.
        self.stage.callback(self.stage.processes["postgres"].wait)
        self.stage.callback(self.stage.processes["postgres"].send_signal, signal.SIGQUIT)
        self.url = f"postgres://postgres@127.0.0.1:{self.port}/postgres?sslmode=disable"
        is_ready = [self.program("pg_isready"), "--quiet", "--dbname", self.url]
        self.stage.wait_for("postgres", lambda: subprocess.run(is_ready, check=False).returncode == 0)

    def entries(self) -> set[Entry]:
        query = "SELECT collection, encode(name, 'hex') FROM latchkey.entries"
        rows = subprocess.check_output([self.program("psql"), "-XAt", "--dbname", self.url, "-c", query], text=True)
        return {Entry(self.collections[int(number)], name) for number, name in (it.split("|") for it in rows.split())}

    def dump(self) -> str:
        command = [self.program("pg_dump"), "--inserts", "--no-owner", "--dbname", self.url]
        lines = subprocess.check_output(command, text=True).splitlines(keepends=True)
        # Lines with a backslash are for psql, and the tests load a dump without it.
        return "".join(line for line in lines if line.strip() and not line.startswith(("--", "\\")))

    def replace_with(self, dump: str) -> None:
        # Postgres 15 does not know this setting of newer dumps.
        script = "DROP SCHEMA IF EXISTS latchkey CASCADE;\n" + dump.replace("SET transaction_timeout = 0;", "")
        command = [self.program("psql"), "-Xq", "--set", "ON_ERROR_STOP=1", "--dbname", self.url]
        done = subprocess.run(command, input=script, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise RuntimeError(f"Postgres does not load the dump:\n{done.stderr}")


KINDS: tuple[type[Store], ...] = (Sqlite, Redis, Postgres)
