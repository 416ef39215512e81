"""Takes a plain API to production by the remedies of `check --production`, and pays after each one.

A remedy's commands, fields and settings run as printed. The test fails if the program has a remedy that has not run.
"""

import json
import re
import socket
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from uuid import uuid4

from machine import POSTGRES, REDIS, ROOT, GatedServer, expect, redis, until
from places import Redis
from shop import APPLY, Shop

ACCEPT_STORE = "--accept durable-store"
RULE = {
    "name": "api",
    "paths": ["/v1/"],
    "client": {"jwt_claim": "sub"},
    "key": {"required": False},
    "execute": {"timeout_ms": 1000},
}


class Api(Shop):
    def __init__(self):
        self.rules = {"mode": "observe", "rules": [dict(RULE)]}
        super().__init__(self.rules, servers=1)
        self.followed = set()
        self.admin_port = self.reserve_port()
        self.admin_url = f"http://127.0.0.1:{self.admin_port}"
        address = {"socket_address": {"address": "127.0.0.1", "port_value": self.admin_port}}
        self.append("envoy.yaml", f"admin:\n  address: {json.dumps(address)}")

    def append(self, name, line):
        with (self.folder / name).open("a") as file:
            print(line, file=file)

    def set_fields(self, fields):
        for name, value in fields.items():
            parent = self.rules if name in self.rules else self.rules["rules"][0]
            parent[name] = parent.get(name, {}) | value if isinstance(value, dict) else value
        (self.folder / "rules.json").write_text(json.dumps(self.rules))

    def change_rule(self, **fields):
        self.set_fields(fields)
        self.run(APPLY)

    def deploy_rule(self, **fields):
        self.change_rule(**fields)
        self.restart_envoy()

    def restart_running_servers(self):
        for name, port in ("second", self.second), ("first", self.first):
            if name in self.processes:
                self.kill(name)
                self.serve(name, port)

    def take_step(self, name, step, code):
        if step.startswith("latchkey "):
            assert "envoy-config" not in step or step == f"latchkey {APPLY}" or "--state" in step, step
            consent = " --yes" if "ask-test" in step else ""
            done = self.run(step.removeprefix("latchkey ") + consent, code)
            return done.stdout + done.stderr
        if step.startswith('"'):
            self.set_fields(json.loads("{" + step + "}"))
        elif step.startswith("--accept"):
            self.wait_for(name, "accepted", step)
        elif step.startswith("CONFIG"):
            redis(step)
        else:
            assert " = " in step, f"this test cannot run `{step}`"
            self.append("server.toml", step)
        return ""

    @contextmanager
    def following(self, name, *values, before="fail", after="pass", code=0, flags=""):
        """Runs each `step` of the remedy, with `values` for the words in capitals, and yields the output.

        The block does what the remedy says in words. Then come the restarts that it names, and a payment.
        """
        remedy, values, printed = self.wait_for(name, before, flags)["remedy"], list(values), ""
        print(f"{name}: {remedy}")
        for step in re.findall("`(.*?)`", remedy):
            filled = re.sub(r"\b(?!CONFIG|SET)[A-Z_]{2,}\b", lambda _: str(values.pop(0)), step)
            printed += self.take_step(name, filled, code)
        expect(values, [])
        yield printed
        if re.search("(?i)restart the server", remedy):
            self.restart_running_servers()
        if re.search("(?i)restart [^.]*(Envoy|gateway)", remedy):
            self.restart_envoy()
        self.expect_payment()
        self.wait_for(name, after, flags)
        self.followed.add(remedy.replace("envoy.yaml", "FILE").removesuffix(" --accept does not cover this."))

    def follow(self, *arguments, **options):
        with self.following(*arguments, **options):
            pass

    def answer_once(self, status):
        statuses = iter([status])
        self.server.answer = lambda _: (next(statuses, 201), {})

    def expect_payment(self):
        key = until("a payment works", lambda: self.pay(new := uuid4().hex) == 201 and new, pause_s=0.3)
        with self.server.expecting():
            until("its retry is replayed", lambda: self.pay(key) == 201, pause_s=0.3)

    @contextmanager
    def during_a_payment(self):
        before = len(self.server.received)
        with ThreadPoolExecutor() as pool, self.server.closed():
            payment = pool.submit(self.pay)
            until("the payment runs", lambda: len(self.server.received) > before)
            yield
        expect(payment.result(), 201)

    def all_remedies(self):
        entries = json.loads(self.run("explain --json").stdout)["explanations"]
        usual = {entry["remedy"] for entry in entries if entry["topic"] == "Items of check --production"}
        source = (ROOT / "crates/latchkey/src/commands/check/production/judgement.rs").read_text()
        return usual | set(re.findall(r'(?s)\bRemedy\(\s*"(.*?)",?\s*\)', source))


