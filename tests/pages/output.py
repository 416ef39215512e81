"""Compares what a command printed with what the page shows."""

import re

ELLIPSIS = re.compile(r" ?(?:\.\.\.|…) ?")
COLORS = re.compile(r"\x1b\[[0-9;]*m")

# Each of these matches any other value of its kind.
VARYING = {
    "http_date": r"[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} \d\d:\d\d:\d\d GMT",
    "date": r"\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?Z?)?",
    "time": r"\d\d:\d\d:\d\d(?:\.\d+)?Z?",
    "service_time": r"x-envoy-upstream-service-time: \d+",
    "version": r"(?<!\d\.)\d+\.\d+\.\d+(?!\.?\d)(?:\+[\w.-]*\w)?",
    "duration": r"\d+(?:\.\d+)? ?(?:µs|ms|s|min|h|d)(?: \d+ ?(?:s|min|h))?",
}
# These vary too, and are remembered, because later commands use them.
REMEMBERED = {
    "uuid": r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}",
    "hex": r"[0-9a-f]{8,}",
    "token": r"(?=[\w-]*[A-Z])(?=[\w-]*[a-z])(?=[\w-]*\d)[\w-]{24,}",
    "port": r"(?<=:)(?:3[3-9]|32(?=[89])|[45]\d|6[0-5])\d{3}",
}


def any_of(kinds):
    choices = "|".join(f"(?P<{kind}>{pattern})" for kind, pattern in kinds.items())
    return re.compile(f"(?<![0-9A-Za-z])(?:{choices})(?![0-9A-Za-z])")


ANY_VALUE = any_of(VARYING | REMEMBERED)
REMEMBERED_VALUE = any_of(REMEMBERED)


def tidy(lines):
    """Without colors, empty lines, and the spaces that align a table."""
    lines = (" ".join(COLORS.sub("", line).split()) for line in lines)
    return [line for line in lines if line]


def is_id(value):
    """A number can be a time, so equal numbers on the page need not be equal in the run."""
    return not value.isdigit()


class Values:
    """The ids that the page shows, each with the id that this run has in its place."""

    def __init__(self):
        self.real = {}

    def lookup(self, shown):
        if shown in self.real:
            return self.real[shown]
        for whole, real in self.real.items():
            if whole.startswith(shown) and len(shown) >= 8:
                return real[: len(shown)]
        return None

    def fill_in(self, text):
        """A command or a file of the page, with the ids of this run."""
        return REMEMBERED_VALUE.sub(lambda found: self.lookup(found[0]) or found[0], text)

    def value_pattern(self, found, groups):
        kind, shown = found.lastgroup, found[0]
        if kind in VARYING:
            return f"(?:{VARYING[kind]})"
        if is_id(shown) and (real := self.lookup(shown)):
            return re.escape(real)
        if shown in groups:
            return f"(?P={groups[shown]})" if is_id(shown) else "[0-9a-f]+"
        groups[shown] = f"value{len(groups)}"
        if shown.isdigit():
            pattern = rf"[0-9a-f]{{{len(shown)}}}|\d+"
        elif kind == "hex":
            pattern = f"[0-9a-f]{{{len(shown)}}}"
        else:
            pattern = rf"[\w-]{{{len(shown)}}}"
        return f"(?P<{groups[shown]}>{pattern})"

    def line_pattern(self, line, groups):
        if ELLIPSIS.fullmatch(line):
            return r"(?:.*\n)*?"
        parts = []
        for part in ELLIPSIS.split(line):
            pattern, end = "", 0
            for found in ANY_VALUE.finditer(part):
                pattern += re.escape(part[end : found.start()]) + self.value_pattern(found, groups)
                end = found.end()
            parts.append(pattern + re.escape(part[end:]))
        return ".*?".join(parts) + r"\n"

    def difference(self, shown_lines, printed, more_may_follow=False):
        """What is wrong, or None. If nothing is, this remembers the new ids."""
        printed = "".join(line + "\n" for line in tidy(printed.splitlines()))
        pattern, groups, found = "", {}, None
        for line in tidy(shown_lines):
            pattern += self.line_pattern(line, groups)
            found = re.match(pattern, printed)
            if not found:
                return f"This line of the page is not printed in its place: {line}"
        if found is None:
            return None
        if not more_may_follow:
            found = re.fullmatch(pattern, printed)
            if not found:
                return "The command prints more than the page shows. Add the rest, or a line `...`."
        known = self.real | {shown: found[group] for shown, group in groups.items()}
        shown_as = {}
        for shown, real in known.items():
            if is_id(shown) and shown_as.setdefault(real, shown) != shown:
                return f"The page shows {shown_as[real]} and {shown}, but both are {real} in this run."
        self.real = known
        return None
