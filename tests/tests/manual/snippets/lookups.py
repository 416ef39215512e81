"""docs/asking.md and a rule that asks who calls, in front of applications that are unchanged."""

import json
import os
import sqlite3
import threading
import uuid
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPException
from typing import ClassVar

from rig.case import Case
from rig.client import call
from rig.envoy import API, API_KEYS
from rig.programs import Programs, until
from rig.server import Server
from rig.service import Reply, Service, crash
from snippets import guide_rule, snippet

PASSWORD = "a-password-of-the-test"


class Application(Programs):
    def __init__(self):
        super().__init__()
        self.port = self.reserve_port()

    def api(self, method, path, body=None, token=None):
        response = call(self.port, method, path, body, {"authorization": token})
        assert response.status < 300, response
        return response.json()

    def labels(self):
        """What the application's own database has."""
        with closing(sqlite3.connect(self.folder / self.database)) as database:
            return [label for (label,) in database.execute(self.query)]


class PocketBase(Application):
    path, label = "/api/collections/payouts/records", "reference"
    client: ClassVar = {"path": "/api/collections/users/auth-refresh", "method": "POST", "field": "record.id"}
    database, query = "data/data.db", "SELECT reference FROM payouts"

    def launch(self):
        self.start("app", [os.environ["POCKETBASE"], "serve", "--dir=data", f"--http=127.0.0.1:{self.port}"], self.port)

    def set_up(self):
        self.run(os.environ["POCKETBASE"], "superuser", "create", "--dir=data", "admin@example.com", PASSWORD)
        self.launch()
        self.admin = self.sign_in("admin", "_superusers")["token"]
        fields = [{"name": name, "type": "text"} for name in ("reference", "owner", "kind", "status")]
        fields.append({"name": "created", "type": "autodate", "onCreate": True})
        own = "owner = @request.auth.id"
        self.api("POST", "/api/collections", {"name": "payouts", "fields": fields, "createRule": own}, self.admin)
        self.owners = {}
        for name in ("alice", "bob"):
            user = {"email": f"{name}@example.com", "password": PASSWORD, "passwordConfirm": PASSWORD}
            self.owners[name] = self.api("POST", "/api/collections/users/records", user)["id"]

    def sign_in(self, name, collection):
        login = {"identity": f"{name}@example.com", "password": PASSWORD}
        return self.api("POST", f"/api/collections/{collection}/auth-with-password", login)

    def token(self, name):
        return self.sign_in(name, "users")["token"]

    def body(self, name, label, kind):
        return {"reference": label, "owner": self.owners[name], "kind": kind, "status": "paid"}

    def lookup(self):
        return json.loads(snippet("docs/asking.md", "Describe your API", "json").replace("8090", str(self.port)))


class Gitea(Application):
    """Its payments are issues."""

    path, label = "/api/v1/repos/alice/shop/issues", "title"
    client: ClassVar = {"path": "/api/v1/user", "field": "id"}
    database, query = "gitea.db", "SELECT name FROM issue"

    def launch(self):
        self.start("app", [*self.program, "web"], self.port)

    def set_up(self):
        settings = [
            "I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true",
            f"[server]\nHTTP_ADDR = 127.0.0.1\nHTTP_PORT = {self.port}\nDISABLE_SSH = true",
            f"[database]\nDB_TYPE = sqlite3\nPATH = {self.folder / self.database}\nSQLITE_TIMEOUT = 60000",
            "[security]\nINSTALL_LOCK = true\n[indexer]\nISSUE_INDEXER_TYPE = db",
            "[cron.update_checker]\nENABLED = false",
        ]
        self.program = [os.environ["GITEA"], "-w", self.folder, "-c", self.write("app.ini", "\n".join(settings))]
        self.run(*self.program, "migrate")
        for name in ("alice", "bob"):
            user = ["--username", name, "--email", f"{name}@example.com", "--password", PASSWORD]
            self.run(*self.program, "admin", "user", "create", *user, "--must-change-password=false")
        self.launch()
        self.admin = self.token("alice")
        self.api("POST", "/api/v1/user/repos", {"name": "shop"}, self.admin)

    def token(self, name):
        basic = "Basic " + b64encode(f"{name}:{PASSWORD}".encode()).decode()
        token = {"name": uuid.uuid4().hex, "scopes": ["all"]}
        return "token " + self.api("POST", f"/api/v1/users/{name}/tokens", token, basic)["sha1"]

    def body(self, _name, label, kind):
        return {"title": label, "body": kind}

    def lookup(self):
        url = f"http://127.0.0.1:{self.port}{self.path}?state=all&q={{label}}"
        fields = {"label": "title", "client": "user.id", "created": "created_at", "done": {"body": "payout"}}
        return {"url": url, "credential_file": "lookup-token", **fields}


