"""The labels of each alert, by which Alertmanager routes, groups and silences it.

Most come from the alert's expression. Its operators pass them on as this page says:
https://prometheus.io/docs/prometheus/latest/querying/operators/
"""

import re
from pathlib import Path

import yaml
from results import Results

FILE = "deploy/status-alerts.yaml"

TOKEN = re.compile(r'\{[^}]*\}|\[[^\]]*\]|"[^"]*"|[\w:.]+|[=!<>]=|\S')

# From the weakest binding to the strongest.
OPERATORS = (("or",), ("and", "unless"), ("==", "!=", "<", ">", "<=", ">="), ("+", "-"), ("*", "/", "%"), ("^",))
AGGREGATIONS = ("sum", "min", "max", "avg", "count", "group", "stddev", "quantile")

# Stands for a series' own labels. `-name` is one that was taken from them.
OWN = "*"

# A token, or what is in a pair of brackets.
Node = str | list["Node"]
# A number has `None`.
Labels = set[str] | None


def parse(expression: str) -> list[Node]:
    stack: list[list[Node]] = [[]]
    for token in TOKEN.findall(re.sub(r"#.*", "", expression)):
        if token == "(":
            stack.append([])
        elif token == ")":
            inner = stack.pop()
            stack[-1].append(inner)
        else:
            stack[-1].append(token)
    return stack[0]


def names(nodes: Node) -> set[str]:
    return {it for it in nodes if isinstance(it, str) and it != ","}


def without(kept: set[str], dropped: set[str]) -> set[str]:
    return (kept - dropped) | {f"-{it}" for it in dropped if OWN in kept}


def of_operation(left: list[Node], operator: Node, right: list[Node]) -> Labels:
    right = right[1:] if right[0] == "bool" else right
    modifiers: dict[str, set[str]] = {}
    while isinstance(word := right[0], str) and word in ("on", "ignoring", "group_left", "group_right"):
        has_list = isinstance(right[1], list)
        modifiers[word] = names(right[1]) if has_list else set()
        right = right[2 if has_list else 1:]
    first, second = labels(left), labels(right)
    if first is None or second is None:
        return second if first is None else first
    if operator == "or":
        return first | second
    if operator in ("and", "unless"):
        return first
    if "group_left" in modifiers:
        return first | modifiers["group_left"]
    if "group_right" in modifiers:
        return second | modifiers["group_right"]
    return modifiers["on"] if "on" in modifiers else without(first, modifiers.get("ignoring", set()))


def labels(nodes: list[Node]) -> Labels:
    if "," in nodes:
        # A function passes on the labels of its first argument that is no number.
        at = nodes.index(",")
        first = labels(nodes[:at])
        return labels(nodes[at + 1:]) if first is None else first
    for level in OPERATORS:
        for at in reversed(range(1, len(nodes))):
            if nodes[at] in level:
                return of_operation(nodes[:at], nodes[at], nodes[at + 1:])
    if not nodes:
        return None
    head, *rest = nodes
    if isinstance(head, list):
        return labels(head)
    if head in AGGREGATIONS:
        if "by" in rest:
            return names(rest[rest.index("by") + 1])
        if "without" not in rest:
            return set()
        at = rest.index("without")
        return without(labels(rest[:at] + rest[at + 2:]) or set(), names(rest[at + 1]))
    if head in ("absent", "absent_over_time", "vector"):
        return set()
    if head == "scalar" or head[0] in '0123456789-"':
        return None
    arguments = [it for it in rest if isinstance(it, list)]
    return labels(arguments[-1]) if arguments else {OWN}


def run(root: Path) -> Results:
    results: Results = {}
    for group in yaml.safe_load((root / FILE).read_text())["groups"]:
        for rule in group["rules"]:
            if "alert" in rule:
                # One value for all of them: a new label splits an alert, so it is a difference too.
                results[f"alerts.{rule['alert']}.series"] = sorted(labels(parse(rule["expr"])) or [])
                results |= {f"alerts.{rule['alert']}.labels.{name}": it for name, it in rule["labels"].items()}
    return results
