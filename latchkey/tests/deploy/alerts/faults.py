"""Which alerts report each fault of docs/guarantees.md, and which case shows it."""

import re
from collections import namedtuple

# A harmless fault has no alerts, but the reason for that.
Fault = namedtuple("Fault", "alerts case harmless", defaults=[""])

# Each name is a quote from the page. A fault can have several entries.
FAULTS = {
    "unknown outcome": [Fault("KeysHeld ManyKeysHeld", "the service fails"), Fault("SuspectedDuplicates", "requests run twice")],
    "The client hangs up": [Fault("", "the client hangs up", "The request continues, and the retry gets its response.")],
    "You replace the configuration": [
        Fault("", "the configuration is replaced while a payment runs", "Running requests finish under the old one."),
        Fault("ListenerRejected", "a listener is invalid"),
        Fault("RuleChanged", "a gateway has another secret"),
        Fault("RuleUnused", "a small rule stops matching"),
    ],
    "The gateway dies, or is cut off": [
        Fault("GatewaysFewer KeysHeld", "a gateway dies while a payment runs"),
        Fault("GatewayCutOff", "all servers are down"),
    ],
    "All servers or the store are down": [
        Fault("ServersAbsent StateFailures AllClaimsFail", "all servers are down"),
        Fault("StoreDown", "the store is down"),
        Fault("RequestsBypassed", "requests pass while the server is down"),
        Fault("AnswersUnstored", "the server stalls in each minute"),
    ],
    "The store loses a record": [Fault("RecordsRestored StoreLostData", "the store loses the record of a running request")],
    # For the server, this is a lost lease like any other.
    "If the gateway dies or loses its lease in between": [Fault("KeysHeld", "a gateway dies while a payment runs")],
    "Stores and faults": [Fault("StoreDown", "the store is down")],
    "lose nothing in a crash": [Fault("", "the store crashes, and starts with its data", "It is short, and loses no key.")],
    "can lose a second": [Fault("StoreLostData", "the store loses the record of a running request")],
    "If a store hangs or is full": [
        Fault("StoreDown", "the store hangs"),
        Fault("StoreUnwritable", "the disk is full, without requests"),
        Fault("StoreUnwritable", "the memory of Redis is full, without requests"),
    ],
    "A jump of its clock": [Fault("StoreClockJumped", "the store's clock jumps")],
    "If the clock jumps by more than an hour": [Fault("StoreClockJumped", "the store's clock jumps")],
    "If the clock jumps back": [Fault("StoreClockJumped", "the store's clock jumps back")],
    "Servers never use a replica": [Fault("StateFailures", "the store is a replica")],
    "If its disk is full": [Fault("StoreDown", "the disk of Redis is full")],
    "Failovers": [Fault("StoreLostData", "Sentinel fails over")],
    "Postgres, all hosts in the URL": [Fault("StoreLostData", "Postgres fails over")],
    "Redis with Sentinel": [Fault("StoreLostData", "Sentinel fails over")],
    "Redis Cluster": [Fault("StoreLostData", "Redis Cluster fails over")],
    "one host name that moves to the new primary": [Fault("StoreLostData", "a proxy switches to another store")],
}


def plain(text):
    return " ".join(re.sub(r"\[(.*?)\]\(.*?\)", r"\1", text).replace("*", "").split())


def documented(page):
    """In the sections about faults: titles, bold bullets, table rows, and sentences with `If`."""
    text = re.search(r"^## What happens when something dies\n(.*?)^## What is counted", page, re.M | re.S)[1]
    rows = re.sub(r"^\|.*\n\|-.*\n", "", text, flags=re.M)
    return {plain(it).rstrip(".") for it in [
        *re.findall(r"^#+ (.*)", text, re.M),
        *re.findall(r"^\* \*\*(.*?)\*\*", text, re.M | re.S),
        *re.findall(r"^\| (.*?) \|", rows, re.M),
        *re.findall(r"\bIf [^,.]+", plain(text)),
    ]}


def problems(page, faults, cases):
    for name in sorted(documented(page) - set(faults)):
        yield f"docs/guarantees.md has the fault `{name}`. Add it to faults.py."
    for name, entries in faults.items():
        if name not in plain(page):
            yield f"`{name}` is not in docs/guarantees.md. Quote the new words in faults.py."
        if not entries or not all(it.alerts or it.harmless for it in entries):
            yield f"`{name}` has no alert. Name one, or say why it is harmless."
        for alerts, title, harmless in entries:
            case = cases.get(title)
            if not case:
                yield f"`{name}` names the unknown case `{title}`."
            elif harmless and (case.fires or case.also or case.slow):
                yield f"`{name}` is harmless, but the case `{title}` allows alerts."
            elif missing := set(alerts.split()) - set(case.fires):
                yield f"`{name}` needs {', '.join(sorted(missing))} in `fires` of the case `{title}`."


def check(page, cases):
    """Also shows that each kind of mistake is found."""
    found = list(problems(page, FAULTS, cases))
    end, name = "## What is counted", "Redis Cluster"
    for expected, text, entries in [
        *(("has the fault `", f"{it}\n\n", FAULTS[name]) for it in ["* **New.** A", "| new | a |", "### New", "If new, a."]),
        ("has no alert", "", []),
        ("has no alert", "", [Fault("", "the client hangs up")]),
        ("needs StoreDown", "", [Fault("StoreDown", "Redis Cluster fails over")]),
        ("unknown case", "", [Fault("StoreDown", "new")]),
        ("allows alerts", "", [Fault("", "the store is down", "A reason.")]),
    ]:
        new = set(problems(page.replace(end, text + end), {**FAULTS, name: entries}, cases)) - set(found)
        if not any(expected in it for it in new):
            found.append(f"faults.py misses a mistake: {text or entries}")
    return found
