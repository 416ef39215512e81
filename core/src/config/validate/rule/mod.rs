//! Checks a rule.

mod key;
mod matching;
mod retry;

use super::Checked;
use super::checks::{at_most, error, header, name, range};
use crate::bounds::{
    ATTEMPTS_MAX, EXECUTE_TIMEOUT_DEFAULT_MS, EXECUTE_TIMEOUT_MAX_MS, HEADERS_MAX,
    LEASE_ACCEPTED_MIN_MS, LEASE_MAX_MS, LEASE_MIN_MS, LISTEN_DEFAULT_MS, LISTEN_MAX_MS,
    MISMATCH_STATUSES, REQUEST_BODY_MAX_BYTES, RESPONSE_BODY_MAX_BYTES, RETRY_AFTER_MAX_S,
    STATUS_AGAIN_MIN, STATUS_MAX, STATUS_MIN, TTL_MAX_S, WAIT_MAX_MS,
};
use crate::config::{
    ClientName, ClientRule, DEFAULT_RULE, Execute, ExecuteTo, KeyRule, KeyScope, OnConflict,
    OnStateFailure, OnStoreLoss, Previous, Profile, ResponseRule, Rule, RuleMode, Source,
    StoreRule, UpstreamKey, raw,
};
use crate::fingerprint::{BodyMode, Format, HostMode, Recipe};
use crate::http::classify::Statuses;
use crate::questions::PATIENCE_US;
use crate::record::{OnAmbiguous, Terms};
use crate::strangers::{KEYS_MAX_DEFAULT, KEYS_MAX_LIMIT};
use key::{key, label};
use matching::matches;
use retry::retry;

/// Most examples for `jwt_authn` use this name.
const JWT_PAYLOAD: &str = "jwt_payload";
/// Routes name it to have no rule.
const NO_RULE: &str = crate::config::NO_RULE;

/// The path of a field within its rule.
type At<'a> = &'a dyn Fn(&str) -> String;

pub(super) fn rule(at: usize, raw: raw::Rule, mode: RuleMode, namespace: &str) -> Checked<Rule> {
    let path = |field: &str| format!("rules[{at}].{field}");
    let default_name = raw.source.map_or(DEFAULT_RULE, Source::name);
    let rule_name = raw.name.clone().unwrap_or_else(|| default_name.to_owned());
    name(&path("name"), &rule_name)?;
    if rule_name == NO_RULE {
        return error(path("name"), format!("`{NO_RULE}` is reserved for routes without a rule"));
    }
    let terms = terms(&path, &raw)?;
    let max = raw.request_body_max_bytes;
    range(&path("request_body_max_bytes"), max, 0, REQUEST_BODY_MAX_BYTES)?;
    if !MISMATCH_STATUSES.contains(&raw.on_mismatch.status) {
        let reason = format!("{} is not one of 422, 409 and 400", raw.on_mismatch.status);
        return error(path("on_mismatch.status"), reason);
    }
    let key = key(&path, &raw.key, raw.source)?;
    let fingerprints = fingerprints(&path, raw.fingerprint, &key)?;
    if raw.on_state_failure == OnStateFailure::Pass && key.required {
        let reason = "`pass` lets requests through unguarded, but this rule requires a key. Use `reject`, or set key.required to false";
        return error(path("on_state_failure"), reason);
    }
    let heeds_loss = raw.on_store_loss == OnStoreLoss::Reject;
    if heeds_loss && raw.on_state_failure == OnStateFailure::Pass {
        let reason = "`reject` has no effect, because on_state_failure `pass` lets these requests through. Remove one of them";
        return error(path("on_store_loss"), reason);
    }
    let stranger_keys_max = raw.stranger_keys_max.unwrap_or(KEYS_MAX_DEFAULT);
    range(&path("stranger_keys_max"), stranger_keys_max, 1, KEYS_MAX_LIMIT)?;
    // The keys of an earlier profile are only recognised with its headers.
    let profiles = raw.profile.into_iter().chain(raw.previous.iter().filter_map(|it| it.profile));
    let account_headers = profiles.map(Profile::account_headers).find(|it| !it.is_empty());
    let rule = Rule {
        account_headers: account_headers.unwrap_or_default(),
        heeds_loss,
        source: raw.source,
        mode: raw.mode.unwrap_or(mode),
        matches: matches(&path, raw.matches, raw.paths)?,
        key,
        label: raw.label.map_or(Ok(Vec::new()), |it| label(&path("label"), &it))?,
        client: client(&path, raw.client, raw.source)?,
        open_to_strangers: raw.open_to_strangers,
        stranger_keys_max,
        fingerprints,
        previous: previous(&path, raw.previous, namespace)?,
        has_default_execute: matches!(
            raw.execute,
            raw::Execute { mode: raw::Mode::Detached, cluster: None, direct: None, .. }
        ),
        execute: execute(&path, raw.execute)?,
        name: rule_name,
        terms,
        on_conflict: on_conflict(&path, &raw.on_conflict)?,
        mismatch_status: raw.on_mismatch.status,
        on_state_failure: raw.on_state_failure,
        statuses: statuses(&path, &raw.outcomes)?,
        request_body_max_bytes: max,
        responses: responses(&path, raw.responses)?,
        store: store(&path, &raw.store)?,
        retry: retry(&path, &raw.retry)?,
        unkeyed_retries: raw.unkeyed_retries,
    };
    if raw.name.is_none() && rule.matches.paths.is_empty() {
        return error(path("paths"), "is missing");
    }
    time_to_ask(&path, &rule)?;
    Ok(rule)
}

