"""Gives seeded requests to `latchkey check --requests` and then to real Envoy. Usage: foretold.py [SEEDS]"""

import json
import os
import subprocess
import sys
from collections import Counter
from itertools import product
from pathlib import Path
from random import Random
from select import select
from typing import NamedTuple

sys.path.append(str(Path(__file__).resolve().parent.parent / "recipes"))
from stage import Call, GatedServer, Stage, expect, until

SHOP = {"client": {"fixed": "shop"}, "open_to_strangers": False}
DECLINES = {"outcomes": {"declined": [{"body:result": "Refused"}]}}
WAITS = {"on_conflict": {"wait": {}}}
KINDS = {
    "keys": SHOP,
    "orders": SHOP | DECLINES | WAITS | {"once_per": "body:order", "orders": "all", "key": {"required": False}},
    "sessions": {"one_at_a_time": "cookie:session", "match": {"when": {"body:op": "pay"}}},
    "cooldowns": DECLINES | {"one_at_a_time": "cookie:session", "cooldown_s": 3600},
}
MODES = {"direct": {"direct": True}, "listener": {"cluster": "latchkey_execute"}, "attached": {"mode": "attached"}}
RULES = [
    KINDS[kind] | {"name": f"{kind}-{mode}", "paths": [f"/{kind}-{mode}"], "execute": MODES[mode]}
    for kind, mode in product(KINDS, MODES)
]
RESPONSES = [(201, "Paid"), (200, "Refused"), (402, "Declined"), (202, "Later"), (422, "Invalid"), (500, "Error")]


class Request(NamedTuple):
    method: str
    path: str
    headers: dict
    body: dict
    response: tuple

    @classmethod
    def draw(cls, random, rule, customer):
        headers = {"cookie": f"session=the-session-of-{customer}", "idempotency-key": f"{customer}-{random.randrange(2)}"}
        body = {"op": "pay", "order": customer, "card": random.randrange(2)}
        headers, body = ({name: it for name, it in part.items() if random.random() > 0.08} for part in (headers, body))
        return cls(random.choice(["POST"] * 15 + ["GET"]), rule["paths"][0], headers, body, random.choice(RESPONSES))

    def entry(self):
        headers = [{"name": name, "value": value} for name, value in self.headers.items()]
        body = {"mimeType": "application/json", "text": json.dumps(self.body)}
        request = {"method": self.method, "url": f"http://127.0.0.1{self.path}", "headers": headers, "postData": body}
        content = {"mimeType": "application/json", "text": json.dumps({"result": self.response[1]})}
        return {"request": request, "response": {"status": self.response[0], "content": content}}

    def send(self, stage):
        stage.server.answer = lambda _: (self.response[0], {"result": self.response[1]})
        return Call(stage.port, f"{self.method} {self.path}", self.body, self.headers)


def foretell(stage, requests):
    (stage.folder / "all.har").write_text(json.dumps({"log": {"entries": [it.entry() for it in requests]}}))
    check = [os.environ["LATCHKEY"], "check", "--envoy", "data/envoy.yaml", "--requests", "all.har", "--json"]
    steps = json.loads(subprocess.run(check, cwd=stage.folder, stdout=subprocess.PIPE, check=False).stdout)["requests"]
    return zip(requests, steps, strict=True)


def result(stage, call, runs_before):
    body = json.loads(call.response().text)
    return "executed" if len(stage.server.received) > runs_before else body.get("code", "replayed")


def once(stage, request):
    runs = len(stage.server.received)
    return result(stage, request.send(stage), runs)


def lost_response(stage, request):
    once(stage, request)
    return once(stage, request)


def double_click(stage, request):
    with stage.server.closed():
        first = stage.arrive(lambda: request.send(stage))
        runs, arrivals = len(stage.server.received), stage.arrivals()
        second = request.send(stage)
        until("it waits or ends", lambda: stage.arrivals() > arrivals or select([second.connection.sock], [], [], 0)[0])
    first.response()
    return result(stage, second, runs)


def play(stage, seed, seen):
    random = Random(seed)
    requests = [Request.draw(random, rule, f"{rule['name']}-{seed}") for rule in RULES for _ in range(4)]
    for request, step in foretell(stage, requests):
        expect((request, once(stage, request)), (request, step["result"].replace("unguarded", "executed")))
        seen[step["result"]] += 1
    for repeat in double_click, lost_response:
        name = repeat.__name__
        for request, step in foretell(stage, [Request.draw(random, it, f"{it['name']}-{name}-{seed}") for it in RULES]):
            if step[name] == "shared-failure":
                assert repeat(stage, request) in ("replayed", step["lost_response"]), request
            elif step[name] or step["result"] == "unguarded":
                expect((name, request, repeat(stage, request)), (name, request, step[name] or "executed"))
                seen[step[name] or "unguarded"] += 1


def main(seeds="6"):
    service, seen = GatedServer(), Counter()
    with Stage(service) as stage:
        stage.start_gateway(json.dumps({"state": {"timeout_ms": 2500}, "rules": RULES}), service.server_port)
        for seed in range(int(seeds)):
            play(stage, seed, seen)
    print(seen)
    assert len(seen) >= 9, "these seeds miss some kinds of results"


main(*sys.argv[1:])
