//! Whether a request passes, is rejected or is guarded, judged by its headers alone.

use latchkey_core::config::{OnUnmatched, PathMatch};

use super::*;

const PASSES: Result<bool, (u16, Kind)> = Ok(false);
const GUARDED: Result<bool, (u16, Kind)> = Ok(true);

fn of_a_plain_rule(headers: &Headers) -> Result<bool, (u16, Kind)> {
    admitted(&config(&json!({})), headers)
}

#[test]
fn a_keyed_request_that_a_rule_matches_is_guarded() {
    assert_eq!(of_a_plain_rule(&request(&[])), GUARDED);
}

#[test]
fn what_no_rule_matches_passes_whatever_its_headers_are() {
    assert_eq!(of_a_plain_rule(&request(&[(":method", b"GET")])), PASSES);
    assert_eq!(of_a_plain_rule(&request(&[(":path", b"/refunds")])), PASSES);
    let broken = request(&[(":path", b"/refunds"), ("idempotency-key", b""), ("x-a", b"\xff")]);
    assert_eq!(of_a_plain_rule(&broken), PASSES);
}

#[test]
fn a_rule_matches_its_method_case_insensitively_and_in_override_headers() {
    assert_eq!(of_a_plain_rule(&request(&[(":method", b"post")])), GUARDED);
    for name in ["x-http-method-override", "x_http_method", "x-method-override"] {
        let overridden = |method| request(&[(":method", b"PUT"), (name, method)]);
        assert_eq!(of_a_plain_rule(&overridden(b"Post")), GUARDED, "{name}");
        assert_eq!(of_a_plain_rule(&overridden(b"DELETE")), PASSES, "{name}");
    }
}

#[test]
fn an_unsafe_method_without_a_rule_passes_as_unmatched_or_is_rejected_as_configured() {
    let mut config = config(&json!({}));
    let refund = request(&[(":path", b"/refunds")]);
    let read = request(&[(":path", b"/refunds"), (":method", b"GET")]);
    let decision =
        |config: &Config, headers: &Headers| admit(config, headers.clone(), &()).decision;
    assert!(matches!(decision(&config, &refund), Decision::Unmatched));
    assert!(matches!(decision(&config, &read), Decision::Pass));
    config.on_unmatched = OnUnmatched::Reject;
    assert_eq!(admitted(&config, &refund), Err((403, Kind::RuleMissing)));
    assert_eq!(admitted(&config, &read), PASSES);
    let off = Known(&[(ROUTE, b"off")]);
    assert_eq!(admitted_with(&config, &refund, &off), PASSES);
    let other_method = request(&[(":method", b"PUT")]);
    let named = Known(&[(ROUTE, b"payments")]);
    assert_eq!(admitted_with(&config, &other_method, &named), Err((403, Kind::RuleMissing)));
}

#[test]
fn the_first_matching_rule_applies() {
    let mut config = config(&json!({}));
    let mut wider = config.rules[0].clone();
    wider.matches.paths = vec![PathMatch::Prefix("/".to_owned())];
    config.rules.push(wider);
    assert_eq!(plan(&config, &request(&[])).rule, 0);
    assert_eq!(plan(&config, &request(&[(":path", b"/refunds")])).rule, 1);
}

#[test]
fn without_a_key_a_request_is_rejected_where_the_rule_requires_one_and_passes_elsewhere() {
    let keyless = without("idempotency-key", &[]);
    assert_eq!(of_a_plain_rule(&keyless), Err((400, Kind::KeyMissing)));
    let optional = config(&json!({"key": {"required": false}}));
    assert_eq!(admitted(&optional, &keyless), PASSES);
    assert_eq!(admitted(&optional, &request(&[])), GUARDED);
}

#[test]
fn a_rule_reads_the_key_from_its_own_header() {
    let config = config(&json!({"key": {"header": "PayPal-Request-Id"}}));
    assert_eq!(admitted(&config, &request(&[])), Err((400, Kind::KeyMissing)));
    assert_eq!(admitted(&config, &request(&[("paypal-request-id", b"k1")])), GUARDED);
}

