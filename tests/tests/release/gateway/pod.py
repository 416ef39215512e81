"""Runs a pod of the Deployment as a kubelet would, for a test in namespaces of its own.

Each container has a read-only root, and the pod's user, volumes and variables. Latchkey's root is its real
image, from the variable IMAGE. Envoy's root has this machine's programs, and the one in the variable ENVOY.
"""

import contextlib
import http.client
import os
import re
import shutil
import socket
import subprocess
import time
from pathlib import Path

ADDRESS = "127.0.0.2"
# The hook's time passes only when the test says so.
SLEEP = "#!/bin/sh\necho asleep\nread -r _\n"


def wait(what, condition):
    deadline = time.monotonic() + 180
    while not condition():
        assert time.monotonic() < deadline, f"timeout: {what}"
        time.sleep(0.1)


def mount(*arguments):
    subprocess.run(["mount", "--no-mtab", *arguments], check=True)


def get(address, port, path):
    """The response's status and body. The status is None while nothing listens."""
    with contextlib.closing(http.client.HTTPConnection(address, port, timeout=180)) as connection:
        try:
            connection.request("GET", path)
        except ConnectionRefusedError:
            return None, ""
        response = connection.getresponse()
        return response.status, response.read().decode()


def read_variables(file):
    return dict(line.split("=", 1) for line in Path(file).read_text().splitlines())


class Pod:
    def __init__(self, name, deployment, kustomization):
        self.name = name
        self.folder = Path(name).resolve()
        self.spec = deployment["spec"]["template"]["spec"]
        self.secrets = {secret["name"]: read_variables(*secret["envs"]) for secret in kustomization["secretGenerator"]}
        self.hook = None
        self.make_volumes({entry["name"]: entry["files"] for entry in kustomization["configMapGenerator"]})

        for init in self.spec["initContainers"]:
            # The empty data directory in `var` can belong to a user whom these namespaces do not know.
            shutil.copytree(os.environ["IMAGE"], self.root(init), ignore=shutil.ignore_patterns("var"))
            self.mount_volumes(init)
            # A kubelet can repeat an init container, with the volumes as they are.
            for _ in range(2):
                assert self.start(init, ["/usr/bin/latchkey"]).wait() == 0

        [self.container] = self.spec["containers"]
        self.ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}
        self.make_envoys_root()
        self.mount_volumes(self.container)
        self.envoy = self.start(self.container, self.container["command"])
        wait("the startup probe", lambda: self.passes("startupProbe"))
        wait("the readiness probe", lambda: self.passes("readinessProbe"))

    def root(self, container):
        return self.folder / "roots" / container["name"]

    def make_volumes(self, config_maps):
        for volume in self.spec["volumes"]:
            (self.folder / volume["name"]).mkdir(parents=True)
            if "configMap" in volume:
                for file in config_maps[volume["configMap"]["name"]]:
                    shutil.copy(file, self.folder / volume["name"])

    def make_envoys_root(self):
        root = self.root(self.container)
        for name in ["bin", "dev", "lib", "lib64", "proc", "sys", "usr"]:
            if Path("/", name).exists():
                (root / name).mkdir(parents=True)
                mount("--rbind", f"/{name}", root / name)
        (root / "opt").mkdir()
        for name in ["envoy", "sleep"]:
            (root / "opt" / name).touch(0o755)
        mount("--bind", os.environ["ENVOY"], root / "opt/envoy")
        (root / "opt/sleep").write_text(SLEEP)

    def mount_volumes(self, container):
        root = self.root(container)
        mount("--rbind", root, root)
        for volume in container["volumeMounts"]:
            target = root / volume["mountPath"].lstrip("/")
            target.mkdir(parents=True)
            mount("-o", "bind,ro" if volume.get("readOnly") else "bind", self.folder / volume["name"], target)
        mount("-o", "remount,bind,ro", root)

    def variables(self, container):
        variables = {"PATH": "/opt:/usr/bin:/bin"}
        for source in container.get("envFrom", []):
            variables.update(self.secrets[source["secretRef"]["name"]])
        fields = {"metadata.name": self.name, "status.podIP": ADDRESS}
        for variable in container.get("env", []):
            variables[variable["name"]] = fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
        return variables

    def start(self, container, entrypoint):
        """A kubelet expands $(NAME) in a container's arguments, but not in its hooks."""
        variables = self.variables(container)
        arguments = [re.sub(r"\$\((\w+)\)", lambda name: variables[name[1]], word) for word in container["args"]]
        return self.run(container, entrypoint + arguments)

    def run(self, container, command, **options):
        ids = self.spec["securityContext"]
        user = ["--user", f"--map-user={ids['runAsUser']}", f"--map-group={ids['runAsGroup']}"]
        place = [f"--root={self.root(container)}", f"--wd={container.get('workingDir', '/')}"]
        return subprocess.Popen(["unshare", *user, *place, "--", *command], env=self.variables(container), **options)

    def passes(self, probe):
        assert self.envoy.poll() is None, "Envoy has ended"
        if request := self.container[probe].get("httpGet"):
            return get(ADDRESS, self.ports[request["port"]], request["path"])[0] == 200
        with socket.socket() as connection:
            return connection.connect_ex((ADDRESS, self.ports[self.container[probe]["tcpSocket"]["port"]])) == 0

    def start_hook(self):
        command = self.container["lifecycle"]["preStop"]["exec"]["command"]
        self.hook = self.run(self.container, command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert "asleep\n" in self.hook.stdout, "the hook does not wait"

    def hook_outlasts(self, seconds):
        """Lets this many of the hook's seconds pass, and says whether it still waits."""
        for _ in range(seconds):
            print(file=self.hook.stdin, flush=True)
            if "asleep\n" not in self.hook.stdout:
                assert self.hook.wait() == 0
                return False
        return True

    def terminate(self):
        self.envoy.terminate()
        self.envoy.wait()
