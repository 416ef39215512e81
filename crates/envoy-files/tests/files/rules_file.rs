//! What `--into` and `check` say when `rules.json` changes.

use latchkey_envoy_files::{Document, Fitted, Network, check, check_against, into};
use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, document, http_options, ids};
use crate::control_planes::dump;
use crate::into::{envoy, run, with_rules};

fn rule(fields: &str) -> Value {
    let mut rule: Value = serde_saphyr::from_str(&format!("{{{fields}}}")).unwrap();
    rule["paths"] = json!(["/v1/{cart}/pay"]);
    rule["client"]["jwt_claim"] = json!("sub");
    rule["on_conflict"] = json!({ "reject": {} });
    rule
}

fn file(rule: &Value) -> String {
    json!({ "rules": [rule] }).to_string()
}

/// An Envoy for which `--into` fills in an internal listener, a timeout, and the retries without a key.
fn guarded(rules: &str) -> Document {
    let mut old = envoy();
    *old.route(0, "route.prefix_rewrite") = json!("/a/");
    *old.route(0, "route.timeout") = json!("60s");
    *old.route(0, "route.retry_policy") = json!({ "retry_on": "connect-failure" });
    document("envoy.json", &run(&old, &with_rules(rules)).unwrap().text)
}

fn change(old: &Value, new: &Value) -> Fitted {
    into(&guarded(&file(old)), &with_rules(&file(new)))
        .unwrap_or_else(|error| panic!("{old} to {new}: {error:?}"))
}