def one_server(api):
    api.serve("first", api.first, **api.secrets())
    token = api.run("token create --name ben --role viewer", **api.secrets()).stdout.strip()
    api.variables["LATCHKEY_ADMIN_TOKEN"] = token
    api.restart_envoy()
    api.follow("enforced")
    api.variables |= api.secrets()
    api.follow("on-call", "anna")
    for name in api.secrets():
        del api.variables[name]

    store = f"sqlite:{api.folder}/.local/share/latchkey/state.sqlite"
    api.follow("store-must-exist", store, api.folder / "stamps")
    # The stamp file counts only outside the store's folder.
    api.kill("first")
    api.serve("first", api.first, f"--data-dir {api.folder}/.local/share/latchkey")
    assert "would notice an old dump" in api.wait_for("store-must-exist", "unknown")["what"]
    api.restart_running_servers()
    api.expect_payment()


def traffic(api):
    with api.server.closed():
        expect({api.pay() for _ in range(5)}, {504})
    api.follow("timeout", 60000, after="fail")
    expect({api.pay("too-long" * 200) for _ in range(9)}, {400})
    assert "your own tests" in api.wait_for("client-keys", "question")["what"]
    expect(api.pay("too-long" * 200), 400)
    # Both items judge the whole last hour.
    with api.following("client-keys"):
        for number in range(500):
            api.pay(has_key=number % 2)
    api.wait_for("timeout", "pass")


def move_store(api, advice, store):
    api.kill("first")
    api.run(re.search("latchkey (store copy --move .*)", advice)[1].replace("'", ""))
    api.run(f"init --store {store}")
    api.serve("first", api.first)


def stores(api):
    place = Redis(None, 0)
    until("a key is stored", lambda: api.pay("before-the-move") == 201)
    redis("CONFIG SET maxmemory 500mb")
    with api.following("durable-store", REDIS, code=1, after="fail") as advice:
        move_store(api, advice, REDIS)
        redis("CONFIG SET appendonly no")
    with api.server.expecting():
        until("the key is replayed", lambda: api.pay("before-the-move") == 201)
    api.follow("durable-store", flags=ACCEPT_STORE, after="accepted")
    api.follow("durable-store", before="unknown", after="unknown")
    redis("CONFIG SET maxmemory-policy allkeys-lru")
    with api.following("durable-store", code=None, after="unknown") as advice:
        redis("CONFIG SET maxmemory-policy " + re.search(r"that policy to (\w+)", advice)[1])

    redis("SETRANGE other-data 50000000 x")
    used = int(re.search(r"used_memory:(\d+)", redis("INFO memory"))[1])
    redis(f"CONFIG SET maxmemory {used + 3_000_000}")
    with api.following("room", after="question"):
        redis("CONFIG SET maxmemory 500mb")
    redis("DEL other-data")

    dump = place.dump()
    api.follow("backup", "backup.sqlite")
    place.load(dump)
    with api.following("durable-store", code=None, flags=ACCEPT_STORE, after="accepted") as advice:
        assert "lost data" in advice and "acknowledge" in advice, advice
        api.run("store restore backup.sqlite")
        api.run("store acknowledge --reason restored")
    move_store(api, api.run(f"init --store {POSTGRES}", 1).stderr, POSTGRES)
    with api.following("two-servers", "127.0.0.1", api.first, "127.0.0.1", api.second):
        api.serve("second", api.second)