#[test]
fn a_key_that_is_there_but_not_valid_is_rejected_even_where_none_is_required() {
    let long = [b'k'; 300];
    let quoted = [&b"\""[..], &long, b"\""].concat();
    let values: [&[u8]; 9] =
        [b"", b" \t", b"\"\"", &long, &quoted, b"a\x00b", b"a\x7fb", b"a\nb", b"\xff\xfe"];
    for required in [true, false] {
        let config = config(&json!({"key": {"required": required}}));
        for value in values {
            let rejected = admitted(&config, &request(&[("idempotency-key", value)]));
            assert_eq!(rejected, Err((400, Kind::KeyInvalid)), "{}", value.escape_ascii());
        }
        let lines: [(&str, &[u8]); 2] = [("idempotency-key", b"k1"), ("idempotency-key", b"k1")];
        assert_eq!(admitted(&config, &request(&lines)), Err((400, Kind::KeyInvalid)));
    }
}

#[test]
fn a_strict_rule_takes_quoted_keys_only() {
    let config = config(&json!({"key": {"syntax": "strict"}}));
    assert_eq!(admitted(&config, &request(&[])), Err((400, Kind::KeyInvalid)));
    assert_eq!(admitted(&config, &request(&[("idempotency-key", b"\"k1\"")])), GUARDED);
}

#[test]
fn a_rejected_key_is_not_repeated_in_the_answer() {
    let headers = request(&[("idempotency-key", b"<secret\tkey>")]);
    let Decision::Reject(problem) = admit(&config(&json!({})), headers, &()).decision else {
        panic!("it is rejected")
    };
    assert!(!problem.detail.contains("secret"), "{}", problem.detail);
}

#[test]
fn a_request_from_an_unidentified_client_is_rejected_or_bypassed_as_the_rule_says() {
    let reject = config(&json!({"client": {"header": "X-Client"}}));
    let bypass = config(&json!({"client": {"header": "x-client", "missing": "bypass"}}));
    for nameless in [request(&[]), request(&[("x-client", b"")])] {
        assert_eq!(admitted(&reject, &nameless), Err((400, Kind::ClientUnknown)));
        assert_eq!(admitted(&bypass, &nameless), PASSES);
    }
    let named = request(&[("x-client", b"acme")]);
    assert_eq!(admitted(&reject, &named), GUARDED);
    assert_eq!(admitted(&bypass, &named), GUARDED);
}

#[test]
fn a_repeated_or_invalid_client_header_is_rejected_and_never_bypassed() {
    let long = [b'a'; 513];
    let unclear = [
        request(&[("x-client", b"acme"), ("x-client", b"acme")]),
        request(&[("x-client", b""), ("x-client", b"acme")]),
        request(&[("x-client", &long)]),
        request(&[("x-client", b"caf\xe9")]),
    ];
    for missing in ["reject", "bypass"] {
        let config = config(&json!({"client": {"header": "x-client", "missing": missing}}));
        for headers in &unclear {
            assert_eq!(admitted(&config, headers), Err((400, Kind::ClientUnknown)), "{headers:?}");
        }
        assert_eq!(admitted(&config, &request(&[("x-client", &long[..512])])), GUARDED);
    }
}

#[test]
fn header_names_and_the_path_must_be_utf8_but_other_values_need_not() {
    let rejected = Err((400, Kind::HeaderInvalid));
    for value in [&b"\xff"[..], b"caf\xe9", b"\xed\xa0\x80"] {
        assert_eq!(of_a_plain_rule(&request(&[("x-note", value)])), GUARDED);
    }
    assert_eq!(of_a_plain_rule(&request(&[(":path", b"/payments/\xff")])), rejected);
    let mut name = request(&[]);
    name.0.push((b"x-\xff".to_vec(), b"a".to_vec()));
    assert_eq!(of_a_plain_rule(&name), rejected);
    assert_eq!(of_a_plain_rule(&request(&[("x-note", "café".as_bytes())])), GUARDED);
}

