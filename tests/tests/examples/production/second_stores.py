"""Ordinary steps that must end with one usable store. Usage: second_stores.py FUNCTION"""

import json
import shutil
import sys

import claims
from machine import ANY_PORTS, POSTGRES, REDIS, Machine, redis, run_printed, until

SERVE = f"serve --listen 127.0.0.1:0 {ANY_PORTS}"
OLD = "sqlite:old.sqlite"
TOKEN = "the-token-of-the-gateways"


class Site(Machine):
    def __init__(self):
        super().__init__()
        self.port = self.reserve_port()
        self.variables["LATCHKEY_TOKEN"] = TOKEN

    def pay(self, key, paid=(), store=None, keeps_serving=False):
        """Starts a server, which must run `key` and none of the `paid` keys."""
        self.serve(port=self.port, flags=f"--store {store} --store-must-exist=false" if store else "")
        until("a payment runs", lambda: claims.pay(self.port, TOKEN, key))
        assert not [earlier for earlier in paid if claims.pay(self.port, TOKEN, earlier)]
        if not keeps_serving:
            self.stop_server()

    def stop_server(self):
        self.processes["server"].terminate()
        self.processes.pop("server").wait()

    def expect_closed(self, store):
        self.run(f"{SERVE} --store {store} --store-must-exist=false", 1, "moved to")


def trial_copy():
    for new in "sqlite:new.sqlite", POSTGRES, REDIS:
        with Site() as site:
            site.run(f"init --store {OLD}")
            site.pay("a")
            site.run(f"store copy {OLD} {new}")
            site.pay("b")

            run_printed(site, site.run(f"init --store {new}", 1, "To move the keys").stderr, "latchkey store copy")
            site.expect_closed(OLD)
            site.run(f"init --store {new}")
            site.pay("c", paid="ab")
            site.run("store check")


def served_copy():
    with Site() as site:
        site.run(f"init --store {OLD}")
        site.pay("a")
        site.run(f"store copy {OLD} {REDIS}")
        redis("CONFIG SET requirepass s3cret-password")
        warning = site.run("init", says="`new-password`", LATCHKEY_STORE=REDIS.replace("//", "//:s3cret-password@")).stderr
        assert "s3cret" not in warning
        site.pay("b", paid="a", keeps_serving=True)

        (site.folder / "new-password").write_text("s3cret-password\n")
        run_printed(site, warning, "latchkey store copy")
        site.expect_closed(OLD)
        assert not claims.pay(site.port, TOKEN, "b")
        until("payments go on", lambda: claims.pay(site.port, TOKEN, "c"))


def diverged_copy():
    with Site() as site:
        site.run(f"init --store {OLD}")
        site.run(f"store copy {OLD} {POSTGRES}")
        site.pay("a", store=POSTGRES)
        site.pay("b")
        site.run(f"store copy --move {OLD} {POSTGRES}", 1, "Nothing was changed")
        site.run(f"store copy --move {POSTGRES} {OLD}", 1, "Nothing was changed")

        advice = site.run(f"init --store {POSTGRES}", 1, "do not empty it").stderr
        site.run("store backup backup.sqlite")
        site.run(f"store restore --merge backup.sqlite --store {POSTGRES}")
        run_printed(site, advice, "latchkey store copy")
        site.expect_closed(OLD)
        site.run(f"store acknowledge --reason merged --store {POSTGRES}")
        site.pay("c", paid="ab", store=POSTGRES)


def revoked_token():
    with Site() as site:
        site.run(f"init --store {OLD}")
        site.run(f"store copy {OLD} {REDIS}")
        [token] = json.loads(site.run("token list --json").stdout)["tokens"]
        site.run(f"token revoke {token['id']}")

        site.run(f"store copy --move {OLD} {REDIS}")
        assert token["id"] not in site.run(f"token list --json --store {REDIS}").stdout


