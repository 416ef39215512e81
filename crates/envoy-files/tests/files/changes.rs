//! `latchkey check --against`.

use latchkey_envoy_files::{Findings, Network, check_against, human};
use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, cors, document, ids};

const FORGOTTEN: &str = "keys-forgotten";
const REFUSED: &str = "keys-refused";
const UNGUARDED: &str = "unguarded-now";
const REMOVED: &str = "previous-removed";
const UNDECIDED: &str = "change-not-judged";
const TERMS: &str = "keys-keep-old-terms";
const ENFORCED: &str = "enforced-now";
const RESPELLED: &str = "paths-respelled";
pub(crate) const LINTS: [&str; 8] =
    [RESPELLED, FORGOTTEN, REFUSED, UNGUARDED, REMOVED, UNDECIDED, TERMS, ENFORCED];

/// A configuration from the fields of its rules, which `|` separates. Top-level fields move up.
pub(crate) fn config(rules: &str) -> Value {
    let mut config = json!({ "namespace": "a", "secrets": [{ "id": "a", "env": "A" }], "state": { "cluster": "a" }, "on_unmatched": "pass", "previous_namespace": null, "rules": [] });
    for (at, fields) in rules.split(" | ").enumerate() {
        let mut rule = json!({ "name": format!("r{at}"), "match": { "path_prefix": "/pay" }, "client": { "header": "x-a" }, "execute": { "direct": true }, "on_ambiguous": "hold" });
        let fields: Value = serde_saphyr::from_str(&format!("{{{fields}}}")).unwrap();
        for (name, value) in fields.as_object().unwrap() {
            *config.get_mut(name).unwrap_or_else(|| &mut rule[name]) = value.clone();
        }
        if rule.get("one_at_a_time").is_some() && rule.get("cooldown_s").is_none() {
            rule["cooldown_s"] = json!(0);
        }
        config["rules"].as_array_mut().unwrap().push(rule);
    }
    config
}

pub(crate) fn compare(old: &Value, new: &Value) -> Findings {
    let is_filter = new.get("rules").is_some();
    let (old, new) = (document("old", &old.to_string()), document("new", &new.to_string()));
    check_against(
        is_filter.then_some(&new),
        (!is_filter).then_some(&new),
        Some(&old),
        Network::default(),
    )
    .unwrap()
}

fn changes(old: &Value, new: &Value) -> Vec<&'static str> {
    ids(&compare(old, new)).into_iter().filter(|it| LINTS.contains(it)).collect()
}

pub(crate) fn fixed(old: &Value, mut new: Value) -> Value {
    let output: Value =
        serde_json::from_str(&latchkey_envoy_files::json(&compare(old, &new))).unwrap();
    for fix in output["findings"].as_array().unwrap().iter().filter_map(|it| it.get("fix")) {
        let (parent, field) = fix["pointer"].as_str().unwrap().rsplit_once('/').unwrap();
        new.pointer_mut(parent).unwrap()[field] = fix["value"].clone();
    }
    new
}

/// The old rules, the new ones, and the findings.
type Case = (&'static str, &'static str, &'static [&'static str]);

