//! Builds a rule from its fields, and checks the fields that have no file of their own here.
//!
//! `raw` has the fields as the user wrote them. A check notes its error at a `Field`, which is a
//! place in the configuration, and goes on. A rule with errors is built too, and then discarded.

mod client;
mod execute;
mod fingerprint;
mod key;
mod matching;
pub(super) mod orders;
mod retry;
mod sessions;
mod terms;

pub(super) use matching::listed_paths;

use super::field::Field;
use crate::bounds::{
    EXECUTE_TIMEOUT_DEFAULT_MS, HEADERS_MAX, MISMATCH_STATUSES, OUTCOMES_BYTES_MAX, PREVIOUS_MAX,
    REQUEST_BODY_MAX_BYTES, RESPONSE_BODY_MAX_BYTES, RETRY_AFTER_MAX_S, WAIT_MAX_MS,
};
use crate::config::{
    Charset, DEFAULT_RULE, Execute, NO_RULE, OnConflict, OnStateFailure, OnStoreLoss, Previous,
    Profile, ResponseRule, Rule, RuleMode, Source, StoreRule, UpstreamKey, raw,
};
use crate::http::classify::{Statuses, Word};
use crate::http::part::Part;
use crate::record::OnAmbiguous;
use crate::retention::strangers::{KEYS_MAX_DEFAULT, KEYS_MAX_LIMIT};
use client::client;
use execute::{default_listen_ms, execute};
use fingerprint::fingerprints;
use key::{key, label};
use matching::matches;
use orders::once_per;
use retry::retry;
use terms::{check_time_to_ask, terms};

/// How much longer than the rule's timeout a duplicate waits by default: the time to store a
/// response, and for a duplicate on another gateway to find it.
const WAIT_MARGIN_MS: u32 = 5_000;

/// Checks and builds one rule. `mode` and `namespace` are the configuration's, and serve as
/// defaults.
pub(super) fn rule(field: &Field<'_>, raw: raw::Rule, mode: RuleMode, namespace: &str) -> Rule {
    let name = name(field, &raw);
    let terms = terms(field, &raw);
    check_on_state_failure(field, &raw);
    let session = sessions::part(field, &raw);

    field.at("request_body_max_bytes").range(raw.request_body_max_bytes, 0, REQUEST_BODY_MAX_BYTES);
    let mismatch_status = raw.on_mismatch.status;
    if !MISMATCH_STATUSES.contains(&mismatch_status) {
        let reason = format!("{mismatch_status} is not one of 422, 409 and 400");
        field.at("on_mismatch.status").error(reason);
    }

    let profile_headers = profile_headers(&raw);
    let heeds_loss = heeds_loss(&raw);
    let charset = charset(field, raw.charset.as_deref());
    let mut key = key(field, &raw.key, raw.source);
    if raw.key.upstream.is_none() && raw.on_ambiguous == OnAmbiguous::Hold {
        // See `REPEATED_BY_GO`. Under the other policies, the service removes duplicates by its key.
        key.upstream_without_body = UpstreamKey::Operation;
    }
    let fingerprints = fingerprints(&field.at("fingerprint"), raw.fingerprint, &key);

    let stranger_keys_max = raw.stranger_keys_max.unwrap_or(KEYS_MAX_DEFAULT);
    field.at("stranger_keys_max").range(stranger_keys_max, 1, KEYS_MAX_LIMIT);

    if raw.orders.is_some() && raw.once_per.is_none() {
        field.at("orders").error("only works with `once_per`");
    }

    let written_listen_ms = raw.execute.listen_ms;
    let timeout_ms = raw.execute.timeout_ms.unwrap_or(EXECUTE_TIMEOUT_DEFAULT_MS);
    let mut rule = Rule {
        name,
        profile_headers,
        charset,
        heeds_loss,
        has_default_loss: raw.on_store_loss.is_none(),
        source: raw.source,
        mode: raw.mode.unwrap_or(mode),
        matches: matches(field, raw.matches, raw.paths),
        key,
        once_per: once_per(field, raw.once_per, raw.orders),
        label: raw.label.map(|text| label(&field.at("label"), &text)).unwrap_or_default(),
        client: client(&field.at("client"), raw.client, raw.source),
        // Set below, once the rule is complete.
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
        sends_context: raw.execute.context,
        execute: execute(&field.at("execute"), raw.execute),
        terms,
        on_conflict: on_conflict(&field.at("on_conflict"), &raw.on_conflict, timeout_ms),
        mismatch_status,
        on_state_failure: raw.on_state_failure,
        statuses: Statuses { charset, ..statuses(&field.at("outcomes"), &raw.outcomes) },
        request_body_max_bytes: raw.request_body_max_bytes,
        responses: ResponseRule {
            errors: raw.responses.errors,
            echo: headers(&field.at("responses.echo"), raw.responses.echo),
            is_session: session.is_some(),
        },
        store: store(&field.at("store"), &raw.store),
        retry: retry(&field.at("retry"), &raw.retry),
        unkeyed_retries: raw.unkeyed_retries,
    };

    derive_settings(&mut rule, written_listen_ms, session);

    matching::check_path_parts(field, &rule);
    check_time_to_ask(field, &rule);
    rule
}

