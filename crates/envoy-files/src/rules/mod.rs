//! `latchkey check`: checks the Latchkey filter's own configuration. Finds mistakes in how a rule
//! identifies clients, reads keys and compares retries (its *fingerprint*), and rules that an
//! earlier rule shadows.
//!
//! `written` is always a rule's JSON as the user wrote it, and `place` turns a field such as `.key`
//! into a file and a line. A rule with `key.is_session` has `one_at_a_time`: it guards a user's
//! session, and reads no idempotency keys.

mod clients;
mod covering;
mod effect;
pub(crate) mod flags;
mod logins;
mod losses;
mod orders;
mod parts;
mod questions;
mod sessions;
mod waits;

use latchkey_core::config::{
    Config, Execute, ExecuteTo, Host, KeyScope, OnStateFailure, PathMatch, Rule,
};
use latchkey_core::fingerprint::{BodyMode, HostMode};
use latchkey_core::record::OnAmbiguous;
use serde_json::Value;

use crate::finding::{Findings, Place};
use crate::lint::Lint;
pub(crate) use clients::{client_headers, may_share_names};
pub(crate) use covering::covers;
pub(crate) use logins::{OWN_LOGINS, leaves_logins_to_service};
pub(crate) use waits::{fit_waits_to_timeouts, new_wait_ms};

/// Checks the rules, which were read from `text`. `place` returns the place of a field.
pub(crate) fn check(
    config: &Config,
    text: &str,
    place: &dyn Fn(&str) -> Place,
    found: &mut Findings,
) {
    // `config` was parsed from `text`, so this is valid JSON.
    let written: Value = serde_json::from_str(text).unwrap_or_default();
    for (index, rule) in config.rules.iter().enumerate() {
        let place = |field: &str| place(&format!("rules[{index}]{field}"));
        let written = &written["rules"][index];
        let earlier = &config.rules[..index];
        let later = &config.rules[index + 1..];
        let has_keys = !rule.key.is_session;

        clients::check(rule, &place, found);
        if has_keys {
            clients::check_shared_names(earlier, rule, &place, found);
            check_fingerprint(rule, &place, found);
            losses::check(rule, written, &place, found);
        }
        effect::check(config, rule, written, &place, found);
        orders::check(rule, written, &place, found);
        parts::check(rule, written, &place, found);
        sessions::check(rule, written, later, &place, found);
        check_optional_key(rule, written, &place, found);
        endpoint_check(rule, &place, found);
        questions::check(rule, &place, found);
        check_state_failure(rule, &place, found);
        check_shadowed(earlier, rule, &place, found);
    }
}

/// Finds a profile or source that lets requests without a key pass. `written` is the rule without its defaults.
fn check_optional_key(
    rule: &Rule,
    written: &Value,
    place: &dyn Fn(&str) -> Place,
    found: &mut Findings,
) {
    if !rule.key.is_session && passes_without_key(rule) && written["key"]["required"].is_null() {
        let what = format!("the rule `{}` does not say whether it requires a key", rule.name);
        let instead =
            r#"`"required": true` to reject requests without a key, or `false` to let them pass"#;
        found.add(Lint::KeyOptionalByDefault, place(".key"), what, instead);
    }
}

fn check_state_failure(rule: &Rule, place: &dyn Fn(&str) -> Place, found: &mut Findings) {
    if rule.on_state_failure == OnStateFailure::Pass {
        let what = "requests pass unguarded while the server is unreachable";
        let instead = "`\"on_state_failure\": \"reject\"`, unless a second attempt is harmless";
        found.add(Lint::StateFailurePasses, place(".on_state_failure"), what, instead);
    }
}

/// Reports a rule that gets no request, because an earlier rule matches all of them.
fn check_shadowed(
    earlier: &[Rule],
    rule: &Rule,
    place: &dyn Fn(&str) -> Place,
    found: &mut Findings,
) {
    // A rule with `one_at_a_time` passes requests without its session on to later rules. So it
    // shadows only a rule that needs the same session.
    let shadowing = earlier
        .iter()
        .filter(|other| !other.key.is_session || other.one_at_a_time() == rule.one_at_a_time())
        .find(|other| covers(&other.matches, &rule.matches));
    let Some(first) = shadowing else { return };

    let what = format!("the rule `{}` never matches: `{}` comes first", rule.name, first.name);
    let instead = format!("put `{}` before `{}`", rule.name, first.name);
    found.add(Lint::RuleShadowed, place(".match"), what, instead);
}