#[rustfmt::skip]
const CASES: &[Case] = &[
    ("", "name: other", &[]),
    ("", "match: {path_prefix: /pay, when: {'body:op': Pay}}", &[UNGUARDED]),
    ("", "match: {path_prefix: /pay, when: {'body:op': Pay}} | ", &[]),
    ("", "match: {path_prefix: /pay, when: {'body:op': Pay}} | client: {header: x-b}", &[FORGOTTEN]),
    ("", "match: {path_prefix: /pay, when: {'query:a': {present: true}}} | match: {path_prefix: /pay, when: {'query:a': {present: false}}}", &[]),
    ("match: {path_exact: /a, when: {'body:op': Pay}}", "match: {path_exact: /a, when: {'body:op': {prefix: P}}}", &[]),
    ("match: {path_exact: /a, when: {'body:op': {prefix: Pay}}}", "match: {path_exact: /a, when: {'body:op': Pay}}", &[UNGUARDED]),
    ("match: {path_exact: /a, when: {'body:op': 1}}", "match: {path_exact: /a, when: {'body:op': 2}}, key: {scope: url} | match: {path_exact: /a}", &[]),
    ("key: {parts: ['path:a']}, match: {}, paths: ['/{a}/{b}']", "key: {parts: ['path:a']}, match: {}, paths: ['/{b}/{a}']", &[FORGOTTEN]),
    ("key: {parts: ['cookie:a']}", "key: {parts: ['cookie:A']}", &[FORGOTTEN]),
    ("fingerprint: {headers: [x-b]}", "fingerprint: {headers: ['header:x-b']}", &[]),
    ("fingerprint: {headers: [cookie]}", "fingerprint: {headers: ['cookie:a']}", &[REFUSED]),
    ("outcomes: {declined: [{'body:a': [1, 2]}]}", "outcomes: {declined: [{'body:a': [2, 1]}]}", &[]),
    ("outcomes: {declined: [{'body:a': 1}]}", "outcomes: {pending: [{'body:a': 1}]}", &[TERMS]),
    ("", "match: {path_regex: '^/pay.*$'}", &[]),
    ("", "match: {path_prefix: /pay/cards} | ", &[]),
    ("", "match: {path_exact: /pay} | match: {path_regex: '/pay.+'}", &[]),
    ("match: {path_regex: '/(a|b)/\\d+'}", "match: {path_prefix: /a/} | match: {path_prefix: /b/}", &[]),
    ("match: {path_exact: /a, hosts: [a.localhost]}", "match: {path_exact: /A, hosts: ['*.localhost']}", &[]),
    ("", "key: {header: x-key, also: [idempotency-key]}", &[]),
    ("key: {syntax: strict}", "profile: stripe, key: {required: false}", &[]),
    ("fingerprint: {host: ignore}", "fingerprint: {previous: [{host: ignore}]}", &[]),
    ("fingerprint: {normalize: [gzip, form]}", "fingerprint: {normalize: [form, gzip]}", &[]),
    ("", "fingerprint: {headers: [x-b], previous: [{}]}", &[]),
    ("mode: observe", "mode: observe, namespace: b, match: {path_exact: /pay}", &[]),
    ("", "secrets: [{id: a, env: A}, {id: b, env: B}]", &[]),
    ("secrets: [{id: a, env: A}, {id: b, env: B}]", "secrets: [{id: b, env: B}, {id: a, env: A}]", &[]),
    ("", "match: {path_exact: /pay}", &[UNGUARDED]),
    ("", "match: {path_regex: '/pay(/.*)?'}", &[UNGUARDED]),
    ("", "match: {path_prefix: /pay, ignore_case: false}", &[UNGUARDED]),
    ("", "match: {path_prefix: /pay, hosts: ['*.localhost']}", &[UNGUARDED]),
    ("", "match: {path_prefix: /pay, methods: [PUT]}", &[UNGUARDED]),
    ("match: {path_regex: '/\\d+'}", "match: {path_regex: '/\\d{1,20}'}", &[UNGUARDED]),
    ("match: {}", "match: {methods: [PUT]}", &[UNGUARDED]),
    ("match: {}", "match: {}, name: other", &[REFUSED]),
    ("", "match: {path_exact: /pay}, on_unmatched: reject", &[REFUSED]),
    ("", "request_body_max_bytes: 100", &[REFUSED]),
    ("client: {header: x-a, missing: anonymous}", "", &[REFUSED]),
    ("", "secrets: [{id: b, env: B}, {id: a, env: A}]", &[REFUSED]),
    ("", "secrets: [{id: a, env: B}]", &[REFUSED]),
    ("", "secrets: [{id: b, env: A}]", &[REFUSED, REFUSED]),
    ("", "mode: observe", &[FORGOTTEN]),
    ("mode: observe", "", &[ENFORCED]),
    ("", "ttl_s: 600, retry: {attempts_max: 77}, key: {upstream: client}", &[TERMS, TERMS, TERMS]),
    ("", "on_ambiguous: ask", &[TERMS]),
    ("on_ambiguous: ask", "", &[TERMS]),
    ("on_ambiguous: reexecute", "on_ambiguous: ask", &[TERMS]),
    ("on_ambiguous: ask", "on_ambiguous: reexecute", &[TERMS]),
    ("secrets: [{id: a, env: A}, {id: b, env: B}]", "", &[REMOVED]),
    ("previous_namespace: b", "", &[REMOVED]),
    ("key: {body: id}", "key: {body: id}, charset: gbk", &[FORGOTTEN]),
    ("key: {body: id}", "key: {body: id}, charset: gbk, previous: [{charset: null}]", &[]),
    ("", "charset: gbk", &[]),
    ("fingerprint: {normalize: [multipart]}", "", &[]),
    ("fingerprint: {normalize: []}", "", &[]),
    ("", "fingerprint: {normalize: []}", &[REFUSED]),
    ("", "match: {path_prefix: /pay, methods: [PUT]}, client: {fixed: a} | ", &[FORGOTTEN]),
    ("previous: [{key: {header: x-key}}]", "", &[REMOVED]),
    ("fingerprint: {previous: [{headers: [x-b]}]}", "", &[REMOVED]),
    ("", "state: {cluster: b}", &[UNDECIDED]),
    ("", "match: {path_regex: '/.*a.{30}'}", &[UNDECIDED]),
    ("", "namespace: b", &[FORGOTTEN]),
    ("", "client: {header: x-b, missing: bypass}", &[FORGOTTEN]),
    ("", "key: {header: x-key, required: false}", &[FORGOTTEN]),
    ("", "fingerprint: {host: ignore}", &[REFUSED]),
    ("", "fingerprint: {normalize: [gzip]}", &[REFUSED]),
    ("fingerprint: {body: json}", "fingerprint: {body: json, body_exclude: [id]}", &[REFUSED]),
    ("profile: stripe", "", &[REFUSED]),
    ("", "key: {body: id}", &[FORGOTTEN]),
    ("", "key: {syntax: opaque}", &[FORGOTTEN]),
    ("key: {parts: [x-id]}", "key: {parts: [x-a, x-id]}", &[FORGOTTEN]),
    ("key: {parts: [x-id]}", "key: {parts: [x-id], fallback: [['body:id']]}", &[]),
    ("key: {syntax: opaque}", "", &[FORGOTTEN]),
    ("match: {}", "match: {}, key: {scope: url}", &[FORGOTTEN]),
    ("", "match: {path_regex: '.*/cards'}, key: {scope: url} | ", &[FORGOTTEN]),
    ("", "key: {header: x-key, required: true}", &[REFUSED]),
    ("", "key: {syntax: strict}", &[REFUSED]),
    ("", "key: {length_max: 40}", &[REFUSED]),
    ("", "fingerprint: {headers: [x-b]}", &[REFUSED]),
];

