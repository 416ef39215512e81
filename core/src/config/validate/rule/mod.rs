//! Checks a rule's name, client, lease, retention, fingerprint, execution, conflicts, statuses and storage.

mod key;
mod matching;
pub(super) mod orders;
mod retry;
mod sessions;

use latchkey_basics::sort::sort;

use super::field::Field;
use crate::bounds::{
    ATTEMPTS_MAX, EXECUTE_TIMEOUT_DEFAULT_MS, EXECUTE_TIMEOUT_MAX_MS, HEADERS_MAX,
    LEASE_ACCEPTED_MIN_MS, LEASE_MAX_MS, LEASE_MIN_MS, LISTEN_DEFAULT_MS, LISTEN_MAX_MS,
    MISMATCH_STATUSES, OUTCOMES_BYTES_MAX, PREVIOUS_MAX, REQUEST_BODY_MAX_BYTES,
    RESPONSE_BODY_MAX_BYTES, RETRY_AFTER_MAX_S, TTL_MAX_S, WAIT_MAX_MS,
};
use crate::config::{
    ClientName, ClientRule, DEFAULT_RULE, Execute, ExecuteTo, KeyRule, KeyScope, OnConflict,
    OnStateFailure, OnStoreLoss, Previous, Profile, ResponseRule, Rule, RuleMode, Source,
    StoreRule, UpstreamKey, raw,
};
use crate::fingerprint::{BodyMode, Format, HostMode, Recipe};
use crate::http::classify::{Statuses, Word};
use crate::http::part::{Part, is_credential_header};
use crate::questions::PATIENCE_US;
use crate::record::{OnAmbiguous, Terms};
use crate::retention::strangers::{KEYS_MAX_DEFAULT, KEYS_MAX_LIMIT};
use key::{key, label};
use matching::matches;
use orders::once_per;
use retry::retry;

/// The default metadata key of a verified JWT's payload. Most examples for Envoy's `jwt_authn` use this name.
const JWT_PAYLOAD: &str = "jwt_payload";
/// The reserved rule name with which a route turns guarding off.
const NO_RULE: &str = crate::config::NO_RULE;

/// The error message if a rule does not identify its client in exactly one way.
const CLIENT_CHOICES: &str = "use exactly one of `header`, `jwt_claim`, `uri_san` and `fixed`";

