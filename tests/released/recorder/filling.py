"""Fills a store as clients and operators do, until each collection has an entry.

`tests/tests/administration/released` knows these keys, and reads each entry again.
"""

import base64
import json
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import filling_fingerprints
import filling_rules
import filling_shop
from client import PATIENCE_S, Response, send
from filling_orders import Shopper
from releases import Json
from service import NOTIFICATIONS_PATH, QUESTIONS_PATH, VISIT_HEADER, Visit
from stage import Stage, envoy_config
from stores import Entry, Sqlite, Store

VARIABLES = {
    # As in `tests/src/stage/mod.rs`.
    "LATCHKEY_SECRET": "0123456789abcdef0123456789abcdef",
    "LATCHKEY_WEBHOOK_SECRET": "whsec_" + base64.b64encode(b"the-secret-of-recorded-questions").decode(),
}

# What the service answers, by the `do` in a request's body.
ANSWERS: dict[str, Json] = {
    "ok": {"status": 201, "body": '{"payment": 1}'},
    "decline": {"status": 402, "body": '{"payment": 2}'},
    "big": {"status": 201, "size": 2 * 1024 * 1024},
    "429": {"status": 429},
    "500": {"status": 500},
    "drop": {"hang_up": True},
    "slow": {},
}

# The sweep only writes pointers to waiting keys if at least this many keys are open.
FLOOD_KEYS = 500
FLOOD_CLIENTS = 4

PROVIDER_FILE = "invoice,status,payment\nINV-1002,captured,pay_1002\nINV-1003,failed,pay_1003\n"
DECIDED = '--reason "checked with the provider" --yes'

# Each look at a store costs a process or many keys, and the sweep only runs every 10 s.
LOOK_EVERY_S = 0.5
SWEEPS_PATIENCE_S = 300


