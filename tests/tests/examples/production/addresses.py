"""A store's addresses, its copies, and the files that remember it. Usage: addresses.py FUNCTION"""

import os
import re
import shutil
import sys
from pathlib import Path

import claims
from machine import (
    ANY_PORTS,
    POSTGRES,
    REDIS,
    Machine,
    expect,
    postgres_tool,
    redis,
    run_printed,
    sql,
    until,
)

SERVE = f"serve --listen 127.0.0.1:0 {ANY_PORTS}"


def serve_and_stop(machine, flags=""):
    machine.serve(flags=flags)
    machine.processes["server"].terminate()
    expect(machine.processes.pop("server").wait(), 0)


def empty_stores():
    with Machine() as machine:
        (machine.folder / "zero.sqlite").touch()
        for store in POSTGRES, REDIS, "sqlite:missing.sqlite", "sqlite:zero.sqlite":
            for command in SERVE, "token create --name anna --role operator":
                assert machine.run(command, None, "latchkey init", LATCHKEY_STORE=store, LATCHKEY_STORE_MUST_EXIST="true").returncode
            for command in "token list", "token confirm", "store acknowledge --reason none", "store size", "audit verify":
                machine.run(f"{command} --store {store}", None)
            for command in f"store check --store {store}", f"store backup b.sqlite --store {store}", f"store copy {store} sqlite:c":
                assert machine.run(command, None).returncode
        expect((sql("SELECT count(*) FROM pg_stat_user_tables"), redis("DBSIZE")), ("0", ":0\r\n"))
        expect({file.name: file.stat().st_size for file in machine.folder.iterdir()}, {"zero.sqlite": 0})

        (machine.folder / "server.toml").write_text(f'store = "{POSTGRES}"\nstore_must_exist = true\n')
        machine.run(f"init --store {POSTGRES}")
        dump = postgres_tool("pg_dump", POSTGRES)
        postgres_tool("psql", "-Xq", POSTGRES, text=dump)
        sql(re.search("`(ALTER .*?)`", machine.run(SERVE, 1).stderr)[1])
        sql(dump)
        machine.serve()


def new_addresses():
    with Machine() as machine:
        machine.run(f"init --store {REDIS}")
        machine.serve("old")
        settings = machine.folder / "server.toml"
        settings.write_text(settings.read_text().replace(REDIS, f"{REDIS}/0"))
        run_printed(machine, machine.run(SERVE, 1).stderr, "latchkey init")
        serve_and_stop(machine)

        # The old login still works when `init` gets the new one.
        redis("ACL SETUSER latchkey on >s3cret-password ~* +@all")
        machine.run("init", LATCHKEY_STORE=REDIS.replace("//", "//latchkey:s3cret-password@"))
        machine.kill("old")
        machine.serve()
        assert "user=latchkey" in redis("CLIENT LIST")

        (machine.folder / "staging").mkdir()
        refusal = machine.run("init --store sqlite:state.sqlite", 1, "separate installation", folder="staging").stderr
        assert "s3cret" not in refusal
        run_printed(machine, refusal, "LATCHKEY_DATA_DIR", "staging")
        machine.kill("server")
        serve_and_stop(machine, "--config staging/server.toml")
        machine.run("token list", says=REDIS, folder="staging/latchkey")
        machine.run("store backup other.sqlite", folder="staging")
        redis("FLUSHALL")
        machine.run("store restore staging/other.sqlite", 1, "of another store")
        expect(redis("DBSIZE"), ":0\r\n")

    with Machine() as machine:
        machine.run(f"init --store {POSTGRES}")
        other = f"{POSTGRES}&schema=payments"
        run_printed(machine, machine.run(f"init --store {other}", 1).stderr, "latchkey store copy")
        machine.run(SERVE, 1, "postgres?schema=payments")
        machine.run(f"{SERVE} --store {other}", 1, "new address")
        machine.run(f"init --store {other}")
        serve_and_stop(machine)
        machine.run(f"store copy --move {other} {POSTGRES}")
        machine.run(f"init --store {POSTGRES}")
        serve_and_stop(machine)
        machine.run("store check")
        # 0.7.0 saved no schema.
        prepared = machine.folder / "server.store"
        prepared.write_text(re.sub("URL=.*\n", "", prepared.read_text()))
        machine.run(f"{SERVE} --config server.toml --store {other}", 1, "new address")


def copy_from_before_a_move():
    # The mark of a move is enough to open this Redis, but not this Postgres.
    for store, says in (REDIS, "has keys or a server"), (POSTGRES, "Pass that store"):
        with Machine() as machine:
            machine.run("init --store sqlite:first.sqlite")
            machine.run("store copy sqlite:first.sqlite sqlite:stale.sqlite")
            machine.run(f"store copy --move sqlite:first.sqlite {store}")
            machine.serve(flags=f"--store {store} --store-must-exist=false")
            machine.run("init --store sqlite:stale.sqlite", 1, says)
            machine.run(f"init --store {store}")
            machine.run("store backup backup.sqlite")
            for source in "sqlite:stale.sqlite", "--move sqlite:backup.sqlite":
                machine.run(f"store copy {source} sqlite:first.sqlite", 3, "has moved")


def copy_of_an_unreadable_store():
    # The mark has no login for this Postgres.
    with Machine() as machine:
        stale = f"{POSTGRES}&schema=stale"
        machine.run("init --store sqlite:first.sqlite")
        machine.run(f"store copy --move sqlite:first.sqlite {POSTGRES}")
        machine.run(f"store copy {POSTGRES} {stale}")
        machine.run(f"init --store {POSTGRES}")
        serve_and_stop(machine)
        machine.run(f"store copy --move {stale} sqlite:first.sqlite", 3, "name an empty store")
        machine.run(f"store copy --move {POSTGRES} sqlite:first.sqlite")


