"""The public functions, types and constants of the libraries, read from their formatted source."""

import re
from pathlib import Path

from results import Results

# What has members: `impl<T> Name<T>`, `impl Trait for Name`, or a public type or trait.
OWNER = re.compile(r"impl(?:<.*?>)? (?:(?P<trait>\S.*?) for )?(?P<type>[\w:]+)|pub (?:struct|enum|trait) (?P<name>\w+)")
ITEM = re.compile(r"pub (?:(?:const |async |unsafe )*fn|struct|enum|trait|type|const|static) (\w+)")
FIELD_OR_VARIANT = re.compile(r"    (?:pub (\w+):|([A-Z]\w*)(?:[(,]| \{))")
EXPORT = re.compile(r"^pub use (\w+)::\{?([^;}]*)", re.MULTILINE)


def signature(text: str) -> str:
    """The declaration at the start of `text`, on one line and without what callers cannot see."""
    declaration = " ".join(re.split(r"\{|;\n| = (?=[^>]*;\n)", text, maxsplit=1)[0].split())
    declaration = re.sub(r"(?<=[(,] )mut |(?<=\()mut ", "", declaration)
    return declaration.replace("( ", "(").replace(", )", ")").rstrip(",")


def of_file(library: str, source: str) -> Results:
    results: Results = {}
    lines = [it for it in source.splitlines(keepends=True) if not it.lstrip().startswith("//")]
    owner, is_type = "", False
    for at, line in enumerate(lines):
        if line.startswith("}"):
            owner, is_type = "", False
        if item := ITEM.match(line.lstrip()):
            path = f"{owner}::{item[1]}" if line.startswith(" ") and owner else item[1]
            results[f"{library}.{path}"] = signature("".join(lines[at:]))
        elif is_type and (member := FIELD_OR_VARIANT.match(line)):
            results[f"{library}.{owner}::{member[1] or member[2]}"] = re.sub(r"#\[.*?\] ", "", line.strip(" ,\n"))
        if start := OWNER.match(line):
            owner, is_type = start["type"] or start["name"], start["name"] is not None
            if start["trait"]:
                results[f"{library}.{owner}.implements.{start['trait'].partition('<')[0]}"] = True
    for _, exported in EXPORT.findall(source):
        results |= {f"{library}.exports.{name}": True for name in re.findall(r"\w+|\*", exported)}
    return results


def run(root: Path) -> Results:
    results: Results = {}
    for library in sorted((root / "libraries").iterdir()):
        for file in sorted(library.glob("src/**/*.rs")):
            results |= of_file(f"libraries.{library.name}", file.read_text())
    return results
