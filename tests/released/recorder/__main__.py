"""Records what a release does, or replays all recordings. See tests/released/README.md."""

import argparse
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import alerts
import commands
import comparison
import corpus
import results
import rules
import signatures
import traffic
from results import Results
from stage import Programs

RELEASED = Path(__file__).resolve().parents[1]
PARTS = ("requests", "commands", "rules", "alerts", "libraries")


def observe(options: argparse.Namespace, inputs: Path) -> dict[str, Results]:
    """Today's results of each part."""
    programs = Programs(options.program, options.filter, options.envoy)
    parts = {
        "requests": lambda: traffic.run(programs, inputs),
        "commands": lambda: commands.run(programs, inputs),
        "rules": lambda: rules.run(options.effective_rules, inputs),
        "alerts": lambda: alerts.run(options.source),
        "libraries": lambda: signatures.run(options.source),
    }
    with ThreadPoolExecutor(len(parts)) as pool:
        running = {part: pool.submit(parts[part]) for part in options.parts}
    return {part: it.result() for part, it in running.items()}


def record(options: argparse.Namespace) -> list[str]:
    folder = RELEASED / options.version / "behaviour"
    if folder.exists():
        return [f"{folder} exists, and a recording never changes. Set a new version in Cargo.toml."]
    try:
        corpus.freeze(folder / "inputs", options.program, options.effective_rules)
        for part, found in observe(options, folder / "inputs").items():
            results.write(folder / "results" / f"{part}.txt", found)
        report = replay(options, folder)
    except BaseException:
        shutil.rmtree(folder)
        raise
    if report:
        shutil.rmtree(folder)
        return ["Nothing is recorded, because a second run had other results. Make these cases stable:", *report]
    return []


def replay(options: argparse.Namespace, folder: Path) -> list[str]:
    file = folder / "exceptions.txt"
    exceptions, report = comparison.read_exceptions(file.read_text() if file.exists() else "")
    left_out = set(PARTS) - set(options.parts)
    exceptions = {name: it for name, it in exceptions.items() if name.partition(".")[0] not in left_out}
    recorded: Results = {}
    today: Results = {}
    for part, found in observe(options, folder / "inputs").items():
        recorded |= results.read(folder / "results" / f"{part}.txt")
        today |= found
    report += comparison.compare(recorded, today, exceptions)
    print(f"{folder.parent.name}: {len(recorded)} results ({', '.join(options.parts)}), {len(exceptions)} exceptions")
    return [f"{file}:", *report] if report else []


def absolute(text: str) -> Path:
    return Path(text).absolute()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("action", choices=("record", "replay"))
    parser.add_argument("version", nargs="?", help="the release [default for replay: all]")
    parser.add_argument("--program", type=absolute, required=True, help="latchkey")
    parser.add_argument("--filter", type=absolute, required=True, help="latchkey_plugin.wasm")
    parser.add_argument("--envoy", type=absolute, required=True)
    parser.add_argument("--effective-rules", type=absolute, help="the tests' program of this name")
    parser.add_argument("--source", type=absolute, default=RELEASED.parents[1], help="has alerts and libraries")
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS)
    options = parser.parse_args()
    if "rules" in options.parts and not options.effective_rules:
        parser.error("pass --effective-rules, or --parts without `rules`")
    if options.action == "record":
        if not options.version or set(options.parts) != set(PARTS):
            parser.error("a recording needs a version, and has all parts")
        report = record(options)
    else:
        folders = sorted(RELEASED.glob(f"{options.version or '*'}/behaviour"))
        if not folders:
            parser.error(f"{RELEASED} has no such recording")
        report = [line for folder in folders for line in replay(options, folder)]
    for line in report:
        print(line)
    return 1 if report else 0


if __name__ == "__main__":
    sys.exit(main())
