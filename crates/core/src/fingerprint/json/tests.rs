use proptest::prelude::*;
use serde_json::Value;

use super::reader::{DEPTH_MAX, VALUES_MAX};
use super::*;

fn form_of(content_type: &str, encoding: &str, body: &[u8]) -> Option<Vec<u8>> {
    let request = Parts {
        method: b"POST",
        authority: b"api.example",
        path: b"/payments",
        query: b"",
        content_type: content_type.as_bytes(),
        content_encoding: encoding.as_bytes(),
        headers: &[],
        body,
    };
    canonical(&request, Numbers::AsWritten, &Recipe::default())
}

fn of(body: &str) -> Option<Vec<u8>> {
    form_of("application/json", "", body.as_bytes())
}

fn equal(one: &str, other: &str) {
    assert!(of(one).is_some(), "{one}");
    assert_eq!(of(one), of(other), "{one} {other}");
}

fn differ(one: &str, other: &str) {
    assert!(of(one).is_some() && of(other).is_some(), "{one} {other}");
    assert_ne!(of(one), of(other), "{one} {other}");
}

fn not_understood(body: &[u8]) {
    assert_eq!(form_of("application/json", "", body), None, "{}", String::from_utf8_lossy(body));
}

#[test]
fn json_comparison_ignores_member_order_and_white_space() {
    equal(r#"{"a":1,"b":[true,null]}"#, " {\n\t\"b\" : [ true , null ] ,\r \"a\" : 1 } ");
    equal(r#"{"x":{"b":1,"a":2}}"#, r#"{"x":{"a":2,"b":1}}"#);
    equal("[]", "[ ]");
    equal("{}", "{ }");
}

#[test]
fn json_arrays_with_another_order_or_nesting_differ() {
    differ("[1,2]", "[2,1]");
    differ("[[1],2]", "[1,[2]]");
    differ("[1,2]", "[[1,2]]");
}

#[test]
fn json_numbers_are_compared_as_they_are_written() {
    for (one, other) in [
        ("1", "1.0"),
        ("1", "1e0"),
        ("1e1", "1E1"),
        ("0", "-0"),
        ("9007199254740993", "9007199254740992"),
    ] {
        differ(one, other);
        differ(&format!(r#"{{"amount":{one}}}"#), &format!(r#"{{"amount":{other}}}"#));
    }
}

#[test]
fn json_strings_are_compared_unescaped_but_without_unicode_normalisation() {
    equal(r#""caf\u00e9\n\/""#, "\"caf\u{e9}\\n/\"");
    equal(r#""\ud83d\ude00""#, "\"\u{1f600}\"");
    equal(r#"{"\u0061":1}"#, r#"{"a":1}"#);
    differ("\"caf\u{e9}\"", "\"cafe\u{301}\"");
    differ(r#""1""#, "1");
    differ(r#""true""#, "true");
    differ("null", "{}");
    differ(r#"{"a":null}"#, "{}");
    differ(r#"{"ab":"c"}"#, r#"{"a":"bc"}"#);
    differ("{}", "[]");
}

#[test]
fn the_json_parser_rejects_invalid_json_and_duplicate_member_names() {
    let bodies: [&[u8]; 30] = [
        b"",
        b" ",
        br#"{"amount":1,"amount":100}"#,
        br#"{"a":1,"\u0061":1}"#,
        br#""\ud800""#,
        br#""\udc00""#,
        br#""\ud800\u0061""#,
        b"\"\xff\"",
        b"\xef\xbb\xbf{}",
        b"{} {}",
        b"1 2",
        b"NaN",
        b"-",
        b"01",
        b"1.",
        b".5",
        b"1e",
        b"+1",
        b"[1,]",
        b"[,1]",
        b"{\"a\":1,}",
        b"{a:1}",
        b"{'a':1}",
        b"\"a\tb\"",
        br#""\x""#,
        br#""\u12g4""#,
        b"\"open",
        b"{\"a\"",
        b"tru",
        b"// comment\n1",
    ];
    for body in bodies {
        not_understood(body);
    }
}

#[test]
fn canonical_json_is_at_most_one_byte_longer_than_the_body() {
    let deepest = format!("{}{}", "[".repeat(DEPTH_MAX - 1), "]".repeat(DEPTH_MAX - 1));
    let items = ["[]", "{}", "1", "[1]", "\"\"", r#"{"a":1}"#, r#"{"a":{"a":{}}}"#, &deepest];
    for item in items {
        let body = format!("[{}]", vec![item; 1000].join(","));
        assert!(of(&body).unwrap().len() <= body.len() + 1, "{item}");
    }
}

#[test]
fn json_with_too_many_values_is_not_parsed() {
    let values = |count: usize| format!("[{}]", vec!["[]"; count - 1].join(","));
    assert!(of(&values(VALUES_MAX)).is_some());
    not_understood(values(VALUES_MAX + 1).as_bytes());
}

#[test]
fn json_that_is_too_deep_or_too_large_is_not_parsed() {
    let nested = |depth: usize| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
    assert!(of(&nested(DEPTH_MAX)).is_some());
    not_understood(nested(DEPTH_MAX + 1).as_bytes());
    not_understood("[".repeat(100_000).as_bytes());
    not_understood("{\"a\":".repeat(100_000).as_bytes());
    let text = |size: usize| format!("\"{}\"", "a".repeat(size - 2));
    assert!(of(&text(BODY_MAX_BYTES)).is_some());
    not_understood(text(BODY_MAX_BYTES + 1).as_bytes());
}

#[test]
fn only_json_without_a_content_encoding_is_parsed() {
    for content_type in ["application/json; charset=utf-8", "Application/Problem+JSON"] {
        assert!(form_of(content_type, "", b"{}").is_some(), "{content_type}");
    }
    let others = ["", "text/plain", "application/x-www-form-urlencoded", "multipart/form-data"];
    for content_type in others {
        assert_eq!(form_of(content_type, "", b"{}"), None, "{content_type}");
    }
    assert!(form_of("application/json", "Identity", b"{}").is_some());
    assert_eq!(form_of("application/json", "gzip", b"{}"), None);
}

/// Writes `value` as JSON, with its members in an order that depends on `seed`.
fn shuffled(value: &Value, seed: u64, out: &mut String) {
    match value {
        Value::Object(members) => {
            let mut members: Vec<_> = members.iter().collect();
            let at = usize::try_from(seed).unwrap_or(0) % members.len().max(1);
            members.rotate_left(at);
            let member = |(name, value): (&String, &Value)| {
                let mut text = format!("{}: ", Value::String(name.clone()));
                shuffled(value, seed / 2, &mut text);
                text
            };
            let members: Vec<_> = members.into_iter().map(member).collect();
            out.push_str(&format!("{{{}}}", members.join(" , ")));
        }
        Value::Array(items) => {
            let item = |value| {
                let mut text = String::new();
                shuffled(value, seed / 3, &mut text);
                text
            };
            let items: Vec<_> = items.iter().map(item).collect();
            out.push_str(&format!("[{}]", items.join(",")));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            out.push_str(&value.to_string());
        }
    }
}

fn values() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i32>().prop_map(Value::from),
        any::<String>().prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 32, 5, |inner| {
        prop_oneof![
            proptest::collection::vec(inner.clone(), 0..5).prop_map(Value::from),
            proptest::collection::btree_map(any::<String>(), inner, 0..5)
                .prop_map(|members| Value::Object(members.into_iter().collect())),
        ]
    })
}

proptest! {
    #[test]
    fn any_order_of_json_members_gives_the_same_canonical_form(value in values(), seed in any::<u64>()) {
        let mut text = String::new();
        shuffled(&value, seed, &mut text);
        let form = of(&value.to_string());
        prop_assert!(form.as_ref().is_some_and(|form| form.len() <= value.to_string().len() + 1));
        prop_assert_eq!(form, of(&text), "{}", text);
    }

    #[test]
    fn different_json_values_have_different_canonical_forms(one in values(), other in values()) {
        prop_assert_eq!(one == other, of(&one.to_string()) == of(&other.to_string()));
    }

    /// `serde_json` accepts every body that the fingerprint's parser accepts, and nothing panics.
    #[test]
    fn everything_that_the_parser_accepts_is_valid_json(body in proptest::collection::vec(any::<u8>(), 0..64)) {
        if form_of("application/json", "", &body).is_some() {
            prop_assert!(serde_json::from_slice::<Value>(&body).is_ok());
        }
    }
}

#[test]
fn equal_json_numbers_normalise_to_the_same_value_in_any_notation_without_rounding() {
    let equal = |numbers: &[&str]| {
        let values: Vec<_> = numbers.iter().map(|it| exact(it.as_bytes()).unwrap()).collect();
        assert!(values.windows(2).all(|pair| pair[0] == pair[1]), "{numbers:?} {values:?}");
    };
    equal(&["1", "1.0", "1e0", "10e-1", "0.1E+1"]);
    equal(&["0", "-0", "0.00", "0e9"]);
    equal(&["-1250", "-1.25e3", "-1250.0"]);
    let differ =
        [["1", "10"], ["1", "-1"], ["9007199254740992", "9007199254740993"], ["0.1", "0.01"]];
    for [one, other] in differ {
        assert_ne!(exact(one.as_bytes()), exact(other.as_bytes()), "{one} {other}");
    }
    for text in ["true", "null", "1e99999999999999999999"] {
        assert_eq!(exact(text.as_bytes()), None, "{text}");
    }
}
