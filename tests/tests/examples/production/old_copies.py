"""An old copy replaces the store while all servers and gateways are stopped. Usage: old_copies.py FUNCTION"""

import json
import shutil
import sqlite3
import sys
from contextlib import closing

from machine import ANY_PORTS, POSTGRES, REDIS, Machine, expect, redis, until
from shop import INTO, Shop


def copy_sqlite(machine, source, target):
    with closing(sqlite3.connect(machine.folder / source)) as old, closing(sqlite3.connect(machine.folder / target)) as new:
        old.backup(new)


def has_loss(machine, folder="."):
    done = machine.run("store check", None, folder=folder)
    expect("It has lost keys" in done.stdout + done.stderr, done.returncode != 0)
    return done.returncode != 0


def stop(machine, name):
    machine.processes[name].terminate()
    expect(machine.processes.pop(name).wait(), 0)


def stamp_file(machine):
    [file] = (path for path in machine.folder.rglob("last-write-*") if not path.suffix)
    return file


def crash_later(machine, name):
    """The first new stamp in the file may be older than the copy."""
    for _ in range(2):
        last = stamp_file(machine).read_text()
        until("a newer stamp is saved", lambda last=last: stamp_file(machine).read_text() != last)
    machine.kill(name)


def expect_no_second_payment(store, make_copy, end_server, use_copy):
    with Shop() as shop:
        shop.run(f"{INTO} --enforce --state 127.0.0.1:{shop.first}")
        shop.init(store)
        shop.serve("first", shop.first)
        shop.restart_envoy("1001")
        until("the payment is stored", lambda: not json.loads(shop.run("keys list --json").stdout)["keys"])
        make_copy(shop)
        expect(shop.pay("1002"), 201)
        shop.kill("envoy")
        end_server(shop, "first")
        use_copy(shop)
        assert has_loss(shop)
        shop.run("store check --store sqlite:dump.sqlite")

        shop.serve("first", shop.first)
        with shop.server.expecting():
            shop.restart_envoy("1001")
            expect(shop.pay("1002"), 503)
        shop.run("token confirm")
        shop.run("store acknowledge --reason restored")
        shop.kill("first")
        shop.serve("first", shop.first)
        assert not has_loss(shop)


def restored():
    for end_server in stop, crash_later:
        expect_no_second_payment(
            "sqlite:state.sqlite",
            lambda shop: copy_sqlite(shop, "state.sqlite", "dump.sqlite"),
            end_server,
            lambda shop: copy_sqlite(shop, "dump.sqlite", "state.sqlite"),
        )

    def switch_without_the_old_store(shop):
        redis("FLUSHALL")
        shop.run(f"store copy sqlite:dump.sqlite {POSTGRES}")
        shop.run(f"init --store {POSTGRES}", says="has no keys, or cannot be read")

    expect_no_second_payment(REDIS, lambda shop: shop.run("store backup dump.sqlite"), stop, switch_without_the_old_store)


def whole():
    with Machine() as machine:
        machine.run("init --store sqlite:state.sqlite")
        for end_server in stop, Machine.kill, stop:
            machine.serve()
            assert not has_loss(machine)
            end_server(machine, "server")
        file = stamp_file(machine)

        (machine.folder / "trial").mkdir()
        shutil.copy(machine.folder / "latchkey.env", machine.folder / "trial")
        copy_sqlite(machine, "state.sqlite", "trial/state.sqlite")
        machine.run("init --store sqlite:state.sqlite", folder="trial")
        machine.serve(flags="--config trial/server.toml")
        stop(machine, "server")
        machine.serve()
        assert not has_loss(machine) and not has_loss(machine, "trial")
        stop(machine, "server")

        copy_sqlite(machine, "trial/state.sqlite", "state.sqlite")
        assert "Acknowledged" in machine.run("store acknowledge --reason restored").stdout
        machine.serve()
        assert not has_loss(machine)
        stop(machine, "server")

        log = machine.folder / "server.log"
        file.write_text("[1, 2")
        machine.run(f"serve --listen 127.0.0.1:0 {ANY_PORTS}", 1, "delete the file")
        file.unlink()
        machine.serve()
        stop(machine, "server")
        expect(len(json.loads(file.read_text())), 3)

        file.unlink()
        file.mkdir()
        machine.serve()
        until("the failure is logged", lambda: "Set `data_dir`" in log.read_text())
        assert not has_loss(machine)


def diverged():
    with Shop() as shop:
        shop.run(f"{INTO} --enforce --state 127.0.0.1:{shop.first}")
        shop.serve("first", shop.first, **shop.secrets())
        stop(shop, "first")
        shop.run("store backup copy.sqlite")
        # Each start writes a new stamp.
        shop.serve("first", shop.first, **shop.secrets())
        shop.restart_envoy("1001")
        stop(shop, "first")
        # The copy gets a later stamp than the store, and a token, but lacks the payment.
        shop.serve(flags="--store sqlite:copy.sqlite")
        stop(shop, "server")
        shop.run("token create --name anna --role operator --store sqlite:copy.sqlite", **shop.secrets())
        old = shop.folder / ".local/share/latchkey/state.sqlite"
        shop.run("init --store sqlite:copy.sqlite", 1, f"Then rename {old}, and run")

        shop.run("store backup old.sqlite")
        shop.run("store restore old.sqlite --merge --store sqlite:copy.sqlite")
        old.rename(old.with_suffix(".old"))
        shop.run("init --store sqlite:copy.sqlite")
        shop.serve("first", shop.first)
        with shop.server.expecting():
            shop.restart_envoy("1001")


globals()[sys.argv[1]]()
