//! Gateways and routes without authentication.

use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, certificates, filter, jwt};

const MISSING: &str = "authentication-missing";

/// The findings without the template's authentication, apart from the note about a fixed client.
fn without_api_keys(client: Value, change: impl FnOnce(&mut Bootstrap)) -> Vec<&'static str> {
    let mut it = Bootstrap::plain();
    it.filters(0).remove(0);
    change(&mut it);
    // With a key in the body, cookies do not count.
    it.rule(|rule| (rule["client"], rule["key"]) = (client, json!({ "body": "key" })));
    it.ids().into_iter().filter(|id| *id != "clients-are-one").collect()
}

fn fixed(change: impl FnOnce(&mut Bootstrap)) -> Vec<&'static str> {
    without_api_keys(json!({ "fixed": "shop" }), change)
}

#[test]
fn each_kind_of_client_gets_one_finding_without_authentication() {
    for (client, expected) in [
        (json!({ "fixed": "shop" }), MISSING),
        (json!({ "header": "x-client-id" }), "client-forgeable"),
        (json!({ "jwt_claim": "sub" }), "jwt-payload-missing"),
        (json!({ "uri_san": true }), "client-certificate-optional"),
    ] {
        assert_eq!(without_api_keys(client, |_| ()), [expected]);
    }
}

#[test]
fn it_is_unknown_whether_the_service_checks_the_credentials_of_one_client() {
    let mut it = Bootstrap::plain();
    it.rule(|rule| rule["client"] = json!({ "fixed": "shop" }));
    assert_eq!(it.ids(), ["clients-are-one"], "Envoy hides the API key");
    it.filters(0).remove(0);
    assert_eq!(it.ids(), ["not-judged"]);
}

#[test]
fn certificates_and_filters_that_may_refuse_callers_count_as_authentication() {
    let first = |kind| fixed(|it| it.filters(0).insert(0, filter("first", kind)));
    assert_eq!(fixed(certificates), [""; 0]);
    assert_eq!(first("ext_authz.v3.ExtAuthz"), [""; 0]);
    assert_eq!(first("lua.v3.Lua"), ["not-judged"]);
    assert_eq!(first("local_ratelimit.v3.LocalRateLimit"), [MISSING]);
    assert_eq!(first("jwt_authn.v3.JwtAuthentication"), [MISSING], "it asks for no token");
}

#[test]
fn a_guarded_route_may_not_turn_authentication_off() {
    let found = fixed(|it| {
        it.filters(0).insert(0, filter("ask", "ext_authz.v3.ExtAuthz"));
        *it.route(0, "typed_per_filter_config.ask.disabled") = json!(true);
    });
    assert_eq!(found, [MISSING]);
}

#[test]
fn late_authentication_is_reported_once() {
    let found = fixed(|it| {
        it.execute_attached();
        it.filters(0).insert(1, filter("ask", "ext_authz.v3.ExtAuthz"));
    });
    assert!(found.contains(&"authentication-after") && !found.contains(&MISSING), "{found:?}");
}

#[test]
fn only_the_routes_of_a_sender_may_be_open() {
    let is_reported = |prefix| {
        let found = fixed(|it| {
            it.rule(|rule| rule["source"] = json!("github-events"));
            *it.route(0, "match.prefix") = json!(prefix);
        });
        found.contains(&MISSING)
    };
    assert!(is_reported("/") && !is_reported("/payments"));
}

#[test]
fn a_token_that_callers_can_leave_out_is_no_authentication() {
    let (named, optional) = (json!({ "provider_name": "a" }), json!({ "allow_missing": {} }));
    for (requirement, is_open) in [
        (json!({}), true),
        (json!({ "requires_any": { "requirements": [named, optional] } }), true),
        (json!({ "requires_all": { "requirements": [named, optional] } }), false),
        (optional, true),
        (named, false),
    ] {
        let found = fixed(|it| it.filters(0).insert(0, jwt("/", &requirement)));
        assert_eq!(found.contains(&MISSING), is_open, "{requirement}");
    }
}

#[test]
fn a_secret_proves_no_verification_of_certificates() {
    for (verification, expected) in
        [("VERIFY_TRUST_CHAIN", "not-judged"), ("ACCEPT_UNTRUSTED", "client-certificate-optional")]
    {
        let found = without_api_keys(json!({ "uri_san": true }), |it| {
            certificates(it);
            *it.chain(0, "transport_socket.typed_config.common_tls_context") = json!({
                "combined_validation_context": {
                    "default_validation_context": { "trust_chain_verification": verification },
                    "validation_context_sds_secret_config": { "name": "ca", "sds_config": { "ads": {} } },
                },
            });
        });
        assert_eq!(found, [expected]);
    }
}
