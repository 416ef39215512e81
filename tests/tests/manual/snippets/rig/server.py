"""Latchkey's server. It keeps its ports and its store when a test gives it other settings."""

import json
from functools import cached_property

from .client import call
from .programs import LATCHKEY, Programs


class Server(Programs):
    def __init__(self):
        super().__init__()
        self.port, self.admin_port = self.reserve_port(), self.reserve_port()

    def serve(self, settings=""):
        """The files that a page keeps in /run/secrets are in the server's folder."""
        has_admin = 'only = "state"' not in settings
        settings = settings.replace("/run/secrets", str(self.folder))
        command = [LATCHKEY, "serve", "--config", self.write("settings.toml", settings)]
        command += ["--listen", f"127.0.0.1:{self.port}", "--metrics-listen", "off"]
        command += ["--admin-listen", f"127.0.0.1:{self.admin_port}"]
        self.start("server", command, self.admin_port if has_admin else self.port)

    @cached_property
    def token(self):
        return self.run(LATCHKEY, "token", "create", "--name", "anna", "--role", "operator", "--bodies").stdout.strip()

    def api(self, path, body=None, headers=None, tls=None):
        headers = {"authorization": f"Bearer {self.token}"} | (headers or {})
        return call(self.admin_port, "GET" if body is None else "POST", f"/api/v1{path}", body, headers, tls)

    def command(self, *arguments):
        command = [LATCHKEY, *arguments, "--server", f"http://127.0.0.1:{self.admin_port}"]
        return self.run(*command, check=False, LATCHKEY_ADMIN_TOKEN=self.token)

    def operate(self, *arguments):
        """Runs an operator's command, and returns its JSON, or None if it fails."""
        done = self.command(*arguments, "--json")
        return json.loads(done.stdout) if done.returncode == 0 else None