def practice():
    with Site() as site:
        site.variables["LATCHKEY_ADMIN_TOKEN"] = site.run(f"init --store {OLD}").stdout.strip()
        site.pay("a")
        site.run(f"store copy {OLD} {REDIS}")
        on_copy = f"--store {REDIS} --store-must-exist=false"
        site.serve(flags=on_copy, **site.secrets())
        until("the key is deleted", lambda: site.run("keys delete a --client acme --reason practice --yes", None).returncode == 0, pause_s=0.5)
        site.run(f"store copy --move {OLD} {REDIS}", 1, "only practice")
        site.kill("server")
        site.run(f"store copy --move {OLD} {REDIS}", 1, "only practice")
        site.run(f"store copy --move {REDIS} {OLD}", 1, "only practice")
        site.pay("b", paid="a")


def practice_on_stuck_keys(site):
    """Leaves a server running on a copy, in which two stuck keys are released, and one payment is deleted."""
    site.variables["LATCHKEY_ADMIN_TOKEN"] = site.run(f"init --store {OLD}").stdout.strip()
    site.pay("a", keeps_serving=True)
    for key in "xy":
        until("a key is stuck", lambda key=key: claims.pay(site.port, TOKEN, key, crashes=True))
    site.stop_server()

    site.run(f"store copy {OLD} {REDIS}")
    site.serve(port=site.port, flags=f"--store {REDIS} --store-must-exist=false", **site.secrets())
    confirmed = "--client acme --reason practice --yes"
    site.run(f"keys release x y {confirmed}")
    until("the key is deleted", lambda: site.run(f"keys delete a {confirmed}", None).returncode == 0, pause_s=0.5)


def practice_and_init():
    with Site() as site:
        practice_on_stuck_keys(site)
        site.stop_server()

        site.run(f"init --store {REDIS}", 1, "If that was practice")
        site.run(f"store copy --move {OLD} {REDIS}", 1, "only practice")
        site.run(f"store copy --move {REDIS} {OLD}", 1, "only practice")
        site.pay("b", paid="axy")


def practice_and_payments():
    with Site() as site:
        practice_on_stuck_keys(site)
        until("a client pays", lambda: claims.pay(site.port, TOKEN, "b"))
        site.stop_server()

        site.run(f"store copy --move {OLD} {REDIS}", 1, "restore --merge")
        site.run(f"store backup backup.sqlite --store {REDIS}")
        merged = json.loads(site.run("store restore --merge backup.sqlite --json").stdout)
        assert len(merged["decisions_left_out"]) == 2, merged
        site.run(f"store copy --move {REDIS} {OLD}")
        site.expect_closed(REDIS)

        site.run("store acknowledge --reason merged")
        site.run("token confirm")
        site.pay("c", paid="abxy", keeps_serving=True)
        stuck = json.loads(site.run("keys list --stuck --json").stdout)["keys"]
        assert sorted(key["key"] for key in stuck) == ["x", "y"], stuck


def real_decisions():
    with Site() as site:
        practice_on_stuck_keys(site)
        site.stop_server()

        site.run(f"store backup backup.sqlite --store {REDIS}")
        assert "--keep-decisions" in site.run("store restore --merge backup.sqlite").stdout
        merged = json.loads(site.run("store restore --merge --keep-decisions backup.sqlite --json").stdout)
        assert "decisions_left_out" not in merged, merged

        site.run("store acknowledge --reason merged")
        site.pay("x", paid="a")


def live_decision():
    with Site() as site:
        site.variables["LATCHKEY_ADMIN_TOKEN"] = site.run(f"init --store {OLD}").stdout.strip()
        site.pay("a")
        site.run(f"store copy {OLD} {REDIS}")
        site.run(f"init --store {REDIS}")
        site.serve(port=site.port, **site.secrets())
        until("the key is deleted", lambda: site.run("keys delete a --client acme --reason refunded --yes", None).returncode == 0, pause_s=0.5)

        site.run(f"store copy --move {OLD} {REDIS}", 1, "--keep-decisions")
        until("a client pays", lambda: claims.pay(site.port, TOKEN, "b"))
        refusal = site.run(f"store copy --move {OLD} {REDIS}", 1, "keys of its own").stderr
        assert "empty store" not in refusal, refusal
        assert "has the whole copy already" in site.run(f"store copy --move --keep-decisions {OLD} {REDIS}").stdout
        site.expect_closed(OLD)


