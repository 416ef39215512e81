"""Stretches the recorded scenes to many minutes."""

import functools
import json
import os
import re
from pathlib import Path

HERE = Path(__file__).resolve().parent
SCENES = json.loads(Path(os.environ.get("SCENES", HERE / "scenes.json")).read_text())
COUNTERS = re.findall(r"^\| `(\w+)\S* \| counter", (HERE.parents[4] / "docs/metrics.md").read_text(), re.M)


@functools.cache
def targets(scenes):
    """The series of one minute, each with its value before and after it."""
    found = {}
    for number, scene in enumerate(scenes.split(" + ")):
        if scene == "-":
            continue
        for name in [scene] if "/" in scene else [f"{scene}/server", f"{scene}/gateway"]:
            series, recorded = SCENES[name]
            for it in SCENES["series"][series]:
                metric, _, labels = it.rstrip("}").partition("{")
                value = recorded.get(it, 0)
                # promtool's time starts in 1970, where a timestamp of 0 is recent.
                if value or "_timestamp_" not in metric:
                    key = metric, f'instance="{name.split("/")[1]}-{number}", {labels}'.rstrip(", ")
                    found[key] = value if isinstance(value, list) else [value] * 2
    return found


@functools.cache
def timeline(phases):
    """Each minute's scene with the start of its phase, and the series of all scenes."""
    minutes, scenes = [], []
    for names, length in phases:
        scenes.append(targets(names))
        minutes += [(targets(names), len(minutes))] * length
    # Most results never happen, and would only slow the test down.
    return minutes, sorted({key for it in scenes for key, (a, b) in it.items() if "result=" not in key[1] or a != b})


@functools.cache
def values(phases, key):
    """A counter rises in each minute as it did in the scene. After a gap it starts at 0, except Envoy's own.

    Free space falls in the same way while the disk is the same. A timestamp keeps its distance from
    the start of its phase.
    """
    (name, labels), value, disk, found = key, 0, None, []
    is_counter, is_timestamp = name in COUNTERS, "_timestamp_" in name
    for scene, start in timeline(phases)[0]:
        if key not in scene:
            value, disk = value if name.startswith("envoy_") else 0, None
            found.append("stale ")
            continue
        before, after = scene[key]
        if is_counter:
            value += after - before
        elif name == "latchkey_store_free_bytes":
            disk, previous = scene["latchkey_store_capacity_bytes", labels], disk
            value = max(0, value + after - before) if disk == previous else after
        else:
            value = after + start * 60 * is_timestamp
        found.append(f"{value} ")
    return "".join(found)


def stretch(phases, rules):
    """The series that the rules read, with a value for each minute in promtool's format."""
    return {key: values(phases, key) for key in timeline(phases)[1] if key[0] in words(rules)}


@functools.cache
def words(text):
    return set(re.findall(r"\w+", text))