#[test]
fn grpc_is_rejected_by_exactly_the_media_types_that_envoy_takes_for_it() {
    let of = |value: &str| of_a_plain_rule(&request(&[("content-type", value.as_bytes())]));
    for value in ["application/grpc", "application/grpc+proto", "application/grpc;v=1"] {
        assert_eq!(of(value), Err((400, Kind::NotGuardable)), "{value}");
        let keyless = without("idempotency-key", &[("content-type", value.as_bytes())]);
        assert_eq!(of_a_plain_rule(&keyless), Err((400, Kind::NotGuardable)), "{value}");
    }
    for value in ["application/grpcx", "application/grpc-web", "Application/grpc", "text/grpc"] {
        assert_eq!(of(value), GUARDED, "{value}");
    }
}

#[test]
fn an_upgrade_is_rejected_only_if_the_connection_header_asks_for_it_too() {
    let upgrade = |connection: &[&'static [u8]]| {
        let mut lines: Vec<(&str, &[u8])> = vec![("upgrade", b"websocket")];
        lines.extend(connection.iter().map(|value| ("connection", *value)));
        of_a_plain_rule(&request(&lines))
    };
    assert_eq!(upgrade(&[]), GUARDED);
    assert_eq!(upgrade(&[b"keep-alive"]), GUARDED);
    assert_eq!(upgrade(&[b"upgraded"]), GUARDED);
    assert_eq!(upgrade(&[b"Upgrade"]), Err((400, Kind::NotGuardable)));
    assert_eq!(upgrade(&[b"keep-alive, UPGRADE"]), Err((400, Kind::NotGuardable)));
    assert_eq!(upgrade(&[b"keep-alive", b"upgrade"]), Err((400, Kind::NotGuardable)));
    assert_eq!(of_a_plain_rule(&request(&[("connection", b"upgrade")])), GUARDED);
}

#[test]
fn plain_and_extended_connect_requests_pass_unguarded() {
    assert_eq!(of_a_plain_rule(&without(":path", &[(":method", b"CONNECT")])), PASSES);
    let extended = request(&[(":method", b"CONNECT"), (":protocol", b"websocket")]);
    assert_eq!(of_a_plain_rule(&extended), PASSES);
}

#[test]
fn a_request_whose_method_or_path_cannot_be_read_does_not_go_unguarded() {
    let rejected = Err((400, Kind::HeaderInvalid));
    assert_eq!(of_a_plain_rule(&without(":method", &[])), rejected);
    assert_eq!(of_a_plain_rule(&without(":path", &[])), rejected);
    assert_eq!(of_a_plain_rule(&Headers::default()), rejected);
}

