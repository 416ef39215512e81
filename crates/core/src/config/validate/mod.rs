//! Checks the fields outside the rules (namespace, secrets, `state`, `limits`), and what spans
//! several rules.

mod field;
mod rule;

use std::cell::RefCell;
use std::collections::BTreeSet;

use super::{
    Config, ConfigError, Limits, Match, Paused, Previous, Rule, SecretRef, StateEndpoint, raw,
};
use crate::bounds::{
    BYTES_MAX, CANDIDATES_MAX, EXECUTIONS_MAX, PREVIOUS_MAX, RULES_MAX, STATE_TIMEOUT_MAX_MS,
    STATE_TIMEOUT_MIN_MS, WAITERS_MAX,
};
use crate::network::LEASE_MIN_STATE_TIMEOUTS;
use field::Field;

/// Validates a configuration. The checks build a `Config` even from invalid values, but it is then
/// discarded.
pub(super) fn config(raw: raw::Config) -> Result<Config, Vec<ConfigError>> {
    let errors = RefCell::default();
    let config = build_noting_errors(&Field::root(&errors), raw);
    let errors = errors.into_inner();
    if errors.is_empty() { Ok(config) } else { Err(errors) }
}

fn build_noting_errors(root: &Field<'_>, raw: raw::Config) -> Config {
    root.at("namespace").name(&raw.namespace);
    if let Some(old) = &raw.previous_namespace {
        root.at("previous_namespace").name(old);
    }

    let secrets = secrets(&root.at("secrets"), raw.secrets);
    let state = state(&root.at("state"), raw.state);
    let limits = limits(&root.at("limits"), &raw.limits);

    if raw.rules.is_none() {
        let example = r#"[{ "paths": ["/payments"], "client": { "jwt_claim": "sub" } }]"#;
        root.at("rules").error(format!("is missing. Add a list of rules, such as {example}"));
    }
    let written_rules = root.at("rules").non_empty_items(raw.rules.unwrap_or_default(), RULES_MAX);

    let mut rules = Vec::new();
    let mut names = BTreeSet::new();
    for (field, written) in written_rules {
        let has_name = written.name.is_some();
        let mut rule = rule::rule(&field, written, raw.mode, &raw.namespace);

        if !has_name && names.contains(&rule.name) {
            field.at("name").error(format!(
                "is missing, and an earlier rule is already named `{}`. Give this rule its own \
                 name",
                rule.name
            ));
        }
        field.at("name").unique(&rule.name, &mut names);

        if let Some(old) = &raw.previous_namespace {
            add_namespace(&mut rule, old);
        }
        field.at("previous").at_most(rule.previous.len(), PREVIOUS_MAX);

        rule::orders::check_other_settings(&field, &rule);
        check_lease(&field, &rule, &state);
        check_fingerprint_count(&field, &rule, secrets.len());
        rules.push(rule);
    }

    rule::orders::check_sharing(&root.at("rules"), &rules);
    keep_realms_apart(&mut rules);

    Config {
        namespace: raw.namespace,
        secrets,
        state,
        limits,
        on_unmatched: raw.on_unmatched,
        mark_first_responses: raw.mark_first_responses,
        paused: paused(&root.at("paused"), raw.paused),
        rules,
    }
}

fn paused(field: &Field<'_>, raw::Paused { paths, rules }: raw::Paused) -> Paused {
    for (item, name) in field.at("rules").items(rules.clone(), RULES_MAX) {
        item.name(&name);
    }

    let mut matches = Match::NONE.clone();
    if !paths.is_empty() {
        matches.paths = rule::listed_paths(&field.at("paths"), paths.clone(), matches.ignore_case);
    }
    Paused { paths, matches, rules }
}

/// Fills in `other_realms` for each client without a realm. A realm is a prefix of clients' names,
/// as in `partners:acme`, and a caller of another rule must not get to use such a name.
fn keep_realms_apart(rules: &mut [Rule]) {
    // `collect` into a `BTreeSet` sorts first, and that code would make the filter's binary larger.
    let mut realms = BTreeSet::new();
    realms.extend(rules.iter().flat_map(Rule::clients).filter_map(|client| client.realm.clone()));

    for Rule { client, previous, .. } in rules {
        let clients = previous.iter_mut().map(|entry| &mut entry.client).chain([client]);
        for client in clients.filter(|client| client.realm.is_none()) {
            client.other_realms.extend(realms.iter().cloned());
        }
    }
}

