import unittest

from comparison import compare, read_exceptions

REFUSED = ["400 idempotency-key-missing", "400 idempotency-key-missing"]
GUARDED = ["201 ran", "201 replayed"]
UNGUARDED = ["201 ran unguarded", "201 ran unguarded"]


def with_exception(old, new, name="requests.a"):
    return "\n".join(compare({name: old}, {name: new}, {name: new}))


class Comparison(unittest.TestCase):
    def test_a_new_result_is_no_difference(self):
        self.assertEqual(compare({"a": 1}, {"a": 1, "b": 2}, {}), [])

    def test_a_changed_or_lost_result_fails(self):
        for today in ({"a": 2}, {"a": True}, {}):
            self.assertTrue(compare({"a": 1}, today, {}))

    def test_the_report_is_ready_to_paste(self):
        recorded, today = {"a": 1, "b": "x = y"}, {"b": "x = z"}
        pasted = "\n".join(["correction: it was wrong", *compare(recorded, today, {})[1:]])
        exceptions, mistakes = read_exceptions(pasted)
        self.assertEqual((compare(recorded, today, exceptions), mistakes), ([], []))

    def test_an_exception_excuses_one_value_of_one_result(self):
        self.assertTrue(compare({"a": 1}, {"a": 3}, {"a": 2}))
        self.assertTrue(compare({"a": 1, "ab": 1}, {"a": 2, "ab": 2}, {"a": 2}))
        self.assertTrue(compare({"a.b": 1}, {"a.b": 2}, {"a.*": 2}))

    def test_an_exception_that_is_not_needed_fails(self):
        self.assertIn("Delete", compare({"a": 1}, {"a": 1}, {"a": 2})[0])
        self.assertIn("Delete", compare({"a": 1}, {"a": 1}, {"b": 2})[0])

    def test_an_exception_needs_a_kind_and_a_reason(self):
        for head in ("", "security:\n", "feature: it is nicer\n", "security: a leak\n\n"):
            exceptions, mistakes = read_exceptions(f"{head}  a = 2")
            self.assertEqual(exceptions, {})
            self.assertTrue(mistakes)

    def test_a_result_has_one_exception(self):
        self.assertTrue(read_exceptions("security: a leak\n  a = 2\n  a = 3")[1])

    def test_no_exception_lets_a_refused_request_run_unguarded(self):
        held = ["500 ran", "409 idempotency-outcome-unknown"]
        for report in (
            with_exception(REFUSED, UNGUARDED),
            with_exception(["401", "401"], GUARDED),
            with_exception(held, ["500 ran", "201 ran"]),
            with_exception(True, False, "rules.acp.key.required"),
        ):
            self.assertIn("No exception can", report)

    def test_an_exception_can_guard_or_refuse_more(self):
        self.assertEqual(with_exception(REFUSED, GUARDED), "")
        self.assertEqual(with_exception(UNGUARDED, REFUSED), "")

    def test_an_exception_can_run_what_was_replayed_or_postponed(self):
        self.assertEqual(with_exception(["423 ran", "423 replayed"], ["423 ran", "201 ran"]), "")
        self.assertEqual(with_exception(["429 ran", "503 idempotency-retry-later"], ["429 ran", "201 ran"]), "")