pub(super) fn rule(field: &Field<'_>, raw: raw::Rule, mode: RuleMode, namespace: &str) -> Rule {
    let name = name(field, &raw);
    let terms = terms(field, &raw);
    on_failures(field, &raw);
    let session = sessions::part(field, &raw);
    field.at("request_body_max_bytes").range(raw.request_body_max_bytes, 0, REQUEST_BODY_MAX_BYTES);
    let mismatch_status = raw.on_mismatch.status;
    if !MISMATCH_STATUSES.contains(&mismatch_status) {
        let reason = format!("{mismatch_status} is not one of 422, 409 and 400");
        field.at("on_mismatch.status").error(reason);
    }
    let key = key(field, &raw.key, raw.source);
    let fingerprints = fingerprints(&field.at("fingerprint"), raw.fingerprint, &key);
    let stranger_keys_max = raw.stranger_keys_max.unwrap_or(KEYS_MAX_DEFAULT);
    field.at("stranger_keys_max").range(stranger_keys_max, 1, KEYS_MAX_LIMIT);
    // Include the API profiles of the rule's earlier settings (`previous`): fingerprints that were stored under
    // them only match with their account headers, such as `Stripe-Account`.
    let profiles = raw.profile.into_iter().chain(raw.previous.iter().filter_map(|it| it.profile));
    let account_headers = profiles.map(Profile::account_headers).find(|it| !it.is_empty());
    if raw.orders.is_some() && raw.once_per.is_none() {
        field.at("orders").error("only works with `once_per`");
    }
    let written_listen_ms = raw.execute.listen_ms;
    let mut rule = Rule {
        name,
        account_headers: account_headers.unwrap_or_default(),
        heeds_loss: raw.on_store_loss == OnStoreLoss::Reject,
        source: raw.source,
        mode: raw.mode.unwrap_or(mode),
        matches: matches(field, raw.matches, raw.paths),
        key,
        once_per: once_per(field, raw.once_per, raw.orders),
        label: raw.label.map(|it| label(&field.at("label"), &it)).unwrap_or_default(),
        client: client(&field.at("client"), raw.client, raw.source),
        is_label_credential: false,
        cooldown_s: raw.cooldown_s.unwrap_or(0),
        open_to_strangers: raw.open_to_strangers,
        stranger_keys_max,
        fingerprints,
        previous: previous(&field.at("previous"), raw.previous, namespace),
        has_default_execute: matches!(
            raw.execute,
            raw::Execute { mode: raw::Mode::Detached, cluster: None, direct: None, .. }
        ),
        execute: execute(&field.at("execute"), raw.execute),
        terms,
        on_conflict: on_conflict(&field.at("on_conflict"), &raw.on_conflict),
        mismatch_status,
        on_state_failure: raw.on_state_failure,
        statuses: statuses(&field.at("outcomes"), &raw.outcomes),
        request_body_max_bytes: raw.request_body_max_bytes,
        responses: ResponseRule {
            errors: raw.responses.errors,
            echo: headers(&field.at("responses.echo"), raw.responses.echo),
        },
        store: store(&field.at("store"), &raw.store),
        retry: retry(&field.at("retry"), &raw.retry),
        unkeyed_retries: raw.unkeyed_retries,
    };
    let default_ms = default_listen_ms(&rule);
    if let Execute::Detached { listen_ms, .. } = &mut rule.execute {
        *listen_ms = written_listen_ms.unwrap_or(default_ms);
    }
    if rule.once_per.is_some() || rule.mode == RuleMode::Observe {
        rule.terms.outcomes = rule.statuses.checksum();
    }
    if let Some(part) = session {
        sessions::apply(&mut rule, part);
    }
    rule.is_label_credential = has_credential_in_label(&rule);
    matching::has_path_parts(field, &rule);
    time_to_ask(field, &rule);
    rule
}

fn has_credential_in_label(rule: &Rule) -> bool {
    let orders = rule.once_per.iter().chain(rule.previous.iter().flat_map(|old| &old.once_per));
    let of_orders = orders.filter(|_| rule.label.is_empty()).flat_map(|order| &order.parts);
    rule.label.iter().chain(of_orders).any(Part::is_credential)
}

/// How long a timed-out upstream call stays open by default. It is 0 under `reexecute`, where a service may rely on the
/// hang-up to roll back. Webhook rules keep the call open anyway, or a slow handler would run for each redelivery.
fn default_listen_ms(rule: &Rule) -> u32 {
    if rule.terms.on_ambiguous.holds() || rule.is_for_events() { LISTEN_DEFAULT_MS } else { 0 }
}

fn name(rule: &Field<'_>, raw: &raw::Rule) -> String {
    let Some(name) = &raw.name else {
        // A rule with neither a name nor a path is almost certainly a mistake.
        if raw.paths.is_none() && raw.matches.path_count() == 0 {
            rule.at("paths").error(
                "is missing. List the paths to guard, such as [\"/payments\"]. If Envoy's routes choose \
                 this rule, give the rule a `name` instead",
            );
        }
        return raw.source.map_or(DEFAULT_RULE, Source::name).to_owned();
    };
    rule.at("name").name(name);
    if name == NO_RULE {
        rule.at("name").error(format!("`{NO_RULE}` is reserved for routes without a rule"));
    }
    name.clone()
}

fn on_failures(rule: &Field<'_>, raw: &raw::Rule) {
    if raw.on_state_failure != OnStateFailure::Pass {
        return;
    }
    if raw.key.required {
        let reason = "`pass` lets requests through unguarded, but this rule requires a key. Use `reject`, or set key.required to false";
        rule.at("on_state_failure").error(reason);
    }
    if raw.on_store_loss == OnStoreLoss::Reject {
        let reason = "`reject` has no effect, because on_state_failure `pass` lets these requests through. Remove one of them";
        rule.at("on_store_loss").error(reason);
    }
}

