"""Runs programs in a folder of their own, and ends them."""

import os
import socket
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

LATCHKEY = os.environ["LATCHKEY"]
PATIENCE_S = 120
VARIABLES = {
    "LATCHKEY_SECRET": "0123456789abcdef" * 4,
    "LATCHKEY_TOKEN": "the-token-of-the-gateways",
}


def until(what, find):
    deadline = time.monotonic() + PATIENCE_S
    while not (found := find()):
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.02)
    return found


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Programs(ExitStack):
    def __init__(self):
        super().__init__()
        self.folder = Path(self.enter_context(TemporaryDirectory()))
        self.variables = {"PATH": os.environ["PATH"], "HOME": str(self.folder), **VARIABLES}
        self.running = {}

    def reserve_port(self):
        """The socket never listens. So the port refuses connections, and no other test gets it."""
        reservation = self.enter_context(socket.socket())
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        return reservation.getsockname()[1]

    def write(self, name, text):
        """Envoy reloads a file only if it was moved into place."""
        (self.folder / "new").write_text(text)
        return (self.folder / "new").replace(self.folder / name)

    def run(self, *command, check=True, **variables):
        environment = self.variables | variables
        done = subprocess.run(command, cwd=self.folder, env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0 or not check, (command, done.stdout, done.stderr)
        return done

    def start(self, name, command, port, **variables):
        """Replaces the program of this name, and returns when the new one listens."""
        self.stop(name)
        with (self.folder / f"{name}.log").open("w") as log:
            process = subprocess.Popen(command, cwd=self.folder, env=self.variables | variables, stdout=log, stderr=log)
        self.running[name] = process
        self.callback(self.stop, name)
        until(f"{name} listens", lambda: process.poll() is not None or is_listening(port))
        assert process.poll() is None, self.log(name)

    def stop(self, name):
        if process := self.running.pop(name, None):
            process.kill()
            process.wait()

    def log(self, name):
        return (self.folder / f"{name}.log").read_text()[-3000:]

    def certificate(self, name, names, authority="ca"):
        """Writes NAME.crt and NAME.key, and the authority's files if they are missing."""
        new = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        if not (self.folder / f"{authority}.crt").exists():
            files = ["-keyout", f"{authority}.key", "-out", f"{authority}.crt"]
            self.run(*new, *files, "-subj", f"/CN={authority}", "-addext", "keyUsage=keyCertSign")
        signed = ["-subj", f"/CN={name}", "-CA", f"{authority}.crt", "-CAkey", f"{authority}.key"]
        extensions = ["-addext", f"subjectAltName={names}", "-addext", "basicConstraints=CA:FALSE"]
        self.run(*new, *signed, *extensions, "-keyout", f"{name}.key", "-out", f"{name}.crt")
