"""`latchkey init`, and what keeps servers and commands on its store. Usage: init.py FUNCTION"""

import os
import shutil
import subprocess
import sys
from itertools import count

from machine import ANY_PORTS, LATCHKEY, POSTGRES, REDIS, ROOT, Machine, expect, redis

SERVE = f"serve --listen 127.0.0.1:0 {ANY_PORTS}"

# Kills the program just before its Nth write to a file or a terminal, or sync of SQLite.
KILLER = """
#include <signal.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
static _Atomic int calls;
static void count(void) { if (++calls == atoi(getenv("KILL_AT"))) raise(SIGKILL); }
/* Eight bytes only wake a thread. */
ssize_t write(int file, const void *bytes, size_t size) { if (size != 8) count(); return syscall(SYS_write, file, bytes, size); }
int fsync(int file) { count(); return syscall(SYS_fsync, file); }
"""


def expect_working_server(machine, token, messages):
    machine.serve()
    assert "operator" in machine.run("me", LATCHKEY_ADMIN_TOKEN=token).stdout
    machine.kill("server")
    secrets = [token, "s3cret-password", *machine.secrets().values()]
    assert not any(secret in messages + (machine.folder / "server.log").read_text() for secret in secrets)
    for path, content in machine.files().items():
        if any(secret.encode() in content for secret in secrets):
            expect((path, path.stat().st_mode & 0o777), (path, 0o600))


def killed():
    with Machine() as tools:
        killer = str(tools.folder / "killer.so")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", killer, "-xc", "-"], input=KILLER, text=True, check=True)
        for store in "sqlite:data/state.sqlite", REDIS:
            for step in count(1):
                redis("FLUSHALL")
                with Machine() as machine:
                    first = machine.run(f"init --store {store}", None, LD_PRELOAD=killer, KILL_AT=str(step))
                    second = machine.run(f"init --store {store}")
                    expect_working_server(machine, (second.stdout or first.stdout).strip(), first.stderr + second.stderr)
                if first.returncode == 0:
                    break
                expect(first.returncode, -9)
            assert step > 15, f"only {step} writes were seen"


def obstacles():
    redis("ACL SETUSER latchkey on >s3cret-password ~* +@all")
    with_password = REDIS.replace("//", "//latchkey:s3cret-password@")
    with Machine() as machine:
        (machine.folder / "closed").mkdir(0o555)
        # In a namespace of its own, root has only an owner's rights.
        as_user = ["unshare", "--user"] if os.geteuid() == 0 else []
        for arguments, code, cause in [
            ("--store postgres://latchkey@127.0.0.1:1/latchkey", 3, "refused"),
            (f"--store {with_password.replace('s3cret', 'wrong')}", 3, "password"),
            (f"--store {REDIS} --config closed/server.toml", 1, "Permission denied"),
            (f"--store {REDIS} --name=", 2, "name"),
            ("--store sqlite:closed/data/state.sqlite", 1, "Permission denied"),
        ]:
            assert "-password" not in machine.run(f"init {arguments}", code, cause, as_user).stderr
            expect(([path.name for path in machine.folder.rglob("*")], redis("DBSIZE")), (["closed"], ":0\r\n"))

        # The package's file stays, and gets more lines.
        packaged = (ROOT / "deploy/systemd/server.toml").read_text().replace("/var/lib", str(machine.folder))
        (machine.folder / "server.toml").write_text(packaged)
        done = machine.run("init", LATCHKEY_STORE=with_password)
        assert (machine.folder / "server.toml").read_text().startswith(packaged)
        expect_working_server(machine, done.stdout.strip(), done.stderr)
        before = machine.files()
        expect(machine.run("init", LATCHKEY_STORE=with_password).stdout, "")
        machine.run(f"init --store {POSTGRES}", 1, "store copy --move")
        expect(machine.files(), before)

        with Machine() as second:
            second.run(f"init --store {REDIS}", 1, "Copy their latchkey.env")
            shutil.copy(machine.folder / "latchkey.env", second.folder)
            second.run(f"init --store {REDIS}", 1, "another LATCHKEY_SECRET", LATCHKEY_SECRET="another-secret-of-mine")
            expect_working_server(second, done.stdout.strip(), second.run(f"init --store {REDIS}").stderr)

        redis("ACL SETUSER latchkey resetpass >s3cret-password-2")
        with_password = with_password.replace("-password", "-password-2")
        expect_working_server(machine, done.stdout.strip(), machine.run("init", LATCHKEY_STORE=with_password).stderr)

        redis("FLUSHALL")
        machine.run("init", 1, "latchkey store restore", LATCHKEY_STORE=with_password)
        machine.run(SERVE, 1, "new or empty")


