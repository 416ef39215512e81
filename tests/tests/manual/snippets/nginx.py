"""The manual's lines for nginx, between Envoy and the service."""

import os
import threading

from rig.case import Case, reply_of
from rig.envoy import TO_PROXY
from rig.programs import until
from rig.service import Reply, crash
from snippets import inline, snippet

MAP, ADD_HEADER = snippet("docs/services.md", "Let nginx say that it sent nothing", "nginx").splitlines()
MAINTENANCE = reply_of(snippet("docs/services.md", "Say that maintenance does nothing", "text"))
MAINTENANCE_HEADERS = "".join(f"add_header {name} {value} always;" for name, value in MAINTENANCE.headers.items())
MAINTENANCE_PAGE = f"{MAINTENANCE_HEADERS} return {MAINTENANCE.status};"
TEMPORARY = "".join(f"{kind}_temp_path temp;" for kind in ("client_body", "proxy", "fastcgi", "scgi", "uwsgi"))


class NginxCase(Case):
    def setUp(self):
        super().setUp()
        self.guard('"paths": ["/"], "match": { "methods": ["POST", "PUT"] }', host=TO_PROXY)
        self.up, self.down = self.service.address, f"127.0.0.1:{self.envoy.reserve_port()}"

    def nginx(self, first, second=None, *, http="", upstream="", server="", location="", header=ADD_HEADER, max_fails=0):
        """Each request goes to the first host first. The other arguments are lines for these blocks."""
        backup = f"server {second} max_fails={max_fails} backup;" if second else ""
        # For root, nginx would look for the group "nobody", which Debian lacks.
        file = self.envoy.write("nginx.conf", f"""
            daemon off; master_process off; user root; pid nginx.pid; events {{}}
            error_log stderr;
            http {{
                access_log off; {TEMPORARY}
                {MAP}
                {http}
                upstream service {{ server {first} max_fails={max_fails} fail_timeout=1h; {backup} {upstream} }}
                server {{
                    listen 127.0.0.1:{self.envoy.proxy_port};
                    {server}
                    location / {{ {header} {location} proxy_pass http://service; }}
                }}
            }}""")
        command = [os.environ["NGINX"], "-p", self.envoy.folder, "-e", "stderr", "-c", file]
        self.envoy.start("proxy", command, self.envoy.proxy_port)

    def runs_after_the_outage(self, status=502):
        self.assertEqual([self.stops("outage").status for _ in range(2)], [status, status])
        self.nginx(self.up)
        self.runs_once("outage")


class Recipe(NginxCase):
    def test_a_success_is_replayed(self):
        self.nginx(self.up)
        self.assertEqual(self.runs_once("key").status, 201)

    def test_an_error_of_the_service_does_not_run_again(self):
        self.nginx(self.up)
        for status in (500, 502, 503):
            self.holds(f"key-{status}", reply=Reply(status))

    def test_a_crash_after_the_work_does_not_run_again(self):
        self.nginx(self.up)
        self.assertEqual(self.holds("key").status, 502)

    def test_a_timeout_does_not_run_again(self):
        self.nginx(self.up, location="proxy_read_timeout 100ms;")
        has_arrived, has_ended = threading.Event(), threading.Event()
        self.addCleanup(has_ended.set)

        def hang(_request):
            has_arrived.set()
            has_ended.wait()

        self.service.respond = hang
        self.assertEqual(self.send("key").status, 504)
        until("the service has the request", has_arrived.is_set)
        self.rejects("outcome-unknown", "key")

    def test_with_one_host_down_the_other_runs_each_request_once(self):
        self.nginx(self.down, self.up)
        self.protects()

    def test_with_all_hosts_down_the_retry_runs_once(self):
        self.nginx(self.down, "unix:missing.sock")
        self.runs_after_the_outage()

    def test_the_retry_runs_once_if_nginx_has_given_up_on_all_hosts(self):
        self.nginx(self.down, self.down, max_fails=1)
        self.runs_after_the_outage()

    def test_a_name_that_cannot_be_resolved_leaves_the_key_stuck(self):
        resolver = f"resolver {self.down}; resolver_timeout 1s;"
        by_name = f"location ~ . {{ {ADD_HEADER} set $name service.invalid; proxy_pass http://$name; }}"
        self.nginx(self.up, server=resolver + by_name)
        self.assertEqual(self.stops("key").status, 502)
        self.rejects("outcome-unknown", "key")

    def test_a_crash_on_a_reused_connection_does_not_run_again(self):
        self.nginx(self.up, upstream="keepalive 4;", location='proxy_http_version 1.1; proxy_set_header Connection "";')
        self.protects()
        success, crashed = self.service.requests[-2:]
        self.assertEqual(success.peer_port, crashed.peer_port)

    def test_a_crash_before_a_dead_next_host_does_not_run_again(self):
        self.nginx(self.up, self.down, location="proxy_next_upstream error non_idempotent;")
        self.holds("key")
        self.assertIn("Connection refused", self.envoy.log("proxy"))

    def test_the_services_own_header_still_counts(self):
        self.nginx(self.up)
        self.runs("rollback", reply=Reply(500, headers={"Idempotency-Outcome": "not_done"}))
        self.runs_once("rollback")
        self.holds("doubt", reply=Reply(200, headers={"Idempotency-Outcome": "ambiguous"}))

    def test_other_headers_stay_only_if_the_line_stands_next_to_them(self):
        other = "add_header X-Frame-Options DENY;"
        self.nginx(self.up, server=other)
        self.assertNotIn("x-frame-options", self.runs("in-location").headers)

        self.nginx(self.up, server=other + ADD_HEADER, header="")
        self.assertIn("x-frame-options", self.runs_once("in-server").headers)
        self.nginx(self.down, server=other + ADD_HEADER, header="")
        self.runs_after_the_outage()

    def test_a_put_reaches_a_second_host_unless_that_is_turned_off(self):
        self.nginx(self.up, self.up)
        self.reaches_service(2, "repeated", method="PUT", reply=crash)

        self.nginx(self.up, self.up, location=inline("docs/services.md", "proxy_next_upstream off") + ";")
        self.protects(method="PUT")


