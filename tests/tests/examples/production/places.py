"""Addresses at which a store can be, and what an administrator does there with the store's own tools."""

import shutil
import sqlite3
from contextlib import closing
from uuid import uuid4

from machine import POSTGRES, REDIS, postgres_tool, redis, sql


class Sqlite:
    def __init__(self, folder, number):
        self.file = folder / f"store-{number}/state.sqlite"
        self.url = f"sqlite:{self.file}"
        self.file.parent.mkdir()

    def is_empty(self):
        return not self.file.exists()

    def wipe(self):
        shutil.rmtree(self.file.parent)
        self.file.parent.mkdir()

    def dump(self):
        dump = sqlite3.connect(":memory:")
        with closing(sqlite3.connect(self.file)) as store:
            store.backup(dump)
        return dump

    def load(self, dump):
        with closing(dump), closing(sqlite3.connect(self.file)) as store:
            dump.backup(store)


class Postgres:
    def __init__(self, _folder, number):
        self.name = f"store_{number}_{uuid4().hex[:6]}"
        self.url = POSTGRES.replace("/postgres?", f"/{self.name}?")
        sql(f"CREATE DATABASE {self.name}")

    def is_empty(self):
        return sql("SELECT count(*) FROM pg_stat_user_tables", self.url) == "0"

    def wipe(self):
        sql(f"DROP DATABASE {self.name} WITH (FORCE); CREATE DATABASE {self.name}")

    def dump(self):
        return postgres_tool("pg_dump", self.url)

    def load(self, dump):
        sql(dump, self.url)


class Redis:
    DUMP = 15

    def __init__(self, _folder, number):
        self.number = number
        self.url = f"{REDIS}/{number}"
        self.wipe()

    def is_empty(self):
        return f"db{self.number}:" not in redis("INFO keyspace")

    def wipe(self):
        self.for_each_key(self.number, "'DEL', key")

    def dump(self):
        self.for_each_key(self.DUMP, "'DEL', key")
        self.for_each_key(self.number, f"'COPY', key, key, 'DB', {self.DUMP}")
        return self.DUMP

    def load(self, dump):
        redis(f"SWAPDB {dump} {self.number}")

    @staticmethod
    def for_each_key(database, command):
        each = f"for _, key in ipairs(redis.call('KEYS', '*')) do redis.call({command}) end"
        redis(f"""EVAL "redis.call('SELECT', {database}) {each}" 0""")
