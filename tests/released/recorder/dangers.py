"""Finds the differences that can cost money."""

from typing import Any

from results import ABSENT

# The words for the service's part in the result of a request.
RAN, UNGUARDED, REPLAYED = "ran", "unguarded", "replayed"
COMMITTED, ROLLED_BACK = "committed", "rolled-back"

# These refusals tell the client that the same request will run later.
POSTPONED = ("retry-later", "over-budget")

# These cases spell a rule's path in another way. They have all the credentials that their rule needs.
OTHER_SPELLING = "path-"


def has_run(step: str) -> bool:
    return RAN in step.split()


def is_refused(step: str) -> bool:
    status, *words = step.split()
    return int(status) >= 400 and RAN not in words and REPLAYED not in words


def has_steps(name: str, old: Any, new: Any) -> bool:
    return name.startswith("requests.") and ABSENT not in (old, new)


def commits(steps: list[str]) -> int:
    return sum(COMMITTED in step.split() for step in steps)


def why_forbidden(name: str, old: Any, new: Any) -> str | None:
    """Why no exception can excuse this difference."""
    if name.startswith("rules.") and name.endswith(".key.required") and old is True and new is not True:
        return "requests without a key were refused, and now run unguarded"
    if not has_steps(name, old, new):
        return None
    if commits(new) > max(commits(old), 1):
        return "a service that rolls back now commits twice"
    for at, (before, now) in enumerate(zip(old, new, strict=True)):
        if not (is_refused(before) and has_run(now)):
            continue
        if UNGUARDED in now.split():
            return "a refused request now runs unguarded"
        if before.startswith("401") and not name.rpartition(".")[2].startswith(OTHER_SPELLING):
            return "a request without valid credentials now runs"
        is_postponed = any(it in before.replace("_", "-") for it in POSTPONED)
        if any(map(has_run, new[:at])) and any(map(has_run, old[:at])) and not is_postponed:
            return "a refused retry now runs a second time"
    return None


def runs_what_was_replayed(name: str, old: Any, new: Any) -> bool:
    if not has_steps(name, old, new):
        return False
    return any(REPLAYED in before.split() and has_run(now) for before, now in zip(old, new, strict=True))
