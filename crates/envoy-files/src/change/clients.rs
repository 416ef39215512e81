//! `latchkey check --against`: reports changes of the rules after which two clients may have one name.
//! Keys are stored under these names, and the files do not show which names your callers have.

use std::collections::BTreeSet;

use latchkey_core::config::{ClientName, ClientRule, Rule, RuleMode};

use super::{Lint, Report};
use crate::rules::may_share_names;

/// Reports a new source of names in the same realm. If Bob's old name is `2`, and Alice's new name
/// is `2` too, then Alice finds Bob's keys. `to` is the index of the new rule.
pub(super) fn check_source(old: &Rule, to: usize, report: &mut Report<'_>) {
    if report.new.config.rules[to].client.name != old.client.name
        && !matches!(old.client.name, ClientName::Fixed(_))
    {
        let gap = "whether your login still supplies the old name. Without it, retries run again";
        report.found.not_compared.insert(gap.to_owned());
    }

    // A source in `previous` counts too, because the gateway looks for keys under its names.
    let is_known = |new: &ClientRule| {
        old.clients().any(|known| known.name == new.name && known.realm == new.realm)
    };
    let may_collide = |new: &ClientRule| old.clients().any(|known| may_share_names(known, new));
    if !report.new.config.rules[to].clients().any(|new| !is_known(new) && may_collide(new)) {
        return;
    }

    let what = "without a new `realm`, a client gets another's responses if its new name is the \
                other's old name";
    let instead = format!(
        "no change if a name means the same client before and after. Otherwise give the new \
         `client` `\"realm\": \"{}\"`, in each rule with these clients",
        unused_realm(report)
    );
    report.add(Lint::ClientSourceChanged, &format!("rules[{to}].client"), what, &instead);
}

/// The first of `renamed`, `renamed-2` and so on that neither configuration has.
fn unused_realm(report: &Report<'_>) -> String {
    let rules = report.old.config.rules.iter().chain(&report.new.config.rules);
    let used: BTreeSet<_> = rules.flat_map(realms).collect();

    let mut realm = "renamed".to_owned();
    let mut number = 1;
    while used.contains(realm.as_str()) {
        number += 1;
        realm = format!("renamed-{number}");
    }
    realm
}

/// Reports each new realm, if keys are stored under names without one. In the store, the client
/// `17` in the realm `v2` cannot be told from a client whose own name was `v2:17`.
pub(super) fn check_realms(report: &mut Report<'_>) {
    let (old, new) = (&report.old.config.rules, &report.new.config.rules);
    let stored: Vec<_> =
        old.iter().filter(|rule| rule.mode == RuleMode::Enforce).flat_map(Rule::clients).collect();
    let may_begin_with = |realm: &str| {
        stored.iter().filter(|client| client.realm.is_none()).any(|client| match &client.name {
            ClientName::Fixed(name) => {
                name.split_once(':').is_some_and(|(start, _)| start == realm)
            }
            ClientName::Header(_)
            | ClientName::JwtClaim { .. }
            | ClientName::UriSan
            | ClientName::Login(_) => true,
        })
    };

    // The old rules have already rejected the names that begin with their realms.
    let mut known: BTreeSet<_> = old.iter().flat_map(realms).collect();
    for (index, rule) in new.iter().enumerate() {
        for realm in realms(rule).filter(|realm| known.insert(realm) && may_begin_with(realm)) {
            let what = format!(
                "clients whose old name begins with `{realm}:` get 400, and may share responses \
                 with clients of that realm"
            );
            let instead = "no change if you have no such client. If callers can choose such names, \
                           or you are not sure, end the `realm` with some random letters";
            report.add(Lint::RealmAdded, &format!("rules[{index}]"), what, instead);
        }
    }
}

fn realms(rule: &Rule) -> impl Iterator<Item = &str> {
    rule.clients().filter_map(|client| client.realm.as_deref())
}