/// Fills in the settings that depend on several fields of the rule. `session` is its
/// `one_at_a_time`.
fn derive_settings(rule: &mut Rule, written_listen_ms: Option<u32>, session: Option<Part>) {
    let default_ms = default_listen_ms(rule);
    if let Execute::Detached { listen_ms, .. } = &mut rule.execute {
        *listen_ms = written_listen_ms.unwrap_or(default_ms);
    }
    if rule.once_per.is_some() || rule.mode == RuleMode::Observe {
        // Orders and observed requests record under which `outcomes` they were classified.
        rule.terms.outcomes = rule.statuses.checksum();
    }
    if let Some(part) = session {
        sessions::apply(rule, part);
    }
    // Another method would pay the same order, or take the session.
    let is_for_keys = rule.once_per.is_none() && !rule.key.is_session && !rule.is_for_events();
    // Each request has such a part, so the client has not asked for a guard.
    let is_in_each = |part: &Part| matches!(part, Part::Body | Part::Path(_) | Part::Cookie(_));
    if !is_for_keys || rule.key.forms.iter().flatten().any(is_in_each) {
        rule.matches.has_keyed_methods = false;
    }
    if !rule.has_implied_headers() {
        for recipe in &mut rule.fingerprints {
            recipe.has_default_formats = false;
        }
    }
    rule.is_label_credential = has_credential_in_label(rule);
}

/// Whether requests stop after a loss of data. By default they do, unless the rule accepts repeats.
fn heeds_loss(raw: &raw::Rule) -> bool {
    let Some(choice) = raw.on_store_loss else {
        return raw.on_ambiguous.holds()
            && raw.on_state_failure == OnStateFailure::Reject
            && raw.one_at_a_time.is_none();
    };
    choice == OnStoreLoss::Reject
}

fn charset(parent: &Field<'_>, label: Option<&str>) -> Charset {
    label.and_then(|label| parent.at("charset").valid(label.parse())).unwrap_or_default()
}

/// See [`Rule::profile_headers`].
fn profile_headers(raw: &raw::Rule) -> &'static [&'static str] {
    // Include the API profiles of the rule's earlier settings (`previous`): fingerprints that were
    // stored under them only match with their account headers.
    let previous_profiles = raw.previous.iter().filter_map(|previous| previous.profile);
    raw.profile
        .into_iter()
        .chain(previous_profiles)
        .map(Profile::account_headers)
        .find(|headers| !headers.is_empty())
        .unwrap_or_default()
}

fn has_credential_in_label(rule: &Rule) -> bool {
    if !rule.label.is_empty() {
        return rule.label.iter().any(Part::is_credential);
    }

    // Without a `label`, the order's id is the label.
    let previous_orders = rule.previous.iter().flat_map(|previous| &previous.once_per);
    let orders = rule.once_per.iter().chain(previous_orders);
    orders.flat_map(|once_per| &once_per.parts).any(Part::is_credential)
}