def wrong_stores():
    with Machine() as machine:
        machine.serve(flags="--store sqlite:used.sqlite")
        machine.kill("server")
        token = machine.run("init --store sqlite:first.sqlite").stdout.strip()
        (machine.folder / "elsewhere").mkdir()
        for command in "token list", "store size", "store check", "store backup copy.sqlite", "audit verify":
            machine.run(command, says=f"Store: {machine.folder}/first.sqlite", folder="elsewhere")

        (machine.folder / "other.toml").write_text('log = "info"')
        for flags in "--data-dir fresh", "--store sqlite:used.sqlite", "--config other.toml":
            machine.run(f"{SERVE} {flags}", 1, "`latchkey init` has prepared")

        machine.run("store copy sqlite:first.sqlite sqlite:stale.sqlite", says="stays usable")
        machine.run(f"{SERVE} --store sqlite:stale.sqlite --store-must-exist", 1, "an old copy")
        machine.serve()
        (machine.folder / "server.toml").write_text('store = "sqlite:stale.sqlite"')
        machine.run(SERVE, 1, "an old copy")
        machine.run("init --store sqlite:stale.sqlite", 1, "To move the keys")
        machine.kill("server")

        for settings in 'store = "sqlite:new.sqlite"', 'store = "sqlite:used.sqlite"', "store_must_exist = false":
            (machine.folder / "server.toml").write_text(settings)
            assert machine.run(SERVE, None, "`latchkey init` has prepared").returncode
        machine.run("store backup other.sqlite", 2, "`latchkey init` has prepared")
        machine.run("init --store sqlite:new.sqlite", 1, "has used another store")
        machine.run("init --store sqlite:first.sqlite")

        machine.run("store copy --move sqlite:first.sqlite sqlite:./first.sqlite", 1)
        # As after a move that was interrupted just before its mark.
        machine.run(f"store copy sqlite:first.sqlite {POSTGRES}")
        machine.run("token list")
        machine.run(f"store copy --move sqlite:first.sqlite {POSTGRES}")
        into_it = "store copy sqlite:used.sqlite sqlite:first.sqlite", "store restore elsewhere/copy.sqlite"
        for command in SERVE, "token list", "store size", "store check", "store backup b.sqlite", "audit verify", *into_it:
            assert machine.run(command, None, "moved to postgres://127.0.0.1").returncode
        expect_working_server(machine, token, machine.run(f"init --store {POSTGRES}").stderr)
        machine.run("store restore first.sqlite --store sqlite:rescued.sqlite")

        (machine.folder / "staging").mkdir()
        machine.run("init --store sqlite:state.sqlite", folder="staging")
        machine.run("token list", 2, "Choose one with --config", folder="elsewhere")
        (machine.folder / "staging").rename(machine.folder / "renamed")
        machine.run("init --store sqlite:state.sqlite", says="The former address", folder="renamed")
        machine.run("token list", says="renamed/state.sqlite", folder="renamed")


def memory_only():
    with Machine() as machine:
        redis("CONFIG SET appendonly no")
        before = machine.files()
        machine.run(f"init --store {REDIS}", 1, "CONFIG SET appendonly yes")
        expect(machine.files(), before)

        redis("CONFIG SET appendonly yes")
        machine.run(f"init --store {REDIS}")
        redis("CONFIG SET appendonly no")
        machine.run(f"init --store {REDIS}")
        machine.start("server", [LATCHKEY, *SERVE.split()], "That stops payments", **machine.variables)


globals()[sys.argv[1]]()
