//! Who a request's client is.

use super::*;

const CLAIM: &str = "metadata/filter_metadata/envoy.filters.http.jwt_authn/jwt_payload/sub";
const SAN: &str = "connection/uri_san_peer_certificate";

fn client(rule: &Value, attributes: &dyn Attributes) -> String {
    plan_with(&config(&json!({"client": rule})), &request(&[]), attributes).client.unwrap().unwrap()
}

#[test]
fn a_verified_jwt_claim_identifies_the_client() {
    assert_eq!(client(&json!({"jwt_claim": "sub"}), &Known(&[(CLAIM, b"acme")])), "acme");
    let config = config(&json!({"client": {"jwt_claim": "sub", "jwt_payload": "other"}}));
    let elsewhere = admitted_with(&config, &request(&[]), &Known(&[(CLAIM, b"acme")]));
    assert_eq!(elsewhere, Err((400, Kind::ClientUnknown)));
}

#[test]
fn a_certificate_names_the_client() {
    let known = Known(&[(SAN, b"spiffe://a.example/payer")]);
    assert_eq!(client(&json!({"uri_san": true}), &known), "spiffe://a.example/payer");
}

#[test]
fn a_jwt_claim_that_is_not_text_is_always_rejected() {
    for missing in ["reject", "anonymous", "bypass"] {
        let config = config(&json!({"client": {"jwt_claim": "sub", "missing": missing}}));
        for claim in [&Known(&[(CLAIM, b"\0\0\0\0\0\0Y@")]), &Known(&[(CLAIM, b"a\nb")])] {
            let refused = Err((400, Kind::ClientUnknown));
            assert_eq!(admitted_with(&config, &request(&[]), claim), refused);
        }
    }
}

#[test]
fn anonymous_clients_share_keys_with_each_other_but_not_with_any_named_client() {
    let rule = json!({"header": "x-client", "missing": "anonymous"});
    let config = config(&json!({"client": rule}));
    let of = |lines: &[(&str, &[u8])]| complete(&config, &request(lines), b"").identity;
    assert_eq!(of(&[]), of(&[("x-client", b"")]));
    for name in [&b"anonymous"[..], b"-", b"null"] {
        assert_ne!(of(&[]), of(&[("x-client", name)]));
    }
}

#[test]
fn a_request_without_a_client_is_marked_as_bypassed_if_the_rule_allows_bypass() {
    let rule = json!({"header": "x-client", "missing": "bypass"});
    let config = config(&json!({"client": rule}));
    let decision = admit(&config, request(&[]), &()).decision;
    assert!(matches!(decision, Decision::Bypass), "{decision:?}");
}

/// A rule whose client was `x-user`, and is now `x-account` in the realm `v2`.
fn renamed(missing: &str) -> Config {
    config(&json!({
        "client": {"header": "x-account", "realm": "v2", "missing": missing},
        "previous": [{"client": {"header": "x-user"}}],
    }))
}

#[test]
fn a_request_is_rejected_if_its_keys_may_be_stored_under_an_old_name_that_it_must_not_use() {
    let in_realm: &[(&str, &[u8])] = &[("x-user", b"v2:zed")];
    let repeated: &[(&str, &[u8])] = &[("x-user", b"ann"), ("x-user", b"zed")];
    for old_name in [in_realm, repeated] {
        for (missing, account) in [("reject", &b"17"[..]), ("anonymous", b""), ("bypass", b"")] {
            let headers = request(&[old_name, &[("x-account", account)]].concat());
            assert_eq!(admitted(&renamed(missing), &headers), Err((400, Kind::ClientUnknown)));
        }
    }
}

#[test]
fn an_old_name_under_which_no_key_can_be_stored_is_skipped() {
    for old_name in [&b""[..], b"\xff", b"a\tb", &[b'a'; 513]] {
        let headers = request(&[("x-user", old_name), ("x-account", b"17")]);
        let claim = complete(&renamed("reject"), &headers, b"").claim;
        assert_eq!((claim.subject.client.as_str(), claim.previous.len()), ("v2:17", 0));
    }
}

#[test]
fn an_old_name_may_begin_with_the_realm_if_it_is_the_clients_new_name() {
    let config = config(&json!({
        "client": {"header": "x-account", "realm": "v2"},
        "previous": [{"client": {"header": "x-user"}, "namespace": "old"}],
    }));
    let headers = request(&[("x-user", b"v2:17"), ("x-account", b"17")]);

    let claim = complete(&config, &headers, b"").claim;
    let names: Vec<_> = claim.subjects().map(|name| (&*name.namespace, &*name.client)).collect();
    assert_eq!(names, [("test", "v2:17"), ("old", "v2:17")]);
}
