//! Whatever `--into` adds, it takes away: a path, a rule, a listener's filter, or all of Latchkey.

use latchkey_envoy_files::{IntoError, IntoRequest, Removed, into, remove};
use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, document, filter, ids};
use crate::into::{RULES, envoy, fitted, rules, run, with_flags, with_rules};

pub(crate) const OWN: &str = include_str!("own-envoy.yaml");

const TWO_RULES: &str = r#"{ "rules": [
    { "name": "pay", "paths": ["/v1/payments", "/v1/quotes"], "client": { "jwt_claim": "sub" } },
    { "name": "refund", "paths": ["/v1/refunds"], "client": { "jwt_claim": "sub" } }
] }"#;

pub(crate) fn added(text: &str, request: &IntoRequest) -> String {
    into(&document("envoy.yaml", text), request).unwrap().text
}

pub(crate) fn removed(text: &str) -> Removed {
    remove(&document("envoy.yaml", text), &[], None).unwrap()
}

fn says(reasons: &[String], words: &str) -> bool {
    reasons.iter().any(|it| it.contains(words))
}

#[test]
fn a_removal_gives_back_every_byte() {
    let value: Value = serde_saphyr::from_str(OWN).unwrap();
    let own_cluster =
        format!("{OWN}  # Ours since May.\n  - {{ name: latchkey, metadata: {{}} }}\n");
    let named = RULES.replacen('{', r#"{ "state": { "cluster": "latchkey" },"#, 1);
    let tls = Some("/etc/tls".to_owned());
    let cases = [
        (OWN.to_owned(), with_rules(RULES)),
        (OWN.to_owned(), IntoRequest { state_tls: tls, ..with_rules(RULES) }),
        (OWN.replace('\n', "\r\n"), with_rules(RULES)),
        (format!("\u{feff}---\n{}", OWN.trim_end()), with_rules(RULES)),
        (OWN.replace("[ ]", "# none yet"), with_rules(RULES)),
        (OWN.replace("prefix_rewrite: /,", ""), with_rules(RULES)),
        (value.to_string(), with_rules(RULES)),
        (format!("{value:#}"), with_rules(RULES)),
        (own_cluster, with_rules(&named)),
    ];
    for (text, request) in cases {
        let new = added(&text, &request);
        assert!(new.contains("latchkey_plugin.wasm") && new.contains("request_body_buffer_limit"));
        assert_eq!(removed(&new).text, text);
    }
}

#[test]
fn many_routes_may_share_an_anchor() {
    let route = |number| format!("{{ match: {{ path: /r{number} }}, route: *action }}, ");
    let routes: String = (0..120).map(route).collect();
    let text = format!("{:#}", envoy().0)
        .replacen('{', "{ node: { metadata: &action { cluster: payments } },", 1)
        .replace(r#""routes": ["#, &format!(r#""routes": [{routes}"#));
    assert_eq!(removed(&added(&text, &with_rules(RULES))).text, text);
}

#[test]
fn a_removal_after_several_runs_gives_back_the_first_file() {
    let mut text = added(OWN, &IntoRequest { observe: true, ..with_rules(RULES) });
    let slow = RULES.replace(r#""client""#, r#""execute": { "timeout_ms": 400000 }, "client""#);
    for rules in [TWO_RULES, &slow] {
        text = added(&text, &IntoRequest { may_stop_guarding: true, ..with_rules(rules) });
    }
    assert_eq!(removed(&text).text, OWN);
}

#[test]
fn a_removal_keeps_what_the_user_has_changed_since() {
    let edit = |text: &str| {
        let listener = "  listeners:\n  - name: metrics # new\n";
        let route = "              - { match: { prefix: /new/ }, route: { cluster: search } }\n";
        let first = "              - match: { prefix: /v1/ }\n";
        text.replacen("  listeners:\n", listener, 1).replacen(first, &[route, first].concat(), 1)
    };
    let edited = edit(&added(OWN, &with_rules(RULES)));
    assert_eq!(removed(&edited).text, edit(OWN));

    let (before, after) = edited.split_once("request_timeout: '").unwrap();
    let own_timeout =
        format!("{before}request_timeout: '900{}", &after[after.find('s').unwrap()..]);
    let result = removed(&own_timeout);
    assert_eq!(result.text, edit(OWN).replace("'10s'", "'900s'"));
    assert!(says(&result.reasons, "not undone: `request_timeout`"), "{:?}", result.reasons);
}

#[test]
fn a_payload_stays_if_a_filter_of_the_user_now_reads_it() {
    let mut new = fitted(&envoy(), &with_rules(RULES));
    let mut script = filter("script", "lua.v3.Lua");
    script["typed_config"]["inline_code"] = json!("local claims = metadata['jwt_payload']");
    new.filters(0).insert(1, script);
    assert!(removed(&new.0.to_string()).text.contains("payload_in_metadata"));
}

#[test]
fn a_removal_warns_of_retries_and_of_browsers() {
    let with_retries = OWN.replace("idle_timeout: 5s", "retry_policy: { retry_on: 5xx }");
    let reasons = removed(&added(&with_retries, &with_rules(RULES))).reasons;
    for words in ["every retry runs again", "retry policies", "CORS"] {
        assert!(says(&reasons, words), "{words}: {reasons:?}");
    }
}

#[test]
fn a_filter_that_was_added_by_hand_goes_and_the_rest_is_named() {
    let result = removed(&format!("{:#}", Bootstrap::new().0));
    let mut rest = Bootstrap(serde_json::from_str(&result.text).unwrap());
    assert_eq!(rest.ids(), ["filter-not-found"]);
    let clusters = rest.at("static_resources.clusters").as_array().unwrap();
    assert!(clusters.iter().all(|it| it["name"] != "latchkey"));
    assert!(says(&result.reasons, "still names Latchkey"), "{:?}", result.reasons);
    assert_eq!(removed(OWN).text, OWN);
}

#[test]
fn a_damaged_record_stops_the_removal() {
    let damaged = added(OWN, &with_rules(RULES)).replacen(r#"{"set""#, "{set", 1);
    let result = remove(&document("envoy.yaml", &damaged), &[], None);
    assert!(matches!(result, Err(IntoError::Input(error)) if error.line.is_some()));
}

#[test]
fn one_listener_loses_latchkey_and_the_other_keeps_it() {
    let mut old = envoy();
    let mut other = old.listener(0).clone();
    other["name"] = json!("other");
    old.at("static_resources.listeners").as_array_mut().unwrap().push(other);
    *old.route(1, "route.prefix_rewrite") = json!("/a/");
    let old = format!("{:#}", old.0);
    let both = document("envoy.json", &added(&old, &with_rules(RULES)));

    let one = remove(&both, &[], Some("other")).unwrap().text;
    let only = added(&old, &IntoRequest { listener: Some("edge".to_owned()), ..with_rules(RULES) });
    let listeners = |text: &str| {
        serde_json::from_str::<Value>(text).unwrap()["static_resources"]["listeners"].take()
    };
    assert_eq!(listeners(&one), listeners(&only));
    assert_eq!(remove(&document("envoy.json", &one), &[], Some("edge")).unwrap().text, old);
    assert!(matches!(remove(&both, &[], Some("egde")), Err(IntoError::Input(_))));
}

fn without(paths: &[&str], rules: &[&str]) -> IntoRequest {
    let owned = |all: &[&str]| all.iter().map(|it| (*it).to_owned()).collect();
    IntoRequest {
        removed_paths: owned(paths),
        removed_rules: owned(rules),
        ..IntoRequest::default()
    }
}

#[test]
fn a_path_or_a_rule_goes_and_the_others_go_on_enforcing() {
    let old = fitted(&envoy(), &with_rules(TWO_RULES));
    for (request, left) in [
        (without(&["/v1/quotes"], &[]), json!([["/v1/payments"], ["/v1/refunds"]])),
        (without(&["/v1/refunds*"], &[]), json!([["/v1/payments", "/v1/quotes"]])),
        (without(&[], &["pay"]), json!([["/v1/refunds"]])),
    ] {
        let new = run(&old, &request).unwrap();
        assert!(says(&new.dropped, "retries run again"), "{:?}", new.dropped);
        let rules = rules(&mut Bootstrap(serde_json::from_str(&new.text).unwrap()));
        let paths = rules["rules"].as_array().unwrap().iter().map(|it| it["paths"].clone());
        assert_eq!((paths.collect::<Value>(), &rules["mode"]), (left, &Value::Null));
    }
    for wrong in [without(&["/v1"], &[]), without(&[], &["x"]), without(&["/v1/refunds"], &["pay"])]
    {
        assert!(matches!(run(&old, &wrong), Err(IntoError::Input(_))), "{wrong:?}");
    }
}

#[test]
fn a_path_also_goes_where_requests_without_a_rule_are_rejected() {
    let strict = TWO_RULES.replacen('{', r#"{ "on_unmatched": "reject","#, 1);
    let new = run(&fitted(&envoy(), &with_rules(&strict)), &without(&["/v1/quotes"], &[])).unwrap();
    assert!(says(&new.dropped, "retries get 403"), "{:?}", new.dropped);
}

#[test]
fn new_rules_leave_out_a_guarded_path_only_if_the_user_says_so() {
    let old = fitted(&envoy(), &with_flags(&["/v1/paymnets"]));
    let corrected = with_flags(&["/v1/payments"]);
    let Err(IntoError::Refused(refusals)) = run(&old, &corrected) else { panic!("accepted") };
    assert!(refusals.all()[0].instead.contains("--stop-guarding"));
    let mut new = fitted(&old, &IntoRequest { may_stop_guarding: true, ..corrected });
    assert_eq!(rules(&mut new)["rules"][0]["paths"], json!(["/v1/payments"]));

    let other_client = with_rules(&RULES.replace("sub", "email"));
    let result = run(&new, &IntoRequest { may_stop_guarding: true, ..other_client });
    let Err(IntoError::Refused(refusals)) = result else { panic!("accepted") };
    assert_eq!(ids(&refusals), ["keys-forgotten"]);
}

#[test]
fn a_route_that_names_the_rule_does_not_widen_it_silently() {
    let mut old = envoy();
    *old.route(0, "metadata.filter_metadata.latchkey.rule") = json!("default");
    let result = run(&old, &with_flags(&["/v1/payments"]));
    let Err(IntoError::Refused(refusals)) = result else { panic!("accepted") };
    assert!(refusals.all()[0].what.contains("also guards `POST /`"), "{refusals:?}");

    *old.route(0, "match.prefix") = json!("/v1/payments/cards");
    let new = run(&old, &with_flags(&["/v1/payments"])).unwrap();
    assert!(!says(&new.reasons, "also guards"));

    *old.route(0, "match.prefix") = json!("/v1/");
    assert!(says(&run(&old, &with_rules(RULES)).unwrap().reasons, "also guards `POST /v1/`"));
}
