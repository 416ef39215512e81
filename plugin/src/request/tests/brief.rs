//! A first claim has only the fingerprint for a new record. The others come later, and are the same
//! as if they had come at once.

use latchkey_core::config::RuleMode;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use super::*;

const HEADERS: &[(&str, &[u8])] = &[
    ("x-http-method", b"POST"),
    ("x_http_method_override", b"PATCH"),
    ("x-method-override", b"POST"),
    ("authorization", b"Bearer 1"),
    ("cookie", b"a=1"),
    ("accept-encoding", b"gzip"),
    ("x-envoy-note", b"1"),
    ("x-envoy-note", b"2"),
    (":path", b"/payments//a?k=k1"),
];

const BODIES: &[(&[u8], &[u8])] = &[
    (b"application/json", br#"{"order":"1","k":"k1","a.b":2}"#),
    (b"application/x-www-form-urlencoded", b"order=1&k=k1"),
    (
        b"multipart/form-data; boundary=b",
        b"--b\r\ncontent-disposition: form-data; name=\"order\"\r\n\r\n1\r\n\
          --b\r\ncontent-disposition: form-data; name=\"k\"\r\n\r\nk1\r\n--b--\r\n",
    ),
];

fn fields() -> Vec<(&'static str, Value)> {
    vec![
        ("key", json!({"body": "k"})),
        ("once_per", json!("body:order")),
        ("execute", json!({"mode": "attached"})),
        ("fingerprint", json!({"headers": ["accept-encoding", "x-envoy-note"]})),
        (
            "fingerprint",
            json!({"body": "json", "body_exclude": ["a.b"], "previous": [{"body": "raw"}]}),
        ),
        ("previous", json!([{"client": {"fixed": "former"}}])),
    ]
}

proptest! {
    #[test]
    fn a_brief_claim_begins_and_becomes_the_claim_that_is_hashed_at_once(
        fields in subsequence(fields(), 0..=4),
        mut lines in subsequence(HEADERS, 0..=HEADERS.len()),
        (content_type, body) in select(BODIES),
    ) {
        let fields = fields.into_iter().map(|(name, value)| (name.to_owned(), value));
        let mut fields = Value::Object(fields.collect());
        fields["open_to_strangers"] = false.into();
        let config = config(&fields);
        lines.push(("content-type", content_type));
        let headers = request(&lines);

        let first = brief(&config, &headers, body).claim.candidates;
        let full = complete(&config, &headers, body).claim.candidates;
        prop_assert_eq!(&first[..], &full[..2]);
        prop_assert_eq!(&first[0].parts, &full[0].parts);

        // In observe mode, a request is hashed in all ways before any header is withheld.
        let mut observing = config.clone();
        observing.rules[0].mode = RuleMode::Observe;
        let at_once = plan(&config, &headers)
            .complete(&observing, &secrets(), ExecutionId([7; 16]), "", body.to_vec())
            .unwrap()
            .unwrap();
        prop_assert!(!at_once.digests.is_brief());
        if config.rules[0].once_per.is_some() || !config.rules[0].key.reads_body() {
            prop_assert_eq!(at_once.claim.candidates, full);
        }
    }
}

#[test]
fn a_request_without_a_key_has_all_its_fingerprints_at_once() {
    let config = config(
        &json!({"once_per": "body:order", "key": {"required": false}, "open_to_strangers": false}),
    );
    let headers = without("idempotency-key", &[("content-type", b"application/json")]);
    assert!(!brief(&config, &headers, br#"{"order":"1"}"#).digests.is_brief());
}

#[test]
fn large_json_is_compared_by_its_value() {
    let note = "x".repeat(5_000);
    for mode in ["json", "json_values"] {
        let config = config(&json!({"fingerprint": {"body": mode}}));
        let of = |body: String| {
            let headers = request(&[("content-type", b"application/json")]);
            brief(&config, &headers, body.as_bytes()).claim.candidates.remove(0)
        };
        let first = of(format!(r#"{{"a":"{note}","b":1}}"#));
        assert_eq!(first, of(format!(r#"{{ "b":1, "a":"{note}" }}"#)));
        assert_ne!(first, of(format!(r#"{{"a":"{note}","b":2}}"#)));
    }
}