def the_guides_two_items(api):
    api.expect_failing("backup", "alerts", scrapes=False)
    assert "orders" not in api.run("check --production", 1).stdout
    api.follow("backup", "postgres.sqlite")
    chat = GatedServer(lambda _: (200, None))
    with api.following("alerts", f"http://127.0.0.1:{chat.server_port}/hook"):
        api.answer_once(500)
        until("a key is stuck", lambda: api.pay() == 500)
    api.expect_failing(scrapes=False)
    expect(api.open_items("--accept orders,room", False), {})


def rules(api):
    api.deploy_rule(ttl_s=3600)
    api.follow("retention", 86400)
    api.deploy_rule(on_state_failure="pass")
    api.wait_for("state-failure", "accepted", "--accept state-failure")
    api.follow("state-failure")

    port, secret = api.reserve_port(), "whsec_" + "abcd" * 8
    (api.folder / "webhook-secret").write_text(secret)
    staging = [sys.executable, "-B", ROOT / "docs/examples/service.py", str(port), "staging.sqlite"]
    api.start("staging", staging, "", LATCHKEY_WEBHOOK_SECRET=secret)
    until("the staging service listens", lambda: listens(port))
    api.deploy_rule(on_ambiguous="ask")
    urls = [f"http://127.0.0.1:{port}/{path}" for path in ("latchkey/questions", "payments")]
    api.follow("unknown-outcomes", *urls, '{"order":"{{number}}","amount":1}', "webhook-secret", before="unknown")

    api.change_rule(ttl_s=2 * 86400)
    api.follow("changes", "envoy.yaml.bak")
    api.edit("FAIL_RELOAD", "FAIL_OPEN")
    with api.following("routes", code=1) as advice:
        api.edit("FAIL_OPEN", re.search(r"(?:instead|fix): .*?(FAIL_\w+)", advice)[1])
        api.restart_envoy()


def listens(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


def questions(api):
    asked = {"before": "question", "after": "question"}
    api.follow("statuses", 200, "result", "declined", **asked)
    api.follow("proxies", **asked)
    api.follow("shedding", before="question")
    api.answer_once(503)
    until("the retry after a 503 runs", lambda: api.pay("shed") == 201)

    with api.following("drain", api.admin_url, **asked):
        api.restart_envoy()
    with api.following("restarts", **asked), api.during_a_payment():
        # As in a graceful restart, the socket stays open, and the running request ends.
        api.server.shutdown()
        threading.Thread(target=api.server.serve_forever, daemon=True).start()


def access(api):
    """The folder is that of docs/install.md."""
    folder = api.folder / "tls"
    folder.mkdir()
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    leaf = "-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1"
    for name, flags in ("ca", ""), ("server", leaf), ("tls", leaf):
        command = f"{new} -subj /CN={name} -keyout {name}.key -out {name}.crt {flags}"
        subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)
    for name in "authority.yaml", "certificate.yaml":
        template = (ROOT / "deploy/state-tls" / name).read_text()
        (folder / name).write_text(template.replace("/etc/envoy/state-tls", str(folder)))

    api.kill("second")
    api.serve("second", api.second, f"--store {POSTGRES}", LATCHKEY_SECRET=api.secrets()["LATCHKEY_SECRET"])
    with api.following("access", POSTGRES, folder / "server.crt", folder / "server.key", folder, api.admin_url):
        api.variables["LATCHKEY_CA_FILE"] = str(folder / "ca.crt")
    assert api.variables["LATCHKEY_SERVER"].startswith("https://")


def main():
    with Api() as api:
        for part in one_server, traffic, stores, the_guides_two_items, rules, questions, access:
            part(api)
        api.expect_failing(scrapes=False)
        expect(api.all_remedies() ^ api.followed, set())


main()