def rehearsal():
    with Site() as site:
        site.run(f"init --store {OLD}")
        site.pay("a")
        site.run(f"store copy {OLD} {POSTGRES}")
        site.pay("b")
        site.serve(flags=f"--store {POSTGRES} --store-must-exist=false")
        site.run(f"store copy --move {OLD} {POSTGRES}", 1, "A server uses")
        site.processes["server"].terminate()
        site.processes.pop("server").wait()

        run_printed(site, site.run(f"init --store {POSTGRES}", 1, "trial copy").stderr, "latchkey store copy")
        site.expect_closed(OLD)
        site.run(f"init --store {POSTGRES}")
        site.pay("c", paid="ab")
        site.run("store check")


def second_addresses():
    addresses = {
        OLD: ["sqlite:folder/old.sqlite", "sqlite:hard-link.sqlite"],
        REDIS: [f"{REDIS}/0"],
        POSTGRES: [POSTGRES.replace("127.0.0.1", "localhost")],
    }
    for store, others in addresses.items():
        with Site() as site:
            site.serve(flags=f"--store {store}")
            site.processes["server"].terminate()
            site.processes.pop("server").wait()
            if store == OLD:
                (site.folder / "folder").symlink_to(".")
                (site.folder / "hard-link.sqlite").hardlink_to(site.folder / "old.sqlite")

            # Without keys, the store looks like an empty destination.
            for key, paid in ("a", ""), ("b", "a"):
                for other in others:
                    for command in "copy", "copy --move":
                        site.run(f"store {command} {store} {other}", 1, "the same store")
                site.pay(key, paid, store)


def data_directories():
    with Site() as site:
        (site.folder / "settings").mkdir()
        site.run("token create --name anna --role operator --data-dir earlier")
        site.run(f"init --store {REDIS}", folder="settings")

        site.run(f"{SERVE} --data-dir new", 1, "--config")
        site.run(SERVE, 1, "--config", LATCHKEY_DATA_DIR="new")
        site.run("token create --name anna --role operator --data-dir new", 3, "--config")
        assert not (site.folder / "new/state.sqlite").exists()

        for flags, store in [
            ("--data-dir earlier", "earlier/state.sqlite"),
            ("--data-dir new --config settings/server.toml", REDIS),
            ("--data-dir trial --store-must-exist=false", "trial/state.sqlite"),
        ]:
            site.serve(flags=flags)
            until(f"the log names {store}", lambda store=store: store in (site.folder / "server.log").read_text())
            site.kill("server")


def further_server():
    with Site() as first, Site() as further, Site() as staging:
        first.run(f"init --store {REDIS}", says="This is a new store")
        first.pay("a")
        for name in "server.toml", "server.env", "server.store":
            shutil.copy(first.folder / name, further.folder)
        further.run(f"init --store {REDIS}/1", 1)

        # On the further machine, a local URL leads to an empty database, or to somebody else's.
        redis("SWAPDB 0 1")
        further.run(f"init --store {REDIS}", 1, "does not have the store")
        staging.run(f"init --store {REDIS}")
        further.run(f"init --store {REDIS}", 1, "does not have the store")
        further.run(SERVE, 1, "not the store")

        redis("SWAPDB 0 1")
        further.run(f"init --store {REDIS}")
        further.pay("b", paid="a")


def move_back_elsewhere():
    with Site() as site, Site() as laptop:
        old = f"sqlite:{site.folder}/old.sqlite"
        site.run(f"init --store {old}")
        site.pay("a")
        site.run(f"store copy --move {old} {REDIS}")
        laptop.run(f"store copy --move {REDIS} {old}", says="cannot tell")
        assert "cannot tell" not in site.run(f"store copy --move {old} {REDIS}").stderr


globals()[sys.argv[1]]()
