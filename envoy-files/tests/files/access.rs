//! Gateways and routes without authentication.

use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, certificates, filter};

const MISSING: &str = "authentication-missing";

/// The findings without the template's authentication, apart from the note about a fixed client.
fn without_api_keys(client: Value, change: impl FnOnce(&mut Bootstrap)) -> Vec<&'static str> {
    let mut it = Bootstrap::plain();
    it.filters(0).remove(0);
    change(&mut it);
    it.rule(|rule| rule["client"] = client);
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
fn certificates_and_filters_that_may_refuse_callers_count_as_authentication() {
    let first = |kind| fixed(|it| it.filters(0).insert(0, filter("first", kind)));
    assert_eq!(fixed(certificates), [""; 0]);
    assert_eq!(first("ext_authz.v3.ExtAuthz"), [""; 0]);
    assert_eq!(first("lua.v3.Lua"), [""; 0]);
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
