//! `latchkey envoy-config`: fills in the settings that the user's rules omit and that depend on
//! Envoy: how the filter calls the upstream, the timeouts, and where the JWT payload is.
//!
//! The filter sends a guarded request upstream either straight to the route's cluster (*direct*),
//! or through an *internal listener* of Envoy, which applies the route's settings.

pub(super) use crate::read::EXECUTE_CLUSTER;
use crate::rules::new_wait_ms;
use latchkey_core::config::Config;
use serde_json::{Value, json};

/// What fits the routes of one rule. The default fits routes that are unknown.
#[derive(Clone, Default)]
pub(super) struct Choice {
    /// Whether its routes change nothing, so that it needs no internal listener.
    pub(super) is_direct: bool,
    /// The timeout of its routes, if that is longer than the rule's.
    pub(super) timeout_ms: Option<u64>,
    /// Where Envoy keeps the payload of a verified token.
    pub(super) jwt_payload: Option<String>,
    /// Whether its routes may need the client's own connection.
    pub(super) is_attached: bool,
}

/// The filter's configuration in `text`, with a choice for each rule. What the user wrote stays.
pub(super) fn with_choices(text: &str, config: &Config, choices: &[Choice]) -> String {
    // `config` was parsed from `text`, so `text` is valid JSON.
    let before: Value = serde_json::from_str(text).unwrap_or_default();
    let mut written = before.clone();
    let written_rules = written.get_mut("rules").and_then(Value::as_array_mut);
    let rules = written_rules.into_iter().flatten().zip(&config.rules);
    for ((written_rule, rule), choice) in rules.zip(choices) {
        let is_attached = choice.is_attached && written_rule.pointer("/execute/mode").is_none();
        // `has_default_execute`: the user has not said how the filter calls the upstream.
        if is_attached {
            written_rule["execute"] = json!({ "mode": "attached" });
        } else if rule.has_default_execute && choice.is_direct {
            written_rule["execute"]["direct"] = json!(true);
        } else if rule.has_default_execute {
            written_rule["execute"]["cluster"] = json!(EXECUTE_CLUSTER);
        }

        if !is_attached
            && choice.timeout_ms.is_some()
            && written_rule.pointer("/execute/timeout_ms").is_none()
        {
            written_rule["execute"]["timeout_ms"] = json!(choice.timeout_ms);
        }
        // How long a duplicate waits for the first request has to fit the rule's timeout.
        if let Some(wait_ms) = new_wait_ms(rule, written_rule) {
            written_rule["on_conflict"]["wait"]["timeout_ms"] = json!(wait_ms);
        }
        if choice.jwt_payload.is_some() && written_rule.pointer("/client/jwt_payload").is_none() {
            written_rule["client"]["jwt_payload"] = json!(choice.jwt_payload);
        }
    }
    if written == before { text.to_owned() } else { laid_out(&written, "") }
}

/// Prints `object` as JSON with one line for each field, and the same for each of its `rules`.
/// `margin` is the indentation of its closing brace.
fn laid_out(object: &Value, margin: &str) -> String {
    let mut lines = Vec::new();
    for (name, value) in object.as_object().into_iter().flatten() {
        let text = if let ("rules", Value::Array(rules)) = (name.as_str(), value) {
            let rules: Vec<String> = rules.iter().map(|rule| laid_out(rule, "  ")).collect();
            format!("[ {} ]", rules.join(", "))
        } else {
            format!("{value:#}").lines().map(str::trim).collect::<Vec<_>>().join(" ")
        };
        lines.push(format!("{margin}  {}: {text}", json!(name)));
    }
    format!("{{\n{}\n{margin}}}", lines.join(",\n"))
}
