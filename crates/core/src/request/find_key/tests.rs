use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use super::*;
use crate::config::Config;
use crate::http::body_fields::Body;
use crate::key::FieldError;

fn rule(rule: Value) -> KeyRule {
    whole_rule(rule).unwrap().key
}

fn whole_rule(mut rule: Value) -> Option<crate::config::Rule> {
    let common = json!({
        "name": "events", "client": { "fixed": "all" }, "execute": { "direct": true },
        "on_ambiguous": "reexecute",
    });
    rule.as_object_mut().unwrap().extend(common.as_object().unwrap().clone());
    let config = json!({
        "namespace": "test", "secrets": [{ "id": "1", "env": "SECRET" }],
        "state": { "cluster": "latchkey" }, "rules": [rule],
    });
    Config::from_json(config.to_string().as_bytes()).ok()?.rules.pop()
}

fn find(key: &Value, headers: &[(&str, &str)], body: &str) -> Result<Option<Found>, KeyError> {
    Request { headers, body: body.as_bytes(), matches: Match::NONE, decoding: Decoding::default() }
        .key(&rule(json!({ "key": key })))
}

#[test]
fn an_order_label_is_read_from_a_header_or_body_field_and_is_empty_if_unreadable() {
    let label = |name: &str, headers: &[(&str, &str)], body: &str| {
        let parts = whole_rule(json!({ "label": name })).unwrap().label;
        Request {
            headers,
            body: body.as_bytes(),
            matches: Match::NONE,
            decoding: Decoding::default(),
        }
        .label(&parts)
    };
    let (header, form) =
        ([("ref", " h ")], [("content-type", "application/x-www-form-urlencoded")]);
    assert_eq!(label("Ref", &header, r#"{"Ref": "b"}"#), "h");
    assert_eq!(
        label("body:ref", &header, r#"{"ref": 12345678901234567890}"#),
        "12345678901234567890"
    );
    assert_eq!(label("order.id", &[], r#"{"order": {"id": "a\nb"}}"#), "a b");
    assert_eq!(label("metadata[order]", &form, "metadata%5Border%5D=B%C3%BCro"), "Büro");
    assert_eq!(label("ref", &[], &json!({ "ref": "€".repeat(200) }).to_string()), "€".repeat(42));
    for body in ["", "{", "[1]", r#"{"ref": {}}"#, r#"{"ref": null}"#] {
        assert_eq!(label("ref", &[], body), "", "{body}");
    }
    assert_eq!(whole_rule(json!({ "label": "Authorization" })), None);
}

#[test]
fn different_parts_never_give_the_same_composite_key() {
    let key = json!({ "parts": ["x-shop", "body:kind", "body:id"] });
    let of =
        |shop, body: Value| find(&key, &[("x-shop", shop)], &body.to_string()).unwrap().unwrap();
    let all = [
        of("a", json!({ "kind": "bc", "id": 1 })),
        of("ab", json!({ "kind": "c", "id": 1 })),
        of("a", json!({ "kind": "bc", "id": 2 })),
        of("a", json!({ "kind": true, "id": 1 })),
        of("a", json!({ "kind": false, "id": 1 })),
        of("a", json!({ "kind": "bc", "id": "é" })),
        of("a", json!({ "kind": "bc", "id": "%C3%A9" })),
    ];
    for (at, one) in all.iter().enumerate() {
        assert!(!all[..at].contains(one), "{at}");
    }
    assert_eq!(all[0], of("a", json!({ "id": "1", "kind": "bc", "attempt": 2 })));
    assert_eq!((all[0].key.as_str(), all[5].key.as_str()), ("1", "%C3%A9"));
}

#[test]
fn a_key_with_one_part_equals_a_plain_header_or_body_key() {
    let read = |key| find(&key, &[("x-id", "\"7\"")], r#"{"id": "8"}"#).unwrap().unwrap();
    assert_eq!(read(json!({ "parts": ["X-Id"] })), read(json!({ "header": "x-id" })));
    assert_eq!(read(json!({ "parts": ["body:id"] })), read(json!({ "body": "id" })));
    assert_eq!(read(json!({ "parts": ["x-id"] })).scope(None), None);
}

#[test]
fn a_composite_key_uses_its_fallback_only_if_a_primary_part_is_missing() {
    let key = json!({ "parts": ["x-source", "x-id"], "fallback": [["body:source", "body:id"]] });
    let headers = [("x-source", "/a"), ("x-id", "1")];
    let in_headers = find(&key, &headers, r#"{"source": "/b", "id": "2", "id": "3"}"#).unwrap();
    assert!(in_headers.is_some());
    assert_eq!(find(&key, &headers, "<xml/>"), Ok(in_headers.clone()));
    let incomplete = [("x-source", ""), ("x-id", "2")];
    assert_eq!(find(&key, &incomplete, r#"{"source": "/a", "id": "1"}"#), Ok(in_headers));
    for body in [r#"{"id": "1"}"#, r#"{"source": "/a", "id": true}"#] {
        assert_eq!(find(&key, &[], body), Ok(None), "{body}");
    }
}

#[test]
fn a_repeated_header_or_field_of_a_composite_key_is_an_error() {
    let key = json!({ "parts": ["x-source", "body:id"] });
    let twice = [("x-source", "a"), ("x-source", "b")];
    assert_eq!(find(&key, &twice, r#"{"id": 1}"#), Err(KeyError::SeveralLines(2)));
    assert_eq!(find(&key, &twice[..1], r#"{"id": 1, "id": 2}"#), Err(FieldError::Twice.into()));
}

#[test]
fn a_key_that_includes_the_body_differs_for_batches_with_the_same_first_id() {
    let key = json!({ "parts": ["body", "body:0.id"] });
    let of = |body| find(&key, &[], body).unwrap().unwrap();
    assert_ne!(of(r#"[{"id": 1}]"#), of(r#"[{"id": 1}, {"id": 2}]"#));
}

#[test]
fn only_cloud_events_that_version_0_2_0_could_read_are_also_looked_up_by_their_id_alone() {
    let old = |rule: &KeyRule, headers: &[(&str, &str)], body: &str| {
        Request {
            headers,
            body: body.as_bytes(),
            matches: Match::NONE,
            decoding: Decoding::default(),
        }
        .key(rule)
        .unwrap()
        .unwrap()
        .former_names()
        .pop()
    };
    let (events, binary) =
        (rule(json!({ "source": "cloud-events" })), [("ce-source", "/a"), ("ce-id", "1")]);
    assert_eq!(Ok(old(&events, &binary, "")), find(&json!({ "header": "ce-id" }), &binary, ""));
    assert_eq!(old(&events, &[], r#"{"specversion": "1.0", "source": "/a", "id": "1"}"#), None);
    assert_eq!(
        old(&rule(json!({ "key": { "parts": ["ce-source", "ce-id"] } })), &binary, ""),
        None
    );
}

#[test]
fn operators_see_the_event_id_even_if_the_body_is_truncated() {
    let rule = rule(json!({ "key": { "parts": ["x-id"], "fallback": [["body:a", "body:id"]] } }));
    let shown = |headers: &[(&str, &str)], body: &str| {
        Request {
            headers,
            body: body.as_bytes(),
            matches: Match::NONE,
            decoding: Decoding::default(),
        }
        .shown_id(&rule)
    };
    assert_eq!(shown(&[], r#"{"id": "evt_1", "data": "aaa"#).as_deref(), Some("evt_1"));
    assert_eq!(shown(&[("x-id", "é")], "").as_deref(), Some("%C3%A9"));
    assert_eq!(shown(&[], "{}"), None);
}

#[test]
fn a_key_can_be_in_the_query() {
    let key = json!({ "query": "request-id", "required": false });
    let of = |path| find(&key, &[(":path", path)], "");
    let in_header = find(&json!({}), &[("idempotency-key", "a/b c")], "");
    for path in ["/pay?request-id=a/b+c", "/pay?x=?&request%2Did=a%2Fb%20c&y#request-id=d"] {
        assert_eq!(of(path), in_header, "{path}");
    }
    for path in ["/pay", "/pay?", "/request-id=a", "/pay?my-request-id=a"] {
        assert_eq!(of(path), Ok(None), "{path}");
    }
    assert_eq!(of("/pay?request-id="), Err(KeyError::Empty));
    assert_eq!(of("/pay?request-id=a&request%2Did=a"), Err(FieldError::TwiceInQuery.into()));
    assert!(matches!(of("/pay?request-id=undefined"), Err(KeyError::Placeholder(_))));
    assert!(!rule(json!({ "key": key })).reads_body());
}

#[test]
fn a_query_parameter_can_be_part_of_a_composite_key_or_an_order_label() {
    let key = json!({ "parts": ["query:shop", "body:id"] });
    let of = |path| find(&key, &[(":path", path)], r#"{"id": 1}"#).unwrap().unwrap();
    assert_ne!(of("/?shop=a"), of("/?shop=b"));
    let label = whole_rule(json!({ "label": "query:order" })).unwrap().label;
    assert_eq!(
        Request {
            headers: &[(":path", "/?order=A%201")],
            body: b"",
            matches: Match::NONE,
            decoding: Decoding::default()
        }
        .label(&label),
        "A 1"
    );
    let own = rule(json!({ "source": "slack", "key": { "query": "id" } }));
    assert_eq!((own.forms, own.required), (vec![vec![Part::Query("id".to_owned())]], true));
    for key in
        [json!({ "query": "?id" }), json!({ "query": "" }), json!({ "query": "a", "body": "a" })]
    {
        assert_eq!(whole_rule(json!({ "key": key })), None, "{key}");
    }
}

#[test]
fn an_unreadable_body_is_an_error_even_if_the_key_in_it_is_optional() {
    let key = json!({ "parts": ["body:id"], "fallback": [["x-id"]], "required": false });
    for body in [r#"{"id": "1""#, r#"{"id": "1", "rate": }"#, r#"[{"id": 1},"#] {
        assert_eq!(find(&key, &[], body), Err(FieldError::Malformed.into()), "{body}");
        assert!(matches!(find(&key, &[("x-id", "1")], body), Ok(Some(_))), "{body}");
    }
    let brotli = [("content-encoding", "br")];
    assert_eq!(find(&key, &brotli, "\x0b\x03"), Err(FieldError::Compressed.into()));
    for body in ["", "{}", "<soap/>"] {
        assert_eq!(find(&key, &[], body), Ok(None), "{body}");
    }
}

#[test]
fn a_body_that_0_3_0_could_not_parse_is_also_looked_up_by_its_fallback_key() {
    let key = json!({ "parts": ["body:id"], "fallback": [["x-id"]] });
    let of = |body| find(&key, &[("x-id", "delivery")], body).unwrap().unwrap();
    let marked = of("\u{feff}{\"id\": \"event\"}");
    assert_eq!((marked.key.as_str(), marked.former_names()), ("event", vec![of("{}")]));
    assert_eq!(of(r#"{"id": "event", "rate": NaN}"#), marked);
    assert_eq!(of(r#"{"id": "event"}"#).former_names(), []);
}

#[test]
fn different_ids_in_latin_1_give_different_keys() {
    let form = [("content-type", "application/x-www-form-urlencoded; charset=latin1")];
    let of = |body| find(&json!({ "parts": ["body:id"] }), &form, body).unwrap().unwrap();
    assert_ne!(of("id=M%FCller").key, of("id=M%F6ller").key);
    let former_names = of("id=M%FCller").former_names();
    assert!(!former_names.is_empty() && former_names == of("id=M%F6ller").former_names());
}

/// Random JSON with so few member names that most random field paths find a value.
fn any_json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        "[a\"\\\\é]{0,3}".prop_map(Value::from),
    ];
    leaf.prop_recursive(3, 24, 3, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..3).prop_map(Value::from),
            vec(("[a01]", inner), 0..3).prop_map(Value::from_iter),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(5000) })]

    #[test]
    fn a_field_path_finds_the_same_value_as_a_json_pointer(
        body in any_json(),
        paths in vec(vec("[a01]", 1..4), 1..6),
    ) {
        let paths: Vec<_> = paths.iter().map(Vec::as_slice).collect();
        let json = body.to_string();
        let decoding = crate::config::Decoding::default();
        let fields = Body { content_type: b"", codings: b"", bytes: json.as_bytes(), decoding }.read(&paths);
        prop_assert_eq!(fields.reading, Reading::Complete);
        for (path, field) in paths.iter().zip(fields.values) {
            let expected = match body.pointer(&format!("/{}", path.join("/"))) {
                Some(Value::String(text)) => Some(Field::Text(text.clone())),
                Some(Value::Number(number)) => Some(Field::Text(number.to_string())),
                Some(Value::Bool(flag)) => Some(Field::Flag(*flag)),
                Some(_) | None => None,
            };
            let found = Some(field).filter(|it| matches!(it, Field::Text(_) | Field::Flag(_)));
            prop_assert_eq!(found, expected, "{:?}", path);
        }
    }
}
