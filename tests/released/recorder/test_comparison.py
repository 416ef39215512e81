import unittest

from comparison import Excuse, compare, read_exceptions

REFUSED = ["400 idempotency-key-missing", "400 idempotency-key-missing"]
GUARDED = ["201 ran", "201 replayed"]
UNGUARDED = ["201 ran unguarded", "201 ran unguarded"]


def with_exception(old, new, name="requests.a"):
    return "\n".join(compare({name: old}, {name: new}, {name: Excuse(new)}))


def with_file(recorded, today, text):
    exceptions, mistakes = read_exceptions(text)
    return "\n".join(mistakes + compare(recorded, today, exceptions))


class Comparison(unittest.TestCase):
    def test_a_new_result_is_no_difference(self):
        self.assertEqual(compare({"a": 1}, {"a": 1, "b": 2}, {}), [])

    def test_a_changed_or_lost_result_fails(self):
        for today in ({"a": 2}, {"a": True}, {}):
            self.assertTrue(compare({"a": 1}, today, {}))

    def test_the_report_is_ready_to_paste(self):
        recorded, today = {"a": 1, "b": "x = y"}, {"b": "x = z"}
        pasted = "\n".join(["users gain: it was wrong", *compare(recorded, today, {})[1:]])
        exceptions, mistakes = read_exceptions(pasted)
        self.assertEqual((compare(recorded, today, exceptions), mistakes), ([], []))

    def test_an_exception_excuses_one_value_of_one_result(self):
        self.assertTrue(compare({"a": 1}, {"a": 3}, {"a": Excuse(2)}))
        self.assertTrue(compare({"a": 1, "ab": 1}, {"a": 2, "ab": 2}, {"a": Excuse(2)}))
        self.assertTrue(compare({"a.b": 1}, {"a.b": 2}, {"a.*": Excuse(2)}))

    def test_an_exception_that_is_not_needed_fails(self):
        self.assertIn("Delete", compare({"a": 1}, {"a": 1}, {"a": Excuse(2)})[0])
        self.assertIn("Delete", compare({"a": 1}, {"a": 1}, {"b": Excuse(2)})[0])

    def test_an_exception_needs_a_reason(self):
        for head in ("", "users gain:\n", "it is nicer\n", "users gain: a leak\n\n"):
            exceptions, mistakes = read_exceptions(f"{head}  a = 2")
            self.assertEqual(exceptions, {})
            self.assertTrue(mistakes)

    def test_a_result_has_one_exception(self):
        self.assertTrue(read_exceptions("users gain: a leak\n  a = 2\n  a = 3")[1])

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

    def test_an_exception_can_run_what_was_postponed(self):
        self.assertEqual(with_exception(["429 ran", "503 idempotency-retry-later"], ["429 ran", "201 ran"]), "")

    def test_an_exception_can_accept_another_spelling_of_a_path_again(self):
        self.assertEqual(with_exception(["401", "401"], GUARDED, "requests.today.hooks.path-dot"), "")
        self.assertIn("No exception can", with_exception(["401", "401"], UNGUARDED, "requests.today.hooks.path-dot"))

    def test_an_exception_that_runs_what_was_replayed_says_why_it_cannot_pay_twice(self):
        recorded, today = {"requests.a": ["423 ran", "423 replayed"]}, {"requests.a": ["423 ran", "201 ran"]}
        line = '  requests.a = ["423 ran", "201 ran"]'
        reason, why = "users gain: a lock ends\n", "cannot pay twice: the service has not begun\n"
        self.assertEqual(with_file(recorded, today, reason + why + line), "")
        for head in (reason, why, f"{reason}cannot pay twice:\n", reason + why + reason, f"{reason}{why}\n{reason}"):
            with self.subTest(head):
                self.assertNotEqual(with_file(recorded, today, head + line), "")
        self.assertIn("`cannot pay twice: WHY`", with_file(recorded, today, reason + line))

    def test_no_exception_lets_a_service_that_rolls_back_commit_twice(self):
        once, twice = ["504 ran rolled-back", "201 ran committed"], ["504 ran committed", "201 ran committed"]
        self.assertIn("No exception can", with_exception(once, twice))
        self.assertEqual(with_exception(twice, once), "")

    def test_one_more_header_for_the_service_is_a_difference(self):
        recorded = {"forwarded.today.hold.headers.header.host": "localhost"}
        leaked = {"forwarded.today.hold.headers.header.x-api-key": "secret"}
        self.assertIn("x-api-key", "\n".join(compare(recorded, recorded | leaked, {})))
        self.assertEqual(compare(recorded, recorded | {"forwarded.today.new.headers.header.host": "localhost"}, {}), [])

    def test_one_exception_excuses_a_difference_with_all_envoy_files(self):
        names = [f"requests.{files}.hold.valid" for files in ("release", "upgrade", "today")]
        recorded, today = dict.fromkeys(names, GUARDED), dict.fromkeys(names, REFUSED)
        _, *lines = compare(recorded, today, {})
        self.assertEqual([it.split()[0] for it in lines], ["#", "requests.hold.valid"])
        pasted = "\n".join(["users gain: a leak", *lines])
        self.assertEqual(with_file(recorded, today, pasted), "")
        self.assertIn(names[0], with_file(recorded, today | {names[0]: ["401", "401"]}, pasted))

    def test_an_exception_with_an_envoy_file_excuses_no_other_file(self):
        names = ["requests.release.hold.valid", "requests.today.hold.valid"]
        report = compare(dict.fromkeys(names, GUARDED), dict.fromkeys(names, REFUSED), {names[0]: Excuse(REFUSED)})
        self.assertIn(names[1], report[-1])
