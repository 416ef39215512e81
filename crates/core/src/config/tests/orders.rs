//! Tests `once_per`, and the settings that could pay an order twice or block it.

use std::time::Duration;

use serde_json::{Value, json};

use crate::config::{Config, Part};

const DAY_US: u64 = 86_400_000_000;

/// Parses a configuration of rules with `once_per`. Each item of `rules` has the further fields of one rule.
fn read(rules: &[Value]) -> Result<Config, String> {
    let complete = |(number, fields): (usize, &Value)| {
        let mut rule = json!({
            "name": format!("rule-{number}"),
            "paths": [format!("/path-{number}")],
            "client": { "jwt_claim": "sub" },
            "once_per": "body:order.id",
        });
        rule.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        rule
    };
    let file = json!({ "rules": Vec::from_iter(rules.iter().enumerate().map(complete)) });
    Config::from_json(file.to_string().as_bytes()).map_err(|errors| errors.to_string())
}

#[test]
fn an_order_id_can_have_several_request_parts_and_orders_are_kept_30_days_by_default() {
    let rule = read(&[json!({ "once_per": ["x-shop", "query:order"] })]).unwrap().rules.remove(0);
    let parts = [Part::Header("x-shop".to_owned()), Part::Query("order".to_owned())];
    assert_eq!(rule.once_per.unwrap().parts, parts);
    for (fields, days) in
        [(json!({}), 30), (json!({ "profile": "ucp" }), 30), (json!({ "ttl_s": 86_400 }), 1)]
    {
        assert_eq!(
            read(&[fields]).unwrap().rules[0].terms.ttl,
            Duration::from_micros(days * DAY_US)
        );
    }
}

#[test]
fn a_setting_that_could_pay_an_order_twice_or_block_it_is_rejected() {
    for (fields, place) in [
        (json!({ "on_state_failure": "pass", "key": { "required": false } }), "on_state_failure"),
        (json!({ "client": { "header": "x-client", "missing": "bypass" } }), "client.missing"),
        (
            json!({ "fingerprint": { "body": "ignore" }, "key": { "scope": "url" } }),
            "fingerprint.body",
        ),
        (json!({ "client": { "fixed": "shop" } }), "open_to_strangers"),
        (
            json!({ "client": { "header": "x-client", "missing": "anonymous" } }),
            "open_to_strangers",
        ),
        (json!({ "open_to_strangers": true }), "open_to_strangers"),
        (json!({ "source": "stripe-events" }), "once_per"),
        (json!({ "label_repeats": true }), "label_repeats"),
        (json!({ "once_per": "Idempotency-Key" }), "once_per"),
        (json!({ "once_per": "body" }), "once_per"),
        (json!({ "once_per": "order.id" }), "once_per"),
        (json!({ "once_per": [] }), "once_per"),
        (json!({ "once_per": 7 }), "once_per"),
        (json!({ "once_per": null, "orders": "payments" }), "orders"),
    ] {
        let error = read(std::slice::from_ref(&fields)).unwrap_err();
        assert!(error.contains(&format!("rules[0].{place}:")), "{fields}: {error}");
    }
    read(&[json!({ "client": { "fixed": "shop" }, "open_to_strangers": false })]).unwrap();
}

#[test]
fn several_once_per_rules_must_declare_which_of_them_share_their_orders() {
    let named = |name| json!({ "orders": name });
    assert!(
        read(&[named("payments"), json!({})]).unwrap_err().contains("rules[1].orders: is missing")
    );
    let with_instalment =
        json!({ "orders": "payments", "once_per": ["body:order.id", "body:part"] });
    assert!(read(&[named("payments"), with_instalment]).unwrap_err().contains("never find"));
    let shorter = json!({ "orders": "payments", "ttl_s": 3_600 });
    assert!(read(&[named("payments"), shorter]).unwrap_err().contains("the same ttl_s"));
    read(&[named("payments"), named("payments"), named("refunds")]).unwrap();
}

#[test]
fn an_older_versions_order_is_assigned_to_a_rule_by_path_then_by_name_or_else_to_all_rules() {
    let config = read(&[json!({ "orders": "payments" }), json!({ "orders": "refunds" })]).unwrap();
    let owners = |request, name| {
        Vec::from_iter(
            config.rules.iter().map(|rule| !config.is_foreign_order(rule, request, name)),
        )
    };
    assert_eq!(owners("POST /path-0/7", "rule-1"), [true, false]);
    assert_eq!(owners("", "rule-1"), [false, true]);
    assert_eq!(owners("POST /gone", "gone"), [true, true]);
}

#[test]
fn an_order_from_an_older_version_belongs_to_every_rule_that_could_have_stored_it() {
    let rule = |orders, matches| json!({ "orders": orders, "paths": null, "match": matches });
    let config = read(&[
        rule("of-one-host", json!({ "hosts": ["127.0.0.1"], "path_prefix": "/pay" })),
        rule("of-other-hosts", json!({ "path_prefix": "/pay" })),
        rule("of-other-paths", json!({ "path_prefix": "/" })),
        rule("of-a-route", json!({})),
    ])
    .unwrap();
    let owners = |request, name| {
        Vec::from_iter(
            config.rules.iter().map(|rule| !config.is_foreign_order(rule, request, name)),
        )
    };
    assert_eq!(owners("POST /pay", "gone"), [true, true, false, false]);
    assert_eq!(owners("POST /pay", "rule-2"), [true, true, true, false]);
    assert_eq!(owners("POST /refund", "rule-3"), [false, false, true, true]);
    let cut = format!("POST /{}", "a".repeat(194));
    assert_eq!(owners(&cut, "gone"), [true; 4]);
}

#[test]
fn an_unnamed_order_on_a_shared_path_belongs_only_to_the_rule_that_it_names() {
    let rule = |name| json!({ "orders": name, "paths": ["/graphql"], "match": { "when": { "body:op": name } } });
    let config = read(&[rule("refunds"), rule("payments")]).unwrap();
    let owners =
        |name| [0, 1].map(|at| !config.is_foreign_order(&config.rules[at], "POST /graphql", name));
    assert_eq!((owners("rule-1"), owners("gone")), ([false, true], [true, true]));
}
