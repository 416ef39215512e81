"""A user's machine: a home folder, in which commands and servers run."""

import os
import re
import socket
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent / "recipes"))
from stage import Call, GatedServer, Stage, expect, until

__all__ = ["Call", "GatedServer", "expect", "until"]

ROOT = Path(__file__).resolve().parents[4]
LATCHKEY = os.environ["LATCHKEY"]
POSTGRES = f"postgres://postgres@127.0.0.1:{os.environ['POSTGRES_PORT']}/postgres?sslmode=disable"
REDIS = f"redis://127.0.0.1:{os.environ['REDIS_PORT']}"
ANY_PORTS = "--admin-listen 127.0.0.1:0 --metrics-listen 127.0.0.1:0"


def redis(command):
    with socket.create_connection(("127.0.0.1", int(os.environ["REDIS_PORT"]))) as connection:
        connection.sendall(f"{command}\r\n".encode())
        reply = connection.recv(65536).decode()
    assert not reply.startswith("-"), reply
    return reply


def postgres_tool(name, *arguments, text=None):
    program = Path(os.environ["POSTGRES_PROGRAM"]).resolve().with_name(name)
    return subprocess.check_output([program, *arguments], input=text, text=True)


def sql(text, url=POSTGRES):
    return postgres_tool("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", url, text=text).strip()


def run_printed(machine, message, start, folder="."):
    command = re.search(rf"(?m)^  ({start}.*)", message)[1]
    variables = os.environ | machine.variables | {"PATH": f"{Path(LATCHKEY).parent}:{os.environ['PATH']}"}
    subprocess.run(command, shell=True, check=True, env=variables, cwd=machine.folder / folder)


class Machine(Stage):
    def __init__(self, service=None):
        super().__init__(service)
        self.variables = {"HOME": str(self.folder), "XDG_DATA_HOME": ""}

    def run(self, arguments, code=0, says="", before=(), folder=".", **variables):
        """With the code None, any exit code is right."""
        done = subprocess.run(
            [*before, LATCHKEY, *arguments.split()],
            env=os.environ | self.variables | variables,
            cwd=self.folder / folder,
            capture_output=True,
            text=True,
            check=False,
            timeout=120,
        )
        assert code in (None, done.returncode) and says in done.stderr, (arguments, done)
        return done

    def serve(self, name="server", port=0, flags="", **variables):
        """Commands go to the server that has started last."""
        command = [LATCHKEY, *f"serve --listen 127.0.0.1:{port} {ANY_PORTS} {flags}".split()]
        ready = r"metrics on https?://127.0.0.1:(\d+)/metrics\n.*admin API on (\S+)\n"
        metrics, self.variables["LATCHKEY_SERVER"] = self.start(name, command, ready, **self.variables | variables).groups()
        self.metrics_port = int(metrics)

    def kill(self, name):
        if process := self.processes.pop(name, None):
            process.kill()
            process.wait()

    def secrets(self):
        return dict(line.split("=") for line in (self.folder / "latchkey.env").read_text().split())

    def files(self):
        paths = (path for path in self.folder.rglob("*") if path.is_file() and ".sqlite" not in path.name)
        return {path: path.read_bytes() for path in paths if path.suffix != ".log"}
