"""Judges the facts of two twins by the table of differences, which the manual has from `differences.rs`."""

import re
from pathlib import Path

from differences import MAY_DIFFER_IN_PAYMENTS, MAY_DIFFER_IN_THEIR_RESPONSES

PAGE = Path(__file__).parents[4] / "docs/envoy-files.md"
TABLE = PAGE.read_text().split("<!-- generated from differences.rs -->")[1].split("<!-- end -->")[0]

# The line that the commands print for each row.
LINES = dict(re.findall(r"^\| ([a-z-]+) \| (.+?) \|", TABLE, re.MULTILINE)[1:])

# The client gets another answer. The case then says which statuses it expects.
ANSWER = r"client\..*|log\.(status|details|flags|time)|counter\..*upstream_rq_(\d..|completed)"
# The service gets fewer requests, or none.
FEWER_CALLS = rf"{ANSWER}|service\..*|log\.(host|cluster|failure|retries_exhausted)|counter\..*(upstream_rq_.*|connect_fail)"

# The facts that a row excuses in a case that names the row. At least one of them must then differ.
IF_NAMED = {
    "held": rf"{FEWER_CALLS}|failed|stuck|charged_twice",
    "shedding": rf"{FEWER_CALLS}|failed|stuck",
    "store": "first_tries_failed",
    "attached": FEWER_CALLS,
    "retries": FEWER_CALLS,
    "repeats": FEWER_CALLS,
    "hashing": FEWER_CALLS,
    "timeout": rf"{ANSWER}|counter\..*(timeout|tx_reset|duration_reached)|first_tries_failed",
    "ejection": r"service\.host|log\.(host|cluster)|counter\..*outlier_detection.*",
    "bodies": FEWER_CALLS,
    "messages": r"client\..*|log\.(status|details)",
    "counters": r"counter\..*(upstream_rq_(503|5xx|completed|retry.*))|.*x-envoy-attempt-count|log\.retries_exhausted",
    "log-line": r"log\.has_second_line",
    "log-gaps": r"log\.(host|flags|details|time)",
    "traces": r"log\.trace|service\.header\.tracestate",
    "cookies": r"client\.header\.set-cookie",
    "connections": r"service\.header\.\(new connection\)",
}

# The facts that a row excuses in each case for which `--into` prints the row.
IF_PRINTED = {
    "messages": "|".join([
        *(rf"service\.header\.{name}" for name in MAY_DIFFER_IN_PAYMENTS),
        *(rf"client\.header\.{name}" for name in MAY_DIFFER_IN_THEIR_RESPONSES),
        r"client\.header\.(idempotency-key-standing|access-control-expose-headers)",
    ]),
    "counters": r"counter\..*\.(internal|external)\..*",
    "log-line": IF_NAMED["log-line"],
}

# The features must show all other rows.
SHOWN_BY_EVENTS = {"store"}
# The twins have no routes by RDS, and `--into` prevents this in all others.
ONLY_WITH_RDS = {"log-cluster"}


def judge(before, after, rows, printed):
    """Returns what is wrong with a case that names these `rows`. `printed` is what `--into` has said."""
    different = sorted(fact for fact in before | after if before.get(fact) != after.get(fact))
    excuses = [facts for row, facts in IF_PRINTED.items() if LINES[row] in printed]
    problems = []
    for row in rows:
        if LINES[row] not in printed:
            problems.append(f"--into does not print the row `{row}`")
        usual = "|".join(facts for facts in IF_PRINTED.values() if facts != IF_NAMED[row])
        if not any(re.fullmatch(IF_NAMED[row], fact) and not re.fullmatch(usual, fact) for fact in different):
            problems.append(f"nothing shows the row `{row}`")
        excuses.append(IF_NAMED[row])
    for fact in different:
        if not re.fullmatch("|".join(excuses), fact):
            problems.append(f"{fact}: {before.get(fact)} became {after.get(fact)}")
    return problems


def rows_without_case(features):
    named = {row for feature in features for row in feature.rows} | SHOWN_BY_EVENTS | ONLY_WITH_RDS
    return [f"the row `{row}` has no case" for row in LINES if row not in named]


def report(problems):
    """Prints the problems of each case, and returns the exit code."""
    for case, found in problems.items():
        print(f"{'WRONG' if found else 'right'} {case}", *found, sep="\n  ")
    return int(any(problems.values()))
