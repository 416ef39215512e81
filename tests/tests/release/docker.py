#!/usr/bin/env python3
"""`docker compose` without a container engine, for a test in namespaces of its own.

The real Compose reads the file. Services run as processes: Latchkey in the file system of its own
image, and others as programs of this machine, in which the service's files are where the file puts
them. All share the loopback interface, where their names lead.
"""

import fcntl
import json
import os
import pathlib
import shutil
import socket
import struct
import subprocess
import sys
import tarfile
import time

STATE = pathlib.Path(os.environ["STATE"])
OURS = "registry.invalid/"


def archive(name):
    """Where `docker load` has left an image. No registry has ours."""
    return STATE / (name.replace("/", "_") + ".tar")


def image(name):
    """Unpacks one of our images, once, and returns its folder and its configuration."""
    root = STATE / name.removeprefix(OURS).split(":")[0]
    with tarfile.open(archive(name)) as layout:
        blob = lambda it: layout.extractfile("blobs/" + it["digest"].replace(":", "/"))
        index = json.load(layout.extractfile("index.json"))
        manifest = json.load(blob(index["manifests"][0]))
        if not root.exists():
            for layer in manifest["layers"]:
                tarfile.open(fileobj=blob(layer), mode="r:gz").extractall(root)
        return root, json.load(blob(manifest["config"]))["config"]


def place(root, path):
    """Makes the folder of `path` writable: it gets links to the files that this machine has there."""
    folder = root
    for name in pathlib.PurePath(path).parent.parts[1:]:
        folder /= name
        if folder.is_symlink():
            there = os.path.realpath(os.readlink(folder).removeprefix("/host"))
            folder.unlink()
            folder.mkdir()
            for child in os.listdir(there):
                (folder / child).symlink_to(f"/host{there}/{child}")
        folder.mkdir(exist_ok=True)
    file = root / path.lstrip("/")
    file.unlink(missing_ok=True)
    return file


def machine():
    """This machine's files, as links that can be replaced."""
    root = STATE / "machine"
    if not root.exists():
        (root / "host").mkdir(parents=True)
        # Envoys share memory by name.
        subprocess.run(["mount", "-t", "tmpfs", "none", "/dev/shm"], check=True)
        subprocess.run(["mount", "--rbind", "/", root / "host"], check=True)
        for name in os.listdir("/"):
            (root / name).symlink_to(f"/host/{name}")
        place(root, "/tmp").mkdir()
        for variable, name in ("ENVOY", "envoy"), ("REDIS", "redis-server"), ("REDIS_CLI", "redis-cli"):
            program = os.path.realpath(os.environ[variable])
            place(root, f"/usr/bin/{name}").symlink_to(f"/host{program}")
    return root


def root_of(service):
    """The service's file system, and its image's configuration."""
    name = service.get("image", "")
    assert not name.startswith(OURS) or service.get("pull_policy") == "never", f"would pull {name}"
    return image(name) if name.startswith(OURS) else (machine(), {})


def install(model, service):
    """Puts the service's own files into its file system."""
    root, _ = root_of(service)
    for line in service.get("build", {}).get("dockerfile_inline", "").splitlines():
        assert OURS not in line, f"a build would pull this image if it is missing: {line}"
        if line.startswith("COPY "):
            *_, pattern, to = line.split()
            [source] = pathlib.Path(service["build"]["context"]).glob(pattern)
            shutil.copy(source, place(root, to))
    for volume in service.get("volumes", []):
        folder = place(root, volume["target"])
        folder.mkdir()
        # Redis syncs each write. On a disk that other tests keep busy, that can outlast the gateway's timeout.
        subprocess.run(["mount", "-t", "tmpfs", "none", folder], check=True)
    hosts = " ".join(["127.0.0.1 localhost", *model["services"]])
    place(root, "/etc/hosts").write_text(hosts + "\n")


def run(service, command=None, prefix=(), **options):
    """Starts the service, or a command in it."""
    root, defaults = root_of(service)
    # The programs that `machine` has placed come before others of their name.
    environment = {"PATH": f"/usr/bin:{os.environ['PATH']}", **service.get("environment", {})}
    environment.update(it.split("=", 1) for it in defaults.get("Env", []))
    if command is None:
        command = service["entrypoint"] or defaults.get("Entrypoint", [])
        command = command + (service["command"] or defaults.get("Cmd", []))
    enter = ["unshare", f"--root={root}"]
    # Redis writes to its working directory.
    enter += [f"--wd={volume['target']}" for volume in service.get("volumes", [])]
    if "User" in defaults:
        user, group = defaults["User"].split(":")
        enter += ["--user", f"--map-user={user}", f"--map-group={group}"]
    return subprocess.Popen([*prefix, *enter, "--", *command], env=environment, **options)


def start(model, name):
    """Starts a service, and first those that it depends on."""
    log = STATE / f"{name}.log"
    if log.exists():
        return
    service = model["services"][name]
    start_dependencies(model, service)
    install(model, service)
    with log.open("w") as output:
        # Envoy ends with the process that started it, so that is not this program.
        run(service, prefix=["setsid", "--fork"], stdout=output, stderr=output)


def start_dependencies(model, service):
    for other, how in service.get("depends_on", {}).items():
        start(model, other)
        if how["condition"] == "service_healthy":
            wait_for(model, other)


def wait_for(model, name):
    service = model["services"][name]
    check = service.get("healthcheck")
    quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    deadline = time.monotonic() + 60
    while check and run(service, check["test"][1:], **quiet).wait() != 0:
        if time.monotonic() > deadline:
            logs = [f"{log.name}: {log.read_text()[-2000:]}" for log in STATE.glob("*.log")]
            sys.exit("\n".join([f"{name} is not healthy", *logs]))
        time.sleep(0.1)


if sys.argv[1:3] == ["load", "--input"]:
    for name in json.load(tarfile.open(sys.argv[3]).extractfile("manifest.json"))[0]["RepoTags"]:
        archive(name).symlink_to(os.path.realpath(sys.argv[3]))
    sys.exit()

# The loopback interface of a new namespace is down.
fcntl.ioctl(socket.socket(), 0x8914, struct.pack("16sh14x", b"lo", 1))
compose = [os.environ["COMPOSE"], "config", "--format", "json"]
model = json.loads(subprocess.run(compose, check=True, stdout=subprocess.PIPE).stdout)
command = sys.argv[1:]
if command == ["compose", "up", "--detach", "--wait"]:
    for name in model["services"]:
        start(model, name)
    for name in model["services"]:
        wait_for(model, name)
elif command[:4] == ["compose", "run", "--rm", "--user"] and command[5] == "--volume":
    service = model["services"][command[7]]
    root, _ = root_of(service)
    source, target = command[6].split(":")
    pathlib.Path(f"{root}{target}").mkdir(exist_ok=True)
    # The image's data directory belongs to another user.
    closed = f"mount -t tmpfs -o mode=0 none {root}/var/lib/latchkey"
    mounts = f"mount --bind {root} {root} && mount -o remount,bind,ro {root} && {closed} && mount --bind {source} {root}{target}"
    service["command"] = command[8:]
    sys.exit(run(service, prefix=["unshare", "--mount", "sh", "-c", f'{mounts} && exec "$@"', "sh"]).wait())
elif command[:3] == ["compose", "run", "--rm"]:
    service = model["services"][command[3]]
    start_dependencies(model, service)
    install(model, service)
    service["command"] = command[4:]
    sys.exit(run(service).wait())
else:
    sys.exit(f"this program does not know {command}")