class ErrorPages(NginxCase):
    def check_page(self, name, content):
        page = f"error_page 502 {name}; proxy_intercept_errors on; location {name} {{ {ADD_HEADER} {content} }}"
        self.nginx(self.up, server=page)
        self.protects()
        self.holds("intercepted", reply=Reply(502))

        self.nginx(self.down, server=page)
        self.runs_after_the_outage()

    def test_a_static_page_says_not_done_only_in_an_outage(self):
        self.envoy.write("sorry.html", "Sorry")
        self.check_page("/sorry.html", "root .;")

    def test_a_named_location_says_not_done_only_in_an_outage(self):
        self.check_page("@sorry", "return 502 Sorry;")

    def fallback(self, host):
        return f"error_page 502 = @other; location @other {{ {ADD_HEADER} proxy_pass http://{host}; }}"

    def test_a_crash_before_a_dead_fallback_does_not_run_again(self):
        self.nginx(self.up, server=self.fallback(self.down))
        self.protects()

    def test_a_fallback_runs_each_request_once(self):
        self.nginx(self.down, server=self.fallback(self.up))
        self.protects()

    def fall_back_to_second_proxy(self, header):
        """The second proxy reaches no server."""
        second = f"127.0.0.1:{self.envoy.reserve_port()}"
        proxy = f"server {{ listen {second}; location / {{ {header} proxy_pass http://{self.down}; }} }}"
        self.nginx(self.up, http=proxy, server=self.fallback(second))

    def test_a_crash_before_a_second_proxy_without_the_line_does_not_run_again(self):
        self.fall_back_to_second_proxy(header="")
        self.holds("key")

    def test_a_second_proxy_with_the_line_repeats_a_crash_as_the_manual_warns(self):
        self.fall_back_to_second_proxy(header=ADD_HEADER)
        self.runs("key", reply=crash)
        self.runs("key")

    def test_a_page_without_the_line_leaves_the_key_stuck(self):
        self.nginx(self.down, server="error_page 502 @sorry; location @sorry { return 502 Sorry; }")
        self.stops("key")
        self.rejects("outcome-unknown", "key")


class Maintenance(NginxCase):
    def test_a_request_during_maintenance_runs_once_afterwards(self):
        switch = self.envoy.write("maintenance", "")
        self.nginx(self.up, location=f"if (-f {switch}) {{ {MAINTENANCE_PAGE} }}")
        self.assertEqual(self.stops("key").status, 503)

        switch.unlink()
        self.runs_once("key")
        self.protects()

    def test_as_an_error_page_it_repeats_a_crash_as_the_manual_warns(self):
        self.nginx(self.up, server=f"error_page 502 = @closed; location @closed {{ {MAINTENANCE_PAGE} }}")
        self.runs("key", reply=crash)
        self.runs("key")

    def test_a_rewrite_to_a_static_page_stores_405_as_the_manual_warns(self):
        self.envoy.write("sorry.html", "Sorry")
        self.nginx(self.up, server="rewrite ^ /sorry.html; location /sorry.html { root .; }")
        self.stops("key")
        self.assertEqual(self.replays("key").status, 405)
