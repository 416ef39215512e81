//! Tests the conditions that classify responses (`outcomes`) and select requests (`match.when`).

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use super::rule_with;
use crate::http::classify::Meaning::{self, Failed, Final};
use crate::http::classify::{
    AddressCorrection, Challenge, Described, Origin, PaymentHeaders, Statuses, UpstreamResponse,
};
use crate::key::FieldError;
use crate::operation::FailKind;
use crate::record::FinalKind::{Declined, Pending, Redirected, Refused, Succeeded, Unclear};
use crate::record::{Outcome, Response, Subject};
use crate::request::find_key::{Arrived, Request, Selection};

fn meaning(outcomes: &Value, status: u16, header: &str, body: impl AsRef<[u8]>) -> Meaning {
    let rule = rule_with(json!({ "outcomes": outcomes, "on_ambiguous": "reexecute" })).unwrap();
    assert_eq!(
        Statuses::from_json(&rule.statuses.json).map(|read| read.checksum()),
        Some(rule.statuses.checksum())
    );
    let headers = Vec::from_iter(
        header.split_once(": ").map(|(name, value)| (name.to_owned(), value.into())),
    );
    let response = UpstreamResponse {
        status: Some(status),
        outcome: header.strip_prefix("idempotency-outcome: ").map(str::as_bytes),
        described: rule.statuses.describe_at(
            Some("shop.example *.shops.example"),
            status,
            &headers,
            Some(body.as_ref()),
        ),
        ..UpstreamResponse::default()
    };
    rule.meaning_under(&rule.terms, Origin::Upstream(status), &response)
}

fn fits(condition: &Value, body: &str) -> bool {
    meaning(&json!({ "declined": [condition] }), 200, "", body) == Final(Declined)
}

