//! What the filter computes once a request's body has arrived: the key's identity, the fingerprint,
//! and what the upstream will get.

use std::time::Duration;

use super::*;

/// The request's fingerprint, keyed with the first of the gateway's secrets.
fn fingerprint(config: &Config, headers: &Headers, body: &[u8]) -> [u8; 32] {
    complete(config, headers, body).claim.candidates[0].fingerprint.digest
}

/// Asserts that all fingerprints differ.
fn assert_all_differ(prints: &[[u8; 32]]) {
    for (at, print) in prints.iter().enumerate() {
        assert!(!prints[..at].contains(print), "number {at}");
    }
}

#[test]
fn method_url_content_headers_and_body_each_change_the_fingerprint() {
    let mut config = config(&json!({}));
    config.rules[0].matches.methods.push("PATCH".to_owned());
    let of = |lines: &[(&str, &[u8])]| fingerprint(&config, &request(lines), b"pay 1");
    assert_eq!(of(&[]), of(&[]));
    assert_all_differ(&[
        of(&[]),
        of(&[(":method", b"PATCH")]),
        of(&[("x-http-method-override", b"PATCH")]),
        of(&[("x-http-method-override", b"DELETE")]),
        of(&[(":path", b"/payments/2")]),
        of(&[(":path", b"/payments?a=1")]),
        of(&[(":authority", b"other.example")]),
        of(&[("content-type", b"text/plain")]),
        of(&[("content-encoding", b"gzip")]),
        fingerprint(&config, &request(&[]), b"pay 2"),
        fingerprint(&config, &request(&[]), b""),
    ]);
}

#[test]
fn a_method_in_lower_case_is_the_same_method() {
    let config = config(&json!({}));
    let lower = request(&[(":method", b"post")]);
    assert_eq!(fingerprint(&config, &lower, b""), fingerprint(&config, &request(&[]), b""));
    let (headers, _) = sent(complete(&config, &lower, b""));
    assert!(headers.contains(&(":method".to_owned(), "POST".to_owned())), "{headers:?}");
}

#[test]
fn other_headers_do_not_change_the_fingerprint() {
    let config = config(&json!({}));
    let retried = request(&[
        ("x-request-id", b"2"),
        ("traceparent", b"00-2"),
        ("x-csrf-token", b"rotated"),
        (":scheme", b"http"),
    ]);
    let first = fingerprint(&config, &request(&[]), b"pay 1");
    assert_eq!(first, fingerprint(&config, &retried, b"pay 1"));
}

#[test]
fn path_and_query_are_split_at_the_first_question_mark() {
    let config = config(&json!({}));
    let of = |path: &str| fingerprint(&config, &request(&[(":path", path.as_bytes())]), b"");
    assert_eq!(of("/payments"), of("/payments?"), "an empty query is none");
    assert_all_differ(&[
        of("/payments"),
        of("/payments?ab"),
        of("/payments?a?b"),
        of("/payments?a%3Fb"),
        of("/payments??ab"),
        of("/paymentsab"),
    ]);
}

#[test]
fn the_fingerprint_covers_every_value_of_a_listed_header_in_order() {
    let config = config(&json!({"fingerprint": {"headers": ["X-Version", "x-tenant"]}}));
    let of = |lines: &[(&str, &[u8])]| fingerprint(&config, &request(lines), b"pay 1");
    assert_all_differ(&[
        of(&[]),
        of(&[("x-version", b"1")]),
        of(&[("x-version", b"")]),
        of(&[("x-tenant", b"1")]),
        of(&[("x-version", b"1"), ("x-version", b"2")]),
        of(&[("x-version", b"2"), ("x-version", b"1")]),
        of(&[("x-version", b"1"), ("x-version", b"1")]),
        of(&[("x-version", b"1"), ("x-tenant", b"2")]),
    ]);
    let moved = of(&[("x-tenant", b"2"), ("x-version", b"1")]);
    assert_eq!(of(&[("x-version", b"1"), ("x-tenant", b"2")]), moved, "the rule orders names");
    assert_eq!(of(&[("x-version", b"1")]), of(&[("x-other", b"1"), ("x-version", b"1")]));
}

