"""An invalid byte in a body affects only its own field."""

from rig.case import Case
from rig.service import Reply
from snippets import snippet

ORDERS = '"once_per": "body:order"'
LATIN = snippet("docs/filter.md", "charset", "json")


def order(name, encoding="utf-8", note=b"none"):
    return b'{"order": "' + name.encode(encoding) + b'", "note": "' + note + b'"}'


class Charsets(Case):
    def test_an_invalid_byte_in_another_field_does_not_rename_an_order(self):
        self.guard(ORDERS)
        self.runs("first", order("Zürich-1", note=b"caf\xc3"))
        self.rejects("order-completed", "second", order("Zürich-1"))

    def test_an_order_has_one_name_in_each_charset(self):
        self.guard(f"{ORDERS}, {LATIN}")
        self.runs("first", order("Zürich-1", "cp1252"))
        for charset in ("utf-8", "gbk", "utf-16"):
            body = order("Zürich-1").decode().encode(charset)
            self.rejects("order-completed", charset, body, headers={"content-type": f"application/json; charset={charset}"})

    def test_an_invalid_byte_in_a_name_or_a_condition_gets_400_with_the_cause(self):
        for text in [
            ORDERS,
            '"key": {"body": "order"}',
            '"match": {"path_prefix": "/", "when": {"body:order": "Müller"}}',
            '"one_at_a_time": "body:order"',
        ]:
            with self.subTest(text):
                self.guard(text)
                refusal = self.stops("key", order("Müller", "cp1252"))
                self.assertEqual(refusal.status, 400)
                self.assertIn("charset", refusal.text)

    def test_an_invalid_name_still_gets_the_result_that_is_stored_under_its_guessed_reading(self):
        rule = {"paths": ["/"], "client": {"jwt_claim": "sub"}, "once_per": "body:order"}
        self.configure({"rules": [rule | {"charset": "windows-1252"}]})
        self.runs("key", order("Müller", "cp1252"))

        self.change({"rules": [rule]})
        self.replays("key", order("Müller", "cp1252"))
        self.rejects("order-completed", "second tab", order("Müller", "cp1252", b"other"))
        self.assertEqual(self.stops("other", order("Möller", "cp1252")).status, 400)

    def test_a_previous_charset_finds_its_orders(self):
        rule = {"paths": ["/"], "client": {"jwt_claim": "sub"}, "once_per": "body:order"}
        self.configure({"rules": [rule | {"charset": "windows-1251"}]})
        self.runs("key", order("Юлия", "cp1251"))

        self.change({"rules": [rule | {"charset": "koi8-r", "previous": [{"charset": "windows-1251"}]}]})
        self.rejects("order-completed", "second tab", order("Юлия", "cp1251", b"other"))

    def test_a_label_with_an_invalid_byte_is_dropped(self):
        self.guard('"label": "body:order"')
        self.runs_once("key", order("Müller", "cp1252"))
        self.assertFalse(self.last_key().get("label"))

    def test_an_invalid_byte_in_a_condition_of_a_response_makes_the_outcome_unknown(self):
        self.guard(ORDERS + ', "outcomes": {"declined": [{"status": 200, "body:order": "zurück"}]}')
        self.runs("invalid", order("1"), reply=Reply(200, order("zurück", "cp1252")))
        self.rejects("outcome-unknown", "next card", order("1"))

        self.runs("valid", order("2"), reply=Reply(200, order("zurück", note=b"caf\xc3")))
        self.runs("another card", order("2"))

    def test_a_link_in_json_with_a_forms_content_type_is_neither_a_key_nor_a_condition(self):
        form = {"headers": {"content-type": "application/x-www-form-urlencoded"}}
        body = {"op": "pay", "order": "7", "link": "/?a=1&op=quote&key=z&b=2"}
        self.guard('"key": {"body": "key", "required": false}')
        self.passes_unguarded(None, body, **form)

        rule = {"paths": ["/"], "client": {"jwt_claim": "sub"}}
        quotes = rule | {"name": "quotes", "match": {"when": {"body:op": "quote"}}}
        self.configure({"rules": [quotes, rule | {"once_per": "body:order"}]})
        self.runs("first", body, **form)
        self.stops("second", body, **form)
