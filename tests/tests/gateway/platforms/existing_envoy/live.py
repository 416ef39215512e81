"""Changes rules, routes and the service's proxy while clients pay through running Envoys."""

import argparse
import json
import re
import shutil
import signal
import threading
import time

from live_stage import (
    ENVOY_FILE,
    Gateway,
    Site,
    clients,
    finish,
    is_paused,
    new_key,
    rules,
)
from stage import ENVIRONMENT, PATIENCE_S, until

HTTP_2 = """\
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config: { http2_protocol_options: {} }
"""

NGINX = """
daemon off; user root; pid nginx.pid; error_log stderr notice; events {}
http {
  access_log off;
  client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  server { listen 127.0.0.1:%d reuseport; http2 on; location / { proxy_pass http://127.0.0.1:%d; } }
}
"""


def clients_pay_through_changes(site):
    gateway = Gateway(site, "edge", rules())
    gateway.hold_open()
    keys = []

    def pay(duplicates=0, hangs_up=False, seconds=0.4):
        key, slow = new_key(), {"x-seconds": seconds}
        keys.append(key)
        connections = [gateway.begin(key, headers=slow) for _ in range(1 + duplicates)]
        if hangs_up:
            until("the payment runs", lambda: site.runs(key))
            connections.pop().close()
            connections.append(gateway.begin(key, headers=slow))
        for response in map(finish, connections):
            assert response.status == 201, response

    memory = []
    with clients(lambda: pay(seconds=0.05), lambda: pay(seconds=2), lambda: pay(2), lambda: pay(hangs_up=True)):
        for change in range(site.options.changes):
            printed = gateway.apply(rules(ttl_s=100_000 + change))
            memory.append(gateway.memory_mib())

    assert [site.runs(key) for key in keys] == [1] * len(keys)
    assert site.stuck_keys() == []
    assert max(memory) < min(memory) + 30, memory
    print(f"{len(keys)} payments, and {min(memory):.0f} to {max(memory):.0f} MiB")

    newest = re.search(r"configuration (\w+)", printed)[1]
    until("only the newest rules count", lambda: [it["configuration_hash"][: len(newest)] for it in site.workers()] == [newest] * 3)
    site.latchkey("check", "rules.json", "--envoy", gateway.admin, folder=gateway.folder)


def two_gateways_begin_to_enforce(site):
    first, second = (Gateway(site, name, rules("observe")) for name in ("first", "second"))
    first.hold_open()
    keys = []

    def pay(gateway, seconds):
        keys.append(key := new_key())
        response = gateway.send(key, headers={"x-seconds": seconds})
        if is_paused(response):
            time.sleep(0.1)

    def retry_running_requests():
        # The second gateway is the last to pause.
        if "paused" in second.rules_file.read_text() and second.statistic("http_filter.latchkey.config_reload") > 1:
            has_paused.set()
        for key in [slow, *keys[-8:]] if has_paused.is_set() else []:
            first.send(key), second.send(key)
        time.sleep(0.05)

    has_paused, slow = threading.Event(), new_key()
    # The buffer holds this request before it reaches the filter, under the rules that observe.
    late = first.begin("late", sends_body=False)
    with clients(lambda: pay(first, 0.5), lambda: pay(second, 0.5), lambda: pay(second, 3), retry_running_requests):
        assert "still observe: second" in first.apply(rules(), code=1)
        assert is_paused(first.send(new_key()))
        assert "switch to enforcing is unfinished" in site.status()

        # Only the pause keeps this request's retries from running.
        running = second.begin(slow, headers={"x-wait": "payment"})
        until("the slow payment runs", lambda: site.runs(slow))
        assert "still running" in second.apply(rules(), "--timeout", "1s", code=1)
        until("both have paused", has_paused.is_set)
        until("the server knows", lambda: not any(worker["observing_rules"] for worker in site.workers()))
        assert "not reported all observed requests: second" in first.apply(rules(), "--timeout", "1s", code=1)

        site.service.gates["payment"].set()
        assert finish(running).status == 201
        second.apply(rules())
        until("the server knows", lambda: any(worker["enforcing_rules"] for worker in site.workers()))
        assert "already enforce" in first.apply(rules("observe"), code=1)
        first.apply(rules())
        assert (first.send(slow).status, site.runs(slow)) == (409, 1)

    late.send(b"late")
    assert is_paused(finish(late))
    assert max(site.runs(key) for key in keys) == 1
    key = new_key()
    assert (first.send(key).status, second.send(key).status, site.runs(key)) == (201, 201, 1)
    until("the status knows", lambda: not re.search("unfinished|only observes", site.status()))


