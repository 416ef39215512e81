"""Reads a page of the manual as a list of steps. `tests/README.md` describes what a page can say."""

import re
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

COMMENT_START = "<!-- test:"
FENCE = re.compile(r"( *)(`{3,}|~{3,})\s*([\w-]*)")
SHELL_LANGUAGES = ("sh", "bash", "shell")
BLOCK_OPTIONS = ("file", "background", "fails", "retry", "skip", "elsewhere")
ACTIONS = ("stop", "run", "start", "postgres", "redis")


class PageError(Exception):
    """The page is wrong at this line."""

    def __init__(self, line, message):
        super().__init__(message)
        self.line = line


@dataclass
class Command:
    line: int
    text: str
    output: list[str] = field(default_factory=list)


@dataclass
class Commands:
    """A block of commands, with the options from the comments before it."""

    line: int
    commands: list[Command]
    options: dict[str, str]


@dataclass
class File:
    line: int
    name: str
    text: str


@dataclass
class Action:
    """A comment that does something by itself."""

    line: int
    name: str
    arguments: str


@dataclass
class Block:
    """A fenced block, with the options from the comments before it."""

    line: int
    heading: str
    language: str
    lines: list[str]
    options: dict[str, str]
    is_generated: bool

    @property
    def text(self):
        return "\n".join(self.lines) + "\n"

    @property
    def is_step(self):
        """Whether the page's own test uses the block."""
        if "skip" in self.options or "elsewhere" in self.options:
            return False
        return "file" in self.options or self.language in ("console", *SHELL_LANGUAGES)


def is_complete(command):
    """Whether a shell would run this text, and not ask for another line."""
    if command.endswith("\\"):
        return False
    parsed = subprocess.run(["bash", "-n"], input=command, text=True, capture_output=True, check=False)
    # For an open here-document, bash only warns.
    return parsed.returncode == 0 and not parsed.stderr


def console_commands(first_line, lines):
    commands = []
    is_open = False
    for number, line in enumerate(lines, first_line):
        if is_open:
            commands[-1].text += "\n" + line
        elif line.startswith("$ "):
            commands.append(Command(number, line[2:]))
        elif commands:
            commands[-1].output.append(line)
            continue
        else:
            raise PageError(number, "A console block starts with `$ `. For output alone, use a text block.")
        is_open = not is_complete(commands[-1].text)
    if is_open:
        raise PageError(commands[-1].line, "This command does not end.")
    return commands


def shell_commands(first_line, lines):
    commands = []
    is_open = False
    for number, line in enumerate(lines, first_line):
        if is_open:
            commands[-1].text += "\n" + line
        elif line.strip() and not line.startswith("#"):
            commands.append(Command(number, line))
        else:
            continue
        is_open = not is_complete(commands[-1].text)
    if is_open:
        raise PageError(commands[-1].line, "This command does not end.")
    return commands


def check_block(block):
    if "skip" in block.options:
        if len(block.options["skip"].split()) < 2:
            raise PageError(block.line, "Say why the test skips this block.")
        return
    if block.is_step or "elsewhere" in block.options:
        return
    if block.options:
        raise PageError(block.line, f"`{next(iter(block.options))}` needs a console or sh block.")
    if any(text.startswith("$ ") for text in block.lines):
        raise PageError(block.line, "This block has commands. Mark it as `console`, so that they are tested.")


def block_step(block):
    if "file" in block.options:
        return File(block.line, block.options["file"], block.text)
    read_commands = console_commands if block.language == "console" else shell_commands
    return Commands(block.line, read_commands(block.line + 1, block.lines), block.options)


def read_steps(path: Path):
    steps = []
    for part in read_parts(path):
        if isinstance(part, Action):
            steps.append(part)
        elif part.is_step:
            steps.append(block_step(part))
    return steps


def read_parts(path: Path):
    """The page's actions and blocks, from top to bottom."""
    text = path.read_text()
    visible_text = re.sub(r"<!--.*?-->", "", text, flags=re.DOTALL)
    lines = enumerate(text.splitlines(), 1)
    parts, options = [], {}
    heading, is_generated = "", False
    for number, line in lines:
        if line.lstrip().startswith(COMMENT_START):
            comment = line.lstrip().removeprefix(COMMENT_START)
            while "-->" not in comment:
                _, more = next(lines, (None, None))
                if more is None:
                    raise PageError(number, "This comment does not end.")
                comment += "\n" + more
            name, arguments = re.match(r"\s*(\S*)\s*(.*?)\s*-->", comment, re.DOTALL).groups()
            if name in ACTIONS:
                parts.append(Action(number, name, arguments))
            elif name in BLOCK_OPTIONS:
                options[name] = arguments
            else:
                raise PageError(number, f"Unknown `{name}`. Use one of {', '.join(BLOCK_OPTIONS + ACTIONS)}.")
            if name == "file" and Path(arguments).name not in visible_text:
                raise PageError(number, f"The page does not tell the reader to name this file {arguments}.")
        elif fence := FENCE.match(line):
            indent, ticks, language = fence.groups()
            content = []
            for _, inner in lines:
                if inner.strip() == ticks:
                    break
                content.append(inner.removeprefix(indent))
            block = Block(number, heading, language, content, options, is_generated)
            check_block(block)
            parts.append(block)
            options = {}
        elif line.startswith("#"):
            heading = line.lstrip("# ").replace("`", "")
        elif line.startswith("<!-- generated from"):
            is_generated = True
        elif line.startswith("<!-- end -->"):
            is_generated = False
    if options:
        raise PageError(len(text.splitlines()), f"No block follows `{next(iter(options))}`.")
    return parts
