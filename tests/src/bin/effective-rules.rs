//! Prints the rules of a filter's configuration with all defaults filled in, as JSON.
//!
//! The recordings in `tests/released` compare this output. So it uses the manual's names, which stay
//! when the code's names change. Add new fields here: they are no difference from a recording.

use anyhow::Context as _;
use latchkey_core::budget::Limits;
use latchkey_core::config::{Config, Execute, KeyRule, Part, Rule};
use serde_json::{Map, Value, json};

/// Stands in the place of a rule's name for the fields at the top of the configuration.
const ALL_RULES: &str = "(all)";

fn main() -> anyhow::Result<()> {
    let file = std::env::args_os().nth(1).context("usage: effective-rules FILTER.json")?;
    let config = Config::from_json(&std::fs::read(file)?)?;
    let mut rules: Map<_, _> = config.rules.iter().map(|it| (it.name.clone(), rule(it))).collect();
    rules.insert(ALL_RULES.to_owned(), top_level(&config));
    serde_json::to_writer(std::io::stdout(), &rules)?;
    Ok(())
}

fn top_level(config: &Config) -> Value {
    let limits = config.limits;
    json!({
        "limits": {
            "bytes_max": limits.bytes_max,
            "client_percent": limits.client_percent,
            "executions_max": limits.executions_max,
            "listening_max": limits.listening_max,
            "waiters_max": limits.waiters_max,
        },
        "mark_first_responses": config.mark_first_responses,
        "on_unmatched": config.on_unmatched,
        "state": { "stream": config.state.stream },
    })
}

fn rule(rule: &Rule) -> Value {
    let (timeout_ms, listen_ms) = match rule.execute {
        Execute::Detached { timeout_ms, listen_ms, .. } => (Some(timeout_ms), Some(listen_ms)),
        Execute::Attached => (None, None),
    };
    let fingerprint = rule.fingerprints.first().map(|it| {
        json!({
            "body": it.body, "body_exclude": it.body_exclude, "headers": it.headers,
            "host": it.host, "normalize": it.with_default_formats().normalize, "query_exclude": it.query_exclude,
        })
    });
    json!({
        "client": { "missing": rule.client.missing },
        "cooldown_s": rule.cooldown_s,
        "execute": { "timeout_ms": timeout_ms, "listen_ms": listen_ms },
        "fingerprint": fingerprint,
        "held_ttl_s": rule.terms.held_ttl.as_secs(),
        "key": key(&rule.key),
        "label": parts(&rule.label),
        "label_repeats": rule.terms.label_repeats,
        "lease_ms": rule.terms.lease.as_millis(),
        "match": { "methods": sorted(&rule.matches.methods), "ignore_case": rule.matches.ignore_case },
        "mode": rule.mode,
        "on_ambiguous": rule.terms.on_ambiguous,
        "on_conflict": on_conflict(rule),
        "on_mismatch": { "status": rule.mismatch_status },
        "on_state_failure": rule.on_state_failure,
        "on_store_loss": if rule.heeds_loss { "reject" } else { "continue" },
        "open_to_strangers": rule.open_to_strangers,
        "outcomes": {
            "final": sorted(&rule.statuses.finals),
            "retryable": sorted(&rule.statuses.retryable),
            "ambiguous": sorted(&rule.statuses.ambiguous),
        },
        "request_body_max_bytes": rule.request_body_max_bytes,
        "responses": { "errors": rule.responses.errors, "echo": sorted(&rule.responses.echo) },
        "retry": retry(rule),
        "second_person": rule.terms.second_person,
        "store": store(rule),
        "stranger_keys_max": rule.stranger_keys_max,
        "ttl_s": rule.terms.ttl.as_secs(),
        "unkeyed_retries": rule.unkeyed_retries,
    })
}

fn key(key: &KeyRule) -> Value {
    let forms: Vec<_> = key.forms.iter().map(|it| parts(it)).collect();
    json!({
        "header": key.headers.first(),
        "also": key.headers.get(1..).unwrap_or_default(),
        "body": key.body.as_ref().map(|it| it.join(".")),
        "parts": forms.first(),
        "fallback": forms.get(1..).unwrap_or_default(),
        "length_max": key.length_max,
        "required": key.required,
        "scope": key.scope,
        "syntax": key.syntax,
        "upstream": key.upstream,
    })
}

fn parts(parts: &[Part]) -> Vec<String> {
    let name = |part: &Part| match part {
        Part::Header(name) => name.clone(),
        Part::Cookie(_) | Part::Query(_) | Part::Path(_) | Part::Field(_) | Part::Body => {
            part.to_string()
        }
    };
    parts.iter().map(name).collect()
}

fn on_conflict(rule: &Rule) -> Value {
    let retry_after_s = rule.on_conflict.retry_after_s;
    match rule.on_conflict.wait_ms {
        0 => json!({ "reject": { "retry_after_s": retry_after_s } }),
        wait_ms => json!({ "wait": { "timeout_ms": wait_ms, "retry_after_s": retry_after_s } }),
    }
}

fn retry(rule: &Rule) -> Value {
    let budget = |limits: Limits| {
        let ratio = f64::from(limits.ratio_permille) / 1000.0;
        json!({ "ratio": ratio, "min_per_s": limits.min_per_s, "window_s": limits.window_s })
    };
    json!({
        "attempts_max": rule.terms.attempts_max,
        "backoff": { "base_s": rule.retry.backoff.base_s, "cap_s": rule.retry.backoff.cap_s },
        "budget": rule.retry.budget.rule.map(budget),
        "client_budget": rule.retry.budget.client.map(budget),
        "retry_after_max_s": rule.retry.retry_after_max_s,
    })
}

fn store(rule: &Rule) -> Value {
    json!({
        "answer": rule.store.answer,
        "no_store": rule.store.no_store,
        "request": rule.store.request,
        "response_body_max_bytes": rule.store.response_body_max_bytes,
        "set_cookie": rule.store.set_cookie,
    })
}

/// For lists whose order has no meaning.
fn sorted<T: Clone + Ord>(list: &[T]) -> Vec<T> {
    let mut list = list.to_vec();
    list.sort();
    list
}
