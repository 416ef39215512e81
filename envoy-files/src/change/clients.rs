//! `latchkey check --against`: reports changes that may give clients other names. Keys are stored
//! under these names, and the files do not show which names your callers have.

use std::collections::BTreeSet;

use latchkey_core::config::{ClientName, ClientRule, Rule, RuleMode};

use super::{Lint, Report};
use crate::checks::scripts_that_name;
use crate::rules::may_share_names;

/// Reports a new source of names in the same realm. If Bob's old name is `2`, and Alice's new name
/// is `2` too, then Alice finds Bob's keys. `to` is the index of the new rule.
pub(super) fn check_source(old: &Rule, to: usize, report: &mut Report<'_>) {
    // A source in `previous` counts too, because the gateway looks for keys under its names.
    let is_known = |new: &ClientRule| {
        old.clients().any(|known| known.name == new.name && known.realm == new.realm)
    };
    let may_collide = |new: &ClientRule| old.clients().any(|known| may_share_names(known, new));
    if !report.new.config.rules[to].clients().any(|new| !is_known(new) && may_collide(new)) {
        return;
    }

    let what = "a client gets another's responses if its new name is the other's old name";
    let instead = "no change if a name means the same client before and after. Otherwise give the \
                   new `client` an unused `realm`, such as `v2`, the same one in each rule with \
                   these clients";
    report.add(Lint::ClientSourceChanged, &format!("rules[{to}].client"), what, instead);
}

/// Reports a change of a Lua script that names the clients.
pub(super) fn check_scripts(report: &mut Report<'_>) {
    let (Some(old), Some(new)) = (&report.old.guard, &report.new.guard) else { return };

    let mut headers = BTreeSet::new();
    for rule in report.old.config.rules.iter().filter(|rule| rule.mode == RuleMode::Enforce) {
        for client in rule.clients() {
            if let ClientName::Header(header) = &client.name {
                headers.insert(header);
            }
        }
    }

    for header in headers {
        if scripts_that_name(old.before(), header) == scripts_that_name(new.before(), header) {
            continue;
        }
        let what = format!(
            "retries run again, unless each client keeps its name. You change a script that uses \
             `{header}`"
        );
        let instead = format!(
            "no change if each caller gets the same `{header}` as before. Otherwise keep the old \
             script, and follow docs/identify.md#rename-callers"
        );
        report.add(Lint::ClientScriptChanged, "rules", what, &instead);
    }
}
