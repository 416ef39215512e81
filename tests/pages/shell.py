"""The reader's terminal: one bash that keeps its variables and its folder between commands."""

import select
import shlex
import subprocess
from dataclasses import dataclass
from pathlib import Path

from sandbox import AS_USER, HOME

DEADLINE_S = 180


@dataclass
class Job:
    """A command in a second terminal."""

    pid: int
    log: Path

    def printed(self):
        return self.log.read_text(errors="replace")


class StuckError(Exception):
    """The shell has ended, or a command does not."""


class Shell:
    def __init__(self, folder: Path, environment):
        self.folder = folder
        self.log = folder / "0.log"
        self.count = 0
        self.bash = subprocess.Popen(
            [*AS_USER, "bash", "--norc"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            cwd=HOME,
            env=environment,
            text=True,
            start_new_session=True,
        )

    def ask(self, line):
        """Runs a line that prints one number."""
        print(line, file=self.bash.stdin, flush=True)
        is_ready, _, _ = select.select([self.bash.stdout], [], [], DEADLINE_S)
        answer = self.bash.stdout.readline() if is_ready else None
        if not answer:
            what = "The shell has ended" if is_ready else f"The command still runs after {DEADLINE_S} s"
            raise StuckError(f"{what}. It printed:\n{self.log.read_text(errors='replace')}")
        return int(answer)

    def script(self, command):
        """A line that runs `command`, and writes its output to a new `self.log`."""
        self.count += 1
        script, self.log = self.folder / f"{self.count}.sh", self.folder / f"{self.count}.log"
        script.write_text(command + "\n")
        self.log.touch()
        return f". {shlex.quote(str(script))} >>{shlex.quote(str(self.log))} 2>&1 </dev/null"

    def run(self, command):
        """Returns the exit code and the output."""
        code = self.ask(f"{self.script(command)}; echo $?")
        return code, self.log.read_text(errors="replace")

    def start(self, command):
        # With `set -m`, the job has its own process group, and does not ignore Ctrl-C.
        pid = self.ask(f"set -m; ( {self.script(command)} ) & set +m; echo $!")
        return Job(pid, self.log)

    def is_running(self, job):
        return self.ask(f"kill -0 -- -{job.pid}; echo $?") == 0

    def interrupt(self, job):
        self.ask(f"kill -INT -- -{job.pid}; wait {job.pid}; echo $?")