def an_interrupted_switch_goes_back_or_on(site):
    def session(mode, name="cart"):
        return {**rules(mode), "rules": [{"name": name, "paths": ["/v1/"], "one_at_a_time": "cookie:session"}]}

    def click(key, **headers):
        return gateway.begin(key, headers={"cookie": "session=1234567890", **headers}, has_key=False)

    gateway = Gateway(site, "edge", session("observe"))
    slow = click("slow", **{"x-wait": "payment"})
    until("the payment runs", lambda: site.runs("slow"))
    for name in ("cart", "checkout"):
        assert "stay paused" in gateway.apply(session("enforce", name), "--timeout", "1s", code=1)
        assert is_paused(finish(click("second")))
    gateway.command("resume", code=1)
    gateway.apply(session("observe"))
    assert finish(click("second")).status == 201

    gateway.apply(session("enforce"), "--timeout", "1s", code=1)
    site.service.gates["payment"].set()
    finish(slow)
    gateway.apply(session("enforce"))
    assert not is_paused(finish(click("third")))


def a_pause_starts_nothing(site):
    both = rules(retry={"attempts_max": 1}, on_state_failure="pass", key={"required": False})
    both["rules"].insert(0, {"name": "cart", "paths": ["/v1/pay/cart"], "one_at_a_time": "cookie:session"})
    gateway = Gateway(site, "edge", both)
    paid, stuck, new = new_key(), new_key(), new_key()
    assert (gateway.send(paid).status, gateway.send(stuck, headers={"x-status": 500}).status) == (201, 500)

    assert "cannot pause v1/pay" in gateway.command("pause", "v1/pay", code=2)
    assert "go on: /v1/" in gateway.command("pause", "/v1/pay")
    assert "spelling" in gateway.command("pause", "/unguarded")
    both["rules"][1]["ttl_s"] = 100_000
    assert "still paused" in gateway.apply({**both, "paused": {}})
    gateway.start()
    until("the gateway reaches the server", lambda: gateway.send(paid).status == 201)
    assert (gateway.send(stuck).status, site.runs(paid), site.runs(stuck)) == (409, 1, 1)
    for options in [{}, {}, {"has_key": False}, {"path": "/V1//pay"}, {"path": "/unguarded"}, {"method": "PUT"}]:
        response = gateway.send(new, **options)
        assert is_paused(response) and response.headers["retry-after"] and json.loads(response.body)["retryable"]
    of_session = gateway.send(new, "/v1/pay/cart", {"cookie": "session=1234567890"}, has_key=False)
    assert is_paused(of_session) and "retry-after" not in of_session.headers
    assert (gateway.send(new_key(), "/v1/refund").status, gateway.send(new_key(), method="GET").status) == (201, 201)
    until("the status shows the pause", lambda: "/unguarded, /v1/pay" in site.status())

    assert site.runs(new) == 0
    gateway.command("resume", "/v1/typo", code=2)
    gateway.command("resume")
    assert (gateway.send(new).status, gateway.send(new).status, site.runs(new)) == (201, 201, 1)


def a_pause_outlasts_the_generator(site):
    """Between `--into` and the restart, Envoy runs another file than it will start with."""
    gateway = Gateway(site, "edge", rules())
    gateway.command("pause", "/v1/before")
    gateway.into(rules(ttl_s=100_000))
    gateway.command("pause", "/v1/between")
    for _ in ("before the restart", "after it"):
        assert all(is_paused(gateway.send(new_key(), path)) for path in ("/v1/before", "/v1/between"))
        gateway.start()


def a_silent_observer_may_still_pay(site):
    edge, replica = Gateway(site, "edge", rules("observe")), Gateway(site, "replica", rules("observe"))
    replica.name = "edge"
    replica.start()
    until("the replica's first life is silent", lambda: sum(it["silent_s"] > 15 for it in site.workers()) == 3)
    assert "--gone replica" in edge.apply(rules(), code=1)
    assert "paused" not in edge.rules_file.read_text()
    assert "still observe: edge" in edge.apply(rules(), "--gone", "replica", "--gone", "edge", "--timeout", "1s", code=1)

    replica.process.kill()
    assert "--gone edge" in edge.apply(rules(), "--gone", "replica", "--gone", "edge", code=1)
    until("all its workers are silent", lambda: sum(it["silent_s"] > 15 for it in site.workers()) == 6)
    edge.apply(rules(), "--gone", "replica", "--gone", "edge")