/// The old rule's fields, the new rule's, and the line to add.
#[rustfmt::skip]
const DROPS: &[(&str, &str, &str)] = &[
    ("", "mode: observe", r#""mode": "enforce""#),
    ("one_at_a_time: 'cookie:a'", "one_at_a_time: 'cookie:a', mode: observe", r#""mode": "enforce""#),
    ("once_per: 'path:cart'", "", r#""once_per": "path:cart""#),
    ("once_per: 'path:cart', mode: observe", "", r#""once_per": "path:cart""#),
    ("one_at_a_time: 'cookie:a'", "", r#""one_at_a_time": "cookie:a""#),
    ("one_at_a_time: 'cookie:a', mode: observe", "", r#""one_at_a_time": "cookie:a""#),
    ("one_at_a_time: 'cookie:a', cooldown_s: 90, outcomes: {declined: [402]}", "one_at_a_time: 'cookie:a', outcomes: {declined: [402]}", r#""cooldown_s": 90"#),
    ("", "on_store_loss: continue", r#""on_store_loss": "reject""#),
    ("", "on_store_loss: continue, name: renamed", r#""on_store_loss": "reject""#),
    ("mode: observe", "on_store_loss: continue, mode: observe", r#""on_store_loss": "reject""#),
    ("key: {required: false}", "key: {required: false}, on_state_failure: pass", r#""on_state_failure": "reject""#),
    ("", "on_ambiguous: reexecute", r#""on_ambiguous": "hold""#),
    ("second_person: true", "", r#""second_person": true"#),
    ("label: 'body:id'", "", r#""label": "body:id""#),
    ("", "execute: {mode: attached}", r#""execute": { "mode": "detached" }"#),
    ("execute: {timeout_ms: 90000}", "", r#""execute": { "timeout_ms": 90000 }"#),
    ("", "key: {required: false}", r#""key": { "required": true }"#),
    ("", "client: {missing: bypass}", r#""client": { "missing": "reject" }"#),
    ("ttl_s: 604800", "", r#""ttl_s": 604800"#),
    ("", "held_ttl_s: 604800", r#""held_ttl_s": 2592000"#),
    ("outcomes: {declined: [200]}", "", r#""outcomes": { "declined": [200] }"#),
    ("outcomes: {ambiguous: [429]}", "", r#""outcomes": { "ambiguous": [429] }"#),
];

#[test]
fn a_dropped_protection_gets_the_line_that_keeps_it_from_both_commands() {
    for (old, new, line) in DROPS {
        let fitted = change(&rule(old), &rule(new));
        assert!(
            matches!(&fitted.dropped[..], [only] if only.contains(line)),
            "{old}: {:?}",
            fitted.dropped
        );

        let before = guarded(&file(&rule(old)));
        let after = document("envoy.json", &fitted.text);
        let found = check_against(None, Some(&after), Some(&before), Network::default()).unwrap();
        assert!(found.all().iter().any(|finding| finding.instead.contains(line)), "{line}");

        let mut mended = rule(new);
        for (field, value) in rule(line).as_object().unwrap() {
            mended[field] = value.clone();
        }
        assert_eq!(change(&rule(old), &mended).dropped, [""; 0], "{line}");
    }
}

#[test]
fn a_setting_above_the_rules_is_a_protection_too() {
    let plain = file(&rule(""));
    let strict = guarded(&plain.replacen('{', r#"{"on_unmatched": "reject","#, 1));
    let dropped = into(&strict, &with_rules(&plain)).unwrap().dropped;
    assert!(dropped.concat().contains(r#""on_unmatched": "reject""#), "{dropped:?}");
}

#[test]
fn the_steps_of_going_live_drop_nothing() {
    for (old, new) in [
        ("mode: observe", "mode: observe, key: {required: false}"),
        ("mode: observe", ""),
        ("", "outcomes: {not_done: [503]}"),
        ("", "on_store_loss: reject, once_per: 'path:cart'"),
        ("label: 'path:cart'", "once_per: 'path:cart'"),
        ("", "on_ambiguous: ask"),
    ] {
        assert_eq!(change(&rule(old), &rule(new)).dropped, [""; 0], "{new}");
    }
}

#[test]
fn a_change_names_its_field_and_only_counts_the_earlier_findings() {
    let short = rule("execute: {timeout_ms: 20000}");
    assert!(ids(&change(&rule(""), &short).findings).contains(&"rule-timeout-below-route"));

    let later = change(&short, &rule("execute: {timeout_ms: 20000}, on_store_loss: reject"));
    assert_eq!(later.reasons, [r#"In the rule `default`, `on_store_loss` is now "reject"."#]);
    assert_eq!(ids(&later.findings), [""; 0]);
    let all = check(None, Some(&document("envoy.json", &later.text))).unwrap();
    assert_eq!(later.unchanged_findings, all.all().len());
}

#[test]
fn a_new_rule_says_what_happens_to_requests_without_a_key() {
    for (fields, words) in [
        ("", "enforces, and refuses requests without a key."),
        ("mode: observe", "Once it enforces, it refuses requests without a key."),
        ("key: {required: false}", "lets requests without a key pass."),
        ("once_per: 'path:cart'", "refuses requests without a key or an order."),
    ] {
        let reasons = run(&envoy(), &with_rules(&file(&rule(fields)))).unwrap().reasons;
        assert!(reasons.concat().contains(words), "{reasons:?}");
    }
}

#[test]
fn envoys_file_is_out_of_date_only_if_the_command_would_give_it_other_rules() {
    let same = rule("key: {required: false}");
    let envoy = guarded(&file(&same));
    let found = |rules: &str| check(Some(&document("rules.json", rules)), Some(&envoy)).unwrap();
    let reformatted = format!("{:#}", json!({ "mode": "enforce", "rules": [same] }));
    assert_eq!(found(&reformatted), check(None, Some(&envoy)).unwrap());

    let refused = file(&same).replace("sub", "email");
    for other in [file(&rule("")), reformatted.replace("enforce", "observe"), refused] {
        let findings = found(&other);
        assert_eq!(ids(&findings)[0], "rules-outdated", "{other}");
        assert_eq!([false, true].map(|strict| findings.exit_code(strict)), [0, 1]);
    }
}

fn editable(rules: &str) -> Bootstrap {
    Bootstrap(serde_json::from_str(&guarded(rules).text).unwrap())
}

#[test]
fn other_rules_hide_no_finding_about_the_rules_that_envoy_has() {
    let mistakes: [fn(&mut Bootstrap); 4] = [
        |envoy| *envoy.route(0, "route.prefix_rewrite") = json!("/b/"),
        |envoy| *envoy.plugin("failure_policy") = json!("FAIL_OPEN"),
        |envoy| envoy.rule(|rule| rule["client"] = json!({ "header": "x-forged" })),
        |envoy| http_options(envoy, 0)["request_mirror_policies"] = json!([{ "cluster": "a" }]),
    ];
    for mistake in mistakes {
        let mut envoy = editable(&file(&rule("")));
        mistake(&mut envoy);
        let alone = envoy.findings();
        assert_eq!(alone.exit_code(false), 1);

        for fields in ["ttl_s: 604800", "mode: observe", "execute: {mode: attached}"] {
            let rules = document("rules.json", &file(&rule(fields)));
            let both = envoy.findings_with_file(Some(&rules.text));
            for finding in alone.all() {
                assert!(both.all().contains(finding), "{fields}: {finding:?}");
            }

            let envoy = document("envoy.yaml", &envoy.0.to_string());
            let trial = check_against(Some(&rules), Some(&envoy), Some(&rules), Network::default());
            assert_eq!(trial.unwrap().exit_code(false), 1, "{fields}");
        }
    }
}

#[test]
fn a_route_is_listed_as_guarded_only_if_envoy_enforces_its_rule() {
    let observing = editable(&file(&rule("mode: observe")));
    for envoy in [dump(observing.clone()), observing] {
        let found = envoy.findings_with_file(Some(&file(&rule(""))));
        let printed: Value = serde_json::from_str(&latchkey_envoy_files::json(&found)).unwrap();
        assert_eq!(printed["routes"][0]["coverage"], "partly_observed");
    }
}

#[test]
fn a_mistake_in_both_files_is_listed_once() {
    let envoy = editable(&file(&rule("client: {missing: anonymous}")));
    let longer = file(&rule("client: {missing: anonymous}, ttl_s: 604800"));
    let found = ids(&envoy.findings_with_file(Some(&longer)));
    assert_eq!(found.iter().filter(|id| **id == "clients-anonymous").count(), 1);
}