#[test]
fn each_change_has_its_findings() {
    let found = CASES.iter().map(|it| (it, changes(&config(it.0), &config(it.1))));
    assert_eq!(found.filter(|(case, found)| found != case.2).collect::<Vec<_>>(), []);
}

#[test]
fn the_fixes_make_the_check_pass_between_any_two_namings() {
    let namings = [
        "",
        "namespace: b",
        "namespace: c, client: {fixed: a}",
        "profile: acp",
        "source: sns, request_body_max_bytes: 1048576",
        "source: stripe-events, request_body_max_bytes: 1048576",
        "key: {parts: [x-a, 'body:id']}",
        "key: {parts: [x-a, 'body:id'], fallback: [[x-id]]}",
        "key: {header: x-key, required: false}",
        "key: {syntax: strict, length_max: 9}",
        "key: {syntax: opaque}",
        "fingerprint: {headers: [x-b]}",
        "match: {path_exact: /pay}, key: {scope: url} | client: {uri_san: true}",
    ]
    .map(config);
    for old in &namings {
        for new in &namings {
            let errors = |old: &Value, new: &Value| changes(old, new).iter().any(|it| *it != TERMS);
            assert_eq!(errors(old, new) || errors(new, old), old != new, "{old} to {new}");
            assert!(!errors(old, &fixed(old, new.clone())), "{old} to {new}");
        }
    }
    assert_eq!(
        fixed(&namings[0], config("namespace: b")),
        config("namespace: b, previous_namespace: a")
    );
}

