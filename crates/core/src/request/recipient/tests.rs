use serde_json::{Value, json};

use super::*;
use crate::config::Config;

type Lines<'a> = &'a [(&'a str, &'a str)];

fn recipient(rule: &Value, headers: Lines<'_>, body: &str) -> Option<Recipient> {
    with_secrets(&["first"], rule, headers, body)
}

fn with_secrets(
    secrets: &[&str],
    rule: &Value,
    headers: Lines<'_>,
    body: &str,
) -> Option<Recipient> {
    let secrets: Vec<_> =
        secrets.iter().map(|id| Secret::new((*id).to_owned(), id.as_bytes())).collect();
    let config = Config::from_json(json!({ "rules": [rule] }).to_string().as_bytes()).unwrap();
    let headers: Vec<_> = headers.iter().map(|(a, b)| ((*a).to_owned(), (*b).to_owned())).collect();
    let request = Parts {
        method: b"POST",
        authority: b"127.0.0.1",
        path: b"/",
        query: b"",
        content_type: b"application/json",
        content_encoding: b"",
        headers: &headers,
        body: body.as_bytes(),
    };
    Recipient::of(&config.rules[0], &config.rules[0].terms_for("acme"), &request, &secrets)
}

fn caller(body: &str) -> Option<Recipient> {
    let fingerprint = json!({ "body": "json", "body_exclude": ["id"] });
    let rule = json!({ "paths": ["/"], "client": { "header": "x" }, "fingerprint": fingerprint });
    recipient(&rule, &[], body)
}

fn sender(headers: Lines<'_>, body: &str) -> Recipient {
    recipient(&json!({ "paths": ["/"], "source": "stripe-events" }), headers, body).unwrap()
}