#[test]
fn the_outcome_header_outranks_a_response_condition_which_outranks_a_status() {
    let outcomes = json!({
        "succeeded": [204, { "body:result": "Paid" }, { "status": 302, "header:Location": { "prefix": "/thanks" } }],
        "pending": [202],
        "declined": [{ "body:result": ["Refused", "Cancelled"] }, { "header:x-result": "no" }],
        "not_done": [503, { "status": [422, 503], "body:errors.0.code": 7 }],
    });
    let (paid, refused) = (r#"{"result": "Paid"}"#, r#"{"result": "Cancelled"}"#);
    for (status, header, body, expected) in [
        (200, "", paid, Final(Succeeded)),
        (201, "", refused, Final(Declined)),
        (200, "idempotency-outcome: succeeded", refused, Final(Succeeded)),
        (200, "idempotency-outcome: declined", "<p>", Final(Declined)),
        (202, "", refused, Final(Declined)),
        (202, "", "{}", Final(Pending)),
        (204, "", "", Final(Succeeded)),
        (302, "location: /thanks/7", "", Final(Succeeded)),
        (302, "location: HTTPS://shop.example:8443/thanks?id=7", "", Final(Succeeded)),
        (302, "location: https://shop.example?next=/thanks", "", Final(Redirected)),
        (302, "location: /login?next=http://shop.example/thanks", "", Final(Redirected)),
        (422, "", r#"{"errors": [{"code": 7}]}"#, Failed(FailKind::NotDone)),
        (422, "", paid, Final(Refused)),
        (500, "", refused, Failed(FailKind::Ambiguous)),
        (503, "", "<p>", Failed(FailKind::NotDone)),
        // These responses are unclear: they match no list of `outcomes`, match two lists, or cannot be read.
        (200, "", r#"{"result": "Error"}"#, Final(Unclear)),
        (303, "location: /basket", "", Final(Unclear)),
        (200, "x-result: no", paid, Final(Unclear)),
        (200, "x-result: no", "<p>", Final(Unclear)),
        (200, "", r#"{"result": "Refused", "#, Final(Unclear)),
        (202, "", r#"{"result": "Paid", "result": "Refused"}"#, Final(Unclear)),
        (422, "", "<p>", Final(Unclear)),
    ] {
        assert_eq!(meaning(&outcomes, status, header, body), expected, "{status} {header} {body}");
    }
    assert_eq!(meaning(&json!({ "declined": [{ "body:a": 1 }] }), 200, "", "{}"), Final(Succeeded));
}

#[test]
fn an_unreadable_504_page_is_an_unknown_outcome_for_customer_sessions_and_webhooks() {
    for fields in [json!({ "one_at_a_time": "cookie:a" }), json!({ "source": "stripe-events" })] {
        let rule = rule_with(fields).unwrap();
        let page = UpstreamResponse {
            status: Some(504),
            described: Described::Unreadable,
            ..UpstreamResponse::default()
        };
        assert_eq!(
            rule.meaning_under(&rule.terms, Origin::Upstream(504), &page),
            Failed(FailKind::Ambiguous)
        );
    }
}

#[test]
fn a_condition_treats_json_null_and_an_empty_array_as_not_present() {
    let is = |present: bool, body| fits(&json!({ "body:a.b": { "present": present } }), body);
    for body in [
        "{}",
        "[]",
        r#"{"a": null}"#,
        r#"{"a": 7}"#,
        r#"{"a": {"b": null}}"#,
        r#"{"a": {"b": [ ]}}"#,
    ] {
        assert!(is(false, body) && !is(true, body), "{body}");
    }
    for body in
        [r#"{"a": {"b": ""}}"#, r#"{"a": {"b": false}}"#, r#"{"a": {"b": {}}}"#, r#"{"a.b": [1]}"#]
    {
        assert!(is(true, body) && !is(false, body), "{body}");
    }
    for body in ["", "<p>", r#"[{"a": {"b": 1}}]"#] {
        assert!(!is(true, body) && !is(false, body), "{body}");
    }
}

#[test]
fn a_condition_compares_json_numbers_by_their_digits_without_rounding() {
    let is =
        |choice: Value, value| fits(&json!({ "body:a": choice }), &format!(r#"{{"a": {value}}}"#));
    assert!(is(json!(10), "10.00") && is(json!(0), "0.0") && is(json!(7), "\"7\""));
    assert!(
        !is(json!(1), "10")
            && !is(json!(5), "\"05\"")
            && !is(json!(1_u64 << 53), "9007199254740993")
    );
}

#[test]
fn a_compressed_response_is_read_up_to_a_limit() {
    for (spaces, expected) in [(1 << 20, Declined), (4 << 20, Unclear)] {
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        write!(gzip, "\u{feff}{}{{\"ok\": false}}", " ".repeat(spaces)).unwrap();
        let outcomes = json!({ "declined": [{ "body:ok": false }] });
        assert_eq!(
            meaning(&outcomes, 200, "content-encoding: gzip", gzip.finish().unwrap()),
            Final(expected)
        );
    }
}

#[test]
fn a_condition_that_could_never_match_is_a_configuration_error() {
    for (condition, error) in [
        (json!({}), ": must be an object"),
        (json!({ "result": "a" }), ".result: unknown field"),
        (json!({ "status": "2xx" }), ".status: is not a status"),
        (json!({ "cookie:a": "b" }), ".cookie:a: is a part of a request"),
        (json!({ "body:errors[0]": "b" }), ".body:errors[0]: write names"),
        (json!({ "body:a.*.b": "b" }), ".body:a.*.b: write names"),
        (json!({ "body:a": null }), ".body:a: is invalid"),
        (json!({ "body:a": [] }), ".body:a: has 0 choices"),
        (json!({ "body:a": { "prefix": "a", "present": true } }), ".body:a: is invalid"),
    ] {
        let found = rule_with(json!({ "outcomes": { "declined": [condition] } })).unwrap_err();
        assert!(found.starts_with(&format!("rules[0].outcomes.declined[0]{error}")), "{found}");
    }
    assert!(rule_with(json!({ "match": { "when": { "status": 200 } } })).is_err());
}

#[test]
fn the_outcomes_checksum_depends_on_a_conditions_values_but_not_on_their_order() {
    let sum = |choices: [&str; 2]| {
        rule_with(json!({ "outcomes": { "declined": [{ "body:a": choices }] } }))
            .unwrap()
            .statuses
            .checksum()
    };
    assert_eq!(sum(["a", "b"]), sum(["b", "a"]));
    assert_ne!(sum(["a", "b"]), sum(["a", "c"]));
}

#[test]
fn match_when_checks_query_and_headers_before_it_reads_the_request_body() {
    use Arrived::{Headers, TooMuch, Whole};
    let rule =
        rule_with(json!({ "match": { "when": { "query:v": 2, "body:op": "Pay" } } })).unwrap();
    let (json, form, upload) = (
        "application/json",
        "application/x-www-form-urlencoded",
        "multipart/form-data; boundary=b",
    );
    for (path, kind, length, arrived, body, expected) in [
        ("/?v=1", json, "", Headers, "", Selection::Other),
        ("/?v=1&v=%32", json, "", Headers, "", Selection::NeedsBody),
        ("/?v=2", upload, "70000", Headers, "", Selection::NeedsBody),
        ("/?v=2", upload, "", Headers, "", Selection::NeedsBody),
        ("/?v=2", "application/grpc", "", Headers, "", Selection::Other),
        (
            "/?v=2",
            upload,
            "70",
            Whole,
            "--b\r\ncontent-disposition: form-data; name=op\r\n\r\nPay\r\n--b--\r\n",
            Selection::Fits,
        ),
        ("/?v=2", json, "", Whole, r#"{"op": "P\u0061y"}"#, Selection::Fits),
        ("/?v=2", "text/plain", "", Whole, r#"{"op": "Pay"}"#, Selection::Fits),
        ("/?v=2", form, "", Whole, "a=1&op=Pay&op=Save", Selection::Fits),
        ("/?v=2", form, "", Whole, "op=Back&op=Save", Selection::Other),
        ("/?v=2", json, "", Whole, r#"{"op": null}"#, Selection::Other),
        ("/?v=2", json, "", Whole, "", Selection::Other),
        ("/?v=2", json, "", Whole, r#"[{"op": "Cart"}, {}]"#, Selection::Other),
        ("/?v=2", json, "", Whole, r#"[{"op": "Cart"}, {"op": "Pay"}]"#, Selection::Batch),
        (
            "/?v=2",
            json,
            "",
            Whole,
            r#"{"op": "Cart", "op": "Pay"}"#,
            Selection::Unreadable(FieldError::Twice),
        ),
        ("/?v=2", json, "", TooMuch, r#"{"op": "Cart", "#, Selection::TooLarge),
        ("/?v=2", "text/plain", "", TooMuch, "a long text", Selection::Other),
    ] {
        let headers = [(":path", path), ("content-type", kind), ("content-length", length)];
        let request = Request::new(&rule, &headers, body.as_bytes());
        assert_eq!(request.selection(arrived), expected, "{headers:?} {body}");
    }
}

#[test]
fn contains_fits_one_text_of_a_list_and_is_unknown_for_anything_deeper() {
    let condition = json!({ "body:a.b": { "contains": "51" } });
    let outcomes = json!({ "declined": [condition] });
    let rule = rule_with(json!({ "match": { "when": condition } })).unwrap();
    let unknown = Selection::Unreadable(FieldError::Invalid);
    for (value, kind, selection) in [
        (json!(["first", null, "code 51"]), Declined, Selection::Fits),
        (json!([true, 2051]), Declined, Selection::Fits),
        (json!(["5", "1"]), Succeeded, Selection::Other),
        (json!([]), Succeeded, Selection::Other),
        (json!({ "code": 51 }), Unclear, unknown),
        (json!(["first", { "code": 51 }]), Unclear, unknown),
        (json!([["51"]]), Unclear, unknown),
        (json!(vec![0; 10_001]), Unclear, unknown),
    ] {
        for body in [json!({ "a": { "b": value } }), json!({ "a.b": value })] {
            let body = body.to_string();
            assert_eq!(meaning(&outcomes, 200, "", &body), Final(kind), "{body}");
            for (content_type, arrived) in [
                ("application/json", Arrived::Whole),
                ("application/octet-stream", Arrived::TooMuch),
            ] {
                let headers = [("content-type", content_type)];
                let request = Request::new(&rule, &headers, body.as_bytes());
                let found = request.selection(arrived);
                assert!(
                    found == selection || value == json!([]) && found == Selection::Undecided,
                    "{found:?} {body}"
                );
            }
            for other in [json!("code 51"), json!({ "prefix": "code" })] {
                let outcomes = json!({ "declined": [{ "body:a.b": other }] });
                assert_eq!(meaning(&outcomes, 200, "", &body), Final(Succeeded), "{body}");
            }
        }
    }
}

fn scalar() -> impl Strategy<Value = Value> {
    prop_oneof![
        any::<bool>().prop_map(Value::from),
        (0..3).prop_map(Value::from),
        "[x\"é]{0,2}".prop_map(Value::from)
    ]
}

fn document() -> impl Strategy<Value = Value> {
    prop_oneof![Just(Value::Null), scalar()].prop_recursive(3, 16, 3, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
            prop::collection::btree_map("[a0]", inner, 0..3).prop_map(|members| json!(members)),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(2000) })]

    #[test]
    fn a_condition_on_a_body_field_selects_the_same_value_as_a_json_pointer(data in document(), path in "data(\\.[a01]){0,2}", choice in scalar()) {
        let (body, part) = (json!({ "data": data }), format!("body:{path}"));
        let found = body.pointer(&format!("/{}", path.replace('.', "/")));
        let is_present = found.is_some_and(|value| !value.is_null() && *value != json!([]));
        prop_assert_eq!(fits(&json!({ &part: { "present": true } }), &body.to_string()), is_present);
        prop_assert_eq!(fits(&json!({ &part: choice }), &format!("{body:#}")), found == Some(&choice));
    }
}

#[test]
fn only_a_response_that_may_fit_a_condition_needs_its_body() {
    let statuses = Statuses::from_json(r#"{"declined":[{"status":200,"body:a":1}]}"#).unwrap();
    assert_eq!([200, 404].map(|status| statuses.needs_body(status, &[])), [true, false]);
}

#[test]
fn an_unreadable_body_makes_no_error_final() {
    for (word, status, expected) in [
        ("succeeded", 429, FailKind::Ambiguous),
        ("declined", 429, FailKind::NotDone),
        ("not_done", 502, FailKind::Ambiguous),
        ("final", 500, FailKind::Ambiguous),
    ] {
        let outcomes = json!({ word: [{ "status": status, "body:a": 1 }] });
        assert_eq!(meaning(&outcomes, status, "", "<p>"), Failed(expected), "{outcomes}");
    }
}

#[test]
fn a_path_in_location_fits_only_the_requests_own_hosts() {
    for choice in
        [json!("/checkout"), json!({ "prefix": "/checkout" }), json!({ "contains": "/checkout" })]
    {
        let outcomes = json!({ "declined": [{ "header:location": choice }] });
        let at = |origin| meaning(&outcomes, 302, &format!("location: {origin}/checkout"), "");
        for own in ["", "//shop.example", "HTTP://Shop.Example.:81", "https://a.shops.example"] {
            assert_eq!(at(own), Final(Declined), "{own}");
        }
        for foreign in [
            "//pay.example",
            "/\\pay.example",
            "https://shop.example@pay.example",
            "https://myshop.example",
        ] {
            assert!(matches!(at(foreign), Final(Unclear | Redirected)), "{foreign}");
        }
    }
}

#[test]
fn the_condition_that_is_suggested_for_another_host_fits_its_response() {
    let statuses =
        Statuses::from_json(r#"{"declined":[{"header:location":{"prefix":"/checkout"}}]}"#)
            .unwrap();
    let url = "https://www.shop.example/checkout?error=1";
    let headers = [("location".to_owned(), url.into())];
    let described = statuses.describe_at(Some("shop.example"), 302, &headers, None);
    let response = UpstreamResponse { status: Some(302), described, ..UpstreamResponse::default() };
    let outcomes = format!("{{{}}}", statuses.missing_condition(&response, &headers).unwrap());
    assert_eq!(
        meaning(&outcomes.parse().unwrap(), 302, &format!("location: {url}"), ""),
        Final(Declined)
    );
}

#[test]
fn a_condition_without_a_status_lets_an_error_stop_an_order_and_never_free_it() {
    for status in [409, 500, 504] {
        let under = |word: &str| {
            meaning(&json!({ word: [{ "header:x-charge": { "present": false } }] }), status, "", "")
        };
        for word in ["declined", "not_done", "final"] {
            assert_eq!(
                under(word),
                meaning(&json!({ "declined": [402] }), status, "", ""),
                "{word} {status}"
            );
        }
        assert_eq!((under("succeeded"), under("pending")), (Final(Succeeded), Final(Pending)));
    }
}

#[test]
fn no_beginning_of_a_body_decides_otherwise_than_the_whole_body() {
    let rule = rule_with(
        json!({ "match": { "when": { "body:op": ["Pay", 12, { "contains": "mutation pay" }] } } }),
    )
    .unwrap();
    let part = |name, value| {
        format!("--b\r\ncontent-disposition: form-data; name={name}\r\n\r\n{value}\r\n")
    };
    for (operation, expected) in [
        (json!("Pay"), Selection::Fits),
        (json!("a mutation pay {}"), Selection::Fits),
        (json!("Payout"), Selection::Other),
        (json!(123), Selection::Other),
    ] {
        let (text, file) = (operation.to_string().replace('"', ""), "x".repeat(50));
        let form = part("op", "Save".to_owned())
            + &part("b; filename=b", file.clone())
            + &part("op", text)
            + &part("a; filename=a", file.clone())
            + "--b--";
        let json = json!({ "a": { "op": "Pay" }, "op": operation, "z": file }).to_string();
        for (kind, body) in
            [("multipart/form-data; boundary=b", form), ("application/json-rpc", json)]
        {
            let headers = [("content-type", kind)];
            let after = |size, arrived| {
                Request::new(&rule, &headers, &body.as_bytes()[..size]).selection(arrived)
            };
            let may_still_fit = expected == Selection::Other && kind.starts_with("multipart");
            for size in 0..body.len() {
                let selection = after(size, Arrived::Beginning);
                assert!(
                    selection == expected
                        || selection == Selection::NeedsBody
                            && (may_still_fit || size + 50 < body.len()),
                    "{selection:?}: {}",
                    &body[..size]
                );
            }
            assert_eq!(after(body.len(), Arrived::Whole), expected, "{body}");
        }
    }
}

#[test]
fn an_https_redirect_or_a_payment_challenge_to_an_unpaid_request_counts_as_having_no_effect() {
    let rule = rule_with(json!({})).unwrap();
    let is_not_done = |status, response: UpstreamResponse<'_>| {
        rule.meaning_under(&rule.terms, Origin::Upstream(status), &response)
            == Failed(FailKind::NotDone)
    };
    let challenge = || UpstreamResponse {
        challenge: Some(Challenge::BeforeWork),
        ..UpstreamResponse::default()
    };
    assert!(is_not_done(422, challenge()));
    assert!(!is_not_done(
        422,
        UpstreamResponse {
            payment: PaymentHeaders { was_sent: true, has_receipt: false },
            ..challenge()
        }
    ));
    assert!(is_not_done(
        301,
        UpstreamResponse {
            correction: Some(AddressCorrection::Transport),
            ..UpstreamResponse::default()
        }
    ));
}

#[test]
fn an_operators_200_response_is_classified_by_the_rule_and_refused_if_it_means_declined() {
    let outcomes = r#"{"declined":[{"body:is":"no"}],"pending":[{"body:is":"later"}],"not_done":[{"body:is":"busy"}]}"#;
    let subject = Subject { outcomes: Some(outcomes.into()), ..Subject::default() };
    for (result, word, expected) in [
        ("yes", None, Some(Succeeded)),
        ("later", None, Some(Pending)),
        ("busy", None, None),
        ("no", None, None),
        ("no", Some("succeeded"), Some(Succeeded)),
    ] {
        let header = word.map(|word| ("idempotency-outcome".to_owned(), word.into()));
        let body = json!({ "is": result }).to_string().into_bytes();
        let response = Response::new(200, Vec::from_iter(header), body);
        assert_eq!(
            subject.kind_of_supplied(&Outcome::Response(response)),
            expected,
            "{result} {word:?}"
        );
    }
    let subject = Subject { outcomes: Some(r#"{"declined":[201]}"#.into()), ..subject };
    let bare = Outcome::Tombstone { status: 201, location: None };
    assert_eq!(subject.kind_of_supplied(&bare), Some(Succeeded));
}

#[test]
fn a_later_button_or_a_later_member_of_a_large_batch_can_still_be_a_payment() {
    let rule = rule_with(json!({ "match": { "when": { "body:op": "Pay" } } })).unwrap();
    let form = "--b\r\ncontent-disposition: form-data; name=op\r\n\r\nSave\r\n--b\r\ncontent-disposition: form-data; filename=a";
    for (kind, arrived, body, expected) in [
        ("multipart/form-data; boundary=b", Arrived::Beginning, form, Selection::NeedsBody),
        (
            "application/json-rpc",
            Arrived::TooMuch,
            r#"[{"op": "Pay"}, {"scan": "xx"#,
            Selection::Batch,
        ),
        (
            "application/json-rpc",
            Arrived::TooMuch,
            r#"[{} , {"op": "Pay", "scan": "xx"#,
            Selection::Batch,
        ),
        (
            "application/json-rpc",
            Arrived::TooMuch,
            r#"[{"op": "Save"}, {"scan": "xx"#,
            Selection::Undecided,
        ),
    ] {
        let headers = [("content-type", kind)];
        assert_eq!(
            Request::new(&rule, &headers, body.as_bytes()).selection(arrived),
            expected,
            "{body}"
        );
    }
}

#[test]
fn a_field_with_a_transfer_encoding_fits_if_any_server_would_read_it_so() {
    let rule = rule_with(json!({ "match": { "when": { "body:op": "Pay" } } })).unwrap();
    for (encoding, value, expected) in [
        ("base64", "UGF5", Selection::Fits),
        ("base64", "Pay", Selection::Fits),
        ("Quoted-Printable", "P=\r\n=61y", Selection::Fits),
        ("base64", "U2F2ZQ==", Selection::Other),
    ] {
        let body = format!(
            "--b\r\ncontent-disposition: form-data; name=op\r\ncontent-transfer-encoding: {encoding}\r\n\r\n{value}\r\n--b--"
        );
        let headers = [("content-type", "multipart/form-data; boundary=b")];
        let request = Request::new(&rule, &headers, body.as_bytes());
        assert_eq!(request.selection(Arrived::Whole), expected, "{value}");
    }
}

#[test]
fn the_last_reading_of_a_compressed_upload_finds_a_field_behind_a_file() {
    let rule = rule_with(json!({ "match": { "when": { "body:op": "Pay" } } })).unwrap();
    let part = "--b\r\ncontent-disposition: form-data; name=";
    let form = format!(
        "{part}a; filename=a\r\n\r\n{}\r\n{part}op\r\n\r\nPay\r\n--b--",
        "x".repeat(500_000)
    );
    let compress = |bytes: &[u8]| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    };
    let once = compress(form.as_bytes());
    // Without its header of ten bytes, gzip is a bare deflate stream.
    for (codings, body) in [
        ("gzip", &once[..]),
        ("deflate", &once[10..]),
        ("gzip, gzip", &compress(&once)),
        ("UTF-8", form.as_bytes()),
    ] {
        let headers =
            [("content-type", "multipart/form-data; boundary=b"), ("content-encoding", codings)];
        let request = Request::new(&rule, &headers, &body[..body.len() - 1]);
        assert_eq!(request.selection(Arrived::TooMuch), Selection::Fits, "{codings}");
    }
}