#[test]
fn a_claim_has_a_fingerprint_for_each_secret_with_the_preferred_secret_first() {
    let guarded = complete(&config(&json!({})), &request(&[]), b"pay 1");
    let candidates = &guarded.claim.candidates;
    let secrets: Vec<_> =
        candidates.iter().map(|candidate| candidate.fingerprint.secret.as_str()).collect();
    assert_eq!(secrets, ["new", "old"].repeat(3), "the other variants find earlier keys");
    assert_ne!(candidates[0].upstream_key, candidates[1].upstream_key);
}

#[test]
fn quoted_and_bare_spellings_are_one_key_of_one_client() {
    let config = config(&json!({"client": {"header": "x-client"}}));
    let of = |client: &[u8], key: &[u8]| {
        complete(&config, &request(&[("x-client", client), ("idempotency-key", key)]), b"")
    };
    let (bare, quoted) = (of(b"acme", b"k1"), of(b"acme", b"\"k1\""));
    assert_eq!(bare.identity, quoted.identity);
    assert_eq!(bare.claim, quoted.claim);
    assert_ne!(bare.identity, of(b"acme", b"k2").identity);
    assert_ne!(bare.identity, of(b"other", b"k1").identity, "another client's key is another");
}

#[test]
fn a_claim_carries_the_gateway_the_client_the_key_and_the_rules_limits() {
    let config = config(&json!({"lease_ms": 9000, "retry": {"attempts_max": 3}}));
    let guarded = complete(&config, &request(&[]), b"pay 1");
    let (rule, claim) = (guarded.rule, guarded.claim.clone());
    assert_eq!((rule, sent(guarded).1), (0, b"pay 1".to_vec()));
    assert_eq!(claim.execution, ExecutionId([7; 16]));
    assert_eq!(claim.gateway, "gateway-1");
    assert_eq!((claim.terms.lease, claim.terms.attempts_max), (Duration::from_secs(9), 3));
    let subject = claim.subject;
    let names = [subject.namespace, subject.rule, subject.client, subject.key];
    assert_eq!(names, ["test", "payments", "acme", "k1"]);
}

#[test]
fn only_forbidden_headers_are_removed_for_the_upstream() {
    let config = config(&json!({"key": {"header": "x-key"}}));
    let kept: [(&str, &[u8]); 5] = [
        ("authorization", b"Bearer 1"),
        ("content-type", b"application/json"),
        ("accept", b"text/html"),
        ("accept", b"text/plain"),
        ("x-forwarded-for", b"10.0.0.1"),
    ];
    let dropped: [(&str, &[u8]); 17] = [
        ("accept-encoding", b"gzip"),
        ("x-key", b"k1"),
        ("idempotency-key", b"mine"),
        ("idempotency-attempt", b"9"),
        ("idempotency-fence", b"9"),
        ("idempotency-outcome", b"final"),
        ("idempotency-status", b"a"),
        ("idempotent-replayed", b"true"),
        ("x-envoy-max-retries", b"9"),
        ("x-envoy-hedge-on-per-try-timeout", b"true"),
        ("x-latchkey-details", b"via_upstream"),
        ("x-latchkey-attempts", b"1"),
        ("content-length", b"5"),
        ("connection", b"close"),
        ("transfer-encoding", b"chunked"),
        ("expect", b"100-continue"),
        (":unheard-of", b"a"),
    ];
    let guarded = complete(&config, &request(&[&kept[..], &dropped].concat()), b"pay 1");
    let headers = sent(guarded).0;
    let headers: Vec<_> =
        headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes())).collect();
    let pseudo: [(&str, &[u8]); 4] = [
        (":method", b"POST"),
        (":path", b"/payments"),
        (":authority", b"api.example"),
        (":scheme", b"https"),
    ];
    assert_eq!(headers, [&pseudo[..], &kept].concat());
}

#[test]
fn a_requests_memory_is_the_size_of_its_body_and_headers() {
    let config = config(&json!({}));
    let small = complete(&config, &request(&[]), &[0; 5000]).bytes() - 5000;
    let names_and_values = ":methodPOST:path/payments:authorityapi.example:schemehttps";
    assert_eq!(small, names_and_values.len() as u64);
    assert_eq!(complete(&config, &request(&[]), &[0; 6000]).bytes(), small + 6000);
    let with_header = complete(&config, &request(&[("x-a", &[b'a'; 97])]), &[0; 5000]);
    assert_eq!(with_header.bytes(), small + 5100);
}