/// Checks that `held_ttl_s` outlasts the time in which the server asks the service about an unknown outcome. Clients
/// keep retrying meanwhile. If the key expired, their next retry would run again.
fn time_to_ask(field: &Field<'_>, rule: &Rule) {
    if rule.terms.on_ambiguous != OnAmbiguous::Ask {
        return;
    }
    let listen_us = match rule.execute {
        Execute::Detached { listen_ms, .. } => u64::from(listen_ms) * 1_000,
        Execute::Attached => 0,
    };
    // Keep the key while the server asks the upstream about its unknown outcome, and as long again to tell
    // clients to stop retrying.
    let needed_s = (listen_us + 2 * PATIENCE_US).div_ceil(1_000_000);
    let held_ttl_s = rule.terms.held_ttl_us / 1_000_000;
    if held_ttl_s < needed_s {
        field.at("held_ttl_s").error(format!(
            "{held_ttl_s} s is too short for on_ambiguous `ask`. A key could expire while its client is told \
             to retry, and the request would run again. Use at least {needed_s} s"
        ));
    }
}

fn previous(list: &Field<'_>, raw: Vec<raw::Previous>, namespace: &str) -> Vec<Previous> {
    let mut entries = Vec::new();
    for (field, raw) in list.items(raw, PREVIOUS_MAX) {
        if let Some(old) = &raw.namespace {
            field.at("namespace").name(old);
        }
        let namespace = raw.namespace.unwrap_or_else(|| namespace.to_owned());
        let key = key(&field, &raw.key.unwrap_or_default(), raw.source);
        let client = client(&field.at("client"), raw.client, raw.source);
        let fingerprints =
            fingerprints(&field.at("fingerprint"), raw.fingerprint.unwrap_or_default(), &key);
        let once_per = once_per(&field, raw.once_per, raw.orders);
        entries.push(Previous { namespace, key, once_per, client, fingerprints });
    }
    entries
}

fn terms(rule: &Field<'_>, raw: &raw::Rule) -> Terms {
    let raw::Rule { lease_ms, ttl_s, held_ttl_s, .. } = *raw;
    rule.at("lease_ms").range(lease_ms, LEASE_ACCEPTED_MIN_MS, LEASE_MAX_MS);
    let has_ttl = rule.at("ttl_s").range(ttl_s, 1, TTL_MAX_S);
    rule.at("held_ttl_s").range(held_ttl_s, 1, TTL_MAX_S);
    rule.at("retry.attempts_max").range(raw.retry.attempts_max, 1, ATTEMPTS_MAX);
    if has_ttl && lease_ms > ttl_s * 1_000 {
        rule.at("lease_ms").error(format!(
            "{lease_ms} ms is longer than ttl_s ({ttl_s} s). Decrease lease_ms or increase ttl_s"
        ));
    }
    if has_ttl && held_ttl_s < ttl_s {
        rule.at("held_ttl_s").error(format!(
            "{held_ttl_s} s is less than ttl_s ({ttl_s} s). Held keys must not expire before others"
        ));
    }
    let lease_us = lease_ms.clamp(LEASE_MIN_MS, LEASE_MAX_MS) * 1_000;
    Terms {
        on_ambiguous: raw.on_ambiguous,
        attempts_max: raw.retry.attempts_max,
        lease_us,
        // The lease may have been raised to its minimum, and the key must not expire before the lease.
        ttl_us: lease_us.max(ttl_s.saturating_mul(1_000_000)),
        held_ttl_us: lease_us.max(held_ttl_s.saturating_mul(1_000_000)),
        strangers: None,
        derives_key: Some(raw.key.upstream != UpstreamKey::Client),
        second_person: raw.second_person,
        label_repeats: raw.label_repeats,
        outcomes: 0,
    }
}

