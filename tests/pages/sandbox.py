"""A machine for one page: its own ports, processes, host names and home folder."""

import fcntl
import os
import re
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

PAGES = Path(__file__).resolve().parent
ROOT = PAGES.parent.parent
HOME = Path("/home/you")
# When the first process of these namespaces ends, Linux ends all others.
NAMESPACES = ["unshare", "--user", "--map-root-user", "--net", "--mount", "--pid", "--fork", "--kill-child"]
# Readers are not root, and Postgres refuses to be.
AS_USER = ["unshare", "--user", "--map-user=1000", "--map-group=1000"]
OWN_HOST = re.compile(r"(?:[a-z0-9-]+\.)+(?:internal|example\.com|localhost)\b")
SET_INTERFACE_FLAGS, INTERFACE_UP = 0x8914, 1


def run_inside(arguments):
    """Runs this program again in new namespaces, with `--inside FOLDER`. Returns its exit code."""
    with tempfile.TemporaryDirectory(prefix="latchkey-page-") as folder:
        command = [*NAMESPACES, sys.executable, sys.argv[0], "--inside", folder, *arguments]
        return subprocess.run(command, check=False).returncode


def mount(*arguments):
    subprocess.run(["mount", "--no-mtab", *arguments], check=True)


def set_up(folder: Path, page_text):
    """Call it inside the namespaces. Returns the environment for the page's commands."""
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, SET_INTERFACE_FLAGS, struct.pack("16sH22x", b"lo", INTERFACE_UP))

    # Stores must not wait for a disk that other tests keep busy.
    mount("-t", "tmpfs", "tmpfs", folder)
    hosts = ["localhost", socket.gethostname(), *sorted(set(OWN_HOST.findall(page_text)))]
    (folder / "hosts").write_text("".join(f"127.0.0.1 {host}\n" for host in hosts))
    mount("--bind", folder / "hosts", "/etc/hosts")
    # `psql` and `initdb` look up their user.
    (folder / "passwd").write_text(f"root:x:0:0::/root:/bin/sh\nyou:x:1000:1000::{HOME}:/bin/bash\n")
    mount("--bind", folder / "passwd", "/etc/passwd")
    # Two Envoys would share a file there.
    mount("-t", "tmpfs", "tmpfs", "/dev/shm")

    # The other home folders stay, since the repository and the tools can be in them.
    homes = folder / "home"
    (homes / HOME.name).mkdir(parents=True)
    for other in HOME.parent.iterdir():
        if other.is_dir() and other != HOME:
            (homes / other.name).mkdir()
            mount("--rbind", other, homes / other.name)
    mount("--rbind", homes, HOME.parent)
    for source, copy in [("docs/examples", "examples"), ("docs/examples", "docs/examples"), ("deploy", "deploy")]:
        shutil.copytree(ROOT / source, HOME / copy)

    # In a terminal, curl shows no progress either.
    (folder / ".curlrc").write_text("silent\nshow-error\n")
    return {
        "PATH": os.environ["PATH"],
        "HOME": str(HOME),
        "USER": "you",
        "LANG": "C.UTF-8",
        "TZ": "UTC",
        "PAGES": str(PAGES),
        "CURL_HOME": str(folder),
        "PYTHONUNBUFFERED": "1",
        "PYTHONDONTWRITEBYTECODE": "1",
    }
