import contextlib
import io
import tempfile
import unittest
from pathlib import Path

import dumps
import forwarded
import releases
import replay
from releases import Release
from results import Results
from stores import Entry

RECORDED: Results = {"rules.a": 1, "requests.today.a": ["201 ran", "201 replayed"]}


class Recordings(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.release = Release(Path(folder.name))
        self.release.write_results(RECORDED)
        self.release.exceptions.write_text("")

    def judge(self, observed: Results, parts: tuple[str, ...] = replay.PARTS) -> str:
        with contextlib.redirect_stdout(io.StringIO()):
            return "\n".join(replay.judge(self.release, observed, parts))

    def test_a_recording_has_every_result(self) -> None:
        self.assertEqual(self.release.results(), RECORDED)

    def test_a_difference_needs_an_exception(self) -> None:
        self.assertIn("rules.a = 2", self.judge(RECORDED | {"rules.a": 2}))
        self.release.exceptions.write_text("users gain: it was wrong\n  rules.a = 2")
        self.assertEqual(self.judge(RECORDED | {"rules.a": 2}), "")

    def test_a_replay_of_one_part_ignores_the_results_and_exceptions_of_the_others(self) -> None:
        self.release.exceptions.write_text("users gain: it was wrong\n  rules.a = 2")
        self.assertEqual(self.judge({"requests.today.a": RECORDED["requests.today.a"]}, ("requests",)), "")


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