#[test]
fn error_texts_for_invalid_keys_clients_and_headers_match_the_snapshot() {
    let config = config(&json!({"client": {"header": "x-client"}}));
    let rejected = [
        without("idempotency-key", &[]),
        request(&[("idempotency-key", b"a"), ("idempotency-key", b"b")]),
        request(&[("idempotency-key", b"")]),
        request(&[("idempotency-key", &[b'k'; 256])]),
        request(&[("idempotency-key", b"\"a")]),
        request(&[("idempotency-key", b"a\tb")]),
        request(&[]),
        request(&[("x-client", b"a"), ("x-client", b"b")]),
        request(&[("x-client", &[b'a'; 513])]),
        request(&[("x-client", b"\xff")]),
        request(&[("x-client", b"a"), (":path", b"/payments/\xff")]),
        without(":path", &[]),
    ];
    let bodies = rejected.iter().map(|headers| {
        let Decision::Reject(problem) = admit(&config, headers.clone(), &()).decision else {
            panic!("it is rejected")
        };
        assert!(problem.status == 400 && !problem.retryable && problem.retry_after.is_none());
        format!("{}: {}", problem.kind.slug(), problem.detail)
    });
    insta::assert_snapshot!(bodies.collect::<Vec<_>>().join("\n"), @r#"
    idempotency-key-missing: Send `idempotency-key`. If this is a retry, send the key of the first attempt. Otherwise send a unique key.
    idempotency-key-invalid: Invalid `idempotency-key`: the request has 2 of these headers. Send one. If this is a retry, check whether the operation completed before you change the key.
    idempotency-key-invalid: Invalid `idempotency-key`: the key is empty. If this is a retry, check whether the operation completed before you change the key.
    idempotency-key-invalid: Invalid `idempotency-key`: the key has 256 bytes; at most 255 are allowed. If this is a retry, check whether the operation completed before you change the key.
    idempotency-key-invalid: Invalid `idempotency-key`: write the key in double quotes, with ASCII characters only. If this is a retry, check whether the operation completed before you change the key.
    idempotency-key-invalid: Invalid `idempotency-key`: byte 2 of the key is 0x09. Use only printable ASCII characters. If this is a retry, check whether the operation completed before you change the key.
    idempotency-client-unknown: The client's name in `x-client` is missing. Authenticate, and retry with the same key.
    idempotency-client-unknown: The client's name in `x-client` is repeated. Send it once, and retry with the same key.
    idempotency-client-unknown: The client's name in `x-client` is too long. Use at most 512 bytes, and retry with the same key.
    idempotency-client-unknown: The client's name in `x-client` is not text. Use a string in UTF-8 without control characters, and retry with the same key.
    idempotency-header-invalid: `:path` is not valid UTF-8. Encode it, and retry with the same key.
    idempotency-header-invalid: `:method` or `:path` is missing. Send both.
    "#);
}

#[test]
fn several_of_the_rules_key_headers_must_have_the_same_key() {
    let config = config(&json!({"key": {"also": ["PayPal-Request-Id"]}}));
    let other = without("idempotency-key", &[("paypal-request-id", b"k1")]);
    assert_eq!(admitted(&config, &other), GUARDED);
    assert_eq!(admitted(&config, &request(&[])), GUARDED);
    let same = request(&[("paypal-request-id", b"k1")]);
    assert_eq!(admitted(&config, &same), GUARDED);
    let different = request(&[("paypal-request-id", b"k2")]);
    assert_eq!(admitted(&config, &different), Err((400, Kind::KeyInvalid)));
    let missing = without("idempotency-key", &[]);
    assert_eq!(admitted(&config, &missing), Err((400, Kind::KeyMissing)));
}

/// Where a route names its rule.
const ROUTE: &str = "xds/route_metadata/filter_metadata/latchkey/rule";

#[test]
fn a_rule_named_in_route_metadata_applies_to_any_path() {
    let config = config(&json!({"match": {"methods": ["POST"]}}));
    assert_eq!(admitted(&config, &request(&[])), PASSES, "no path matches");
    let named = Known(&[(ROUTE, b"payments")]);
    assert_eq!(admitted_with(&config, &request(&[(":path", b"/any")]), &named), GUARDED);
    assert_eq!(admitted_with(&config, &request(&[(":method", b"GET")]), &named), PASSES);
}

#[test]
fn route_metadata_can_turn_all_rules_off_for_a_route() {
    let off = Known(&[(ROUTE, b"off")]);
    assert_eq!(admitted_with(&config(&json!({})), &request(&[]), &off), PASSES);
    let empty = Known(&[(ROUTE, b"")]);
    assert_eq!(admitted_with(&config(&json!({})), &request(&[]), &empty), GUARDED);
}

#[test]
fn a_route_that_names_an_unknown_rule_does_not_go_unguarded() {
    let unknown = Known(&[(ROUTE, b"paymnets")]);
    let rejected = Err((500, Kind::RuleUnknown));
    assert_eq!(admitted_with(&config(&json!({})), &request(&[]), &unknown), rejected);
}
