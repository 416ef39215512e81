//! `latchkey check --against`: reports a change of a Lua script that names the clients. Keys are
//! stored under these names, and only the script's author knows whether they stay the same.

use std::collections::BTreeSet;

use latchkey_core::config::{ClientName, RuleMode};

use super::{Lint, Report};
use crate::checks::scripts_that_name;

pub(super) fn check(report: &mut Report<'_>) {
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
            "no change if each caller gets the same `{header}` as before. Otherwise keep that \
             header as it was, write the new name into another header, and change the rule's \
             `client` with `previous`"
        );
        report.add(Lint::ClientScriptChanged, "rules", what, &instead);
    }
}
