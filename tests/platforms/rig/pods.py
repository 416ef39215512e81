"""Runs the containers of a pod as local processes, with the arguments, variables and files of its manifest."""

import base64
import copy
import http.client
import itertools
import json
import os
import re
import shlex
import subprocess
from pathlib import Path

from . import until
from .cluster import API_SERVICE

NUMBERS = itertools.count(1)

# These come from the machine, because the programs need its libraries.
SYSTEM = ["bin", "dev", "lib", "lib64", "proc", "sbin", "sys", "usr"]


class Pod:
    def __init__(self, cluster, namespace, name, template, undeclared_ports=()):
        """Creates the pod in the API server, where a webhook may add containers."""
        self.cluster, self.namespace, self.name = cluster, namespace, f"{name}-{next(NUMBERS)}"
        pod = {"apiVersion": "v1", "kind": "Pod", **copy.deepcopy(template)}
        pod.setdefault("metadata", {}).update(name=self.name, namespace=namespace)
        pod["spec"].update(nodeName="node", restartPolicy="Always")
        self.manifest = json.loads(cluster.kubectl("create", "--output=json", "--filename=-", stdin=json.dumps(pod)))
        spec = self.manifest["spec"]
        self.containers = {it["name"]: it for it in spec.get("initContainers", []) + spec["containers"]}
        ports = [port for container in self.containers.values() for port in container.get("ports", [])]
        self.ports = {it.get("name"): it["containerPort"] for it in ports}
        self.host = cluster.network.add_host([*undeclared_ports, *(it["containerPort"] for it in ports)])
        self.manifest["status"] = {
            "phase": "Running", "podIP": self.host.ip, "podIPs": [{"ip": self.host.ip}], "hostIP": "127.0.0.1",
            "conditions": [{"type": "Ready", "status": "True"}],
        }
        status = json.dumps({"status": self.manifest["status"]})
        cluster.kubectl("patch", f"--namespace={namespace}", "pod", self.name, "--subresource=status", f"--patch={status}")
        self.folder, self.processes = cluster.folder / self.name, {}
        self.folder.mkdir()
        cluster.pods.append(self)

    @classmethod
    def of(cls, cluster, workload, undeclared_ports=()):
        """A new pod of a Deployment or a Job."""
        metadata = workload["metadata"]
        return cls(cluster, metadata["namespace"], metadata["name"][:40], workload["spec"]["template"], undeclared_ports)

    def start(self, name, image, entrypoint):
        """`image` has the machine's file or folder for each path in the container. Programs belong in /usr/local/bin."""
        container, root = self.containers[name], self.folder / name
        for folder in ["etc", "tmp"]:
            (root / folder).mkdir(parents=True)
        (root / "etc/resolv.conf").write_text("nameserver 127.0.0.1\n")
        volumes = {it["name"]: it for it in self.manifest["spec"].get("volumes", [])}
        for mount in container.get("volumeMounts", []):
            folder = root / mount["mountPath"].lstrip("/")
            folder.mkdir(parents=True, exist_ok=True)
            for file, content in self.files(volumes[mount["name"]]).items():
                (folder / file).write_bytes(content)
        variables = {
            "PATH": "/usr/local/bin:/usr/bin:/usr/sbin:/bin", "HOME": "/tmp", "HOSTNAME": self.name,
            "KUBERNETES_SERVICE_HOST": API_SERVICE, "KUBERNETES_SERVICE_PORT": "443",
        }

        def expand(text):
            return re.sub(r"\$\((\w+)\)", lambda found: variables.get(found[1], found[0]), text)

        for variable in container.get("env", []):
            source = variable.get("valueFrom")
            variables[variable["name"]] = self.value(source) if source else expand(variable.get("value", ""))
        command = [expand(it) for it in container.get("command", [entrypoint]) + container.get("args", [])]
        script = ["set -e", f"cd {shlex.quote(str(root))}"]
        script += [f"mkdir {it}; mount --rbind /{it} {it}" for it in SYSTEM if os.path.exists(f"/{it}")]
        script += ["mount -t tmpfs none dev/shm", "mount -t tmpfs none usr/local", "mkdir usr/local/bin"]
        for path, file in image.items():
            create = "mkdir" if Path(file).is_dir() else "touch"
            script.append(f"mkdir -p .{Path(path).parent}; {create} .{path}; mount --bind {shlex.quote(str(file))} .{path}")
        script.append('exec unshare --root=. "$@"')
        self.processes[name] = None
        self.write_names()
        with (self.folder / f"{name}.log").open("w") as log:
            self.processes[name] = self.host.call(
                subprocess.Popen, ["unshare", "--mount", "sh", "-c", "\n".join(script), "sh", *command],
                env=variables, stdout=log, stderr=subprocess.STDOUT, start_new_session=True)
        return self.processes[name]

    def write_names(self):
        hosts = "".join(f"{ip} {name}\n" for name, ip in self.cluster.names.items())
        for container in self.processes:
            (self.folder / container / "etc/hosts").write_text(hosts)

    def value(self, source):
        if reference := source.get("secretKeyRef"):
            return self.data("secret", reference["name"])[reference["key"]].decode()
        if reference := source.get("resourceFieldRef"):
            return "2" if reference["resource"].endswith("cpu") else str(2**31)
        path, _, key = source["fieldRef"]["fieldPath"].partition("['")
        value = self.manifest
        for field in path.split("."):
            value = value.get(field, {})
        if key:
            return value.get(key.removesuffix("']"), "")
        return "\n".join(f"{name}={json.dumps(it)}" for name, it in value.items()) if isinstance(value, dict) else value

    def data(self, kind, name, optional=False):
        def find():
            return self.cluster.kubectl("get", f"--namespace={self.namespace}", kind, name, "--output=json", "--ignore-not-found")

        found = find() if optional else until(f"the {kind} {name} exists", find)
        decode = base64.b64decode if kind == "secret" else str.encode
        return {key: decode(value) for key, value in json.loads(found or "{}").get("data", {}).items()}

    def files(self, volume):
        files = {}
        for source in volume.get("projected", {}).get("sources", []):
            files.update(self.files(source))
        for kind in {"secret", "configMap"} & volume.keys():
            source = volume[kind]
            data = self.data(kind, source.get("secretName") or source["name"], source.get("optional"))
            items = source.get("items") or [{"key": key, "path": key} for key in data]
            files.update({it["path"]: data[it["key"]] for it in items if it["key"] in data})
        for item in volume.get("downwardAPI", {}).get("items", []):
            files[item["path"]] = self.value(item).encode()
        if token := volume.get("serviceAccountToken"):
            audience = [f"--audience={token['audience']}"] if "audience" in token else []
            files[token["path"]] = self.cluster.kubectl(
                "create", "token", f"--namespace={self.namespace}", self.manifest["spec"]["serviceAccountName"], *audience,
                "--bound-object-kind=Pod", f"--bound-object-name={self.name}", "--duration=2h").strip().encode()
        return files

    def connection(self, port, ip=None):
        """An HTTP connection that opens itself again after the pod has closed it."""
        connection = http.client.HTTPConnection(self.host.ip, port, timeout=90)

        def connect():
            connection.sock = self.host.connect(port, ip)
            connection.sock.settimeout(connection.timeout)

        connection.connect = connect
        return connection

    def get(self, port, path):
        """The body, or None after another status than 200."""
        for name, process in self.processes.items():
            assert process.poll() is None, f"{name} has ended:\n{self.log(name)[-3000:]}"
        connection = self.connection(port, "127.0.0.1")
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.read().decode() if response.status == 200 else None
        finally:
            connection.close()

    def wait_for(self, port, path):
        until(f"{self.name} answers {path}", lambda: self.get(port, path) is not None, 240)

    def log(self, container):
        return (self.folder / f"{container}.log").read_text(errors="replace")

    def delete(self):
        for process in self.processes.values():
            if process.poll() is None:
                os.killpg(process.pid, 9)
            process.wait()
        self.cluster.pods.remove(self)
        self.cluster.kubectl("delete", f"--namespace={self.namespace}", "pod", self.name, "--force")