#[test]
fn the_response_to_a_large_body_names_the_limit() {
    let config = config(&json!({"request_body_max_bytes": 77}));
    let problem = crate::request::too_large(&config.rules[0]);
    assert_eq!((problem.status, problem.kind), (413, Kind::PayloadTooLarge));
    assert!(problem.detail.contains("77 bytes"), "{}", problem.detail);
    assert!(!problem.retryable);
}

#[test]
fn in_attached_mode_the_filter_removes_forbidden_headers_and_counts_the_body_that_it_keeps() {
    let config = config(&json!({"execute": {"mode": "attached"}}));
    let lines: [(&str, &[u8]); 6] = [
        ("content-length", b"5"),
        ("x-envoy-max-retries", b"9"),
        ("idempotency-fence", b"9"),
        ("x-latchkey-details", b"via_upstream"),
        ("accept-encoding", b"gzip"),
        ("x-envoy-external-address", b"10.0.0.1"),
    ];
    let guarded = complete(&config, &request(&lines), b"pay 1");
    assert!(complete(&config, &request(&lines), &vec![0; 100_000]).bytes() > 100_000);
    let Send::Attached { remove } = guarded.send else { panic!("it is attached") };
    let removed = [
        "idempotency-key",
        "x-envoy-max-retries",
        "idempotency-fence",
        "x-latchkey-details",
        "accept-encoding",
    ];
    assert_eq!(remove, removed);
}

#[test]
fn a_claim_lists_the_rules_previous_fingerprints_after_the_current_ones() {
    let plain = config(&json!({}));
    let changed = config(&json!({"fingerprint": {"body": "json", "previous": [{"body": "raw"}]}}));
    let lines: [(&str, &[u8]); 1] = [("content-type", b"application/json")];
    let of = |config: &Config, body: &[u8]| {
        let claim = complete(config, &request(&lines), body).claim;
        claim.candidates.into_iter().map(|candidate| candidate.fingerprint).collect::<Vec<_>>()
    };
    let before = of(&plain, b"{\"a\":1,\"b\":2}");
    let after = of(&changed, b"{\"a\":1,\"b\":2}");
    assert_eq!(after.len(), 12);
    assert!(before.iter().all(|it| after[2..].contains(it)), "what was made before is recognised");
    assert_eq!(after[0], of(&changed, b"{\"b\":2,\"a\":1}")[0]);
}

#[test]
fn with_endpoint_scope_the_same_key_on_another_path_is_a_different_key() {
    let config = config(&json!({"key": {"scope": "endpoint"}, "match": {"path_prefix": "/"}}));
    let of = |path: &[u8]| complete(&config, &request(&[(":path", path)]), b"").identity;
    assert_eq!(of(b"/payments"), of(b"/payments/?a=1"), "servers read them alike");
    assert_eq!(of(b"/payments/a:1"), of(b"/payments/a%3A1"));
    assert_ne!(of(b"/payments"), of(b"/payments/1/complete"));
}