def apply_refuses_what_is_unsafe(site):
    gateway = Gateway(site, "edge", rules())
    files = gateway.file.read_text(), gateway.rules_file.read_text()
    assert "is up to date" in gateway.into(rules())

    renamed = rules(client={"fixed": "another"})
    assert "keys-forgotten" in gateway.apply(renamed, code=1)
    gateway.apply(renamed, "--despite", "keys-refused", code=1)
    gateway.apply(rules(ttl_s="long"), code=2)
    secrets = [{"id": "2", "env": "LATCHKEY_SECRET_2"}, {"id": "1", "env": "LATCHKEY_SECRET"}]
    assert "new VM" in gateway.apply({**rules(), "secrets": secrets}, code=2)
    assert "keys-refused" in gateway.apply(rules(key={"header": "x-key"}), code=1)
    assert "--into" in gateway.apply(rules(client={"header": "x-client-id"}), code=2)
    assert (gateway.file.read_text(), gateway.rules_file.read_text()) == files

    gateway.apply(rules(client={"fixed": "another"}, previous=[{"client": {"fixed": "shop"}}]))
    assert "previous-removed" in gateway.apply(renamed, code=1)
    gateway.apply(renamed, "--despite", "previous-removed")
    renamed["rules"][0]["execute"] = {"mode": "attached"}
    gateway.apply(renamed)
    renamed["rules"][0]["execute"] = {"timeout_ms": 400_000}
    running = gateway.rules_file
    before = running.read_text()
    gateway.into(renamed)
    assert running.read_text() == before
    assert "restart" in gateway.apply(renamed, code=1)
    site.latchkey("envoy-config", "--into", "envoy.yaml", "--remove", "--write", folder=gateway.folder)
    assert gateway.file.read_text() == gateway.original


def rejected_rules_do_not_stay(site):
    gateway = Gateway(site, "edge", rules())
    gateway.launch({name: value for name, value in ENVIRONMENT.items() if name != "LATCHKEY_TOKEN"})
    until("Envoy starts", lambda: "starting workers" in (gateway.folder / "log").read_text())
    gateway.admin = f"http://{(gateway.folder / 'admin').read_text()}"
    needs_token = {**rules(), "state": {"timeout_ms": 2400, "token_env": "LATCHKEY_TOKEN"}}
    before = gateway.rules_file.read_text()
    assert "The old rules are back" in gateway.apply(needs_token, code=1)
    assert gateway.rules_file.read_text() == before.replace("@1", "@3")

    def move_into_place(text):
        (gateway.folder / "new").write_text(text)
        (gateway.folder / "new").rename(gateway.rules_file)

    gateway.start()
    valid = gateway.rules_file.read_text()
    move_into_place(valid.replace('"paths"', '"pahts"'))
    until("the status names the gateway", lambda: "still run, on edge" in site.status())
    move_into_place(valid)
    until("Envoy has read the file", lambda: gateway.statistic("http_filter.latchkey.update_attempt") >= 3)
    gateway.apply(rules())
    until("the finding ends", lambda: "still run, on" not in site.status())

    # The filter never sees this file, so only our alert can tell.
    move_into_place("resources: [")
    metric = "envoy_extension_config_discovery_http_filter_latchkey_update_failure{} 1"
    until("Envoy counts the failure", lambda: metric in gateway.ask_admin("/stats/prometheus"))


def a_broken_start_is_loud(site):
    gateway = Gateway(site, "edge", rules())
    start = ("check", "--start", "--envoy", "envoy.yaml")
    site.latchkey(*start, folder=gateway.folder)

    secret = site.environment.pop("LATCHKEY_SECRET")
    assert "LATCHKEY_SECRET is not set" in site.latchkey(*start, folder=gateway.folder, code=2)
    gateway.launch(site.environment)
    assert gateway.process.wait(PATIENCE_S) != 0
    assert "LATCHKEY_SECRET is not set" in (gateway.folder / "log").read_text()
    site.environment["LATCHKEY_SECRET"] = secret

    gateway.rules_file.write_text(gateway.rules_file.read_text().replace('"paths"', '"pahts"'))
    assert "pahts" in site.latchkey(*start, folder=gateway.folder, code=2)
    gateway.start()
    assert (gateway.send("key").status, gateway.send("key", has_key=False).status, site.runs("key")) == (503, 503, 0)

    gateway.rules_file.unlink()
    site.latchkey(*start, folder=gateway.folder, code=2)
    gateway.launch()
    assert gateway.process.wait(PATIENCE_S) != 0


def a_config_map_brings_new_files(site):
    """Kubernetes writes each version into a folder of its own, and renames the link `..data`."""
    gateway = Gateway(site, "edge", rules("observe"))
    repository, mount = site.folder / "repository", gateway.folder / "latchkey"
    shutil.copytree(gateway.folder, repository)

    def publish():
        version = shutil.copytree(repository / "latchkey", mount / f"..{new_key()}")
        (mount / "..new").symlink_to(version.name)
        (mount / "..new").rename(mount / "..data")

    publish()
    for file in mount.glob("*.yaml"):
        file.unlink()
        file.symlink_to(f"..data/{file.name}")

    (repository / "rules.json").write_text(json.dumps(rules()))
    apply = ("apply", "rules.json", "--write-only")
    assert "only pause" in site.latchkey(*apply, folder=repository, code=1)
    assert "still observe" in site.latchkey(*apply, "--timeout", "1s", folder=repository, code=1)
    publish()
    site.latchkey(*apply, folder=repository)
    assert is_paused(gateway.send(new_key()))
    publish()
    key = new_key()
    until("the rule enforces", lambda: gateway.send(key).status == 201)
    assert (gateway.send(key).status, site.runs(key)) == (201, 1)