class Filling:
    def __init__(self, stage: Stage, store: Store, key_prefix: str) -> None:
        self.stage, self.store = stage, store
        # What the tests need to know: tokens, secrets of links, and figures.
        self.about: Json = {"key_prefix": key_prefix, "credential": filling_shop.CREDENTIAL, "has_cooldowns": True}
        # The key of each request that the client's report has to count.
        self.enforced: list[str] = []
        self.shopper = Shopper(stage.service, key_prefix)

    def fill(self) -> Json:
        service = f"http://127.0.0.1:{self.stage.service.server_port}"
        self.stage.start_server(
            "--store", self.store.url,
            "--ask-trial", f"asked={service}{QUESTIONS_PATH}", "--notify-url", f"{service}{NOTIFICATIONS_PATH}",
        )
        self.create_tokens()
        self.gateway = self.start_gateway("enforcing", filling_rules.ENFORCING)
        self.other_gateway = self.start_gateway("observing", filling_rules.OBSERVING)
        # These take minutes, so they come before the entries that soon expire.
        self.let_keys_wait_and_expire()
        self.pay_and_decide()
        self.shopper.leave_orders(self.gateway, lambda decision: self.latchkey(f"keys {decision} {DECIDED}"))
        self.settle()
        self.let_the_server_ask()
        self.share_access()
        self.send_events()
        self.about["fingerprints"] = filling_fingerprints.leave_keys(self.gateway, self.stage.service)
        self.run_twice()
        self.observe()
        filling_shop.leave_sessions_and_keys(self.gateway, self.stage.service)
        self.wait_for_buffers()
        self.lose_gateways()
        return self.about | self.summary()

    # What clients and operators can do.

    def start_gateway(self, name: str, rules: Json) -> int:
        file = self.stage.folder / f"{name}.json"
        file.write_text(json.dumps(rules))
        return self.stage.start_gateway(name, envoy_config(self.stage.programs.latchkey, file))

    def key(self, name: str) -> str:
        return f"{self.about['key_prefix']}-{name}"

    def post(self, port: int, path: str, name: str, action: str, visit: Visit, **headers: str) -> Response:
        headers |= {"host": "api.example", "content-type": "application/json", "x-api-key": "acme-demo-key"}
        headers |= {"idempotency-key": self.key(name), VISIT_HEADER: visit.id}
        body = json.dumps({"amount": 1200, "key": self.key(name), "do": action})
        if name != "observed":
            self.enforced.append(name)
        return send(port, "POST", path, headers, body.encode())

    def pay(self, path: str, name: str, action: str, gets: int = 0, port: int = 0, **headers: str) -> None:
        """Fails unless the client `gets` this status, by default that of the service."""
        visit = self.stage.service.expect(ANSWERS[action])
        response = self.post(port or self.gateway, path, name, action, visit, **headers)
        if response.status != (gets or ANSWERS[action]["status"]) or "idempotency-status" in response.headers:
            raise RuntimeError(f"{self.key(name)} got {response.status}:\n{response.headers}{response.body[:500]!r}")

    def latchkey(self, arguments: str, exit_code: int = 0) -> Any:
        """Runs a command as the first operator, and returns its JSON."""
        done = self.stage.latchkey(f"{arguments} --json", LATCHKEY_ADMIN_TOKEN=self.about.get("operator", ""))
        if done.returncode != exit_code:
            raise RuntimeError(f"`{arguments}` ended with {done.returncode}:\n{(done.stdout + done.stderr).decode()}")
        return json.loads(done.stdout)

    def get(self, path: str) -> Any:
        headers = {"authorization": f"Bearer {self.about['operator']}"}
        return json.loads(send(self.stage.admin_port, "GET", f"/api/v1/{path}", headers).body)

    def wait_until(self, what: str, is_true: Callable[[], object]) -> None:
        deadline = time.monotonic() + SWEEPS_PATIENCE_S
        while not is_true():
            if time.monotonic() > deadline:
                log = (self.stage.folder / "server.log").read_text()
                raise RuntimeError(f"{self.store.file}: waited in vain until {what}. The server's log:\n{log}")
            time.sleep(LOOK_EVERY_S)

    def names_in(self, collection: str) -> set[str]:
        return {entry.name for entry in self.store.entries() if entry.collection == collection}

    # The steps.

    def create_tokens(self) -> None:
        store = f"--store '{self.store.url}'"
        created = {}
        for who, flags in {
            "operator": "--name anna --role operator --bodies",
            "viewer": "--name viv --role viewer",
            "second_operator": "--name ben --role operator",
            "revoked": "--name gone --role viewer",
        }.items():
            created[who] = self.latchkey(f"token create {flags} {store}")
            self.about[who] = created[who]["token"]
        revoked_id = created["revoked"]["id"]
        if isinstance(self.store, Sqlite):
            self.about["revoked_row"] = self.store.statement_for(Entry("tokens", revoked_id.ljust(64, "0")))
        self.latchkey(f"token revoke {revoked_id} {store}")
        self.wait_until("the server knows the tokens", lambda: "actor" in self.get("me"))

    def let_keys_wait_and_expire(self) -> None:
        self.pay("/expiring", "expired", "500")
        self.pay("/payments", "later", "429")
        self.pay("/orders", "failed-once", "500")
        later, failed = (self.latchkey(f"keys show {self.key(it)}")["identity"] for it in ("later", "failed-once"))
        with ThreadPoolExecutor(FLOOD_CLIENTS) as pool:
            list(pool.map(lambda number: self.pay("/flood", f"flood-{number}", "429"), range(FLOOD_KEYS)))
        pointers = {Entry("waiting", later), Entry("unconfirmed", failed)}
        self.wait_until("both waiting keys have pointers", lambda: pointers <= self.store.entries())
        self.wait_until("the flood has expired", lambda: self.names_in("records") == {later, failed})
        self.wait_until("the flood's pointers are gone", lambda: self.names_in("waiting") == {later})
        self.wait_until("the expiry is in the audit log", lambda: self.get("audit?action=expire")["entries"])

    def pay_and_decide(self) -> None:
        self.pay("/payments", "done", "ok", invoice="INV-1001")
        # The same key with another body.
        self.pay("/payments", "done", "decline", gets=422, invoice="INV-1001")
        self.pay("/payments", "declined", "decline")
        self.pay("/payments", "big", "big")
        self.pay("/payments", "dropped", "drop", gets=502)
        for name in ("held", "released", "resolved", "answered"):
            self.pay("/payments", name, "500")
        self.pay("/payments", "doubted", "500", invoice="INV-1004")
        self.pay("/payments", "paid-instead", "ok", invoice="INV-1004")
        self.pay("/direct", "proposed", "500")
        (self.stage.folder / "answer.json").write_text('{"payment": "by hand"}\n')
        self.latchkey(f"keys release {self.key('released')} {DECIDED}")
        self.latchkey(f"keys resolve {self.key('resolved')} --status 201 {DECIDED}")
        self.latchkey(f"keys resolve {self.key('answered')} --status 201 --body-file answer.json {DECIDED}")
        self.latchkey(f"keys release {self.key('proposed')} {DECIDED}", exit_code=1)

    def settle(self) -> None:
        self.pay("/payments", "settled-paid", "500", invoice="INV-1002")
        self.pay("/payments", "settled-unpaid", "500", invoice="INV-1003")
        (self.stage.folder / "provider.csv").write_text(PROVIDER_FILE)
        choices = "--label {invoice} --column status --paid captured --unpaid failed --exported-at now"
        self.latchkey(f"""keys settle provider.csv {choices} --body '{{"payment": "{{payment}}"}}' {DECIDED}""")

    def let_the_server_ask(self) -> None:
        self.pay("/asked", "asked", "500")

        def has_answer() -> bool:
            questions = self.latchkey(f"keys show {self.key('asked')}").get("questions")
            return bool(questions and questions["answers"])

        self.wait_until("the service has answered a question", has_answer)

    def share_access(self) -> None:
        admin = f"127.0.0.1:{self.stage.admin_port}"
        headers = {"host": admin, "origin": f"http://{admin}", "content-type": "application/json"}
        token = json.dumps({"token": self.about["viewer"]}).encode()
        cookie = send(self.stage.admin_port, "POST", "/api/v1/session", headers, token).headers["set-cookie"]
        self.about["session"] = cookie.partition(";")[0].partition("=")[2]
        self.about["report_link"] = self.latchkey('report acme --link --reason "for their developer"')["path"]

    def send_events(self) -> None:
        """One event has no id, and the service refuses the other as forged."""
        for body, status in (({}, 503), ({"id": self.key("forged")}, 401)):
            headers = {"content-type": "application/json", VISIT_HEADER: self.stage.service.expect({"status": 401}).id}
            response = send(self.gateway, "POST", "/events", headers, json.dumps(body).encode())
            if response.status != status:
                raise RuntimeError(f"the event {body} got {response.status}: {response.body!r}")

    def notified_duplicates(self) -> list[int]:
        messages = self.stage.service.notifications
        return [it["data"]["total"] for it in messages if it["type"] == "latchkey.suspected_duplicates"]

    def run_twice(self) -> None:
        """People hear of the first duplicate. The next message is due a minute later, when the server is gone."""
        self.pay("/orders", "exhausted", "500")
        self.pay("/orders", "exhausted", "500")
        self.wait_until("the duplicate is notified", self.notified_duplicates)
        self.pay("/budgeted", "budgeted", "500")
        self.pay("/budgeted", "budgeted", "500")
        self.latchkey('budgets --raise budgeted --per-s 7 --minutes 60 --reason "after an outage"')

    def observe(self) -> None:
        for _ in range(2):
            self.pay("/direct", "observed", "ok", port=self.other_gateway)
        self.about["observed_requests"] = 2 + self.shopper.leave_observed(self.other_gateway)

    def wait_for_buffers(self) -> None:
        def is_counted() -> bool:
            wholes = self.get("statistics?minutes=60&spans=false")["wholes"]
            return any(it["rule"] == "budgeted" and it["re_executions"] for it in wholes)

        observed = self.about["observed_requests"]
        self.wait_until("all observed requests count", lambda: self.get("observations")["day"]["requests"] == observed)
        self.wait_until("the retry is counted", is_counted)
        self.wait_until("the budget is listed", lambda: any(it["spent"] for it in self.get("budgets")["budgets"]))

    def lose_gateways(self) -> None:
        """Kills both gateways during a payment, and stops the server, which then writes what it has buffered."""
        lost, running, running_order = visits = [self.stage.service.expect({}, is_slow=True) for _ in range(3)]
        with ThreadPoolExecutor() as pool:
            # These requests end with a broken connection, so nobody asks for their results.
            pool.submit(self.post, self.other_gateway, "/payments", "lost", "slow", lost)
            pool.submit(self.post, self.gateway, "/payments", "running", "slow", running)
            pool.submit(self.shopper.post, self.gateway, "running", running_order)
            if not all(visit.has_arrived.wait(PATIENCE_S) for visit in visits):
                raise RuntimeError("a slow payment has not reached the service")
            for gateway in ("observing", "enforcing"):
                self.stage.kill(gateway)
            for visit in visits:
                visit.may_answer.set()
        self.about["client_requests"] = sent = len(self.enforced)
        self.wait_until("the report has all requests", lambda: self.get("report?client=acme")["requests"] == sent)
        self.stage.processes["server"].terminate()
        self.stage.processes["server"].wait(PATIENCE_S)
        if self.notified_duplicates() != [1]:
            raise RuntimeError("the second duplicate was notified too, because this machine is too slow. Try again")

    def summary(self) -> Json:
        """What the release itself says about the store."""
        verified = self.latchkey(f"audit verify --store '{self.store.url}'")
        checked = self.latchkey(f"store check --store '{self.store.url}'")
        return {
            "written_s": checked["written_at_us"] // 1_000_000,
            "store_id": checked["id"],
            "keys": checked["keys"],
            "open_keys": checked["open_keys"],
            "audit_link": verified["link"],
            "audit_entries": verified["entries"],
        }