class Applications(Case):
    def test_pocketbase(self):
        self.go_live(PocketBase())

    def test_gitea(self):
        self.go_live(Gitea())

    def go_live(self, app):
        self.app, self.server = self.enterContext(app), self.enterContext(Server())
        app.set_up()
        self.server.serve()
        # The network between Envoy and the application, which can lose a request or its response.
        self.service = self.enterContext(Service(self.forward))
        self.addCleanup(self.service.shutdown)
        self.service.aside[app.client["path"]] = lambda request: self.forward(request, app.client.get("method", "GET"))
        file = API_KEYS.sub("", API).replace("prefix: /v1/", "prefix: /").replace("prefix_rewrite: /", "timeout: 60s")
        rule = guide_rule(name="payouts", paths=[app.path], client=app.client, label=f"body:{app.label}")
        self.add_filter_to(file, rule, state={"timeout_ms": 2500})
        self.tokens = {name: app.token(name) for name in ("alice", "bob")}

        self.callers_keep_their_own_responses()
        self.give_the_server_a_lookup()
        self.a_lookup_resolves_exactly_what_a_killed_process_has_done()
        self.a_repeated_label_settles_nothing()

    def forward(self, request, method="POST"):
        headers = {"authorization": request.headers["authorization"]}
        try:
            response = call(self.app.port, method, request.path, request.body, headers)
        except (OSError, HTTPException):
            return None
        return Reply(response.status, response.text.encode())

    def pay(self, name, key, label, kind="payout"):
        body = self.app.body(name, label, kind)
        return self.send(key, body, self.app.path, headers={"authorization": self.tokens[name]})

    def callers_keep_their_own_responses(self):
        first, old = self.pay("alice", "first", "invoice-7"), self.tokens["alice"]
        self.assertLess(first.status, 300, first)
        self.tokens["alice"] = until("the token is renewed", lambda: (new := self.app.token("alice")) != old and new)
        retry = self.pay("alice", "first", "invoice-7")
        self.assertEqual((retry.text, retry.headers["idempotent-replayed"]), (first.text, "true"))
        self.assertNotEqual(self.pay("bob", "first", "invoice-8").json()["id"], first.json()["id"])
        self.assertCountEqual(self.app.labels(), ["invoice-7", "invoice-8"])

    def give_the_server_a_lookup(self):
        self.server.write("lookup.json", json.dumps(self.app.lookup()))
        self.server.write("lookup-token", self.app.admin + "\n")
        tried = self.server.command(*snippet("docs/asking.md", "Try the lookup", "sh").split()[1:])
        self.assertEqual((tried.returncode, tried.stdout.split()[:1]), (0, ["Done"]), tried)
        settings = snippet("docs/asking.md", "Turn the lookup on", "toml")
        self.assertEqual(settings, snippet("docs/settings.md", "lookup", "toml"))
        self.server.serve(settings)

    def a_lookup_resolves_exactly_what_a_killed_process_has_done(self):
        labels = [uuid.uuid4().hex for _ in range(30)]
        done, is_dead, at_once = threading.Semaphore(0), threading.Event(), threading.Semaphore(6)

        def lose_response(request):
            with at_once:
                if not is_dead.is_set():
                    self.forward(request)
            done.release()
            is_dead.wait()

        self.service.respond = lose_response
        with ThreadPoolExecutor(len(labels)) as clients:
            responses = clients.map(lambda label: self.pay("alice", label, label), labels)
            for _ in range(10):
                done.acquire()
            self.app.stop("app")
            is_dead.set()
            self.assertEqual({response.code for response in responses}, {"outcome-unknown"})
        self.service.respond = self.forward
        self.app.launch()

        paid = set(self.app.labels()) & set(labels)
        self.assertTrue(0 < len(paid) < len(labels), paid)
        for label in labels:
            key = self.looked_up(label)
            expected = ("completed", "done", "replay-unavailable") if label in paid else ("held", "not_found", "outcome-unknown")
            self.assertEqual((*key, self.pay("alice", label, label).code), expected, label)
        self.assertEqual(len(self.app.labels()), len(paid) + 2)

    def looked_up(self, key, is_final=lambda answer: answer != "no_answer"):
        """The key's state, and the last answer about it."""

        def find():
            detail = self.find(key)
            answers = detail.get("questions", {}).get("answers")
            return answers and is_final(answers[-1]["answer"]) and answers[-1]["answer"]

        answer = until(f"{key} is looked up", find)
        return self.find(key)["state"], answer

    def a_repeated_label_settles_nothing(self):
        self.pay("alice", "instalment-1", "subscription")
        self.service.respond = crash
        for key, label in [("instalment-2", "subscription"), ("of-alice", "shared"), ("never-paid", "order")]:
            self.pay("alice", key, label)
        self.service.respond = self.forward
        self.pay("bob", "of-bob", "shared")
        self.pay("alice", "refund", "order", kind="refund")

        for key in ("instalment-2", "of-alice", "never-paid"):
            self.assertEqual(self.looked_up(key, lambda answer: answer in ("unclear", "done"))[0], "held", key)