def edits_of_routes_need_no_command(site):
    gateway = Gateway(site, "edge", rules(key={"required": False}))
    edits = {
        "closed": "direct_response: { status: 410 }",
        "moved": "redirect: { path_redirect: /v1/pay }",
        "new": "route: { cluster: api }, response_headers_to_add: [{ header: { key: x-route, value: new } }]",
        "prefix": "route: { cluster: api, prefix_rewrite: /v2/prefix }",
        "regex": "route: { cluster: api, regex_rewrite: { pattern: { regex: v1 }, substitution: v3 } }",
        "host": "route: { cluster: api, host_rewrite_literal: api.localhost }",
        "removed": "route: { cluster: api }, request_headers_to_remove: [x-debug]",
        "added": "route: { cluster: api }, request_headers_to_add: [{ header: { key: x-tier, value: gold } }]",
        "hidden": "route: { cluster: api }, response_headers_to_remove: [x-version]",
        "weights": "route: { weighted_clusters: { clusters: [{ name: api, weight: 1, host_rewrite_literal: one.localhost }] } }",
    }
    lines = [f"- {{ match: {{ prefix: /v1/{name} }}, {action} }}" for name, action in edits.items()]
    gateway.file.write_text(gateway.file.read_text().replace("# More routes", "\n              ".join(lines)))
    gateway.start()
    until("the gateway reaches the server", lambda: gateway.send(new_key()).status == 201)

    def effect(name, has_key):
        key = new_key()
        response = gateway.send(key, f"/v1/{name}", {"x-debug": "1"}, has_key=has_key)
        runs = [(path, got["host"], got["x-debug"], got["x-tier"]) for body, path, got in site.service.runs if body == key]
        return response.status, response.headers.get_all("x-route"), response.headers["x-version"], runs

    for name in edits:
        assert effect(name, has_key=True) == effect(name, has_key=False), (name, effect(name, has_key=True))
    assert effect("closed", has_key=True) == (410, None, None, [])


def nginx_reloads_under_load(site):
    """Each reload ends the old workers' HTTP/2 connections with GOAWAY, while Envoy sends more requests."""
    port, folder = site.reserve_port(), site.folder / "nginx"
    folder.mkdir()
    (folder / "nginx.conf").write_text(NGINX % (port, site.service.server_port))
    nginx = site.start([site.options.nginx, "-e", "stderr", "-c", "nginx.conf", "-p", folder], folder, ENVIRONMENT)
    site.callback(nginx.wait)
    site.callback(nginx.terminate)
    until("nginx has a worker", lambda: "start worker process " in (folder / "log").read_text())
    gateway = Gateway(site, "edge", rules(), ENVOY_FILE.replace("SERVICE", str(port)) + HTTP_2)
    keys = []

    def pay():
        keys.append(key := new_key())
        until("the payment succeeds", lambda: gateway.send(key, headers={"x-seconds": 0.01}).status == 201)

    def reload(number):
        paid = len(keys)
        until("clients pay", lambda: len(keys) > paid + 40)
        nginx.send_signal(signal.SIGHUP)
        until("the old worker ends", lambda: (folder / "log").read_text().count("exited with code 0") > number)

    with clients(*[pay] * 16):
        for number in range(site.options.changes):
            reload(number)

    assert (site.stuck_keys(), len(site.service.runs)) == ([], len(keys))
    print(f"{len(keys)} payments")


SCENES = [
    clients_pay_through_changes,
    two_gateways_begin_to_enforce,
    an_interrupted_switch_goes_back_or_on,
    a_silent_observer_may_still_pay,
    a_pause_starts_nothing,
    a_pause_outlasts_the_generator,
    apply_refuses_what_is_unsafe,
    rejected_rules_do_not_stay,
    a_broken_start_is_loud,
    a_config_map_brings_new_files,
    edits_of_routes_need_no_command,
    nginx_reloads_under_load,
]


def main():
    scenes = {scene.__name__: scene for scene in SCENES}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("scene", choices=scenes)
    parser.add_argument("--changes", type=int, default=50)
    parser.add_argument("--nginx")
    for program in ("envoy", "latchkey", "filter"):
        parser.add_argument(f"--{program}", required=True)
    options = parser.parse_args()
    with Site(options) as site:
        scenes[options.scene](site)


if __name__ == "__main__":
    main()
