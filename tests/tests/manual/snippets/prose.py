"""Each `"field": value` in a sentence or a table is valid in some place of a configuration."""

import json
import re
import unittest

from rig.case import fields, rule
from rig.programs import LATCHKEY, Programs
from snippets import ROOT

FIELD = re.compile(r'`("[a-z_]+": [^`\n]*)`')
PLACEHOLDER = re.compile(r": ([A-Z]{2,}|…)")
NO_CONFIGURATION = {'"sub": "alice"', '"simulate": true'}


def configurations(members):
    """The members in a rule, at the top, next to a field that they need, and inside another field."""
    yield {"rules": [rule() | members]}
    yield {"rules": [rule()], **members}
    yield {"rules": [rule()], "state": members}
    yield {"rules": [{"paths": ["/{cart}/{id}"], "one_at_a_time": "cookie:session"} | members]}
    yield {"rules": [rule(paths=["/{id}"], once_per="body:order") | members]}
    yield {"rules": [rule(label="body:order") | members]}
    for parent in ("key", "execute", "retry", "on_conflict"):
        yield {"rules": [rule() | {parent: members}]}


class Prose(unittest.TestCase):
    def test_each_field_is_valid(self):
        pages = [ROOT / "README.md", *ROOT.glob("docs/*.md")]
        found = {text: page.name for page in pages for text in FIELD.findall(page.read_text())}
        self.assertGreater(len(found), 25, "the pattern no longer finds the fields")

        with Programs() as reader:
            def is_valid(config):
                done = reader.run(LATCHKEY, "check", reader.write("rules.json", json.dumps(config)), check=False)
                return done.returncode == 0

            for text, page in found.items():
                if text in NO_CONFIGURATION or PLACEHOLDER.search(text):
                    continue
                with self.subTest(page=page, text=text):
                    self.assertTrue(any(map(is_valid, configurations(fields(text)))))