#[test]
fn a_key_in_the_request_body_is_read_once_the_body_has_arrived() {
    let key = |required: bool| json!({"key": {"body": "idempotency_key", "required": required}});
    let complete = |required, body: &[u8]| {
        let config = config(&key(required));
        let plan = plan(&config, &request(&[]));
        let completed = plan.complete(&config, &[], ExecutionId([7; 16]), "g", body.to_vec());
        completed
            .map(|keyed| keyed.map(|guarded| guarded.claim.subject.key))
            .map_err(|problem| problem.kind)
    };
    let body = br#"{"idempotency_key": "k 1", "amount": 1}"#;
    assert_eq!(complete(true, body), Ok(Some("k 1".to_owned())), "the header does not count");
    assert_eq!(complete(true, b"{}"), Err(Kind::KeyMissing));
    assert_eq!(complete(false, b"{}"), Ok(None));
    assert_eq!(complete(false, br#"{"idempotency_key": 1}"#), Ok(Some("1".to_owned())));
    assert_eq!(complete(false, br#"{"idempotency_key": [1]}"#), Err(Kind::KeyInvalid));
}

#[test]
fn fingerprints_stored_by_the_first_version_still_match_for_large_and_json_bodies() {
    use latchkey_core::key::identity::Identity;
    use latchkey_core::operation::{Event, FilterEvent, Reply, Verdict};
    use latchkey_core::transition::{Env, apply};
    let large = format!("\"{}\"", "a".repeat(20_000));
    // These fingerprints have the format of Latchkey's first version. The code of commit ee00a7c computed them.
    let stored = [
        (&*large, "raw", 1, "4ecc6105e7093e15d19bf0d5c1bd88459e5e6bb091765134ebfcb4b2d4935084"),
        (&*large, "json", 2, "1d20adf3894946dffc152e4c0a95a305f5b142f25e206f5376c5a1092262e9ab"),
        (
            r#"{"b":[1.0,null,true,false,{}],"a":"\u00e9"}"#,
            "json",
            2,
            "14993e83aa6b943690b73e0b86fceb5ec733ff9e23780d3c04cb924651cc1557",
        ),
    ];
    let (secrets, env) = ([Secret::new("s".to_owned(), b"secret")], Env::default());
    let ask = |record, guarded: &Guarded| {
        apply(
            record,
            &Event::Filter {
                void_after: env.now,
                event: FilterEvent::Claim(guarded.claim.clone()),
            },
            &env,
        )
    };
    for execute in [json!({"direct": true}), json!({"mode": "attached"})] {
        for (body, mode, version, digest) in stored {
            let config = config(&json!({"fingerprint": {"body": mode}, "execute": execute}));
            let plan = plan(&config, &request(&[("content-type", b"application/json")]));
            let mut retry = plan
                .complete(&config, &secrets, ExecutionId([7; 16]), "", body.into())
                .unwrap()
                .unwrap();
            let mut record = ask(None, &retry).record.unwrap();
            (record.execution.0, record.candidate.recipe, record.candidate.fingerprint.version) =
                ([1; 16], 0, version);
            record.candidate.fingerprint.digest = Identity::from_hex(digest).unwrap().0;
            retry.digests.complete(&mut retry.claim, &retry.send, &config.rules[0], &secrets);
            retry.claim.is_brief = false;
            let Reply::ClaimAgain(detour) = ask(Some(record.clone()), &retry).reply else {
                panic!("{mode}")
            };
            retry.digests.apply_detour(detour, &mut retry.claim, &retry.send, &secrets).unwrap();
            assert!(matches!(
                ask(Some(record), &retry).reply,
                Reply::NotClaimed(Verdict::InProgress { .. })
            ));
        }
    }
}

#[test]
fn the_digest_of_a_keys_scope_is_stable() {
    use sha2::{Digest as _, Sha256};
    for (scope, text) in [("endpoint", "post /payments"), ("url", "post /payments api.example a=1")]
    {
        let config = config(&json!({"key": {"scope": scope}}));
        let guarded = complete(&config, &request(&[(":path", b"/payments?a=1")]), b"");
        assert_eq!(guarded.claim.subject.scope, Some(Sha256::digest(text).into()));
    }
}

#[test]
fn a_retry_matches_a_first_attempt_whose_path_envoy_had_normalised() {
    let config = config(&json!({}));
    let claim = |path: &[u8]| complete(&config, &request(&[(":path", path)]), b"pay 1").claim;
    let first = claim(b"/payments/a/").candidates.remove(0);
    for path in ["/payments//a/", "/payments/b/../a/.", "/payments/%61//"] {
        let retry = claim(path.as_bytes());
        assert!(retry.is_request_of(&first) && retry.candidates[0] != first, "{path}");
    }
    assert!(!claim(b"/payments//a").is_request_of(&first));
}

#[test]
fn a_key_stored_before_a_query_parameter_was_excluded_is_still_found() {
    let claim = |excluded: &[&str], path: &[u8]| {
        let mut config = config(&json!({}));
        config.rules[0].key.scope = latchkey_core::config::KeyScope::Url;
        config.rules[0].fingerprints[0].query_exclude =
            excluded.iter().map(|name| (*name).to_owned()).collect();
        complete(&config, &request(&[(":path", path)]), b"pay 1").claim
    };
    let new = claim(&["nonce"], b"/payments?nonce=1");
    assert_eq!(new.subject, claim(&["nonce"], b"/payments?nonce=2").subject);
    assert_eq!(new.previous, [claim(&[], b"/payments?nonce=1").subject]);
}
