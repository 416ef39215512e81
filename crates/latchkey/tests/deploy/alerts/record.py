"""Causes faults with the real programs, and writes their metrics to a file such as scenes.json.

Record again for each release, when you add a scene, and when a metric changes:

    LATCHKEY_UPDATE=1 cargo xtask test --test deploy alerts_hold_on_freshly_recorded_scenes -- --ignored

That takes a few minutes. It needs Linux, `openssl` and `faketime`.
To replace only the scenes of some groups, which are functions of scenes.py, run this with PyYAML:

    unshare -rmn python3 record.py FILE LATCHKEY ENVOY LIBFAKETIME_MT REDIS REDIS_CLI [GROUP]...

`unshare` gives the recorder its own disks and ports.
"""

import json
import os
import sys
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.dont_write_bytecode = True
from lab import Lab, Tools, enable_loopback
from scenes import GROUPS


def read():
    scenes = json.loads(OUTPUT.read_text())
    lists = scenes.pop("series")
    return {name: {**dict.fromkeys(lists[number], 0), **values} for name, (number, values) in scenes.items()}


def write(scenes):
    """Series that are 0 in a scene are listed once for all scenes with the same series."""
    lists, lines = [], []
    for name, series in sorted(scenes.items()):
        if sorted(series) not in lists:
            lists.append(sorted(series))
        values = {key: value for key, value in sorted(series.items()) if value}
        lines.append(f"{json.dumps(name)}: {json.dumps([lists.index(sorted(series)), values])}")
    lines.append('"series": [\n' + ",\n".join(map(json.dumps, lists)) + "\n]")
    OUTPUT.write_text("{\n" + ",\n".join(lines) + "\n}\n")


def record(group):
    with Lab(tools) as lab:
        GROUPS[group](lab)
        return lab.scenes


if len(sys.argv) < 7 or not set(sys.argv[7:]) <= set(GROUPS):
    sys.exit(f"{__doc__}\nGroups: {', '.join(GROUPS)}")
OUTPUT = Path(sys.argv[1])
tools, groups = Tools(*map(os.path.abspath, sys.argv[2:7])), sys.argv[7:]
enable_loopback()
scenes, failures = read() if groups else {}, []
# Most of the time is waiting. With more groups at once, calls to the state can time out.
with ThreadPoolExecutor(12) as pool:
    for group, result in [(it, pool.submit(record, it)) for it in groups or GROUPS]:
        if result.exception():
            failures.append(f"{group} failed: {''.join(traceback.format_exception(result.exception()))}")
        else:
            scenes.update(result.result())
write(scenes)
sys.exit("\n".join(failures) or 0)
