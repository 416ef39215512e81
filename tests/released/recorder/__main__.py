"""Records what a release does and stores, or replays the last release. See tests/released/README.md."""

import argparse
import sys
from pathlib import Path

import dumps
import fleet
import recording
import releases
import replay
from releases import RELEASED, Release
from replay import PARTS, Today
from stage import Programs
from stores import StorePrograms


def absolute(text: str) -> Path:
    return Path(text).absolute()


def arguments() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("action", choices=("record", "replay", "fleet"))
    parser.add_argument("--program", type=absolute, required=True, help="latchkey")
    parser.add_argument("--filter", type=absolute, required=True, help="latchkey_plugin.wasm")
    parser.add_argument("--envoy", type=absolute, required=True)
    parser.add_argument("--redis", type=absolute, help="redis-server")
    parser.add_argument("--postgres", type=absolute, help="postgres, with Postgres' other programs next to it")
    parser.add_argument("--effective-rules", type=absolute, help="the tests' program of this name")
    parser.add_argument("--source", type=absolute, default=RELEASED.parents[1], help="has alerts and libraries")
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS, help="what to replay")
    parser.add_argument("--release", type=absolute, help="for `fleet`: has the last release's program and filter")
    record = parser.add_argument_group("record", "`cargo xtask record` passes this, and removes a failed recording.")
    record.add_argument("--into", type=absolute, help="a folder that has the release's version as its name")
    return parser


def main() -> int:
    parser = arguments()
    options = parser.parse_args()
    if "rules" in options.parts and not options.effective_rules:
        parser.error("pass --effective-rules, or --parts without `rules`")
    if "installations" in options.parts and not (options.redis and options.postgres):
        parser.error("pass --redis and --postgres, or --parts without `installations`")
    programs = Programs(options.program, options.filter, options.envoy)
    today = Today(programs, options.effective_rules, options.source, StorePrograms(options.redis, options.postgres))
    parts = tuple(options.parts)
    if options.action == "replay":
        last = releases.last()
        report = replay.judge(last, replay.observe(today, last, parts), parts)
    elif options.action == "fleet":
        if not (options.release and options.redis and options.postgres):
            parser.error("a fleet needs --release, --redis and --postgres")
        old = Programs(options.release / "latchkey", options.release / "latchkey_plugin.wasm", options.envoy)
        exceptions = releases.last().folder / "fleet-exceptions.txt"
        report = fleet.judge(old, today.programs, today.stores, exceptions)
    else:
        if not (options.into and options.redis and options.postgres) or set(parts) != set(PARTS):
            parser.error("a recording needs --into, --redis and --postgres, and has all parts")
        report = recording.record(today, Release(options.into))
        if not report:
            dumps.record(today.programs, today.stores, today.source, options.into)
    for line in report:
        print(line)
    return 1 if report else 0


if __name__ == "__main__":
    sys.exit(main())
