//! Fills in a rule's defaults: those of its API `profile`, its webhook `source`, `once_per` and
//! `one_at_a_time`.

use serde_json::{Value, json};

use super::profile::merge;
use super::{OnStateFailure, Part, Source, raw};
use crate::bounds::{EXECUTE_TIMEOUT_DEFAULT_MS, WAIT_MAX_MS};

/// Orders are kept for 30 days by default, because a customer can come back to an old checkout page weeks later.
const ORDER_TTL_S: u64 = 30 * 24 * 60 * 60;

/// How much longer than the upstream timeout a request waits under `one_at_a_time`. A waiting request on another worker
/// learns of a response up to a second after it was stored.
const SESSION_WAIT_MARGIN_MS: u32 = 2_000;

/// Adds the defaults of `rules` to `config`. Fields that it already has stay.
pub(super) fn add_defaults(rules: &[raw::Rule], config: &mut Value) {
    let written = config.get_mut("rules").and_then(Value::as_array_mut);
    for (rule, written) in rules.iter().zip(written.into_iter().flatten()) {
        for (at, previous) in rule.previous.iter().enumerate() {
            complete_previous(rule, written, at, previous);
        }
        // `one_at_a_time` excludes these three. Their defaults would cause errors about fields that nobody wrote.
        let has_keys = rule.one_at_a_time.is_none();
        if rule.once_per.is_some() && has_keys {
            merge(written, json!({ "ttl_s": ORDER_TTL_S }));
        }
        let profile = rule.profile.filter(|_| has_keys).map(|it| it.defaults(rule.source));
        let source = rule.source.filter(|_| has_keys).map(Source::defaults);
        let session = rule.one_at_a_time.as_ref().map(|part| session_defaults(rule, part));
        for mut defaults in [profile, source, session].into_iter().flatten() {
            keep_own_statuses(written, &mut defaults);
            keep_own_key(written.get("key"), &mut defaults, rule.source);
            require_own_key(rule, &mut defaults);
            // A rule's own `on_conflict.reject` replaces the default `on_conflict`, because
            // `reject` and `wait` exclude each other.
            if let (Some(own), Some(default)) =
                (written.pointer("/on_conflict/reject"), defaults.as_object_mut())
                && !own.is_null()
            {
                default.remove("on_conflict");
            }
            merge(written, defaults);
        }
    }
}

fn session_defaults(rule: &raw::Rule, part: &str) -> Value {
    // The fingerprint of 0.6.0. Each request adds its own `identifying_headers`.
    let is_secret = part.parse().is_ok_and(|part: Part| part.is_credential());
    let credentials: &[&str] =
        if is_secret { &["authorization"] } else { &["authorization", "cookie"] };
    let timeout_ms = rule.execute.timeout_ms.unwrap_or(EXECUTE_TIMEOUT_DEFAULT_MS);
    let wait_ms = timeout_ms.saturating_add(SESSION_WAIT_MARGIN_MS).min(WAIT_MAX_MS);
    let mut defaults = json!({
        "key": { "required": false },
        "on_conflict": { "wait": { "timeout_ms": wait_ms } },
        "store": { "set_cookie": true },
        // Normalize multipart bodies, because a browser chooses a new boundary for each click of a double click.
        "fingerprint": { "normalize": ["multipart"], "headers": credentials },
    });
    if rule.client.is_none() {
        merge(&mut defaults, json!({ "client": { "fixed": "sessions" } }));
    }
    defaults
}

/// Completes an entry of `previous` (a rule's earlier settings). Omitted fields come from the current rule, and then
/// from the defaults of the entry's profile and source.
fn complete_previous(
    rule: &raw::Rule,
    written: &mut Value,
    at: usize,
    previous: &raw::Previous,
) -> Option<()> {
    let unchanged = ["key", "client", "fingerprint"].map(|name| (name, written.get(name).cloned()));
    let of_orders = ["once_per", "orders"].map(|name| (name, written.get(name).cloned()));
    let entry = written.get_mut("previous")?.get_mut(at)?.as_object_mut()?;
    for (name, unchanged) in of_orders {
        entry.entry(name).or_insert(unchanged.unwrap_or_default());
    }
    let profile = if entry.contains_key("profile") { previous.profile } else { rule.profile };
    let source = if entry.contains_key("source") { previous.source } else { rule.source };
    let mut defaults = [profile.map(|it| it.defaults(source)), source.map(Source::defaults)];
    entry.insert("source".to_owned(), json!(source));
    for (name, unchanged) in unchanged {
        let field = entry.remove(name).or(unchanged).filter(|it| !it.is_null());
        if name == "client" && field.is_none() {
            // Leave `client` unset in this entry of the rule's `previous` settings: it defaults to the name of the
            // entry's webhook `source`.
            continue;
        }
        let mut field = field.unwrap_or_else(|| json!({}));
        for defaults in defaults.iter_mut().flatten() {
            keep_own_key(Some(&field).filter(|_| name == "key"), defaults, source);
            if let Some(default) = defaults.get(name) {
                merge(&mut field, default.clone());
            }
        }
        entry.insert(name.to_owned(), field);
    }
    Some(())
}

/// Drops the default `key.required` if the rule itself says where the key is: the defaults of a `profile` or
/// webhook `source` only describe their usual key. The default stays under `on_state_failure: pass`, which
/// cannot require a key.
fn require_own_key(rule: &raw::Rule, defaults: &mut Value) {
    let raw::Key { header, also, body, query, parts, fallback, .. } = &rule.key;
    let has_no_list = also.is_empty() && parts.is_empty() && fallback.is_empty();
    let names_key = header.is_some() || body.is_some() || query.is_some() || !has_no_list;
    if names_key
        && rule.on_state_failure != OnStateFailure::Pass
        && let Some(key) = defaults.get_mut("key").and_then(Value::as_object_mut)
    {
        key.remove("required");
    }
}

/// Removes a webhook sender's `key.parts` and `key.fallback` from `defaults` if the rule's `own` settings say
/// where the key is.
fn keep_own_key(own: Option<&Value>, defaults: &mut Value, source: Option<Source>) -> Option<()> {
    let (own, key) = (own?, defaults.get_mut("key")?.as_object_mut()?);
    let has = |name| own.get(name).is_some_and(|it| !it.is_null() && *it != json!([]));
    if ["header", "also", "body", "query", "parts"].into_iter().any(has) {
        key.remove("parts")?;
        key.remove("fallback");
    }
    // Keep the webhook sender's id header: `key.also` adds further headers, and does not replace it.
    let header = source?.sender().first_id.filter(|it| has("also") && !it.contains(':'))?;
    key.insert("header".to_owned(), header.into()).map(drop)
}

/// Merges the HTTP status lists of the default `outcomes` into the rule's. A status that the rule lists itself
/// keeps the rule's classification.
fn keep_own_statuses(rule: &mut Value, defaults: &mut Value) {
    let Some(Value::Object(lists)) = defaults.get_mut("outcomes").map(Value::take) else { return };
    let own = rule.get("outcomes").and_then(Value::as_object).cloned().unwrap_or_default();
    let is_own =
        |status: &Value| own.values().filter_map(Value::as_array).any(|list| list.contains(status));
    let mut outcomes = own.clone();
    for (name, list) in lists {
        let added = list.as_array().into_iter().flatten().filter(|status| !is_own(status)).cloned();
        let own = own.get(&name).and_then(Value::as_array).into_iter().flatten().cloned();
        outcomes.insert(name, own.chain(added).collect());
    }
    if let Some(rule) = rule.as_object_mut() {
        rule.insert("outcomes".to_owned(), Value::Object(outcomes));
    }
}
