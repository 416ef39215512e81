"""Runs a command with a terminal for its output, because only then does `latchkey` print all of its hints."""

import os
import subprocess
import sys
import tty
from contextlib import suppress

screen, terminal = os.openpty()
tty.setraw(terminal)
with subprocess.Popen(sys.argv[1:], stdout=terminal, stderr=terminal) as command:
    os.close(terminal)
    # Linux reports the end of a terminal as an error.
    with suppress(OSError):
        while printed := os.read(screen, 65536):
            sys.stdout.buffer.write(printed)
sys.exit(command.returncode)
