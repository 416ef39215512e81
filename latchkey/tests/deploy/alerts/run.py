"""Has promtool evaluate the alerts on the cases, and checks their texts, links and faults."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from urllib.parse import quote

sys.dont_write_bytecode = True
import faults
from cases import CASES, DAY
from series import SCENES, stretch

ROOT = Path(__file__).resolve().parents[4]
ALERTS = (ROOT / "deploy/alerts.yaml").read_text()
RULE = re.compile(r"(  - alert: Latchkey(\w+)\n(?:    .*\n)+?)    labels: .*\n    annotations:\n((?:    .*\n)+)")
# Annotations would take much of promtool's time, so only `texts` and `links` have them.
RULES = {it[2]: it[1] for it in RULE.finditer(ALERTS)}
ANNOTATIONS = {it[2]: it[3] for it in RULE.finditer(ALERTS)}
assert len(RULES) == ALERTS.count("- alert:")
AFTER = 35


def test_file(rules, series, tests, interval=1, **settings):
    group = {"interval": "1m", "input_series": series, "promql_expr_test": tests, **settings}
    return rules, {"evaluation_interval": f"{interval}m", "tests": [group]}


def labelled(series, store):
    return [
        {"series": f'{name}{{{store}, {labels}}}', "values": values.strip()} for (name, labels), values in series.items()
    ]


def firing(labels, start, stop):
    # Half a minute more, because Prometheus 3 leaves out the start of a range.
    return f'count_over_time(ALERTS{{alertstate="firing", {labels}}}[{(stop - start) * 60 + 30}s])'


def mistakes(times, labels, begin, repair, end, interval):
    """Queries that must be empty, each with its meaning and its minute."""
    starts, ends = times
    yield "fires before the fault", firing(labels, 0, begin - 1), begin - 1
    start, stop = begin + starts + 2 * (interval - 1), repair - 1
    evaluations = sum(minute % interval == 0 for minute in range(start, stop + 1))
    assert evaluations, "the fault ends before the alert must fire"
    yield "starts late or has gaps", f"(max({firing(labels, start, stop)}) or vector(0)) != {evaluations}", stop
    if ends is not None:
        yield "stays after the repair", firing(labels, repair + ends + interval - 1, end), end


def is_start_of(series, other):
    return series.keys() == other.keys() and all(other[key].startswith(it) for key, it in series.items())


def on_cases(names, is_days):
    """Evaluates some alerts together. Each case is a store that shares its job and its namespace with others.

    Days have a day before the fault, only the cases that name the alerts, and coarser steps.
    """
    rules = "".join(RULES[it] for it in names)
    if is_days:
        # An alert that reads its own state looks back for 10 minutes or more.
        begin, interval = DAY, 9 if "ALERTS" in rules else 40
    else:
        # Alerts that change slowly need fewer steps. A week's history takes the most time.
        begin, interval = 100, 4 if "[7d]" in rules else 2 if re.search(r":\w+\]|for: 1\dm", rules) else 1
    after, loud, quiet = AFTER + interval, [], []
    for title, case in CASES.items():
        if set(names).isdisjoint((case.weekend or case.slow).split()) if is_days else case.slow:
            continue
        *phases, (last, minutes) = case.fault
        phases = ((case.healthy, begin), *phases, (last, minutes + 3 * DAY * bool(is_days and case.weekend)))
        end = sum(minutes for _, minutes in phases) + after
        series = stretch((*phases, (case.healthy, after + 1)), rules, is_days)
        is_quiet = set(names).isdisjoint([*case.fires, *case.also.split()])
        (quiet if is_quiet else loud).append((title, series, end))

    # Most faults do not touch the metrics of an alert. Of cases with the same input, the longest is enough.
    distinct = []
    for case in sorted(quiet, key=lambda it: -it[2]):
        if not any(is_start_of(case[1], other[1]) for other in distinct):
            distinct.append(case)

    inputs, tests = [], []
    for number, (title, series, end) in enumerate(loud + distinct):
        store, case = f'job="job-{number % 2}", namespace="space-{number // 2}"', CASES[title]
        inputs += labelled(series, store)
        for name in names:
            labels = f'{store}, alertname="Latchkey{name}"'
            if name in case.fires:
                repair = begin + case.until[name] if name in case.until else end - after
                queries = mistakes(case.fires[name], labels, begin, repair, end, interval)
            else:
                last = begin - 1 if name in case.also.split() else end
                queries = [("must not fire", firing(labels, 0, last), last)]
            tests += [{"expr": f"# {title}: {name} {it}\n{query}", "eval_time": f"{at}m"} for it, query, at in queries]
    if tests:
        end = max(end for _, _, end in loud + distinct)
        tests.append({"expr": "# an alert names no store\n" + firing('namespace=""', 0, end), "eval_time": f"{end}m"})
        yield test_file(rules, inputs, tests, interval)


def hours_and_days():
    # An alert that reads the state of another runs after it.
    together = [[it for it in RULES if it == name or f'"Latchkey{it}"' in RULES[name]] for name in RULES]
    for name, names in zip(RULES, together):
        yield from on_cases([name], is_days=True)
        if not any(set(names) < set(it) for it in together):
            yield from on_cases(names, is_days=False)


def gateways_in_another_namespace():
    """In Kubernetes, Prometheus gives servers and gateways different labels `namespace`."""
    names = ["ProtectionLost", "RuleUnused"]
    rules, begin, interval = "".join(RULES[it] for it in names), 100, 4
    for title in ["a small rule stops matching", "a small rule pauses", "a small rule pauses during a wave of logins", "a rule stops matching"]:
        case = CASES[title]
        repair = begin + sum(minutes for _, minutes in case.fault)
        end = repair + AFTER + interval
        inputs, tests = [], []
        for key, values in stretch(((case.healthy, begin), *case.fault, (case.healthy, end - repair + 1)), rules).items():
            namespace = "servers" if 'instance="server' in key[1] else "gateways"
            inputs += labelled({key: values}, f'job="job-0", namespace="{namespace}"')
        for name in names:
            labels = f'alertname="Latchkey{name}"'
            if name in case.fires:
                queries = mistakes(case.fires[name], labels, begin, repair, end, interval)
            else:
                queries = [("must not fire", firing(labels, 0, end), end)]
            tests += [{"expr": f"# {title}, in two namespaces: {name} {it}\n{query}", "eval_time": f"{at}m"} for it, query, at in queries]
        yield test_file(rules, inputs, tests, interval)


def servers_that_ask():
    """25 payments end with an unknown outcome in minute 20, at a server that has `--ask payments=URL`."""
    never, from_minute_20 = "0x80", "0x19 25x60"
    for title, asking, held, pages_at in [
        ("the service answers between two scrapes", never, {}, None),
        ("the service answers after 10 minutes", "0x19 25x9 0x50", {}, None),
        ("the service never answers", "0x19 25x29 0x30", {"payments": "_x50 25x30"}, 50),
        ("the keys are of a rule with hold", never, {"refunds": "_x20 25x60"}, 20),
        ("old keys still need a decision", never, {"refunds": "30x80"}, None),
    ]:
        series = {
            ("latchkey_holds_total", 'instance="server-0"'): from_minute_20,
            ("latchkey_asking_keys", 'rule="payments"'): asking,
            **{("latchkey_held_keys", f'rule="{rule}"'): it for rule, it in {"": never, **held}.items()},
        }
        labels = 'alertname="LatchkeyManyKeysHeld"'
        if pages_at:
            queries = mistakes((0, 6), labels, pages_at, pages_at + 10, 80, 1)
        else:
            queries = [("must not fire", firing(labels, 0, 80), 80)]
        tests = [{"expr": f"# {title}: ManyKeysHeld {it}\n{query}", "eval_time": f"{at}m"} for it, query, at in queries]
        yield test_file(RULES["ManyKeysHeld"], labelled(series, 'job="job-0"'), tests)


def status_of_two_servers():
    """Servers of one store can disagree about the status."""
    clear, labels = "0x80", 'alertname="LatchkeyMustAct"'
    for title, first, second, pages in [
        ("both are clear", clear, clear, False),
        ("one has just started", "_x20 1 0x59", clear, False),
        ("both have a finding for 20 minutes", "0x19 1x19 0x40", "0x19 1x19 0x40", True),
        ("one cannot read its status", "0x19 1x19 0x40", clear, True),
    ]:
        series = {("latchkey_must_act", f'instance="server-{at}"'): it for at, it in enumerate([first, second])}
        queries = mistakes((2, 1), labels, 20, 40, 80, 1) if pages else [("must not fire", firing(labels, 0, 80), 80)]
        tests = [{"expr": f"# {title}: MustAct {it}\n{query}", "eval_time": f"{at}m"} for it, query, at in queries]
        yield test_file(RULES["MustAct"], labelled(series, 'job="job-0"'), tests)


def with_texts(name, rule):
    """As labels, the texts are in `ALERTS`, where a query can search them."""
    return re.sub(r"    for: .*\n", "", rule) + "    labels:\n" + ANNOTATIONS[name]


def expect_one(meaning, labels):
    return {"expr": f"# {meaning}\n(count(ALERTS{{{labels}}}) or vector(0)) != 1", "eval_time": "1m"}


def texts():
    for title, case in CASES.items():
        for name, text in case.says.items():
            series = labelled(stretch(((case.fault[0][0], 2),), RULES[name]), 'job="job-0"')
            tests = []
            for labels in [f'job="job-0", rule="{it}"' for it in case.rules] or ['job="job-0"']:
                tests += [
                    expect_one(f"{title}: not one {name}", labels),
                    expect_one(f"{title}: another text", f"{labels}, description=~{json.dumps(f'.*{re.escape(text)}.*')}"),
                ]
            yield test_file(with_texts(name, RULES[name]), series, tests)


def links():
    """Without the setting, a link leads to Prometheus. With it, to the section that `runbook` names."""
    setting = re.search(r"  - record: latchkey:docs\n(?:    .*\n)+", ALERTS)[0]
    prometheus = "http://127.0.0.1:9090"
    for docs in ["", "http://127.0.0.1:3000/latchkey/docs"]:
        rules, tests = setting.replace('url: ""', f'url: "{docs}"'), []
        for name, annotations in ANNOTATIONS.items():
            rules += with_texts(name, f"  - alert: Latchkey{name}\n    expr: vector(1)\n")
            page = re.search(r"runbook: docs(\S+)", annotations)[1]
            query = quote(f"ALERTS{{alertname='Latchkey{name}'}}")
            link = docs + page if docs else f"{prometheus}/graph?g0.expr={query}&g0.tab=1"
            labels = f'alertname="Latchkey{name}", runbook_url="{link}", description!~".*(error expanding|no value).*"'
            tests.append(expect_one("a wrong link, or a broken text", labels))
        yield test_file(rules, [], tests, external_url=prometheus)


def start_promtool(folder, *arguments):
    # With its default, promtool spends much of its time on garbage collection.
    env = {**os.environ, "GOGC": "400", "GOMAXPROCS": "1"}
    return subprocess.Popen(
        [os.environ.get("PROMTOOL", "promtool"), *arguments],
        cwd=folder, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )


def evaluate(files):
    with tempfile.TemporaryDirectory() as folder:
        shutil.copy(ROOT / "docs/examples/prometheus.yaml", folder)
        shutil.copy(ROOT / "deploy/status-alerts.yaml", folder)
        for number, (rules, test) in enumerate(files):
            Path(folder, f"{number}.yaml").write_text("groups:\n- name: latchkey\n  rules:\n" + rules)
            Path(folder, f"{number}.json").write_text(json.dumps({"rule_files": [f"{number}.yaml"], **test}))
        names = [f"{number}.json" for number in range(len(files))]
        commands = [["check", "config", "prometheus.yaml"], ["check", "rules", ROOT / "deploy/alerts.yaml"], ["test", "rules", *names[::2]], ["test", "rules", *names[1::2]]]
        for process in [start_promtool(folder, *it) for it in commands]:
            output = process.communicate()[0]
            if process.returncode:
                yield re.sub(r"Unit Testing: .*\n|  SUCCESS\n|^\n", "", output, flags=re.M) or "promtool failed"


problems = list(evaluate([*hours_and_days(), *gateways_in_another_namespace(), *servers_that_ask(), *status_of_two_servers(), *texts(), *links()]))
problems += faults.check((ROOT / "docs/guarantees.md").read_text(), CASES)
recorded = {series.partition("{")[0] for names in SCENES["series"] for series in names}
for name in RULES:
    for metric in sorted(set(re.findall(r"\b(?:latchkey|envoy)_\w+", RULES[name])) - recorded):
        problems.append(f"Latchkey{name} reads {metric}, which no scene has. Record the scenes again: see record.py.")
    if all(name not in it.fires for it in CASES.values()):
        problems.append(f"Latchkey{name} has no case. Record its fault in scenes.py, and add it to cases.py.")
for title, case in CASES.items():
    for name in {*case.fires, *f"{case.also} {case.weekend} {case.slow}".split()} - set(RULES):
        problems.append(f"The case `{title}` names the unknown alert Latchkey{name}.")
sys.exit("\n".join(problems) or 0)
