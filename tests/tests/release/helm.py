"""Runs the Helm that the variable HELM names, without a cluster."""

import json
import os
import subprocess

# The chart has no default image unless it was packed with a registry.
IMAGE = {"repository": "127.0.0.1:5000/latchkey"}


class HelmError(Exception):
    pass


def run(*arguments, stdin=""):
    # Helm must not find the cluster of the person who runs the tests.
    environment = {**os.environ, "KUBECONFIG": os.devnull}
    command = [os.environ.get("HELM", "helm"), *arguments]
    result = subprocess.run(command, input=stdin, env=environment, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise HelmError(result.stdout + result.stderr)
    return result.stdout


def render(chart, values, name, namespace):
    """The objects and the notes that an installation with these values has."""
    values = {**values, "image": {**IMAGE, **values.get("image", {})}}
    flags = ["--namespace", namespace, "--values=-", "--dry-run=client", "--output=json"]
    release = json.loads(run("install", name, chart, *flags, stdin=json.dumps(values)))
    return {"manifest.yaml": release["manifest"], "NOTES.txt": release["info"]["notes"]}


def kind(resource):
    """The kind of an object. It tells the chart's two Services apart."""
    return "HeadlessService" if resource.get("spec", {}).get("clusterIP") == "None" else resource["kind"]