/// A JSON-RPC batch whose calls have these ids.
fn calls(ids: &[&str]) -> Recipient {
    let call = |id: &&str| format!(r#"{{"jsonrpc":"2.0","method":"pay","id":{id}}}"#);
    caller(&format!("[{}]", ids.iter().map(call).collect::<Vec<_>>().join(","))).unwrap()
}

/// The body that `retry` gets. `None` if it is refused.
fn replay(
    first: Option<&Recipient>,
    retry: &Recipient,
    headers: Lines<'_>,
    body: &str,
) -> Option<String> {
    let headers: Vec<_> = headers.iter().map(|(a, b)| ((*a).to_owned(), (*b).into())).collect();
    match retry.fit(first.map(Recipient::note), 200, &headers, body.as_bytes()) {
        Fit::Whole => Some(body.to_owned()),
        Fit::Changed(response) => String::from_utf8(response.body).ok(),
        Fit::Refused => None,
    }
}

#[test]
fn a_json_rpc_replay_changes_only_the_responses_id() {
    let body = |id: &str| format!(r#" {{"result": {{"id": 1, "sum": 1.10}}, "id" : {id}}}"#);
    for first in [Some(&calls(&["1"])), None] {
        for id in ["7", r#""a\"b""#, "18446744073709551617"] {
            assert_eq!(replay(first, &calls(&[id]), &[], &body("1")), Some(body(id)));
        }
    }
}

#[test]
fn each_response_in_a_replayed_json_rpc_batch_gets_the_id_of_its_own_call() {
    let (first, retry) = (calls(&["1", "null", r#""\u0062""#]), calls(&[r#""b""#, "null", "1"]));
    let body = r#"[{"id":"b","error":{}},{"id":null,"error":{}},{"id":1,"result":"paid"}]"#;
    let wanted = r#"[{"id":1,"error":{}},{"id":null,"error":{}},{"id":"b","result":"paid"}]"#;
    assert_eq!(replay(Some(&first), &retry, &[], body).as_deref(), Some(wanted));
}

#[test]
fn invalid_members_of_a_json_rpc_batch_do_not_let_a_call_get_another_calls_result() {
    let batch = |first: u8, odd: &str| {
        let call = |id: u8| format!(r#"{{"jsonrpc":"2.0","method":"pay","id":{id}}}"#);
        caller(&format!("[{},{odd},{}]", call(first), call(first + 1))).unwrap()
    };
    let body = |first: u8| {
        let second = first + 1;
        format!(
            r#"[{{"id":{first},"method":"pay","result":null}},{{"id":{second},"method":"pay","error":{{}}}}]"#
        )
    };
    for odd in ["1", "null", "[7]"] {
        assert_eq!(replay(Some(&batch(1, odd)), &batch(2, odd), &[], &body(1)), Some(body(2)));
    }
    let twice = r#"{"id":8,"id":9}"#;
    assert_eq!(replay(Some(&batch(1, twice)), &batch(2, twice), &[], &body(1)), None);
}

#[test]
fn a_replayed_event_stream_changes_json_rpc_ids_in_responses_but_not_in_requests() {
    let events = |id: u8| {
        format!(
            ": ping\r\n\r\ndata: {{\"id\":1,\"method\":\"ask\"}}\n\nid: 1\ndata:{{\"id\":{id},\"result\":0}}\n\n"
        )
    };
    let stream = [("content-type", "text/event-stream")];
    assert_eq!(replay(Some(&calls(&["1"])), &calls(&["7"]), &stream, &events(1)), Some(events(7)));
}

#[test]
fn a_replay_that_may_answer_another_json_rpc_call_is_refused() {
    type Ids<'a> = &'a [&'a str];

    let paid = r#"[{"id":1,"result":"paid"}]"#;
    let long = format!("\"{}\"", "a".repeat(9_000));
    let cases: [(Option<Ids<'_>>, Ids<'_>, Lines<'_>, &str); 8] = [
        (None, &["2", "1"], &[], paid),
        (Some(&["1", "1"]), &["2", "3"], &[], paid),
        (Some(&["5"]), &["2"], &[], paid),
        (Some(&["null"]), &["2"], &[], ""),
        (Some(&["1"]), &[&long], &[], paid),
        (Some(&["1"]), &["2"], &[("content-digest", "sha-256=:a:")], paid),
        (Some(&["1"]), &["2"], &[("content-encoding", "gzip")], "\u{1f}"),
        (
            Some(&["1"]),
            &["2"],
            &[("content-type", "text/event-stream")],
            "data: {\"id\":\ndata: 1}",
        ),
    ];
    for (first, retry, headers, body) in cases {
        let first = first.map(calls);
        assert_eq!(replay(first.as_ref(), &calls(retry), headers, body), None, "{retry:?} {body}");
        if let Some(first) = &first {
            assert_eq!(replay(Some(first), first, headers, body).as_deref(), Some(body));
        }
    }
}

#[test]
fn replays_are_unchanged_except_for_json_rpc_ids_and_unauthenticated_webhooks() {
    assert!(caller(r#"{"id": 1, "method": "card"}"#).is_none());
    assert_eq!(replay(Some(&calls(&["1"])), &calls(&["2"]), &[], "paid").as_deref(), Some("paid"));
    let rule = json!({ "paths": ["/"], "client": { "header": "x" } });
    assert!(recipient(&rule, &[], r#"{"jsonrpc":"2.0","method":"pay","id":1}"#).is_none());
    let rule = json!({ "paths": ["/"], "source": "stripe-events", "open_to_strangers": false });
    assert!(recipient(&rule, &[], r#"{"id":"evt_1"}"#).is_none());
}

#[test]
fn only_a_webhook_with_the_same_body_and_credentials_gets_the_stored_content() {
    let (event, secret) = (r#"{"id":"evt_1","text":"a"}"#, ("x-bot-secret-token", "s3"));
    let first = sender(&[secret, ("x-request-id", "1")], event);
    let content = |first, retry: &Recipient| replay(first, retry, &[], "code 551203").unwrap();
    assert_eq!(
        content(Some(&first), &sender(&[("x-request-id", "2"), secret], event)),
        "code 551203"
    );
    assert_eq!(content(None, &first), "");
    for (stranger, has_other_body) in [
        (sender(&[], event), false),
        (sender(&[("x-bot-secret-token", "guess")], event), false),
        (sender(&[secret], r#"{"id":"evt_1"}"#), true),
    ] {
        let headers = [("location".to_owned(), b"/private".to_vec())];
        let bare = Response::new(201, Vec::new(), Vec::new());
        assert_eq!(stranger.fit(Some(first.note()), 201, &headers, b"code"), Fit::Changed(bare));
        assert_eq!(stranger.has_other_body(Some(first.note())), has_other_body);
    }
}

#[test]
fn a_body_that_only_acknowledges_a_webhook_is_replayed_to_any_sender() {
    let retry = sender(&[], "{}");
    for body in ["[accepted]", "success", "OK\n", r#"{"notificationResponse": "[accepted]"}"#] {
        assert_eq!(replay(None, &retry, &[], body).as_deref(), Some(body));
    }
    assert_eq!(replay(None, &retry, &[], r#"{"ok": 551203}"#).as_deref(), Some(""));
}

#[test]
fn a_webhooks_stored_digest_needs_the_secret_survives_its_rotation_and_is_not_a_header() {
    let rule = json!({ "paths": ["/"], "source": "stripe-events" });
    let under = |secrets| with_secrets(secrets, &rule, &[("authorization", "weak")], "{}").unwrap();
    let mut stored = Response::new(200, Vec::new(), Vec::new());
    under(&["old"]).leave_note(&mut stored);
    assert_eq!(stored.headers, []);

    let note = take_note(&mut stored).unwrap();
    assert_eq!(under(&["new", "old"]).fit(Some(&note), 200, &[], b"code"), Fit::Whole);
    let outsider = under(&["guessed"]);
    for digest in str::from_utf8(&note).unwrap().split(' ') {
        assert!(!format!("{outsider:?}").contains(digest), "{digest} needs no secret");
    }
}

#[test]
fn a_webhook_response_stored_by_0_5_0_is_replayed_whole_only_to_an_identical_request() {
    // Version 0.5.0 identified a webhook request by two unkeyed digests. The first covers the body. Without a query
    // or credentials, the second covers only the query's length prefix: eight zero bytes.
    let digests = [&b"{}"[..], &[0; 8]].map(|part| blake3::hash(part).to_hex()[..32].to_owned());
    let header = (MADE_FOR_HEADER.to_owned(), digests.join(" ").into_bytes());
    let mut stored = Response::new(200, vec![header], Vec::new());
    let note = take_note(&mut stored);
    assert_eq!(stored.headers, []);
    let fit = |headers| sender(headers, "{}").fit(note.as_deref(), 200, &[], b"code");
    assert_eq!(fit(&[]), Fit::Whole);
    assert_ne!(fit(&[("authorization", "guess")]), Fit::Whole);
}