/// Makes the rule also look up its keys in the `old` namespace, under its current and its previous
/// settings.
fn add_namespace(rule: &mut Rule, old: &str) {
    let Rule { key, once_per, client, fingerprints, charset, previous, .. } = rule.clone();
    let namespace = old.to_owned();
    rule.previous.push(Previous { namespace, key, once_per, client, fingerprints, charset });

    let others = previous.into_iter().filter(|entry| entry.namespace != old);
    rule.previous.extend(others.map(|entry| Previous { namespace: old.to_owned(), ..entry }));
}

fn secrets(list: &Field<'_>, raw: Vec<raw::Secret>) -> Vec<SecretRef> {
    let mut secrets = Vec::new();
    let mut ids = BTreeSet::new();
    for (field, raw::Secret { id, env }) in list.non_empty_items(raw, CANDIDATES_MAX) {
        if id.is_none() {
            field.at("id").error("is missing. Give the secret a public name, such as \"1\"");
        }
        if env.is_none() {
            field.at("env").error("is missing. Name the environment variable that has the secret");
        }

        let secret = SecretRef { id: id.unwrap_or_default(), env: env.unwrap_or_default() };
        field.at("id").name(&secret.id);
        field.at("id").unique(&secret.id, &mut ids);
        field.at("env").name(&secret.env);
        secrets.push(secret);
    }
    secrets
}

fn state(field: &Field<'_>, raw: raw::State) -> StateEndpoint {
    let raw::State { cluster, mut token_env, mut token_optional, timeout_ms, stream } = raw;

    // If the configuration sets `cluster`, the filter sends a bearer token to the Latchkey server
    // only if `token_env` is set too.
    if cluster.is_none() && token_env.is_none() {
        raw::State { token_env, token_optional, .. } = raw::State::default();
    }
    let cluster = cluster.unwrap_or_else(|| raw::State::CLUSTER.to_owned());

    field.at("cluster").name(&cluster);
    if let Some(env) = &token_env {
        field.at("token_env").name(env);
    }
    field.at("timeout_ms").range(timeout_ms, STATE_TIMEOUT_MIN_MS, STATE_TIMEOUT_MAX_MS);

    StateEndpoint { cluster, token_env, token_optional, timeout_ms, stream }
}

fn limits(field: &Field<'_>, raw: &raw::Limits) -> Limits {
    let raw::Limits { executions_max, bytes_max, waiters_max, client_percent, listening_max } =
        *raw;

    field.at("executions_max").range(executions_max, 1, EXECUTIONS_MAX);
    field.at("bytes_max").range(bytes_max, 1, BYTES_MAX);
    field.at("waiters_max").range(waiters_max, 0, WAITERS_MAX);
    field.at("client_percent").range(client_percent, 1, 100);
    field.at("listening_max").range(listening_max, 0, EXECUTIONS_MAX);

    Limits { executions_max, bytes_max, waiters_max, client_percent, listening_max }
}

/// Checks that the lease, for which a gateway owns a key, outlasts several timeouts of its renewal.
fn check_lease(field: &Field<'_>, rule: &Rule, state: &StateEndpoint) {
    let lease_ms = rule.terms.lease.as_millis();
    let least_ms = u64::from(state.timeout_ms) * LEASE_MIN_STATE_TIMEOUTS;
    // A timeout that is out of range already has its own error.
    if lease_ms < least_ms.into() && state.timeout_ms <= STATE_TIMEOUT_MAX_MS {
        field.at("lease_ms").error(format!(
            "{lease_ms} ms is too short, because one timeout of the server would end the lease. \
             Use at least {least_ms} ms, six times state.timeout_ms"
        ));
    }
}

/// Limits the number of fingerprints in a claim, which has one for each pair of fingerprint
/// settings and secret.
fn check_fingerprint_count(field: &Field<'_>, rule: &Rule, secrets: usize) {
    // A recipe is one set of fingerprint settings. `recipes` leaves out duplicates, but the rule's
    // own list counts as it is written.
    let recipes = rule.recipes().len().max(rule.fingerprints.len());
    if recipes * secrets > CANDIDATES_MAX {
        field.at("fingerprint.previous").error(format!(
            "{} fingerprints, {recipes} for each secret. At most {CANDIDATES_MAX} are allowed. \
             Remove those that no unexpired key uses",
            recipes * secrets
        ));
    }
}