def moving_back():
    def move(source, target, code=0, says=""):
        machine.run(f"store copy --move sqlite:{source}.sqlite sqlite:{target}.sqlite", code, says)

    def rename(old, new):
        for file in machine.folder.glob(f"{old}.sqlite*"):
            file.rename(file.with_name(file.name.replace(old, new)))

    def pay_at(store):
        machine.run(f"init --store sqlite:{store}.sqlite")
        port = machine.reserve_port()
        machine.serve(port=port)
        token = machine.secrets()["LATCHKEY_TOKEN"]
        assert not any(claims.pay(port, token, key) for key in paid)
        paid.append(f"key-{len(paid)}")
        until("a payment runs", lambda: claims.pay(port, token, paid[-1]))
        server = machine.processes["server"]
        server.terminate()
        server.wait()

    with Machine() as machine:
        paid = []
        pay_at("first")
        move("first", "second")
        pay_at("second")
        machine.run("store copy sqlite:second.sqlite sqlite:stale.sqlite")
        machine.run("store backup backup.sqlite")
        machine.run("store backup confirmed.sqlite")
        machine.run("token confirm --store sqlite:confirmed.sqlite")
        pay_at("second")
        for outdated in "stale", "backup", "confirmed":
            move(outdated, "first", 3, "name an empty store")

        move("second", "third")
        pay_at("third")
        move("stale", "first", 3, "name an empty store")
        move("third", "first")
        pay_at("first")

        # The address that the mark names is empty, and then gets each outdated file.
        move("first", "fourth")
        pay_at("fourth")
        machine.run("store copy sqlite:fourth.sqlite sqlite:old.sqlite")
        machine.run("store backup old-confirmed.sqlite")
        machine.run("token confirm --store sqlite:old-confirmed.sqlite")
        pay_at("fourth")
        machine.run("store backup latest.sqlite")
        rename("fourth", "live")
        for outdated in "old", "old-confirmed", "latest":
            move(outdated, "first", 3, "name an empty store")
            rename(outdated, "fourth")
            move("fourth", "first", 1, "is a backup or an old copy")
            rename("fourth", outdated)

        rename("latest", "fourth")
        pay_at("fourth")
        move("fourth", "first")
        pay_at("first")

        # The live store has a new address, and an old copy is at the one that the mark names.
        move("first", "fifth")
        machine.run("store copy sqlite:fifth.sqlite sqlite:copied.sqlite")
        pay_at("copied")
        move("fifth", "first", 1, "is a backup or an old copy")
        rename("fifth", "left")
        move("copied", "first")
        pay_at("first")

        # No server has used these two.
        move("first", "sixth")
        move("sixth", "seventh")
        (machine.folder / "link").symlink_to(".")
        move("link/seventh", "first")
        pay_at("first")


def replaced():
    with Machine() as machine, Machine() as staging, Machine() as fresh:
        init = "init --store sqlite:state.sqlite"
        staging.run(init)
        machine.run(init)
        serve_and_stop(machine)
        fresh.run(init)
        for other, code, says in (staging, 1, "does not have the store"), (fresh, 0, "will run again"):
            store = Path(shutil.copy(other.folder / "state.sqlite", machine.folder))
            before = store.read_bytes()
            machine.run(SERVE, 1, "not the store")
            assert store.read_bytes() == before
            [stamp] = machine.folder.rglob("last-write-*")
            saved = stamp.read_bytes()
            stamp.write_text("damaged")
            machine.run("store backup nightly.sqlite", 3, "not the store")
            stamp.write_bytes(saved)
            machine.run(init, code, says)
        serve_and_stop(machine)
        machine.run("store copy sqlite:state.sqlite sqlite:copy.sqlite")
        warning = machine.run("init --store sqlite:copy.sqlite", says="stays usable").stderr
        run_printed(machine, warning, "latchkey store copy --move")


def damaged_and_renamed():
    with Machine() as machine:
        store, folder = machine.folder / "state.sqlite", machine.folder / "release-1"
        folder.mkdir()
        machine.run(f"init --store sqlite:{store}", folder=folder)
        shutil.copy(store, machine.folder / "old.sqlite")
        serve_and_stop(machine)
        log = machine.folder / "server.log"
        assert "former `data_dir`" not in log.read_text()
        serve_and_stop(machine, "--config release-1/server.toml --data-dir new-data")
        assert "former `data_dir`" in log.read_text()
        shutil.rmtree(machine.folder / "new-data")

        folder.chmod(0)
        # In a namespace of its own, root has only an owner's rights.
        machine.run("token list", 2, "Permission denied", ["unshare", "--user"] if os.geteuid() == 0 else [])
        folder.chmod(0o755)

        prepared = (folder / "server.store").read_bytes()
        for damaged in b"", b"\xff\0\0", prepared[: prepared.index(b"ID=") + 9]:
            (folder / "server.store").write_bytes(damaged)
            for command in SERVE, f"{SERVE} --store sqlite:new.sqlite", "init --store sqlite:new.sqlite", "token list":
                machine.run(command, 2, "is damaged", folder=folder)

        # As 0.7.0 left these files.
        (folder / "server.store").write_bytes(re.sub(b"URL=.*\n", b"", prepared))
        [link] = machine.folder.rglob("address-*")
        link.unlink()
        folder = folder.rename(machine.folder / "release-2")
        machine.run(SERVE, 1, "--config")
        shutil.copy(machine.folder / "old.sqlite", store)
        machine.run("store backup nightly.sqlite", 1, "keep the older ones", folder=folder)
        serve_and_stop(machine, "--config release-2/server.toml")
        machine.run(f"store check --store sqlite:{store}", 1, "lost keys")


globals()[sys.argv[1]]()
