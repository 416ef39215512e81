"""What a 422 and observing say, as docs/keys.md and docs/observe.md promise it."""

import json
import threading
import time
import uuid
from contextlib import closing
from http.client import HTTPConnection

from rig.case import Case
from rig.envoy import API, API_KEY, NO_LOGIN
from rig.programs import LATCHKEY, PATIENCE_S, until
from rig.service import Reply
from snippets import guide_rule

MIB = 1 << 20


class Mismatches(Case):
    def differs(self, key, *request, **options):
        response = self.stops(key, *request, **options)
        self.assertEqual((response.status, response.headers["idempotency-key-standing"]), (422, "succeeded"))
        return response.json()["detail"].partition("What differs: ")[2].partition(".")[0]

    def test_the_error_and_the_key_name_each_part_that_differs(self):
        self.guard()
        key = str(uuid.uuid4())
        self.runs(key)
        self.assertEqual(self.differs(key, '{"a":1}'), "body")
        self.assertEqual(self.differs(key, path="/refunds?a", method="PATCH"), "method, path, query")
        self.assertEqual(self.differs(key, headers={"host": "127.0.0.1"}), "host")
        self.assertEqual(self.differs(key, "[]", headers={"host": "LOCALHOST:80"}), "body")
        self.assertEqual(self.differs(key, headers={"x-tenant": "7"}), "header `x-tenant`")
        until("the key says so too", lambda: self.find(key)["differences"] == ["header `x-tenant`"])

    def test_a_stranger_hears_only_of_the_credential(self):
        self.configure({"rules": [{"paths": ["/"], "client": {"fixed": "api"}}]}, filters=NO_LOGIN)
        self.runs("key")
        for body in ("{}", "[]"):
            self.assertEqual(self.differs("key", body, headers={"authorization": "Bearer bob"}), "credential")


class Limits(Case):
    def answer(self, request):
        if request.path == "/slow":
            time.sleep(1.5)
        if request.path == "/progress":
            return Reply(200, self.pieces())
        if request.path == "/events":
            return Reply(200, b"data: 1\n\n", {"content-type": "text/event-stream"})
        return Reply(200, b"1" * (40 * MIB if request.path == "/export" else 1))

    def pieces(self):
        yield b"1"
        self.between_pieces()
        yield b"2"

    def send_all(self):
        bodies = {"export": "", "upload": "x" * 3 * MIB, "slow": "", "events": "", "plain": ""}
        for name, body in bodies.items():
            response = self.runs(str(uuid.uuid4()), body, f"/v1/{name}", headers=API_KEY, reply=self.answer)
            self.assertEqual(response.status, 200, name)

    def test_observing_names_each_endpoint_that_would_break_and_a_rule_that_fits(self):
        name = uuid.uuid4().hex
        rule = guide_rule(name=name, execute={"timeout_ms": 1000})
        gateway = self.add_filter_to(API, rule | {"mode": "observe"}, state={"timeout_ms": 2500})
        self.send_all()
        self.between_pieces = lambda: time.sleep(2.5)
        self.runs(str(uuid.uuid4()), "", "/v1/progress", headers=API_KEY, reply=self.answer)

        def over_limits():
            found = [row for row in self.server.operate("observations")["over_limits"] if row["rule"] == name]
            return len(found) >= 5 and found

        found = until("all are listed", over_limits)
        endpoints = [f"POST /v1/{name}" for name in ("export", "upload", "slow", "events", "progress")]
        self.assertCountEqual([row["endpoint"] for row in found if row["request_id"]], endpoints)

        rules = json.loads((gateway.folder / "rules.json").read_text())
        fitting = [json.loads(row["rule_that_fits"]) | {"mode": "enforce"} for row in found]
        gateway.write("rules.json", json.dumps(rules | {"rules": [*fitting, rule]}))
        gateway.run(LATCHKEY, "check", "rules.json")
        self.add_filter_to(API, rule, state=rules["state"], rules=[*fitting, rule])
        self.send_all()

        has_begun = threading.Event()
        self.addCleanup(has_begun.set)
        self.between_pieces = has_begun.wait
        with closing(HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_S)) as client:
            client.request("POST", "/v1/progress", "", API_KEY | {"idempotency-key": str(uuid.uuid4())})
            self.assertEqual(client.getresponse().read(1), b"1")
