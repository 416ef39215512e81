//! Fills in a rule's defaults: those of its API `profile`, its webhook `source`, `once_per`,
//! `one_at_a_time` and a fixed client.
//!
//! The functions get a rule twice. `rule` is the parsed form, which they only read. `written` is
//! the user's JSON, which shows what the user left out, and gets the defaults. The caller then
//! parses that JSON again.

use serde_json::{Value, json};

use super::profile::merge;
use super::{OnStateFailure, Part, Profile, Source, raw};
use crate::bounds::{EXECUTE_TIMEOUT_DEFAULT_MS, WAIT_MAX_MS};

/// Orders are kept for 30 days by default, because a customer can come back to an old checkout page
/// weeks later.
const ORDER_TTL_S: u64 = 30 * 24 * 60 * 60;

/// How much longer than the upstream timeout a request waits under `one_at_a_time`. A waiting
/// request on another worker learns of a response up to a second after it was stored.
const SESSION_WAIT_MARGIN_MS: u32 = 2_000;

/// A second click can come just after the first response, while the shop's cart is still full.
const COOLDOWN_S: u32 = 60;

/// Whether [`add_defaults`] has anything to add to `rule`.
pub(super) fn applies_to(rule: &raw::Rule) -> bool {
    rule.profile.is_some()
        || rule.source.is_some()
        || rule.once_per.is_some()
        || rule.one_at_a_time.is_some()
        || !rule.previous.is_empty()
        || has_one_name_for_all_callers(rule)
}

/// Adds the defaults of `rules` to `config`. Fields that it already has stay.
pub(super) fn add_defaults(rules: &[raw::Rule], config: &mut Value) {
    let Some(written_rules) = config.get_mut("rules").and_then(Value::as_array_mut) else { return };

    for (rule, written) in rules.iter().zip(written_rules) {
        for (index, previous) in rule.previous.iter().enumerate() {
            complete_previous(rule, written, index, previous);
        }
        complete_rule(rule, written);
    }
}

/// Whether the rule's client is fixed, and is not the one sender of its events.
fn has_one_name_for_all_callers(rule: &raw::Rule) -> bool {
    let is_fixed = rule.client.as_ref().is_some_and(|client| client.fixed.is_some());
    let is_for_events = rule.source.is_some() || rule.profile == Some(Profile::Events);
    is_fixed && !is_for_events
}

/// Adds the defaults of `rule` to its JSON, `written`. If several defaults have a field, the first
/// one wins.
fn complete_rule(rule: &raw::Rule, written: &mut Value) {
    // `one_at_a_time` excludes `once_per`, `profile` and `source`. Their defaults would cause
    // errors about fields that nobody wrote.
    if let Some(part) = &rule.one_at_a_time {
        apply_defaults(rule, written, session_defaults(rule, part));
        return;
    }

    if rule.once_per.is_some() {
        merge(written, json!({ "ttl_s": ORDER_TTL_S }));
    }
    if has_one_name_for_all_callers(rule) {
        // One caller would use up this budget for all the others.
        merge(written, json!({ "retry": { "client_budget": null } }));
    }
    if let Some(profile) = rule.profile {
        apply_defaults(rule, written, profile.defaults(rule.source));
    }
    if let Some(source) = rule.source {
        apply_defaults(rule, written, source.defaults());
    }
}

/// Merges `defaults` into `written`, apart from those that conflict with the rule's own settings.
fn apply_defaults(rule: &raw::Rule, written: &mut Value, mut defaults: Value) {
    keep_own_statuses(written, &mut defaults);
    if let Some(own_key) = written.get("key") {
        keep_own_key(own_key, &mut defaults, rule.source);
    }
    require_own_key(rule, &mut defaults);

    // `reject` and `wait` exclude each other, so the rule's own choice replaces the other one.
    let has_other_choice = [("reject", "wait"), ("wait", "reject")].iter().any(|(own, other)| {
        written.get("on_conflict").is_some_and(|choice| is_set(choice, own))
            && defaults.get("on_conflict").is_some_and(|choice| is_set(choice, other))
    });
    if has_other_choice && let Some(defaults) = defaults.as_object_mut() {
        defaults.remove("on_conflict");
    }

    merge(written, defaults);
}

/// The defaults under `one_at_a_time`. `part` is that setting's value, such as `cookie:sessionid`.
fn session_defaults(rule: &raw::Rule, part: &str) -> Value {
    // Only requests with the same credentials share a response. If the session's id is no secret,
    // as with a cart's number, the cookies must match too. The filter adds each request's other
    // credentials (`identifying_headers`).
    let is_secret = part.parse().is_ok_and(|part: Part| part.is_credential());
    let credentials: &[&str] =
        if is_secret { &["authorization"] } else { &["authorization", "cookie"] };

    let timeout_ms = rule.execute.timeout_ms.unwrap_or(EXECUTE_TIMEOUT_DEFAULT_MS);
    let wait_ms = timeout_ms.saturating_add(SESSION_WAIT_MARGIN_MS).min(WAIT_MAX_MS);

    let mut defaults = json!({
        "key": { "required": false },
        "cooldown_s": COOLDOWN_S,
        "on_conflict": { "wait": { "timeout_ms": wait_ms } },
        "store": { "set_cookie": true },
        // Normalize multipart bodies, because a browser chooses a new boundary for each click of a
        // double click.
        "fingerprint": { "normalize": ["multipart"], "headers": credentials },
    });
    if rule.client.is_none() {
        merge(&mut defaults, json!({ "client": { "fixed": "sessions" } }));
    }
    defaults
}

