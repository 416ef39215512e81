//! Changes that concern the keys of all rules.

use latchkey_core::config::{RuleMode, SecretRef};

use super::report::retention;
use super::{Findings, Gateway, Lint, Report, Version};

/// How long a filter's keys last, in words. `None` if it only observes.
fn lifetime(old: &Version<'_>) -> Option<String> {
    let rules: Vec<_> = old.config.rules.iter().filter(|it| it.mode == RuleMode::Enforce).collect();
    (!rules.is_empty()).then(|| format!("The keys last up to {}", retention(&rules)))
}

pub(super) fn filter_gone(old: &Version<'_>, gateway: &Gateway<'_>, found: &mut Findings) {
    let Some(lifetime) = lifetime(old) else { return };
    let place = gateway.place("", old.guard.as_ref().map(|it| it.manager.listener_name()));
    let what = format!("the filter is gone. Retries of all its keys run again. {lifetime}");
    found.add(Lint::UnguardedNow, place, what, "keep the filter until its keys expire");
}

pub(super) fn check(report: &mut Report<'_>) {
    let Some(lifetime) = lifetime(report.old) else { return };
    let (old, new) = (&report.old.config, &report.new.config);
    for (at, SecretRef { id, env }) in old.secrets.iter().enumerate() {
        let change = match new.secrets.iter().find(|it| it.id == *id) {
            Some(kept) if kept.env == *env => continue,
            Some(kept) => {
                format!("is now in `{}`. If the value differs, retries of its keys fail", kept.env)
            }
            None => "is gone. Retries of its keys get 503".to_owned(),
        };
        let lint = if at == 0 { Lint::KeysRefused } else { Lint::PreviousRemoved };
        let entry = serde_json::json!({ "id": id, "env": env });
        let instead = format!("keep {entry} until its keys expire. A new secret needs a new `id`");
        report.add(lint, "secrets", format!("the secret `{id}` {change}. {lifetime}"), &instead);
    }
    if let Some(SecretRef { id, .. }) = new.secrets.first()
        && old.secrets.iter().all(|it| it.id != *id)
    {
        let what = format!(
            "new keys use the secret `{id}`. Their retries get 503 at gateways with the old configuration"
        );
        let instead = "add the secret last on all gateways. Then move it to the front";
        report.add(Lint::KeysRefused, "secrets[0]", what, instead);
    }
    if old.state.cluster != new.state.cluster {
        let what = format!(
            "`state.cluster` changes. With another store, all retries run again. {lifetime}"
        );
        report.add(
            Lint::ChangeNotJudged,
            "state.cluster",
            what,
            "check that both clusters use the same store",
        );
    }
}
