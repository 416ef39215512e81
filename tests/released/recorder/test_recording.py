import contextlib
import io
import tempfile
import unittest
from pathlib import Path

import corpus
import dumps
import forwarded
import gateways
import recording
import releases
import replay
from releases import Release
from stores import Entry

GUARDED = ["201 ran", "201 replayed"]
HELD = ["500 ran", "409 idempotency-outcome-unknown"]


class Recordings(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = Path(folder.name)

    def record(self, version, observed, exceptions=""):
        release = Release(version, self.root / version / "behaviour", releases.latest(self.root))
        release.folder.mkdir(parents=True)
        recording.write_differences(release, observed)
        (release.folder / "exceptions.txt").write_text(exceptions)
        return release

    def judge(self, observed):
        with contextlib.redirect_stdout(io.StringIO()):
            return "\n".join(replay.judge(releases.latest(self.root), observed))

    def test_a_recording_keeps_only_what_differs(self):
        self.record("0.9.0", {"rules.same": 1, "rules.changed": 1, "rules.gone": 1})
        observed = {"rules.same": 1, "rules.changed": 2, "requests.today.a": GUARDED, "requests.0.10.0.a": GUARDED}
        release = self.record("0.10.0", observed)
        written = [line.split()[0] for it in release.folder.glob("results/*") for line in it.read_text().splitlines()]
        self.assertCountEqual(written, ["rules.changed", "rules.gone", "requests.today.a"])
        self.assertEqual(releases.latest(self.root).results(), observed)

    def test_a_later_difference_needs_one_exception(self):
        self.record("0.1.0", {"rules.a": 1})
        release = self.record("0.2.0", {"rules.a": 1})
        self.assertIn("0.2.0", self.judge({"rules.a": 2}))
        (release.folder / "exceptions.txt").write_text("correction: it was wrong\n  rules.a = 2")
        self.assertEqual(self.judge({"rules.a": 2}), "")

    def test_a_difference_between_two_releases_keeps_its_exception(self):
        self.record("0.1.0", {"rules.a": 1})
        self.record("0.2.0", {"rules.a": 2})
        self.assertIn("0.1.0", self.judge({"rules.a": 2}))

    def test_two_exceptions_do_not_add_up_to_a_forbidden_one(self):
        self.record("0.1.0", {"requests.a": HELD}, 'correction: first\n  requests.a = ["500 ran", "500 replayed"]')
        second = 'correction: second\ncannot pay twice: so we say\n  requests.a = ["500 ran", "201 ran"]'
        self.record("0.2.0", {"requests.a": ["500 ran", "500 replayed"]}, second)
        self.assertIn("No exception can", self.judge({"requests.a": ["500 ran", "201 ran"]}))


class Inputs(unittest.TestCase):
    def test_a_case_is_frozen_once_and_never_changes(self):
        old = {"name": "valid", "rules": ["hold"]}
        self.assertEqual(list(corpus.new_cases([old | {"rules": ["hold", "new"]}], [old])), [old | {"rules": ["new"]}])
        with self.assertRaises(corpus.ChangedInput):
            list(corpus.new_cases([old | {"answer": {"status": 500}}], [old]))

    def test_an_old_command_is_repeated_for_a_new_file_and_never_adapted(self):
        old = ["check exit check a.yaml", "settle exit keys settle a.csv"]
        self.assertEqual(list(corpus.new_commands(old, old, {"a.yaml"}, "0.4.0")), [f"0.4.0.{old[0]}"])
        with self.assertRaises(corpus.ChangedInput):
            list(corpus.new_commands([f"{old[1]} --exported-at now"], old, set(), "0.4.0"))

    def test_an_old_rule_never_changes(self):
        old = {"rules": [{"name": "hold"}]}
        corpus.check_rules_are_kept("main.json", old, {"rules": [{"name": "new"}, {"name": "hold"}]})
        for new in ({"rules": [{"name": "hold", "ttl_s": 9}]}, old | {"mode": "observe"}):
            with self.assertRaises(corpus.ChangedInput):
                corpus.check_rules_are_kept("main.json", old, new)

    def test_a_case_in_which_the_envoy_file_has_no_part_is_played_once(self):
        def names(origins):
            return [it.name() for it in gateways.ways(origins, "0.3.0", ["0.3.0", "0.4.0"])]

        self.assertEqual(names(["release"]), ["0.3.0"])
        self.assertEqual(names(["release", "today"]), ["0.3.0", "0.4.0", "today"])
        self.assertEqual(names(["upgrade"]), ["0.3.0+today", "0.4.0+today"])


class Headers(unittest.TestCase):
    def test_only_what_varies_by_run_is_hidden(self):
        def steady(value, name="idempotency-key"):
            return forwarded.steady(name, value, "0123456789012345")

        key = "fc7d7beb-fcdb-88f9-9f1c-5c4a34310786"
        self.assertEqual(steady(key), steady("d8b3afec-9cea-874a-8bf3-5dc1543f4d9f"))
        for other_form in (key.upper(), key.replace("-", ""), key.replace("-88f9", "-48f9"), f'"{key}"'):
            self.assertNotEqual(steady(key), steady(other_form))
        self.assertEqual(steady("330000", "x-envoy-expected-rq-timeout-ms"), "330000")


class Dumps(unittest.TestCase):
    def test_a_dump_needs_an_entry_in_each_collection_that_is_written(self):
        collections = dumps.all_collections(releases.RELEASED.parents[1])
        self.assertEqual((collections[0], collections[9], collections[26]), ("records", "aliases", "duplicates"))
        entries = {Entry(it, "00") for it in collections if it != "aliases"}
        dumps.check_is_complete("redis.txt", entries, collections)
        with self.assertRaisesRegex(RuntimeError, "no entry in waiting"):
            dumps.check_is_complete("redis.txt", entries - {Entry("waiting", "00")}, collections)
        with self.assertRaisesRegex(RuntimeError, "has entries in aliases"):
            dumps.check_is_complete("redis.txt", entries | {Entry("aliases", "00")}, collections)
