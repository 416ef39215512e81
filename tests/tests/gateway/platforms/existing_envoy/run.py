"""Runs each configuration in `cases/` in Envoy, before and after `latchkey envoy-config --into`.

A case has one of two results. Either the services and the client notice nothing but that a payment runs once.
Or the command refuses, and `latchkey check` has an error. `case.py` explains how to write a case.
"""

import argparse
import contextlib
import json
import re
import shlex
import shutil
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import differences
from case import all_cases
from differences import Exchange
from stage import Failure, Stage, run, running, until, write_shared_files


def parse_options():
    def path(text):
        return str(Path(shutil.which(text) or text).absolute())

    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="only cases with one of these texts in their names")
    parser.add_argument("--envoy", type=path, default="envoy")
    parser.add_argument("--latchkey", type=path, default="latchkey")
    parser.add_argument("--filter", type=path, default="latchkey_plugin.wasm")
    parser.add_argument("--into", type=shlex.split, help="a command in place of `latchkey envoy-config --into`")
    parser.add_argument("--check", type=shlex.split, help="a command in place of `latchkey check`")
    parser.add_argument("--without", action="store_true", help="run only the side without Latchkey")
    parser.add_argument("--keep", type=Path, help="keep files and logs in a new folder inside this one")
    parser.add_argument("--jobs", type=int, default=3, help="how many cases run at once")
    options = parser.parse_args()
    options.into = options.into or [options.latchkey, "envoy-config", "--into"]
    options.check = options.check or [options.latchkey, "check"]
    return options


@contextlib.contextmanager
def server(latchkey, folder):
    """Yields the address of the server that all cases share."""
    flags = ["--listen", "127.0.0.1:0", "--admin-listen", "off", "--metrics-listen", "off", "--store", "sqlite:data/state.sqlite"]
    with running([latchkey, "serve", *flags], folder, "server.log"):
        log = folder / "server.log"
        yield until("the server listens", lambda: re.search(r"http://(127\.0\.0\.1:\d+)\s", log.read_text()))[1]


def send_until_decided(stage, request, number):
    """A busy machine can make the gateway ask for a retry before it has sent anything."""
    def decided():
        response = stage.send(request, number)
        is_busy = re.search(rb"idempotency-(state-unavailable|over-budget|request-in-progress)", response.body)
        if is_busy:
            time.sleep(0.2)
        return None if is_busy else response

    return until("the gateway decides", decided)


def play(options, stage, file, has_latchkey):
    responses = []
    with stage.envoy(options.envoy, file):
        for number, request in enumerate(stage.case.requests):
            response = send_until_decided(stage, request, number)
            retry = send_until_decided(stage, request, number) if has_latchkey and request.is_guarded else None
            responses.append((response, retry))
            # The client's response does not wait for a mirror.
            copies = int(request.header("x-copies") or 0)
            until(f"{request.line} has all copies", lambda n=number, c=copies: len(stage.received_for(n)) >= c)
        for number, forgery in enumerate(stage.case.forgeries if has_latchkey else [], len(responses)):
            response = send_until_decided(stage, forgery, number)
            if b"idempotency-client-unknown" not in response.body:
                raise Failure(f"{forgery.line} gets {response}")
        if has_latchkey:
            errors = errors_of_check(options, stage, ["--envoy", stage.admin_address])
            if any(error["id"] == "inner-route-differs" for error in errors):
                raise Failure(f"check of the running Envoy has {errors}")
    return [Exchange(stage.received_for(number), *pair) for number, pair in enumerate(responses)]


def check_the_case_itself(requests, exchanges):
    """Two Envoys that both reject every request would look the same."""
    for request, exchange in zip(requests, exchanges, strict=True):
        usual = {"fail": "502", "outlast": "504"}.get(request.kind, "20")
        expected = request.header("x-expect") or request.header("x-status") or usual
        if not exchange.response.start.startswith(expected):
            raise Failure(f"without Latchkey, {request.line} gets {exchange.response}")
        if len(exchange.received) < (2 if request.kind == "fail" else int(request.is_guarded)):
            raise Failure(f"without Latchkey, {request.line} reaches only {exchange.services}")