/// Whether a request without a key passes unguarded. With `once_per`, its order still guards it.
pub(crate) fn passes_without_key(rule: &Rule) -> bool {
    !rule.key.required && rule.once_per.is_none()
}

/// Notes what happens to the test request with which a webhook's sender verifies a new endpoint.
/// Such a request may have no event id, and so no key.
fn endpoint_check(rule: &Rule, place: &dyn Fn(&str) -> Place, found: &mut Findings) {
    let sender = rule.source.map(|source| source.sender());
    let may_lack_id = sender.map_or(rule.is_for_events(), |sender| sender.without_id.is_some());
    let name = &rule.name;
    if may_lack_id && rule.key.required {
        let what = format!("the rule `{name}` returns 503 to a check that has no event id");
        let instead = r#"`"required": false`, if the sender has such a check. Requests without an id then pass unguarded"#;
        found.add(Lint::EndpointCheck, place(".key"), what, instead);
    } else if let Some(check) = sender.and_then(|sender| sender.endpoint_check) {
        let what = format!("the sender of the rule `{name}` checks new endpoints");
        found.add(Lint::EndpointCheck, place(".source"), what, check);
    }
}

/// Proposes settings for retries that differ from their first attempt.
fn check_fingerprint(rule: &Rule, place: &dyn Fn(&str) -> Place, found: &mut Findings) {
    const KEEP: &str = "Keep the old fingerprint in `fingerprint.previous`";
    let Some(recipe) = rule.fingerprints.first() else { return };

    let has_several = matches!(rule.matches.hosts[..], [Host::Below(_)] | [_, _, ..]);
    if has_several && recipe.host == HostMode::Compare && rule.key.scope != KeyScope::Url {
        let what =
            format!("the rule `{}` has several hosts, and a retry needs the same one", rule.name);
        let instead = format!(r#"`"host": "ignore"`, if they are one service. {KEEP}"#);
        found.add(Lint::HostCompared, place(".fingerprint"), what, instead);
    }

    if is_json_rpc(rule)
        && recipe.body != BodyMode::Ignore
        && !recipe.body_exclude.iter().any(|field| field == "id")
    {
        let what = format!("the rule `{}` seems to guard JSON-RPC, and compares `id`", rule.name);
        let instead = format!(r#"`"body": "json", "body_exclude": ["id"]`. {KEEP}"#);
        found.add(Lint::RpcIdCompared, place(".fingerprint"), what, instead);
    }
}

/// Guesses JSON-RPC from a path such as `/rpc`, or from a key within the body's `params`.
fn is_json_rpc(rule: &Rule) -> bool {
    let is_rpc = |part: &str| ["rpc", "jsonrpc", "json-rpc", "mcp"].contains(&part);
    let by_path = rule.matches.paths.iter().any(|path| match path {
        PathMatch::Exact(path) | PathMatch::Prefix(path) => path.split('/').any(is_rpc),
        PathMatch::Regex(_) => false,
    });
    by_path || rule.key.body.iter().flatten().next().is_some_and(|step| step == "params")
}

/// The cluster and the timeout, in ms, of a rule that executes through an internal listener.
pub(crate) fn execute_cluster(rule: &Rule) -> Option<(&str, u32)> {
    match &rule.execute {
        Execute::Detached { to: ExecuteTo::Cluster(cluster), timeout_ms, .. } => {
            Some((cluster, *timeout_ms))
        }
        Execute::Detached { to: ExecuteTo::Direct, .. } | Execute::Attached => None,
    }
}

/// Whether the filter calls the cluster of the request's route itself.
pub(crate) fn is_direct(rule: &Rule) -> bool {
    matches!(rule.execute, Execute::Detached { to: ExecuteTo::Direct, .. })
}

/// Whether the filter itself calls the cluster of the rule's routes.
pub(crate) fn calls_service(rule: &Rule) -> bool {
    is_direct(rule) || rule.asks_who_calls()
}

/// The longest time that a client may wait under this rule, in ms.
pub(crate) fn client_wait_ms(rule: &Rule) -> u64 {
    let execution = match rule.execute {
        Execute::Detached { timeout_ms, .. } => timeout_ms,
        // Envoy's router sends the request, so the route's timeout applies instead of the rule's.
        Execute::Attached => 0,
    };
    if rule.terms.on_ambiguous == OnAmbiguous::Ask {
        // A retry waits for the service's answer, and then runs.
        return u64::from(execution) + u64::from(rule.on_conflict.wait_ms);
    }
    execution.max(rule.on_conflict.wait_ms).into()
}
