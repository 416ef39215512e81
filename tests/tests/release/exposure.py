"""Prints a deployment's row of the table in docs/security.md, from what its files say and its processes do.

It runs in namespaces of its own. The chart's pod and the package's unit start here, in the server's image,
because test machines have neither Kubernetes nor systemd. Compose has started before.
"""

import json
import os
import pathlib
import resource
import socket
import struct
import subprocess
import sys
import time

SECRET = "0123456789abcdef0123456789abcdef"


def listening():
    found = set()
    for name, family in ("tcp", socket.AF_INET), ("tcp6", socket.AF_INET6):
        file = pathlib.Path("/proc/net", name)
        for line in file.read_text().splitlines()[1:] if file.exists() else []:
            _, local, _, state, *_ = line.split()
            address, port = local.split(":")
            words = [int(address[at : at + 8], 16) for at in range(0, len(address), 8)]
            host = socket.inet_ntop(family, struct.pack(f"={len(words)}I", *words))
            if state == "0A":
                found.add((int(port, 16), host in ("127.0.0.1", "::1")))
    return found


def row(name, ports, published, user, secrets, limits):
    def numbers(is_local):
        return ", ".join(str(port) for port, local in sorted(ports) if local == is_local) or "none"

    print(f"| {name} | {numbers(False)}{published} | {numbers(True)} | {user} | {secrets} | {limits} |")


def code(names):
    return ", ".join(f"`{it}`" for it in sorted(names))


def serve(root, user, command, environment):
    """The ports of a server that is ready."""
    before = listening()
    enter = ["unshare", f"--root={root}", "--user", f"--map-user={user}", f"--map-group={user}", "--"]
    server = subprocess.Popen([*enter, *command], env={"PATH": os.environ["PATH"], **environment}, stdout=subprocess.PIPE)
    # It announces its listeners when all are open.
    assert server.stdout.readline(), "the server has ended"
    return listening() - before


def latchkey(root, user, arguments, environment):
    """The exit code of a command."""
    enter = ["unshare", f"--root={root}", "--user", f"--map-user={user}", f"--map-group={user}", "--"]
    return subprocess.call([*enter, "/usr/bin/latchkey", *arguments], env={"PATH": os.environ["PATH"], **environment}, timeout=120)


def back_up(root, pod, environment):
    """Runs the CronJob's command, for which only its volume is writable."""
    [container] = pod["containers"]
    assert container["env"][-1] == {"name": "BACKUP_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}
    assert [variable["name"] for variable in container["env"][:-1]] == list(environment)
    subprocess.run(["mount", "-t", "tmpfs", "none", f"{root}{container['volumeMounts'][-1]['mountPath']}"], check=True)
    backup = [argument.replace("$(BACKUP_NAME)", "pod-1") for argument in container["args"]]
    for arguments in backup, ["store", "restore", "/backups/pod-1.sqlite"]:
        assert not latchkey(root, pod["securityContext"]["runAsUser"], arguments, environment)


def loopback():
    import fcntl

    fcntl.ioctl(socket.socket(), 0x8914, struct.pack("16sh14x", b"lo", 1))


def chart(root, path):
    import helm
    import yaml

    texts = helm.render(path, {"backup": {"volumeClaim": "backups"}}, name="latchkey", namespace="latchkey")
    objects = {helm.kind(it): it for name, text in texts.items() if name.endswith(".yaml") for it in yaml.safe_load_all(text) if it}
    pod = objects["Deployment"]["spec"]["template"]["spec"]
    [container], [volume] = pod["containers"], pod["volumes"]
    loopback()
    subprocess.Popen([os.environ["REDIS"], "--save", ""], stdout=subprocess.DEVNULL)
    while (6379, False) not in listening():
        time.sleep(0.01)
    secret, environment, used = {"store": "redis://127.0.0.1:6379", "token": SECRET, "secret": SECRET}, {}, set()
    folder = root / container["volumeMounts"][0]["mountPath"].lstrip("/")
    folder.mkdir(parents=True)
    (root / "backups").mkdir()
    for it in container["env"]:
        key = it["valueFrom"]["secretKeyRef"]["key"] if "valueFrom" in it else os.path.basename(it["value"])
        environment[it["name"]] = it.get("value") or secret[key]
        if key in secret:
            (folder / key).write_text(secret[key])
            used.add(key)
    assert container["securityContext"]["readOnlyRootFilesystem"]
    subprocess.run(f"mount --bind {root} {root} && mount -o remount,bind,ro {root}", shell=True, check=True)
    user = pod["securityContext"]["runAsUser"]
    ports = serve(root, user, ["/usr/bin/latchkey", "serve"], environment)
    assert {it["port"] for it in objects["Service"]["spec"]["ports"]} == {port for port, local in ports if not local}
    back_up(root, objects["CronJob"]["spec"]["jobTemplate"]["spec"]["template"]["spec"], environment)
    policy = "" if "NetworkPolicy" in objects else ", without a network policy"
    tls = "" if "LATCHKEY_TLS_CERT_FILE" in environment else " or TLS"
    secrets = f"{code(used)} in the Secret `{volume['secret']['secretName']}`"
    row("Chart", ports, policy + tls, f"{user}, read-only", secrets, container["resources"]["limits"]["memory"])


def package(root, path):
    subprocess.run(["dpkg-deb", "--extract", path, root], check=True)
    lines = (root / "usr/lib/systemd/system/latchkey.service").read_text().splitlines()
    unit = dict(line.split("=", 1) for line in lines if "=" in line and not line.startswith("#"))
    loopback()
    files = min(int(unit["LimitNOFILE"]), resource.getrlimit(resource.RLIMIT_NOFILE)[1])
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    # As the package's script and the manual do.
    (root / "var/lib/latchkey").rmdir()
    (root / "usr/share/latchkey/server.toml").rename(root / "etc/latchkey/server.toml")
    assert latchkey(root, 999, unit["ExecStart"].split()[1:], {}), "the server has created a store"
    assert not latchkey(root, 999, ["init", "--store", "sqlite:/var/lib/latchkey/state.sqlite"], {})
    ports = serve(root, 999, unit["ExecStart"].split(), {})
    user = unit.get("User", "root")
    row("Package, with its unit", ports, "", user, code([unit["EnvironmentFile"].lstrip("-")]), unit.get("MemoryMax", "none"))


def compose():
    model = subprocess.run([os.environ["COMPOSE"], "config", "--format", "json"], check=True, stdout=subprocess.PIPE)
    services = json.loads(model.stdout)["services"]
    published = [it for service in services.values() for it in service.get("ports", [])]
    assert all(it["host_ip"] == "127.0.0.1" for it in published), published
    published = " and ".join(sorted((it["published"] for it in published), key=int))
    users = ", ".join(f"`{it['user']}`" for it in services.values() if "user" in it)
    secrets = [line.split("=")[0] for line in pathlib.Path(".env").read_text().splitlines()]
    limits = ", ".join(it["mem_limit"] for it in services.values() if "mem_limit" in it) or "none"
    where = f" for containers. The host has {published} on loopback"
    row("Compose", listening(), where, f"{users}, or the image's", f"{code(secrets)} in `.env`", limits)


globals()[sys.argv[1]](*[pathlib.Path(it) if at == 0 else it for at, it in enumerate(sys.argv[2:])])