/// Clients keep retrying while the server asks. If the key expired meanwhile, their next retry would run again.
fn time_to_ask(path: At<'_>, rule: &Rule) -> Checked<()> {
    if rule.terms.on_ambiguous != OnAmbiguous::Ask {
        return Ok(());
    }
    let listen_us = match rule.execute {
        Execute::Detached { listen_ms, .. } => u64::from(listen_ms) * 1_000,
        Execute::Attached => 0,
    };
    // The server's patience, and as long again for clients to hear that they must stop.
    let needed_s = (listen_us + 2 * PATIENCE_US).div_ceil(1_000_000);
    let held_ttl_s = rule.terms.held_ttl_us / 1_000_000;
    if held_ttl_s < needed_s {
        let reason = format!(
            "{held_ttl_s} s is too short for on_ambiguous `ask`. A key could expire while its client is told \
             to retry, and the request would run again. Use at least {needed_s} s"
        );
        return error(path("held_ttl_s"), reason);
    }
    Ok(())
}

fn previous(path: At<'_>, raw: Vec<raw::Previous>, namespace: &str) -> Checked<Vec<Previous>> {
    let entry = |(at, raw): (usize, raw::Previous)| {
        let path = |field: &str| path(&format!("previous[{at}].{field}"));
        let namespace = raw.namespace.unwrap_or_else(|| namespace.to_owned());
        name(&path("namespace"), &namespace)?;
        let key = key(&path, &raw.key.unwrap_or_default(), raw.source)?;
        let client = client(&path, raw.client, raw.source)?;
        let fingerprints = fingerprints(&path, raw.fingerprint.unwrap_or_default(), &key)?;
        Ok(Previous { namespace, key, client, fingerprints })
    };
    raw.into_iter().enumerate().map(entry).collect()
}

fn terms(path: At<'_>, raw: &raw::Rule) -> Checked<Terms> {
    range(&path("lease_ms"), raw.lease_ms, LEASE_ACCEPTED_MIN_MS, LEASE_MAX_MS)?;
    range(&path("ttl_s"), raw.ttl_s, 1, TTL_MAX_S)?;
    range(&path("held_ttl_s"), raw.held_ttl_s, 1, TTL_MAX_S)?;
    range(&path("retry.attempts_max"), raw.retry.attempts_max, 1, ATTEMPTS_MAX)?;
    if raw.lease_ms > raw.ttl_s * 1_000 {
        let reason = format!(
            "{} ms is longer than ttl_s ({} s). Decrease lease_ms or increase ttl_s",
            raw.lease_ms, raw.ttl_s
        );
        return error(path("lease_ms"), reason);
    }
    if raw.held_ttl_s < raw.ttl_s {
        let reason = format!(
            "{} s is less than ttl_s ({} s). Held keys must not expire before others",
            raw.held_ttl_s, raw.ttl_s
        );
        return error(path("held_ttl_s"), reason);
    }
    let lease_us = raw.lease_ms.max(LEASE_MIN_MS) * 1_000;
    Ok(Terms {
        on_ambiguous: raw.on_ambiguous,
        attempts_max: raw.retry.attempts_max,
        lease_us,
        // A key must not expire before its raised lease.
        ttl_us: lease_us.max(raw.ttl_s * 1_000_000),
        held_ttl_us: lease_us.max(raw.held_ttl_s * 1_000_000),
        strangers: None,
        derives_key: Some(raw.key.upstream != UpstreamKey::Client),
        second_person: raw.second_person,
        label_repeats: raw.label_repeats,
    })
}