#[test]
fn a_fix_keeps_earlier_entries_and_is_never_invalid() {
    let with = |count| {
        config(&format!(
            "key: {{scope: url}}, previous: [{}]",
            vec!["{namespace: b}"; count].join(",")
        ))
    };
    let previous = json!([{ "key": null }, { "namespace": "b" }]);
    assert_eq!(fixed(&config(""), with(1))["rules"][0]["previous"], previous);
    assert_eq!(fixed(&config(""), with(7)), with(7));
}

#[test]
fn a_finding_has_an_example_the_retention_and_the_remedy() {
    let text = human(&compare(&config(""), &config("client: {header: x-b}")));
    for part in
        ["`POST /pay`", "24 h (`ttl_s`)", r#"add "previous": [{"client":{"header":"x-a"}}]"#]
    {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn the_text_starts_with_what_happens() {
    let text = |old, new| human(&compare(&config(old), &config(new)));
    for (old, new, lints) in CASES {
        let text = text(old, new);
        let is_safe = lints.iter().all(|it| [TERMS, ENFORCED].contains(it));
        assert_eq!(text.contains("Stored keys are kept"), is_safe, "{text}");
    }
    let renamed = "namespace: b, previous_namespace: a";
    assert!(text(renamed, "").contains("]: retries get 503 at first"));
    assert!(text(renamed, "namespace: c").contains("]: retries run again"));
    assert!(text("", "fingerprint: {headers: [x-b]}").contains("During the rollout"));
    assert!(!text("fingerprint: {headers: [x-b], previous: [{}]}", "").contains("rollout"));
}

#[test]
fn routes_decide_which_rules_are_compared() {
    let named = |rule: &str, route: &str| {
        let mut it = Bootstrap::plain();
        it.rule(|it| (it["name"], it["match"]) = (json!(rule), json!({})));
        *it.route(0, "metadata.filter_metadata.latchkey.rule") = json!(route);
        it
    };
    let old = named("a", "a").0;
    assert_eq!(changes(&old, &named("b", "b").0), [""; 0]);
    assert_eq!(changes(&Bootstrap::plain().0, &old), [""; 0]);
    assert_eq!(changes(&old, &named("b", "a").0), [REFUSED]);
    assert_eq!(changes(&old, &named("a", "off").0), [UNGUARDED]);
    let mut narrower = named("a", "a");
    *narrower.route(0, "match.headers") = json!([{ "name": "x-beta" }]);
    assert_eq!(changes(&old, &narrower.0), [UNGUARDED]);
    assert_eq!(changes(&narrower.0, &narrower.0), [""; 0]);
}

#[test]
fn each_listener_is_compared_with_its_successor() {
    let mut old = Bootstrap::plain();
    let mut second = old.listener(0).clone();
    second["name"] = json!("second");
    second["address"]["socket_address"]["port_value"] = json!(10_001);
    old.configure(|it| it["namespace"] = json!("first"));
    old.at("static_resources.listeners").as_array_mut().unwrap().push(second);
    let mut new = old.clone();
    new.listener(0)["name"] = json!("renamed");
    assert_eq!(changes(&old.0, &new.0), [""; 0]);
    new.filters(0).remove(1);
    assert_eq!(changes(&old.0, &new.0), [UNGUARDED]);
    assert_eq!(changes(&json!({}), &old.0), [UNDECIDED]);
}

#[test]
fn previous_clients_and_keys_are_checked_like_the_present_ones() {
    let with = |entry: Value| {
        let mut it = Bootstrap::plain();
        cors(&mut it, json!({ "allow_headers": "idempotency-key" }));
        it.rule(|rule| rule["previous"] = json!([entry]));
        it.ids()
    };
    assert_eq!(with(json!({ "client": { "header": "x-old" } })), ["client-forgeable"]);
    assert_eq!(with(json!({ "client": { "jwt_claim": "sub" } })), ["jwt-payload-missing"]);
    assert_eq!(with(json!({ "client": { "uri_san": true } })), ["client-certificate-optional"]);
    assert_eq!(with(json!({ "key": { "header": "x-old" } })), ["cors-blocks-keys"]);
}

#[test]
fn api_keys_are_credentials_and_their_ids_are_not() {
    for (header, count) in
        [("X-API-Key", 1), ("apikey", 1), ("x-auth-token", 1), ("x-api-key-id", 0)]
    {
        let it = config(&format!("client: {{header: {header}}}"));
        assert_eq!(ids(&compare(&it, &it)), vec!["client-is-credential"; count]);
    }
}

#[test]
fn each_path_of_a_rule_keeps_its_keys() {
    let with = |paths: &str| config(&format!("match: {{}}, paths: [{paths}]"));
    assert_eq!(changes(&with("/a, /b"), &with("/b, /c, /a")), [""; 0]);
    assert_eq!(changes(&config(""), &with("/pay, /b")), [""; 0]);
    assert_eq!(changes(&with("/a, /b"), &with("/a")), [UNGUARDED]);
}

#[test]
fn a_fix_repeats_the_defaults_that_named_the_keys() {
    let old = json!({ "rules": [{ "paths": ["/hooks"], "source": "stripe-events" }] });
    let (mut renamed, mut moved) = (old.clone(), old.clone());
    renamed["rules"][0]["client"] = json!({ "fixed": "partner" });
    moved["namespace"] = json!("shop");
    for (old, new) in [(&old, &renamed), (&old, &moved), (&renamed, &old), (&moved, &old)] {
        assert_eq!(changes(old, new), [FORGOTTEN]);
        assert_eq!(changes(old, &fixed(old, new.clone())), [""; 0]);
    }
}

#[test]
fn a_removed_filter_points_to_the_steps_of_a_removal() {
    let mut new = Bootstrap::plain();
    new.filters(0).remove(1);
    let text = human(&compare(&Bootstrap::plain().0, &new.0));
    assert!(
        text.contains("decide the stuck keys")
            && text.contains("docs/upgrading.md#remove-latchkey"),
        "{text}"
    );
}

#[test]
fn a_change_of_how_envoy_spells_paths_is_reported() {
    let [normalising, plain] = [true, false].map(|is_on| {
        let mut envoy = Bootstrap::new();
        for field in ["normalize_path", "merge_slashes"] {
            *envoy.manager(0, field) = json!(is_on);
        }
        envoy.0
    });
    assert_eq!(changes(&normalising, &plain), [RESPELLED]);
    assert_eq!(changes(&plain, &normalising), [RESPELLED]);
}

#[test]
fn excluded_parameters_name_the_keys_of_events() {
    let rule =
        |fingerprint: &str| config(&format!("profile: events, fingerprint: {{ {fingerprint} }}"));
    let old = rule("query_exclude: [a]");
    assert_eq!(changes(&old, &rule("query_exclude: [a, b]")), [FORGOTTEN]);
    let kept = rule("query_exclude: [a, b], previous: [{ body: ignore, query_exclude: [a] }]");
    assert!(!changes(&old, &kept).contains(&FORGOTTEN));
}
