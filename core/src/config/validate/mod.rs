//! Checks a configuration.

mod checks;
mod rule;

use std::collections::BTreeSet;

use super::{Config, ConfigError, Limits, Previous, Rule, SecretRef, StateEndpoint, raw};
use crate::bounds::{
    BYTES_MAX, CANDIDATES_MAX, EXECUTIONS_MAX, PREVIOUS_MAX, RULES_MAX, STATE_TIMEOUT_MAX_MS,
    STATE_TIMEOUT_MIN_MS, WAITERS_MAX,
};
use crate::network::LEASE_MIN_STATE_TIMEOUTS;
use checks::{at_most, count, name, range, unique};

type Checked<T> = Result<T, ConfigError>;

pub(super) fn config(raw: raw::Config) -> Checked<Config> {
    name("namespace", &raw.namespace)?;
    count("secrets", raw.secrets.len(), CANDIDATES_MAX)?;
    count("rules", raw.rules.len(), RULES_MAX)?;
    let secrets = raw.secrets.into_iter().enumerate().map(secret).collect::<Checked<Vec<_>>>()?;
    unique("secrets", "id", secrets.iter().map(|it| it.id.as_str()))?;
    let state = state(raw.state)?;
    let limits = limits(&raw.limits)?;
    let rule = |(at, it)| rule::rule(at, it, raw.mode, &raw.namespace);
    let mut rules = raw.rules.into_iter().enumerate().map(rule).collect::<Checked<Vec<_>>>()?;
    keep_realms_apart(&mut rules);
    for (at, rule) in rules.iter_mut().enumerate() {
        if let Some(old) = &raw.previous_namespace {
            name("previous_namespace", old)?;
            add_namespace(rule, old);
        }
        at_most(&format!("rules[{at}].previous"), rule.previous.len(), PREVIOUS_MAX)?;
        outlasts(at, rule, &state)?;
        recognises(at, rule, secrets.len())?;
    }
    unique("rules", "name", rules.iter().map(|it| it.name.as_str()))?;
    Ok(Config {
        namespace: raw.namespace,
        secrets,
        state,
        limits,
        on_unmatched: raw.on_unmatched,
        mark_first_responses: raw.mark_first_responses,
        rules,
    })
}

fn keep_realms_apart(rules: &mut [Rule]) {
    let realms: BTreeSet<_> =
        rules.iter().flat_map(Rule::clients).filter_map(|it| it.realm.clone()).collect();
    for Rule { client, previous, .. } in rules {
        let clients = previous.iter_mut().map(|it| &mut it.client).chain([client]);
        for client in clients.filter(|it| it.realm.is_none()) {
            client.other_realms.extend(realms.iter().cloned());
        }
    }
}

/// Each name of a rule's keys can also be in the `old` namespace.
fn add_namespace(rule: &mut Rule, old: &str) {
    let Rule { key, client, fingerprints, previous, .. } = rule.clone();
    rule.previous.push(Previous { namespace: old.to_owned(), key, client, fingerprints });
    let others = previous.into_iter().filter(|it| it.namespace != old);
    rule.previous.extend(others.map(|it| Previous { namespace: old.to_owned(), ..it }));
}

fn secret((at, raw): (usize, raw::Secret)) -> Checked<SecretRef> {
    name(&format!("secrets[{at}].id"), &raw.id)?;
    name(&format!("secrets[{at}].env"), &raw.env)?;
    Ok(SecretRef { id: raw.id, env: raw.env })
}

fn state(raw: raw::State) -> Checked<StateEndpoint> {
    // A configuration that names its cluster has always sent a token only on request.
    let raw = match (&raw.cluster, &raw.token_env) {
        (None, None) => {
            raw::State { timeout_ms: raw.timeout_ms, stream: raw.stream, ..Default::default() }
        }
        (Some(_), _) | (_, Some(_)) => raw,
    };
    let cluster = raw.cluster.unwrap_or_else(|| raw::State::CLUSTER.to_owned());
    name("state.cluster", &cluster)?;
    if let Some(env) = &raw.token_env {
        name("state.token_env", env)?;
    }
    range("state.timeout_ms", raw.timeout_ms, STATE_TIMEOUT_MIN_MS, STATE_TIMEOUT_MAX_MS)?;
    let raw::State { token_env, token_optional, timeout_ms, stream, .. } = raw;
    Ok(StateEndpoint { cluster, token_env, token_optional, timeout_ms, stream })
}

fn limits(raw: &raw::Limits) -> Checked<Limits> {
    let raw::Limits { executions_max, bytes_max, waiters_max, client_percent, listening_max } =
        *raw;
    range("limits.executions_max", executions_max, 1, EXECUTIONS_MAX)?;
    range("limits.bytes_max", bytes_max, 1, BYTES_MAX)?;
    range("limits.waiters_max", waiters_max, 0, WAITERS_MAX)?;
    range("limits.client_percent", client_percent, 1, 100)?;
    range("limits.listening_max", listening_max, 0, EXECUTIONS_MAX)?;
    Ok(Limits { executions_max, bytes_max, waiters_max, client_percent, listening_max })
}

fn outlasts(at: usize, rule: &Rule, state: &StateEndpoint) -> Checked<()> {
    let lease_ms = rule.terms.lease_us / 1_000;
    let least_ms = u64::from(state.timeout_ms) * LEASE_MIN_STATE_TIMEOUTS;
    if lease_ms >= least_ms {
        return Ok(());
    }
    let reason = format!(
        "{lease_ms} ms is too short, because one timeout of the state would end the lease. Use at \
         least {least_ms} ms, six times state.timeout_ms"
    );
    Err(ConfigError { path: format!("rules[{at}].lease_ms"), reason })
}

/// A claim carries one fingerprint for each recipe and secret.
fn recognises(at: usize, rule: &Rule, secrets: usize) -> Checked<()> {
    let recipes = rule.recipes().len().max(rule.fingerprints.len());
    if recipes * secrets <= CANDIDATES_MAX {
        return Ok(());
    }
    let reason = format!(
        "{} fingerprints, {recipes} for each secret. At most {CANDIDATES_MAX} are allowed. Remove \
         those that no unexpired key uses",
        recipes * secrets
    );
    Err(ConfigError { path: format!("rules[{at}].fingerprint.previous"), reason })
}