fn client(path: At<'_>, raw: Option<raw::Client>, source: Option<Source>) -> Checked<ClientRule> {
    let implied =
        raw::Client { fixed: source.map(|it| it.name().to_owned()), ..Default::default() };
    let raw = raw.unwrap_or(implied);
    let one = "use exactly one of `header`, `jwt_claim`, `uri_san` and `fixed`";
    if raw.jwt_payload.is_some() && raw.jwt_claim.is_none() {
        return error(path("client.jwt_payload"), "only works with `jwt_claim`");
    }
    let client = match (raw.header, raw.jwt_claim, raw.uri_san, raw.fixed) {
        (Some(it), None, false, None) => ClientName::Header(header(&path("client.header"), &it)?),
        (None, Some(claim), false, None) => {
            name(&path("client.jwt_claim"), &claim)?;
            let payload = raw.jwt_payload.unwrap_or_else(|| JWT_PAYLOAD.to_owned());
            name(&path("client.jwt_payload"), &payload)?;
            ClientName::JwtClaim { payload, claim }
        }
        (None, None, true, None) => ClientName::UriSan,
        (None, None, false, Some(fixed)) => {
            name(&path("client.fixed"), &fixed)?;
            if raw.missing.is_some() {
                let reason = "has no effect with `fixed`. Remove it";
                return error(path("client.missing"), reason);
            }
            ClientName::Fixed(fixed)
        }
        (None | Some(_), None | Some(_), false | true, None | Some(_)) => {
            return error(path("client"), one);
        }
    };
    if let Some(realm) = &raw.realm {
        name(&path("client.realm"), realm)?;
        if realm.contains(':') {
            return error(path("client.realm"), "contains `:`, which ends a realm. Remove it");
        }
    }
    let missing = raw.missing.unwrap_or_default();
    Ok(ClientRule { name: client, missing, realm: raw.realm, other_realms: Vec::new() })
}

fn fingerprints(path: At<'_>, raw: raw::Fingerprint, key: &KeyRule) -> Checked<Vec<Recipe>> {
    let raw::Fingerprint { body, headers, query_exclude, host, body_exclude, normalize, previous } =
        raw;
    let first = raw::Recipe { body, headers, query_exclude, host, body_exclude, normalize };
    let mut recipes = vec![recipe(&path("fingerprint"), first)?];
    for (at, raw) in previous.into_iter().enumerate() {
        recipes.push(recipe(&path(&format!("fingerprint.previous[{at}]")), raw)?);
    }
    if recipes.iter().any(|it| it.body == BodyMode::Ignore) && key.scope != KeyScope::Url {
        let reason =
            "`ignore` needs key.scope `url`. Otherwise different requests would share a response";
        return error(path("fingerprint.body"), reason);
    }
    if host == HostMode::Ignore && key.scope == KeyScope::Url {
        let reason = "with key.scope `url`, each host has its own keys, so a retry at another host would run again. Use another scope";
        return error(path("fingerprint.host"), reason);
    }
    Ok(recipes)
}

fn recipe(path: &str, raw: raw::Recipe) -> Checked<Recipe> {
    let raw::Recipe { body, headers, query_exclude, host, mut body_exclude, mut normalize } = raw;
    let headers = self::headers(&format!("{path}.headers"), &headers)?;
    for (field, names) in [("query_exclude", &query_exclude), ("body_exclude", &body_exclude)] {
        at_most(&format!("{path}.{field}"), names.len(), HEADERS_MAX)?;
        for (at, excluded) in names.iter().enumerate() {
            name(&format!("{path}.{field}[{at}]"), excluded)?;
        }
    }
    if !body_exclude.is_empty() && body == BodyMode::Raw && !normalize.contains(&Format::Form) {
        let reason =
            "has no effect on raw bodies. Set `body` to `json`, or add `form` to `normalize`";
        return error(format!("{path}.body_exclude"), reason);
    }
    // Another order is the same recipe.
    body_exclude.sort_unstable();
    normalize.sort_unstable();
    normalize.dedup();
    Ok(Recipe { body, headers, query_exclude, host, body_exclude, normalize })
}