/// The rule's checked name. Without one, that of its webhook `source`, or else the default name.
fn name(rule: &Field<'_>, raw: &raw::Rule) -> String {
    let Some(name) = &raw.name else {
        // A rule with neither a name nor a path is almost certainly a mistake.
        if raw.paths.is_none() && raw.matches.path_count() == 0 {
            rule.at("paths").error(
                "is missing. List the paths to guard, such as [\"/payments\"]. If Envoy's routes \
                 choose this rule, give the rule a `name` instead",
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

fn check_on_state_failure(rule: &Field<'_>, raw: &raw::Rule) {
    if raw.on_state_failure != OnStateFailure::Pass {
        return;
    }

    if raw.key.required {
        let reason = "`pass` lets requests through unguarded, but this rule requires a key. Use \
                      `reject`, or set key.required to false";
        rule.at("on_state_failure").error(reason);
    }
    if raw.on_store_loss == Some(OnStoreLoss::Reject) {
        let reason = "`reject` has no effect, because on_state_failure `pass` lets these requests \
                      through. Remove one of them";
        rule.at("on_store_loss").error(reason);
    }
}

/// Checks `previous`: the rule's earlier settings, by which the keys from before a change are
/// found.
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
        let charset = charset(&field, raw.charset.as_deref());
        entries.push(Previous { namespace, key, once_per, client, fingerprints, charset });
    }
    entries
}

/// `timeout_ms` is how long the first request may run.
fn on_conflict(field: &Field<'_>, raw: &raw::OnConflict, timeout_ms: u32) -> OnConflict {
    let (setting, wait_ms, retry_after_s) = match (&raw.reject, &raw.wait) {
        (Some(reject), None) => ("reject", 0, reject.retry_after_s),
        (None, Some(wait)) => {
            let default_ms = timeout_ms.saturating_add(WAIT_MARGIN_MS).min(WAIT_MAX_MS);
            let wait_ms = wait.timeout_ms.unwrap_or(default_ms);
            field.at("wait.timeout_ms").range(wait_ms, 1, WAIT_MAX_MS);
            ("wait", wait_ms, wait.retry_after_s)
        }
        (Some(_), Some(_)) | (None, None) => {
            field.error("use exactly one of `reject` and `wait`");
            // Any value will do, because a configuration with errors is discarded.
            return OnConflict { wait_ms: 0, retry_after_s: 0 };
        }
    };

    field.at(setting).at("retry_after_s").range(retry_after_s, 1, RETRY_AFTER_MAX_S);
    OnConflict { wait_ms, retry_after_s }
}

/// Checks `outcomes`, which has a list of statuses and conditions for each *word*, such as
/// `declined`.
fn statuses(field: &Field<'_>, raw: &raw::Outcomes) -> Statuses {
    let mut statuses = Statuses::default();
    let mut lists = serde_json::Map::new();
    for word in Word::ALL.into_iter().filter(|word| !raw.list(*word).is_empty()) {
        for (index, entry) in raw.list(word).iter().enumerate() {
            field.at(word.name()).item(index).valid(statuses.add(word, entry));
        }
        lists.insert(word.name().to_owned(), raw.list(word).into());
    }

    // Servers do not know the rules. If a status alone does not tell them what a success is, each
    // claim carries the lists as JSON.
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

fn headers(list: &Field<'_>, names: Vec<String>) -> Vec<String> {
    list.items(names, HEADERS_MAX).iter().map(|(item, name)| item.header(name)).collect()
}

fn store(field: &Field<'_>, raw: &raw::Store) -> StoreRule {
    let raw::Store { response_body_max_bytes, set_cookie, no_store, answer, request } = *raw;
    field.at("response_body_max_bytes").range(response_body_max_bytes, 0, RESPONSE_BODY_MAX_BYTES);
    StoreRule { response_body_max_bytes, set_cookie, no_store, answer, request }
}
