//! A field that has left `rules.json` stays in force, and a note names it.

use latchkey_envoy_files::{Finding, Lint};
use serde_json::{Value, json};

use crate::bootstrap::Bootstrap;
use crate::into::{RULES, envoy, rules, run, with_rules};

fn rules_with(field: &str) -> String {
    RULES.replacen('{', &format!("{{ {field},"), 1)
}

fn apply(envoy: &Bootstrap, rules: &str) -> Bootstrap {
    Bootstrap(serde_json::from_str(&run(envoy, &with_rules(rules)).unwrap().text).unwrap())
}

/// The note of `check`, which `--into` must print too.
fn note(envoy: &Bootstrap, rules: &str) -> Option<Finding> {
    let found = envoy.findings_with_file(Some(rules));
    assert_eq!(found.exit_code(true), 0, "{found:#?}");
    let note = found.all().iter().find(|finding| finding.lint == Lint::FieldInherited);

    let printed = run(envoy, &with_rules(rules)).unwrap().reasons.concat();
    assert_eq!(printed.contains("field-inherited"), note.is_some(), "{printed}");
    note.cloned()
}

fn quoted(text: &str) -> &str {
    text.split('`').nth(1).unwrap()
}

#[test]
fn a_deleted_field_stays_and_is_named_until_it_is_copied_back() {
    for (field, value) in [
        ("namespace", json!("shop")),
        ("previous_namespace", json!("shop")),
        ("secrets", json!([{ "id": "2", "env": "SECOND" }])),
        ("state", json!({ "token_env": "OTHER" })),
        ("limits", json!({ "listening_max": 0 })),
    ] {
        let old = apply(&envoy(), &rules_with(&format!(r#""{field}": {value}"#)));
        let mut new = apply(&old, RULES);
        assert_eq!(rules(&mut new)[field], value);

        let what = note(&new, RULES).unwrap().what;
        assert_eq!(note(&new, &rules_with(quoted(&what))), None);
    }
}

#[test]
fn the_printed_line_drops_the_field_and_keeps_the_server() {
    for (field, pointer) in [
        (r#""previous_namespace": "shop""#, "/previous_namespace"),
        (r#""limits": { "waiters_max": 1 }"#, "/limits/waiters_max"),
        (r#""state": { "stream": false }"#, "/state/stream"),
        (r#""state": { "cluster": "own", "timeout_ms": 2000 }"#, "/state/timeout_ms"),
    ] {
        let mut old = apply(&envoy(), &rules_with(field));
        let mended = rules_with(quoted(&note(&old, RULES).unwrap().instead));
        let mut new = apply(&old, &mended);

        assert!(rules(&mut new).pointer(pointer).is_none_or(Value::is_null), "{field}");
        assert_eq!(rules(&mut new)["state"]["cluster"], rules(&mut old)["state"]["cluster"]);
        assert_eq!(note(&new, &mended), None);
    }
}

#[test]
fn defaults_and_the_commands_own_values_get_no_note() {
    let defaults = r#""namespace": "default", "previous_namespace": null, "limits": {},
        "state": { "cluster": "latchkey" }"#;
    assert_eq!(note(&apply(&envoy(), &rules_with(defaults)), RULES), None);

    let mut old = envoy();
    *old.at("static_resources.clusters.0.circuit_breakers.thresholds") =
        json!([{ "max_requests": 100 }]);
    let mut new = apply(&old, RULES);
    assert_eq!(rules(&mut new)["limits"]["listening_max"], 50);
    assert_eq!(note(&new, RULES), None);
}
