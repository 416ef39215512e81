"""Prints what Grafana would not understand of the dashboard on standard input."""

import enum
import json
import re
import sys
import typing

if sys.version_info < (3, 11):
    # The SDK needs these three, and nothing else of newer versions.
    class StrEnum(str, enum.Enum):
        pass

    enum.StrEnum = StrEnum
    typing.Self = typing.TypeAlias = typing.Any

from grafana_foundation_sdk.cog import runtime
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.cog.plugins import register_default_plugins
from grafana_foundation_sdk.models.dashboard import Dashboard


def lost(written, read, path="dashboard"):
    """The SDK drops fields that Grafana does not have."""
    if isinstance(written, dict) and isinstance(read, dict):
        for name, value in written.items():
            if name in read:
                yield from lost(value, read[name], f"{path}.{name}")
            else:
                yield f"{path} has no field {name}"
    elif isinstance(written, list) and isinstance(read, list) and len(written) == len(read):
        for index, pair in enumerate(zip(written, read)):
            yield from lost(*pair, f"{path}[{index}]")
    elif written != read:
        yield f"{path} is {written}, but Grafana reads {read}"


register_default_plugins()
text = sys.stdin.read()
dashboard = json.loads(text)
for panel in dashboard["panels"]:
    if panel["type"] != "row" and runtime.panelcfg_config(panel["type"]) is None:
        print("unknown panel type", panel["type"])
variables = {variable["name"] for variable in dashboard["templating"]["list"]}
for name in set(re.findall(r"\$\{?(\w+)", text)) - variables:
    if not name.startswith("__"):
        print("unknown variable", name)
for problem in lost(dashboard, json.loads(json.dumps(Dashboard.from_json(dashboard), cls=JSONEncoder))):
    print(problem)