fn execute(path: At<'_>, raw: raw::Execute) -> Checked<Execute> {
    match raw.mode {
        raw::Mode::Detached => {
            let timeout_ms = raw.timeout_ms.unwrap_or(EXECUTE_TIMEOUT_DEFAULT_MS);
            range(&path("execute.timeout_ms"), timeout_ms, 1, EXECUTE_TIMEOUT_MAX_MS)?;
            let listen_ms = raw.listen_ms.unwrap_or(LISTEN_DEFAULT_MS);
            range(&path("execute.listen_ms"), listen_ms, 0, LISTEN_MAX_MS)?;
            let to = match (raw.cluster, raw.direct) {
                (Some(cluster), None | Some(false)) => {
                    name(&path("execute.cluster"), &cluster)?;
                    ExecuteTo::Cluster(cluster)
                }
                (None, None | Some(true)) => ExecuteTo::Direct,
                (Some(_), Some(true)) | (None, Some(false)) => {
                    let reason = "set either `direct: true`, if no other filter follows and the route rewrites nothing, or the `cluster` of an internal listener";
                    return error(path("execute"), reason);
                }
            };
            Ok(Execute::Detached { to, timeout_ms, listen_ms })
        }
        raw::Mode::Attached => {
            if raw.timeout_ms.is_some() {
                let reason = "does not work with `attached`. Set the route's `timeout`";
                return error(path("execute.timeout_ms"), reason);
            }
            if raw.listen_ms.is_some() {
                let reason = "does not work with `attached`, where Envoy hangs up at the route's timeout. Remove it, or use a detached mode";
                return error(path("execute.listen_ms"), reason);
            }
            if raw.cluster.is_some() || raw.direct == Some(true) {
                let reason = "`attached` uses the route's cluster. Remove `cluster` and `direct`";
                return error(path("execute"), reason);
            }
            Ok(Execute::Attached)
        }
    }
}

fn on_conflict(path: At<'_>, raw: &raw::OnConflict) -> Checked<OnConflict> {
    let (field, wait_ms, retry_after_s) = match (&raw.reject, &raw.wait) {
        (Some(reject), None) => ("on_conflict.reject", 0, reject.retry_after_s),
        (None, Some(wait)) => {
            range(&path("on_conflict.wait.timeout_ms"), wait.timeout_ms, 1, WAIT_MAX_MS)?;
            ("on_conflict.wait", wait.timeout_ms, wait.retry_after_s)
        }
        (Some(_), Some(_)) | (None, None) => {
            return error(path("on_conflict"), "use exactly one of `reject` and `wait`");
        }
    };
    range(&path(&format!("{field}.retry_after_s")), retry_after_s, 1, RETRY_AFTER_MAX_S)?;
    Ok(OnConflict { wait_ms, retry_after_s })
}

fn statuses(path: At<'_>, raw: &raw::Outcomes) -> Checked<Statuses> {
    let lists = [
        ("outcomes.final", &raw.final_, STATUS_MIN),
        ("outcomes.retryable", &raw.retryable, STATUS_AGAIN_MIN),
        ("outcomes.ambiguous", &raw.ambiguous, STATUS_AGAIN_MIN),
    ];
    let mut seen = std::collections::BTreeSet::new();
    for (field, list, least) in lists {
        for (at, status) in list.iter().enumerate() {
            let field = path(&format!("{field}[{at}]"));
            range(&field, *status, least, STATUS_MAX)?;
            if !seen.insert(*status) {
                return error(field, format!("{status} is a duplicate"));
            }
        }
    }
    Ok(Statuses {
        finals: raw.final_.clone(),
        retryable: raw.retryable.clone(),
        ambiguous: raw.ambiguous.clone(),
    })
}

fn responses(path: At<'_>, raw: raw::Responses) -> Checked<ResponseRule> {
    let raw::Responses { errors, echo } = raw;
    Ok(ResponseRule { errors, echo: headers(&path("responses.echo"), &echo)? })
}

fn headers(path: &str, headers: &[String]) -> Checked<Vec<String>> {
    at_most(path, headers.len(), HEADERS_MAX)?;
    let lower = |(at, it): (usize, &String)| header(&format!("{path}[{at}]"), it);
    headers.iter().enumerate().map(lower).collect()
}

fn store(path: At<'_>, raw: &raw::Store) -> Checked<StoreRule> {
    let raw::Store { response_body_max_bytes, set_cookie, no_store, answer, request } = *raw;
    let field = path("store.response_body_max_bytes");
    range(&field, response_body_max_bytes, 0, RESPONSE_BODY_MAX_BYTES)?;
    Ok(StoreRule { response_body_max_bytes, set_cookie, no_store, answer, request })
}