fn client(field: &Field<'_>, raw: Option<raw::Client>, source: Option<Source>) -> ClientRule {
    // Only a webhook `source` gives a default client: a wrong guess would let clients get each other's responses.
    if raw.is_none() && source.is_none() {
        field.error(format!(
            "is missing. Say who the client is, such as {{ \"jwt_claim\": \"sub\" }}, and {CLIENT_CHOICES}"
        ));
    }
    let sender = source.map(|it| it.name().to_owned());
    let raw = raw.unwrap_or_else(|| raw::Client { fixed: sender, ..raw::Client::default() });
    if raw.jwt_payload.is_some() && raw.jwt_claim.is_none() {
        field.at("jwt_payload").error("only works with `jwt_claim`");
    }
    let name = match (raw.header, raw.jwt_claim, raw.uri_san, raw.fixed) {
        (Some(header), None, false, None) => ClientName::Header(field.at("header").header(&header)),
        (None, Some(claim), false, None) => {
            field.at("jwt_claim").name(&claim);
            let payload = raw.jwt_payload.unwrap_or_else(|| JWT_PAYLOAD.to_owned());
            field.at("jwt_payload").name(&payload);
            ClientName::JwtClaim { payload, claim }
        }
        (None, None, true, None) => ClientName::UriSan,
        (None, None, false, Some(fixed)) => {
            field.at("fixed").name(&fixed);
            if raw.missing.is_some() {
                field.at("missing").error("has no effect with `fixed`. Remove it");
            }
            ClientName::Fixed(fixed)
        }
        (None | Some(_), None | Some(_), false | true, None | Some(_)) => {
            field.error(CLIENT_CHOICES);
            ClientName::UriSan
        }
    };
    if let Some(realm) = &raw.realm {
        field.at("realm").name(realm);
        if realm.contains(':') {
            field.at("realm").error("contains `:`, which ends a realm. Remove it");
        }
    }
    let missing = raw.missing.unwrap_or_default();
    let is_credential = matches!(&name, ClientName::Header(header) if is_credential_header(header));
    ClientRule { name, is_credential, missing, realm: raw.realm, other_realms: Vec::new() }
}

fn fingerprints(field: &Field<'_>, raw: raw::Fingerprint, key: &KeyRule) -> Vec<Recipe> {
    let raw::Fingerprint { body, headers, query_exclude, host, body_exclude, normalize, previous } =
        raw;
    let first = raw::Recipe { body, headers, query_exclude, host, body_exclude, normalize };
    let mut recipes = vec![recipe(field, first)];
    for (index, raw) in previous.into_iter().enumerate() {
        recipes.push(recipe(&field.at("previous").item(index), raw));
    }
    if recipes.iter().any(|it| it.body == BodyMode::Ignore) && key.scope != KeyScope::Url {
        let reason =
            "`ignore` needs key.scope `url`. Otherwise different requests would share a response";
        field.at("body").error(reason);
    }
    if host == HostMode::Ignore && key.scope == KeyScope::Url {
        let reason = "with key.scope `url`, each host has its own keys, so a retry at another host would run again. Use another scope";
        field.at("host").error(reason);
    }
    recipes
}

fn recipe(field: &Field<'_>, raw: raw::Recipe) -> Recipe {
    let raw::Recipe { body, headers, query_exclude, host, mut body_exclude, mut normalize } = raw;
    let headers = field.at("headers").items(headers, HEADERS_MAX);
    let headers = headers.iter().map(|(item, text)| header_or_cookie(item, text)).collect();
    for (list, names) in [("query_exclude", &query_exclude), ("body_exclude", &body_exclude)] {
        for (item, excluded) in field.at(list).items(names.clone(), HEADERS_MAX) {
            item.name(&excluded);
        }
    }
    let reads_forms = normalize.contains(&Format::Form) || normalize.contains(&Format::Multipart);
    if !body_exclude.is_empty() && body == BodyMode::Raw && !reads_forms {
        let reason = "has no effect on raw bodies. Set `body` to `json`, or add `form` or `multipart` to `normalize`";
        field.at("body_exclude").error(reason);
    }
    // Sort, so that the order in the configuration does not change the fingerprint settings.
    sort(&mut body_exclude);
    sort(&mut normalize);
    normalize.dedup();
    Recipe { body, headers, query_exclude, host, body_exclude, normalize, ..Recipe::default() }
}

