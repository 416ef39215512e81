//! `latchkey check --against`: reports changes that affect the stored keys of all rules: a removed
//! filter, other secrets, another `state.cluster`, or other path normalisation.

use latchkey_core::config::{RuleMode, SecretRef};

use super::report::retention;
use super::{Findings, Gateway, Lint, Report, Version};
use crate::finding::Finding;

/// How long a filter's keys last, in words. `None` if it only observes.
fn lifetime(old: &Version<'_>) -> Option<String> {
    let rules: Vec<_> =
        old.config.rules.iter().filter(|rule| rule.mode == RuleMode::Enforce).collect();
    if rules.is_empty() {
        return None;
    }
    Some(format!("of all rules. They last up to {}", retention(&rules)))
}

pub(super) fn filter_gone(old: &Version<'_>, gateway: &Gateway<'_>, found: &mut Findings) {
    let Some(lifetime) = lifetime(old) else { return };
    let place = gateway.place("", old.guard.as_ref().map(|guard| guard.manager.listener_name()));
    let what = "retries run again, because the filter is gone".to_owned();
    let instead = "keep the filter. If you want to remove Latchkey, first decide the stuck keys, \
                   and tell your clients that a retry will run again. docs/upgrading.md#remove-latchkey has the \
                   steps";
    let finding = Finding::new(Lint::UnguardedNow, place, what, instead.to_owned());
    found.push(Finding { keys: Some(lifetime), ..finding });
}

pub(super) fn check(report: &mut Report<'_>) {
    let Some(lifetime) = lifetime(report.old) else { return };
    let old = &report.old.config;
    let new = &report.new.config;

    for (index, SecretRef { id, env }) in old.secrets.iter().enumerate() {
        let what = match new.secrets.iter().find(|secret| secret.id == *id) {
            Some(kept) if kept.env == *env => continue,
            Some(kept) => {
                format!("retries fail if the secret `{id}` has another value in `{}`", kept.env)
            }
            None => format!("retries get 503 if their keys use the removed secret `{id}`"),
        };
        // New keys use the first secret. The other secrets only serve earlier keys.
        let lint = if index == 0 { Lint::KeysRefused } else { Lint::PreviousRemoved };
        let entry = serde_json::json!({ "id": id, "env": env });
        let instead = format!("keep {entry} until its keys expire. A new secret needs a new `id`");
        report.add_for(&lifetime, lint, "secrets", what, &instead);
    }

    if let Some(SecretRef { id, .. }) = new.secrets.first()
        && old.secrets.iter().all(|secret| secret.id != *id)
    {
        let what =
            format!("retries of new keys get 503 at old gateways, which lack the secret `{id}`");
        let instead = "add the secret last on all gateways. Then move it to the front";
        report.add(Lint::KeysRefused, "secrets[0]", what, instead);
    }

    let has_other_store = old.state.cluster != new.state.cluster;
    spelling_of_paths(&lifetime, report);
    if has_other_store {
        let what = "all retries run again if the new `state.cluster` has another store".to_owned();
        report.add_for(
            &lifetime,
            Lint::ChangeNotJudged,
            "state.cluster",
            what,
            "check that both clusters use the same store",
        );
    }
}

/// Reports when path normalisation is turned on or off. A fingerprint has the path after Envoy has
/// normalised it.
fn spelling_of_paths(lifetime: &str, report: &mut Report<'_>) {
    let changes_paths = |version: &Version<'_>| {
        let manager = &version.guard.as_ref()?.manager.node;
        Some(manager.is_true("normalize_path") || manager.is_true("merge_slashes"))
    };
    let (what, instead) = match (changes_paths(report.old), changes_paths(report.new)) {
        (Some(true), Some(false)) => (
            "Envoy no longer normalises paths, so routes and services get `//` as the client has \
             sent it",
            "no change, unless your clients send such paths. Their retries are still replayed",
        ),
        (Some(false), Some(true)) => (
            "Envoy now normalises paths, so the retry of a path such as `/v1//payments` gets 422",
            "no change, unless your clients send such paths. Then wait until their keys have \
             expired",
        ),
        (Some(_) | None, Some(_) | None) => return,
    };
    report.add_for(lifetime, Lint::PathsRespelled, "rules", what.to_owned(), instead);
}
