"""Plays an administrator of two servers, each on its own machine. Usage: administrator.py SEEDS

The test takes them from LATCHKEY_SEEDS, such as 7 or 100..200. A seed repeats the steps, but not their timing.

After each step, a server that has exited starts again, and each paid key is retried at each server. These must hold:

* A key that the live store has never runs again.
* After a loss, no server runs a key again that it remembers. Once both servers have started, the loss is open.
* No loss is reported unless the store has gone back.
* Whatever refuses an empty store, or only reads it, leaves it empty.
* Both servers take the only live store, at the latest after `init`, and payments then succeed.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from itertools import count
from random import Random

import claims
from machine import ANY_PORTS, LATCHKEY, Machine, until
from places import Postgres, Redis, Sqlite


class Host(Machine):
    def __init__(self, name):
        super().__init__()
        self.name, self.port = name, self.reserve_port()
        self.settings = self.folder / "settings"
        self.settings.mkdir()
        self.log = self.folder / "server.log"
        self.process, self.is_enabled = None, False
        self.remembered = set()
        self.callback(self.end, signal.SIGKILL)

    def command(self, arguments, code=0):
        done = self.run(arguments, code, folder=self.settings)
        print(f"  {self.name}: {arguments}: exit {done.returncode}")
        return done

    def is_up(self):
        return self.process is not None and self.process.poll() is None

    def launch(self, flags=""):
        command = [LATCHKEY, *f"serve --listen 127.0.0.1:{self.port} {ANY_PORTS} {flags}".split()]
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | self.variables, cwd=self.settings)
        self.wait_for_exit_or("admin API on")
        print(f"  {self.name}:", "serves" if self.is_up() else f"exits: {self.log.read_text().splitlines()[-1]}")

    def wait_for_exit_or(self, text):
        until(f"{self.name} exits, or logs {text!r}", lambda: not self.is_up() or text in self.log.read_text())

    def end(self, how):
        if self.is_up():
            self.process.send_signal(how)
            self.process.wait()

    def stop(self):
        self.is_enabled = False
        self.end(signal.SIGTERM)

    def saved_stamps(self):
        files = (file for file in self.folder.rglob("last-write*") if not file.suffix)
        return {file: json.loads(file.read_text())[2] for file in files}

    def outlast_the_last_second(self):
        now_us = time.time_ns() // 1000
        until(f"{self.name} saves a stamp", lambda: max(self.saved_stamps().values(), default=0) > now_us, pause_s=0.1)

    def point_at(self, place):
        file = self.settings / "server.toml"
        file.write_text(re.sub(r"(?m)^store = .*", f'store = "{place.url}"', file.read_text()))


class Administrator:
    def __init__(self, seed, folder, hosts):
        self.random, self.folder, self.hosts, self.numbers = Random(seed), folder, hosts, count(1)
        self.kinds, self.places = [Sqlite, Postgres, Redis], count(1)
        self.live = self.new_place(self.kinds[seed % 3])
        self.moved_from = self.moved_to = None
        self.paid, self.stored = set(), set()
        self.has_gone_back = self.has_run_again = False
        first, second = hosts
        self.init(first)
        secrets = shutil.copy(first.settings / "latchkey.env", second.settings)
        with open(secrets) as file:
            self.token = re.search("LATCHKEY_TOKEN=(.*)", file.read())[1]
        self.init(second)
        self.recover()

    def play(self):
        tasks = [self.restore_dump, self.move] * 2 + [self.restore_elsewhere, self.wipe, self.use_old_copy]
        tasks += [self.drill, self.rename_store, self.start_afresh]
        for task in self.random.sample(tasks, 4):
            self.chores()
            print(task.__name__)
            task(*self.random.sample(self.hosts, 2))
            self.chores()
            self.recover()

    def new_place(self, kind=None):
        return (kind or self.random.choice(self.kinds))(self.folder, next(self.places))

    def init(self, host, code=0):
        host.command(f"init --store {self.live.url}", code)

    def perhaps(self):
        return self.random.random() < 0.5

    def stop_all(self):
        for host in self.hosts:
            host.stop()

    # The judge

    def restart_and_retry(self):
        for host in self.hosts:
            if host.is_enabled and not host.is_up():
                host.launch()
            for key in sorted(self.paid):
                if claims.pay(host.port, self.token, key):
                    assert key not in self.stored, f"{host.name} ran {key} again, which the live store has"
                    assert key not in host.remembered, f"{host.name} remembers {key}, and ran it again"
                    self.has_run_again = True

    def try_payment(self, host):
        key = f"key-{next(self.numbers)}"
        has_run = claims.pay(host.port, self.token, key)
        if has_run:
            print(f"  {host.name}: pays {key}")
            for keys in self.paid, self.stored, host.remembered:
                keys.add(key)
        return has_run

    def expect_payment(self, host):
        def pays():
            if not host.is_up():
                host.launch()
            assert host.is_up(), f"{host.name} refuses the only live store"
            return self.try_payment(host)

        until(f"a payment succeeds at {host.name}", pays, pause_s=0.3)

    def has_open_loss(self, host):
        """With `--store`, the command has no memory of its own, and shows only what a server has reported."""
        done = host.run(f"store check --store {self.live.url}", None)
        assert done.returncode == 0 or "lost keys" in done.stdout + done.stderr, done
        return done.returncode != 0

    def lose_all(self):
        self.live.wipe()
        self.stored, self.has_gone_back = set(), True

    def recover(self):
        print("recover")
        first, second = self.random.sample(self.hosts, 2)
        for host in first, second:
            self.start(host)
            self.restart_and_retry()
            if not host.is_up():
                self.init(host)
                self.restart_and_retry()
            assert host.is_up(), f"{host.name} refuses the only live store after `init`"
        if self.has_run_again or self.paid - self.stored:
            until("the loss is reported", lambda: self.has_open_loss(first), pause_s=0.5)
        if self.has_gone_back:
            for host in self.hosts:
                host.outlast_the_last_second()
            if self.has_open_loss(first):
                first.command("store acknowledge --reason restored")
        assert not self.has_open_loss(first), "a loss is open, although nothing was lost"
        self.paid &= self.stored
        self.has_gone_back = self.has_run_again = False
        for host in self.hosts:
            self.expect_payment(host)
        for host in self.hosts:
            host.outlast_the_last_second()
        self.restart_and_retry()

    # Chores, which can come between any two steps of a task

    def chores(self):
        for _ in range(self.random.randrange(4)):
            chore = self.random.choice([self.start, self.start, Host.stop, self.crash, self.rename_folder, self.read, self.sell])
            host = self.random.choice(self.hosts)
            print(f"  {host.name}: {chore.__name__}")
            chore(host)
            self.restart_and_retry()

    def start(self, host):
        host.is_enabled = True

    def crash(self, host):
        host.end(signal.SIGKILL)

    def rename_folder(self, host):
        host.end(signal.SIGTERM)
        host.settings = host.settings.rename(host.settings.with_name(f"{host.settings.name}x"))

    def read(self, host):
        backup = f"store backup {time.time_ns()}.sqlite"
        host.command(self.random.choice(["store check", "store size", "token list", "audit verify", backup]), None)

    def sell(self, host):
        if not self.has_gone_back and self.try_payment(host):
            host.outlast_the_last_second()

    def sell_and_end(self, host):
        """After a clean stop, not even the last second is excused."""
        self.expect_payment(host)
        if self.perhaps():
            host.outlast_the_last_second()
            self.crash(host)
        host.stop()

    # Tasks

    def restore_dump(self, host, _other):
        dump, keys = self.live.dump(), set(self.stored)
        self.chores()
        self.sell_and_end(host)
        self.stop_all()
        self.lose_all()
        host.launch()
        self.chores()
        if self.perhaps():
            self.init(host, code=1)
        assert self.live.is_empty(), "a refusal or a reader has written to the empty store"
        self.live.load(dump)
        self.stored = keys
        # Each of these could hide the loss, because no server has seen the old dump yet.
        self.random.choice([self.rename_folder, self.init, self.change_address, self.try_move])(host)

    def try_move(self, host):
        target = self.new_place()
        if host.command(f"store copy --move {self.live.url} {target.url}", None).returncode == 0:
            self.note_move(target)

    def note_move(self, target):
        self.moved_from = self.live
        self.live = self.moved_to = target

    def restore_elsewhere(self, host, other):
        backup, keys = self.folder / "elsewhere.sqlite", set(self.stored)
        other.command(f"store backup {backup}")
        self.sell_and_end(host)
        self.stop_all()
        self.lose_all()
        self.live = self.new_place()
        other.command(f"store restore {backup} --store {self.live.url}")
        self.stored = keys

    def wipe(self, host, _other):
        backup, keys = self.folder / "backup.sqlite", set(self.stored)
        host.command(f"store backup {backup}")
        self.sell_and_end(host)
        self.chores()
        self.lose_all()
        self.start(host)
        self.restart_and_retry()
        self.chores()
        if isinstance(self.live, Sqlite):
            # A server whose file was removed answers 503 until it restarts.
            for server in self.hosts:
                server.end(signal.SIGTERM)
        host.command(f"store restore {backup}")
        self.stored = keys

    def use_old_copy(self, host, other):
        copy = self.new_place()
        self.stop_all()
        host.command(f"store copy {self.live.url} {copy.url}")
        self.sell_and_end(self.random.choice(self.hosts))
        other.is_enabled = self.perhaps()
        if self.perhaps():
            host.point_at(copy)
        self.start(host)
        self.restart_and_retry()
        host.command(f"init --store {copy.url}", 1)

    def drill(self, host, _other):
        """A server runs on a copy, with production's settings or with a copy of their folder."""
        copy, production = self.new_place(type(self.live)), host.settings
        copy.load(self.live.dump())
        self.sell_and_end(host)
        before = host.saved_stamps()
        if self.perhaps():
            host.launch(f"--config server.toml --store {copy.url} --store-must-exist=false")
        else:
            host.settings = shutil.copytree(production, host.folder / "drill")
            host.point_at(copy)
            host.command(f"init --store {copy.url}", None)
            host.launch("--store-must-exist=false")
        host.stop()
        host.settings = production
        assert before.items() <= host.saved_stamps().items(), "the drill has written production's stamp file"

    def move(self, host, other):
        """The second move leads back. Only on Redis can a paused server hold no lock that the move needs."""
        source, target = self.live, self.moved_from or self.new_place()
        self.sell_and_end(host)
        if isinstance(source, Redis) and other.is_up():
            other.process.send_signal(signal.SIGSTOP)
        else:
            other.stop()
        done = host.command(f"store copy --move {source.url} {target.url}", None)
        if done.returncode != 0:
            # A restore or a new address has come in between.
            assert self.moved_from and source is not self.moved_to and "name an empty store" in done.stderr, done
            target = self.new_place()
            host.command(f"store copy --move {source.url} {target.url}")
        self.note_move(target)
        if other.is_up():
            other.process.send_signal(signal.SIGCONT)
            other.wait_for_exit_or("has moved")
            assert not self.try_payment(other), f"{other.name} has seen the mark of the move, and grants a key"
            self.crash(other)
        if self.perhaps():
            self.init(host)

    def rename_store(self, host, _other):
        self.sell_and_end(host)
        self.stop_all()
        self.change_address(host)

    def change_address(self, host):
        """Nothing is left at the old address."""
        renamed = self.new_place(type(self.live))
        renamed.load(self.live.dump())
        self.live.wipe()
        self.live = renamed
        if self.perhaps():
            host.point_at(renamed)

    def start_afresh(self, host, other):
        """The test data goes before the shop opens, and the other machine hears of that late."""
        self.stop_all()
        self.live.wipe()
        self.paid, self.stored, self.moved_from = set(), set(), None
        (host.settings / "server.store").unlink()
        self.init(host)
        self.expect_payment(host)
        other.launch()
        assert not other.is_up(), f"{other.name} was prepared for another store, and serves this one"
        assert not self.has_open_loss(host), f"{other.name} has reported a loss in a store that it never knew"
        (other.settings / "server.store").unlink()
        self.init(other)


def main():
    first, _, end = sys.argv[1].partition("..")
    for seed in range(int(first), int(end or int(first) + 1)):
        print(f"LATCHKEY_SEEDS={seed}")
        with Machine() as stores, Host("a") as one, Host("b") as other:
            Administrator(seed, stores.folder, [one, other]).play()


main()
