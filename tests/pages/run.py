"""Runs the commands of pages of the manual, and compares what they print with the pages."""

import argparse
import re
import shlex
import socket
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True

import sandbox
from output import Values
from page import Action, Commands, File, PageError, read_steps
from shell import Shell, StuckError

WAIT_S = 90
POLL_S = 0.2
JOB = re.compile(r"(?!port \d)(?P<name>\S*)\s*(?:port (?P<port>\d+))?\s*(?P<command>.*)", re.DOTALL)


def accepts_connections(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


def at_terminal(command):
    is_read_by_person = re.fullmatch(r"latchkey [^|<>]*", command)
    return f'python3 "$PAGES/terminal.py" {command}' if is_read_by_person else command


def until_right(find_mistake):
    """Calls `find_mistake` until it returns None. After the deadline, returns its last mistake."""
    deadline = time.monotonic() + WAIT_S
    while (mistake := find_mistake()) and time.monotonic() < deadline:
        time.sleep(POLL_S)
    return mistake


class Reader:
    """Does what some pages say, in one shell."""

    def __init__(self, paths: list[Path], folder: Path, shows_output: bool) -> None:
        self.path = paths[0]
        self.folder = folder
        self.shows_output = shows_output
        self.shell = Shell(folder, sandbox.set_up(folder, "".join(path.read_text() for path in paths)))
        self.values = Values()
        self.jobs = {}
        self.mistakes = 0

    def report(self, line, mistake, printed):
        if self.shows_output:
            print(printed.rstrip("\n"))
            if mistake:
                print(f"!! {self.path}:{line}: {mistake}")
                self.mistakes += 1
        elif mistake:
            raise PageError(line, f"{mistake}\nThe command printed:\n{printed}")

    def follow_page(self, path: Path) -> None:
        self.path = path
        steps, earlier_mistakes = read_steps(path), self.mistakes
        for step in steps:
            try:
                self.follow(step)
            except StuckError as error:
                raise PageError(step.line, str(error)) from error
        print(f"{path}: {len(steps)} steps, {self.mistakes - earlier_mistakes} mistakes")

    def follow(self, step):
        match step:
            case File():
                name = re.sub("^~", str(sandbox.HOME), step.name)
                text = shlex.quote(self.values.fill_in(step.text))
                folder = shlex.quote(str(Path(name).parent))
                self.run_hidden(step.line, f"mkdir -p {folder} && printf %s {text} >{shlex.quote(name)}")
            case Commands():
                self.run_block(step)
            case Action(name="run"):
                self.run_hidden(step.line, self.values.fill_in(step.arguments))
            case Action(name="start"):
                self.start(step.line, step.arguments)
            case Action(name="stop"):
                self.stop(step.line, step.arguments)
            case Action(name="redis"):
                server = f"redis-server --bind 127.0.0.1 --dir {self.folder} {step.arguments}"
                self.start(step.line, f"redis port 6379 {server}")
                self.run_hidden(step.line, "while redis-cli ping | grep -q LOADING; do sleep 0.1; done")
            case Action(name="postgres"):
                server = f'sh "$PAGES/postgres.sh" {self.folder}/postgres {step.arguments}'
                self.start(step.line, f"postgres port 5432 {server}")
                self.run_hidden(step.line, "export PGHOST=127.0.0.1 PGUSER=postgres")
                self.run_hidden(step.line, "until pg_isready; do sleep 0.1; done")

    def run_hidden(self, line, command):
        code, printed = self.shell.run(command)
        if code != 0:
            self.report(line, f"The hidden command exits with {code}.", printed)

    def run_block(self, block):
        codes = []
        for command in block.commands:
            print(f"$ {command.text}", flush=True)
            if "background" in block.options and command is block.commands[-1]:
                self.start(command.line, block.options["background"], command)
            else:
                codes.append(self.run_command(command, block.options))
        if "fails" in block.options and not any(codes):
            self.report(block.line, "The page says that a command fails here, but none does.", "")

    def run_command(self, command, options):
        code, printed = 0, ""

        def find_mistake():
            nonlocal code, printed
            code, printed = self.shell.run(at_terminal(self.values.fill_in(command.text)))
            if code != 0 and "fails" not in options:
                return f"The command exits with {code}."
            return self.values.difference(command.output, printed)

        mistake = until_right(find_mistake) if "retry" in options else find_mistake()
        self.report(command.line, mistake, printed)
        return code

    def start(self, line, arguments, command=None):
        """Starts the page's `command`, or else the hidden one at the end of `arguments`."""
        wanted = JOB.fullmatch(arguments) or JOB.fullmatch(f"job-{line} {arguments}")
        job = self.shell.start(self.values.fill_in(command.text if command else wanted["command"]))
        self.jobs[wanted["name"] or f"job-{line}"] = job
        shown = command.output if command else []

        def find_mistake():
            is_running = self.shell.is_running(job)
            mistake = self.values.difference(shown, job.printed(), more_may_follow=True)
            if not mistake and wanted["port"] and not accepts_connections(int(wanted["port"])):
                mistake = f"Nothing listens on port {wanted['port']}."
            if mistake and not is_running:
                raise PageError(line, f"The command has ended. {mistake}\nIt printed:\n{job.printed()}")
            return mistake

        mistake = until_right(find_mistake)
        if command or mistake:
            self.report(line, mistake, job.printed())

    def stop(self, line, name):
        name = name or next(reversed(self.jobs), "")
        if name not in self.jobs:
            raise PageError(line, f"No command `{name}` runs in the background.")
        job = self.jobs.pop(name)
        self.shell.interrupt(job)
        if until_right(lambda: self.shell.is_running(job)):
            raise PageError(line, f"`{name}` does not stop.")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("pages", type=Path, nargs="+", help="each page goes on where the one before has ended")
    parser.add_argument("--show", action="store_true", help="print all output, and go on after a mistake")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.inside is None:
        return sandbox.run_inside(sys.argv[1:])
    reader = Reader(arguments.pages, arguments.inside, arguments.show)
    try:
        for page in arguments.pages:
            reader.follow_page(page)
    except PageError as error:
        print(f"{reader.path}:{error.line}: {error}", file=sys.stderr)
        return 1
    return 1 if reader.mistakes else 0


if __name__ == "__main__":
    sys.exit(main())