/// Completes an entry of `previous` (a rule's earlier settings). Omitted fields come from the
/// current rule, and then from the defaults of the entry's profile and source.
fn complete_previous(
    rule: &raw::Rule,
    written: &mut Value,
    index: usize,
    previous: &raw::Previous,
) {
    let current_fields =
        ["key", "client", "fingerprint"].map(|name| (name, written.get(name).cloned()));
    let plain_fields =
        ["once_per", "orders", "charset"].map(|name| (name, written.get(name).cloned()));

    let entry = written.get_mut("previous").and_then(|entries| entries.get_mut(index));
    let Some(Value::Object(entry)) = entry else { return };

    // No profile or source sets these fields, so an omitted one is just the rule's.
    for (name, current) in plain_fields {
        entry.entry(name).or_insert(current.unwrap_or_default());
    }

    let profile = if entry.contains_key("profile") { previous.profile } else { rule.profile };
    let source = if entry.contains_key("source") { previous.source } else { rule.source };
    // The profile's defaults come first, so they win.
    let mut all_defaults =
        [profile.map(|profile| profile.defaults(source)), source.map(Source::defaults)];
    entry.insert("source".to_owned(), json!(source));

    for (name, current) in current_fields {
        let field = entry.remove(name).or(current).filter(|field| !field.is_null());
        if name == "client" && field.is_none() {
            // Leave `client` unset: it defaults to the name of the entry's webhook `source`.
            continue;
        }

        let mut field = field.unwrap_or_else(|| json!({}));
        for defaults in all_defaults.iter_mut().flatten() {
            complete_field(name, &mut field, defaults, source);
        }
        entry.insert(name.to_owned(), field);
    }
}

/// Adds what a profile's or a source's `defaults` have for the `field` with this `name`.
fn complete_field(name: &str, field: &mut Value, defaults: &mut Value, source: Option<Source>) {
    if name == "key" {
        keep_own_key(field, defaults, source);
    }
    if let Some(default) = defaults.get(name) {
        merge(field, default.clone());
    }
}

/// Drops the default `key.required` if the rule itself says where the key is: a `profile` or
/// webhook `source` may make its usual key optional, which says nothing about another key. The
/// default stays under `on_state_failure: pass`, which cannot require a key.
fn require_own_key(rule: &raw::Rule, defaults: &mut Value) {
    let raw::Key { header, also, body, query, parts, fallback, .. } = &rule.key;
    let has_list = !also.is_empty() || !parts.is_empty() || !fallback.is_empty();
    let names_key = header.is_some() || body.is_some() || query.is_some() || has_list;

    if names_key
        && rule.on_state_failure != OnStateFailure::Pass
        && let Some(key) = defaults.get_mut("key").and_then(Value::as_object_mut)
    {
        key.remove("required");
    }
}

/// Removes a webhook sender's `key.parts` and `key.fallback` from `defaults` if the rule's `own`
/// settings say where the key is.
fn keep_own_key(own: &Value, defaults: &mut Value, source: Option<Source>) {
    let Some(Value::Object(default_key)) = defaults.get_mut("key") else { return };

    let names_key =
        ["header", "also", "body", "query", "parts"].into_iter().any(|name| is_set(own, name));
    if !names_key {
        return;
    }

    // Only the defaults of a webhook sender have `parts`.
    if default_key.remove("parts").is_none() {
        return;
    }
    default_key.remove("fallback");

    // Keep the webhook sender's id header (`first_id`): `key.also` adds further headers, and does
    // not replace it. An id with a colon, such as `body:id`, is not in a header.
    if let Some(source) = source
        && let Some(header) = source.sender().first_id
        && is_set(own, "also")
        && !header.contains(':')
    {
        default_key.insert("header".to_owned(), header.into());
    }
}

/// Whether `object` has the field `name`, and its value is neither `null` nor `[]`.
fn is_set(object: &Value, name: &str) -> bool {
    object.get(name).is_some_and(|value| !value.is_null() && *value != json!([]))
}

/// Merges the HTTP status lists of the default `outcomes` into the rule's. A status that the rule
/// lists itself keeps the rule's classification.
fn keep_own_statuses(rule: &mut Value, defaults: &mut Value) {
    let Some(Value::Object(default_lists)) = defaults.get_mut("outcomes").map(Value::take) else {
        return;
    };
    let own_lists = rule.get("outcomes").and_then(Value::as_object).cloned().unwrap_or_default();

    let mut outcomes = own_lists.clone();
    for (name, default_list) in default_lists {
        let mut merged = own_lists.get(&name).map(items).unwrap_or_default().to_vec();
        for status in items(&default_list) {
            let is_own = own_lists.values().any(|own_list| items(own_list).contains(status));
            if !is_own {
                merged.push(status.clone());
            }
        }
        outcomes.insert(name, Value::Array(merged));
    }

    if let Some(rule) = rule.as_object_mut() {
        rule.insert("outcomes".to_owned(), Value::Object(outcomes));
    }
}

/// The items of `list`. Empty if it is no array.
fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}