def errors_of_check(options, stage, arguments):
    result = run([*options.check, *arguments, "--json"], stage.folder)
    if result.returncode not in (0, 1):
        raise Failure(f"check exits with {result.returncode}: {result.stderr.decode()}")
    return [finding for finding in json.loads(result.stdout)["findings"] if finding["severity"] == "error"]


def judge_refusal(options, stage, file, result):
    reason, cause = result.stderr.decode(), stage.case.cause
    if stage.case.is_accepted:
        return [f"refused:\n{reason}"]
    found = []
    if result.stdout or (stage.folder / file).read_text() != stage.original:
        found.append("the command refused, but printed or changed the file")
    if cause not in reason or not re.search(rf"{file}:\d+", reason):
        found.append(f"the reason must name `{cause}` and a line:\n{reason}")
    # An error that only says that the filter is missing would fit every file.
    errors = errors_of_check(options, stage, ["rules.json", "--envoy", file])
    if not any(cause in json.dumps(error) for error in errors):
        found.append(f"check has no error about `{cause}`, only {[error['id'] for error in errors]}")
    return found


def judge(options, stage):
    """Returns what is wrong."""
    case = stage.case
    old_file, new_file = f"envoy{case.file.suffix}", f"guarded{case.file.suffix}"
    (stage.folder / old_file).write_text(stage.original)
    before = play(options, stage, old_file, has_latchkey=False)
    check_the_case_itself(case.requests, before)
    if options.without:
        return []

    flags = [*case.flags, "--state", options.state, "--filter", options.filter]
    result = run([*options.into, old_file, *flags], stage.folder)
    (stage.folder / "into.log").write_bytes(result.stderr)
    if result.returncode == 1:
        return judge_refusal(options, stage, old_file, result)
    if result.returncode != 0:
        raise Failure(f"the command exits with {result.returncode}: {result.stderr.decode()}")
    (stage.folder / new_file).write_bytes(result.stdout)

    found = [] if case.is_accepted else ["accepted, but the case expects a refusal"]
    found += differences.of_texts(stage.original, result.stdout.decode(), case.written_out)
    if case.file.suffix == ".json":
        json.loads(result.stdout)
    for how, repeated_flags in [("the same flags", flags), ("no flags", [])]:
        again = run([*options.into, new_file, *repeated_flags], stage.folder)
        if (again.returncode, again.stdout) != (0, result.stdout):
            (stage.folder / f"again with {how}").write_bytes(again.stdout)
            found.append(f"a second run with {how} changes the file, or fails:\n{again.stderr.decode()}")
    removal = run([*options.into, new_file, "--remove"], stage.folder)
    if removal.stdout != (stage.folder / old_file).read_bytes():
        (stage.folder / "after the removal").write_bytes(removal.stdout)
        found.append(f"a removal does not give back the file:\n{removal.stderr.decode()}")
    for error in errors_of_check(options, stage, ["--envoy", new_file]):
        found.append(f"check has the error {error['id']}: {error['what']}")
    after = play(options, stage, new_file, has_latchkey=True)
    return found + differences.of_case(case.requests, before, after)


def main():
    options = parse_options()
    cases = [case for case in all_cases() if any(name in case.name for name in options.names or [""])]
    if not cases:
        sys.exit("No case has such a name.")
    with contextlib.ExitStack() as stack:
        if options.keep:
            folder = Path(tempfile.mkdtemp(dir=options.keep))
            print(f"The files are in {folder}")
        else:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        write_shared_files(folder / "shared")
        if not options.without:
            options.state = stack.enter_context(server(options.latchkey, folder))

        def problems_of(case):
            try:
                with Stage(case, folder / case.name, folder / "shared") as stage:
                    return judge(options, stage)
            except (Failure, json.JSONDecodeError) as failure:
                return [str(failure)]

        wrong = 0
        pool = stack.enter_context(ThreadPoolExecutor(options.jobs))
        for case, problems in zip(cases, pool.map(problems_of, cases), strict=True):
            result = "runs" if options.without else "same" if case.is_accepted else "refused"
            print(f"{'WRONG' if problems else result:8}{case.name}", *problems, sep="\n  ", flush=True)
            wrong += bool(problems)
    print(f"{len(cases) - wrong} of {len(cases)} cases are right")
    sys.exit(1 if wrong else 0)


if __name__ == "__main__":
    main()
