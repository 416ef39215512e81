//! `envoy-config --for`: writes the planner's decisions into the user's rules: how the filter calls
//! the upstream, the timeouts, and where the JWT payload is.
//!
//! The filter calls the route's cluster itself (`Direct`), or an internal listener that has the
//! user's routes (`InternalListener`). Or it lets Envoy's router send the request (`Attached`).

use latchkey_core::config::{ClientName, Config, Execute, Rule};
use serde_json::{Value, json};

use crate::planner::{Mode, RulePlan, Timeout};
use crate::read::EXECUTE_CLUSTER;
use crate::rules::{is_direct, new_wait_ms};

/// The settings for one rule.
pub(super) struct Choice {
    mode: Mode,
    /// The timeout of its routes, if the rule's own is shorter and has to be raised.
    timeout_ms: Option<u64>,
    /// Where Envoy keeps the payload of a verified token.
    jwt_payload: Option<String>,
}

impl Choice {
    /// The settings for a rule whose routes are unknown.
    pub(super) fn assumed(rule: &Rule) -> Self {
        Self { mode: Mode::written_in(rule), timeout_ms: None, jwt_payload: None }
    }

    pub(super) fn planned(plan: &RulePlan<'_>) -> Self {
        let timeout_ms = match plan.timeout {
            Timeout::Raised { timeout_ms } => Some(timeout_ms),
            Timeout::Unchanged | Timeout::RouteHasNone { .. } => None,
        };
        Self { mode: plan.mode, timeout_ms, jwt_payload: common_payload(plan) }
    }
}

/// The name of the token's payload, if the rule reads a claim and no two providers differ in it.
fn common_payload(plan: &RulePlan<'_>) -> Option<String> {
    let ClientName::JwtClaim { .. } = plan.rule.client.name else { return None };
    let providers = plan.jwt_providers.iter();
    let mut names = providers.filter_map(|(_, provider)| provider.text("payload_in_metadata"));
    let first = names.next()?;
    names.all(|name| name == first).then(|| first.to_owned())
}

/// The filter's configuration in `text`, with a choice for each rule.
pub(super) fn with_choices(text: &str, config: &Config, choices: &[Choice]) -> String {
    // `config` was parsed from `text`, so `text` is valid JSON.
    let before: Value = serde_json::from_str(text).unwrap_or_default();
    let mut written = before.clone();
    let written_rules = written.get_mut("rules").and_then(Value::as_array_mut);
    let rules = written_rules.into_iter().flatten().zip(&config.rules);
    for ((written_rule, rule), choice) in rules.zip(choices) {
        write_mode(choice.mode, rule, written_rule);
        if let Some(timeout_ms) = choice.timeout_ms {
            written_rule["execute"]["timeout_ms"] = json!(timeout_ms);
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

/// Writes `mode` into the rule's JSON, unless the user has written that mode.
fn write_mode(mode: Mode, rule: &Rule, written: &mut Value) {
    match mode {
        // The other fields of `execute` are about the filter's own call, so they go.
        Mode::Attached if rule.execute != Execute::Attached => {
            written["execute"] = json!({ "mode": "attached" });
        }
        Mode::Direct if rule.has_default_execute => written["execute"]["direct"] = json!(true),
        // `is_direct` also holds for a rule that names no mode.
        Mode::InternalListener if is_direct(rule) => {
            if let Some(execute) = written["execute"].as_object_mut() {
                execute.retain(|field, _| field != "direct");
            }
            written["execute"]["cluster"] = json!(EXECUTE_CLUSTER);
        }
        Mode::Attached | Mode::Direct | Mode::InternalListener => {}
    }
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
