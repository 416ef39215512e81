"""Compares what happened with and without Latchkey. Only the differences in the manual are allowed."""

import re
from dataclasses import dataclass

from stage import Message

FRAMING = {"content-length", "transfer-encoding"}
MAY_DIFFER_IN_PAYMENTS = FRAMING | {
    "idempotency-key",
    "idempotency-attempt",
    "idempotency-fence",
    "accept-encoding",
    "x-envoy-expected-rq-timeout-ms",
}
MAY_DIFFER_IN_THEIR_RESPONSES = FRAMING | {
    "idempotent-replayed",
    "idempotency-status",
    "x-should-retry",
    "stripe-should-retry",
    "x-envoy-upstream-service-time",
}

# Browsers need Latchkey's headers in these lists, so the lists may grow.
LISTS_FOR_BROWSERS = {"access-control-allow-headers", "access-control-expose-headers"}

# These have another value each time, also without Latchkey.
VOLATILE = {"date", "x-request-id", "x-envoy-upstream-service-time"}


@dataclass
class Exchange:
    """What the services got for one request, and what the client got."""

    received: list[Message]
    response: Message
    retry: Message | None

    @property
    def services(self):
        return [request.start for request in self.received]


def values(message, name):
    return ["(any)" if name in VOLATILE else value for other, value in message.headers if other == name]


def items(message, name):
    return set(re.findall(r"[^,\s]+", message.header(name).lower()))


def of_messages(what, before, after, ignored=frozenset()):
    if before.start != after.start:
        return [f"{what}: {before.start} became {after.start} {after.body[:300]}"]
    found = []
    for name in sorted({name for name, _ in before.headers + after.headers} - ignored):
        has_grown = name in LISTS_FOR_BROWSERS and items(before, name) < items(after, name)
        if values(before, name) != values(after, name) and not has_grown:
            found.append(f"{what}: {name}: {values(before, name)} became {values(after, name)}")
    if before.body != after.body:
        found.append(f"{what}: the body {before.body[:200]} became {after.body[:200]}")
    return found


def of_exchanges(before, after, ignored_in_requests=frozenset(), ignored_in_responses=frozenset()):
    found = of_messages("response", before.response, after.response, ignored_in_responses)
    if before.services != after.services:
        return [*found, f"services: {before.services} became {after.services}"]
    for attempt, (old, new) in enumerate(zip(before.received, after.received, strict=True)):
        # Envoy's own retries tell the service how much time is left.
        time_left = {"x-envoy-expected-rq-timeout-ms"} if attempt else set()
        found += of_messages("request", old, new, ignored_in_requests | time_left)
    return found


def of_replay(first, retry):
    if first.header("idempotent-replayed") or retry.header("idempotent-replayed") != "true":
        return [f"the second response, and only the second, must be a replay: {retry.start} {retry.body[:300]}"]
    if not retry.header("age").isdigit():
        return [f"the replay does not say how old it is: {retry.headers}"]
    return of_messages("replay", first, retry, MAY_DIFFER_IN_THEIR_RESPONSES | {"age"})


def of_request(kind, before, after):
    if kind == "pass":
        return of_exchanges(before, after)
    if kind == "preflight":
        allows_key = "idempotency-key" in items(after.response, "access-control-allow-headers")
        return of_exchanges(before, after) + ([] if allows_key else ["browsers may not send the key"])
    if kind in ("pay", "pay at random"):
        # If a route and the service both send a header, the route's line can come first.
        for response in (before.response, after.response, after.retry):
            response.headers.sort()
        found = of_exchanges(before, after, MAY_DIFFER_IN_PAYMENTS, MAY_DIFFER_IN_THEIR_RESPONSES)
        return found + of_replay(after.response, after.retry)

    # Here Latchkey has to differ from plain Envoy, which repeats the payment or gives up on it.
    if len(after.received) != 1:
        return [f"the payment ran {len(after.received)} times"]
    found = of_messages("request", before.received[0], after.received[0], MAY_DIFFER_IN_PAYMENTS)
    statuses = [after.response.start, after.retry.start]
    if statuses != {"fail": ["502", "409"], "outlast": ["201", "201"]}[kind]:
        found.append(f"the client got {statuses}")
    return found


def of_case(requests, before, after):
    found = []
    for request, old, new in zip(requests, before, after, strict=True):
        if request.kind == "pay at random":
            old = next((other for other in before if other.services == new.services), old)
            for message in old.received + new.received:
                message.headers = [header for header in message.headers if header[0] != "x-number"]
        found += [f"{request.kind} {request.line}\n    {line}" for line in of_request(request.kind, old, new)]
    reached = [{service for exchange in side for service in exchange.services} for side in (before, after)]
    found += [f"only without Latchkey: {service}" for service in sorted(reached[0] - reached[1])]
    return list(dict.fromkeys(found))


def of_texts(before, after, written_out):
    """The user's comments and anchors must stay, in their order."""
    rest = after
    for kept in re.findall(r"(?:^|(?<= ))(?:#.*|[&*][a-z_]+)", before, re.MULTILINE):
        if kept == written_out:
            continue
        _, is_there, rest = rest.partition(kept)
        if not is_there:
            return [f"the file has lost `{kept}`"]
    return []