fn execute(field: &Field<'_>, raw: raw::Execute) -> Execute {
    match raw.mode {
        raw::Mode::Detached => {
            let timeout_ms = raw.timeout_ms.unwrap_or(EXECUTE_TIMEOUT_DEFAULT_MS);
            field.at("timeout_ms").range(timeout_ms, 1, EXECUTE_TIMEOUT_MAX_MS);
            // The function `rule` sets the default of `listen_ms` later, because it depends on the rule's other fields.
            let listen_ms = raw.listen_ms.unwrap_or_default();
            field.at("listen_ms").range(listen_ms, 0, LISTEN_MAX_MS);
            if raw.direct == Some(raw.cluster.is_some()) {
                let reason = "set either `direct: true`, if no other filter follows and the route rewrites nothing, or the `cluster` of an internal listener";
                field.error(reason);
            }
            if let Some(cluster) = &raw.cluster {
                field.at("cluster").name(cluster);
            }
            let to = raw.cluster.map_or(ExecuteTo::Direct, ExecuteTo::Cluster);
            Execute::Detached { to, timeout_ms, listen_ms }
        }
        raw::Mode::Attached => {
            if raw.timeout_ms.is_some() {
                let reason = "does not work with `attached`. Set the route's `timeout`";
                field.at("timeout_ms").error(reason);
            }
            if raw.listen_ms.is_some() {
                let reason = "does not work with `attached`, where Envoy hangs up at the route's timeout. Remove it, or use a detached mode";
                field.at("listen_ms").error(reason);
            }
            if raw.cluster.is_some() || raw.direct == Some(true) {
                field.error("`attached` uses the route's cluster. Remove `cluster` and `direct`");
            }
            Execute::Attached
        }
    }
}

fn on_conflict(field: &Field<'_>, raw: &raw::OnConflict) -> OnConflict {
    let (answer, wait_ms, retry_after_s) = match (&raw.reject, &raw.wait) {
        (Some(reject), None) => ("reject", 0, reject.retry_after_s),
        (None, Some(wait)) => {
            field.at("wait.timeout_ms").range(wait.timeout_ms, 1, WAIT_MAX_MS);
            ("wait", wait.timeout_ms, wait.retry_after_s)
        }
        (Some(_), Some(_)) | (None, None) => {
            field.error("use exactly one of `reject` and `wait`");
            return OnConflict { wait_ms: 0, retry_after_s: 0 };
        }
    };
    field.at(answer).at("retry_after_s").range(retry_after_s, 1, RETRY_AFTER_MAX_S);
    OnConflict { wait_ms, retry_after_s }
}

fn statuses(field: &Field<'_>, raw: &raw::Outcomes) -> Statuses {
    let (mut statuses, mut lists) = (Statuses::default(), serde_json::Map::new());
    for word in Word::ALL.into_iter().filter(|word| !raw.list(*word).is_empty()) {
        for (index, entry) in raw.list(word).iter().enumerate() {
            field.at(word.name()).item(index).valid(statuses.add(word, entry));
        }
        lists.insert(word.name().to_owned(), raw.list(word).into());
    }
    if statuses.redefines_success() {
        statuses.json = serde_json::Value::Object(lists).to_string();
    }
    if statuses.json.len() > OUTCOMES_BYTES_MAX {
        field.error(format!(
            "has more than {OUTCOMES_BYTES_MAX} bytes without spaces. Use `prefix` for long lists"
        ));
    }
    statuses
}

/// Validates an entry of `fingerprint.headers`: a header's name, or `cookie:NAME`.
fn header_or_cookie(field: &Field<'_>, text: &str) -> String {
    if text.starts_with("cookie:") {
        key::part(field, text).to_string()
    } else {
        field.header(text)
    }
}

fn headers(list: &Field<'_>, names: Vec<String>) -> Vec<String> {
    list.items(names, HEADERS_MAX).iter().map(|(item, name)| item.header(name)).collect()
}

fn store(field: &Field<'_>, raw: &raw::Store) -> StoreRule {
    let raw::Store { response_body_max_bytes, set_cookie, no_store, answer, request } = *raw;
    field.at("response_body_max_bytes").range(response_body_max_bytes, 0, RESPONSE_BODY_MAX_BYTES);
    StoreRule { response_body_max_bytes, set_cookie, no_store, answer, request }
}
