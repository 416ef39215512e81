//! Judges the checklist items of `latchkey check --production` that need only Envoy's configuration.

use latchkey_core::config::{Rule, RuleMode};
use latchkey_core::record::OnAmbiguous;
use latchkey_core::time::DAY_US;
use latchkey_envoy_files::{Lint, Severity};

use super::facts::Facts;
use super::judgement::{Flaw, Judgement, fails_if, unknown_if};
use crate::explanations::checklist::Item;
use crate::text::span;

/// An error or warning of `latchkey check` fails its item. A note says only that the check could not tell.
pub(super) fn findings(item: Item, facts: &Facts<'_>) -> Judgement<()> {
    let Some(finding) =
        facts.findings.all().iter().find(|finding| item_of(finding.lint) == Some(item))
    else {
        return Ok(());
    };
    let what = format!("{}: {}.", finding.lint.id(), finding.what);
    Err(if finding.lint.severity() == Severity::Note {
        Flaw::Unknown(what)
    } else {
        Flaw::Fails(what)
    })
}

/// Each error belongs to some item. A warning does only if it contradicts that item.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a new error belongs to `routes` until it is listed here"
)]
fn item_of(lint: Lint) -> Option<Item> {
    Some(match lint {
        Lint::ClientIsCredential
        | Lint::ClientsAnonymous
        | Lint::ClientsAreOne
        | Lint::ClientNamesShared
        | Lint::OrderNumbersGuessable
        | Lint::AuthenticationAfter
        | Lint::AuthenticationMissing
        | Lint::ClientForgeable
        | Lint::ClientsCollide
        | Lint::ClientsMayCollide
        | Lint::ClientMayBeGateway
        | Lint::ApiKeyPublic
        | Lint::ClientUnproven
        | Lint::JwtPayloadMissing
        | Lint::ClientCertificateOptional => Item::Clients,
        Lint::OrderIsSession | Lint::SessionCookieChanges => Item::Orders,
        Lint::OuterTimeoutTooShort
        | Lint::InnerTimeoutTooShort
        | Lint::RouteTimeoutTooShort
        | Lint::RuleTimeoutBelowRoute
        | Lint::AttachedTimeoutDefault => Item::Timeout,
        Lint::StateWithoutTls | Lint::StateTokenMissing => Item::Access,
        Lint::StateWithoutHealthChecks => Item::TwoServers,
        Lint::KeysForgotten
        | Lint::KeysRefused
        | Lint::UnguardedNow
        | Lint::OrdersReopened
        | Lint::ChangeNotJudged
        | Lint::DrainingUnguarded => Item::Changes,
        Lint::RuleShadowed
        | Lint::RuleUnreached
        | Lint::RouteBypassesRule
        | Lint::RouteMayChange
        | Lint::FilterOffOnRoute
        | Lint::ValueUnreadable
        | Lint::NotJudged => Item::Routes,
        _ if lint.severity() == Severity::Error => Item::Routes,
        _ => return None,
    })
}

pub(super) fn clients(facts: &Facts<'_>) -> Judgement {
    facts.filters()?;
    Ok("No caller can choose its client's name.".to_owned())
}

pub(super) fn orders(facts: &Facts<'_>) -> Judgement {
    for rule in facts.rules()?.filter(|rule| !rule.is_for_events() && !rule.key.is_session) {
        fails_if(
            rule.once_per.is_none() && rule.label.is_empty(),
            format!("Under the rule {}, a new key pays an order again, unnoticed.", rule.name),
        )?;
    }
    Ok("Each rule knows its order or its session.".to_owned())
}

pub(super) fn retention(facts: &Facts<'_>) -> Judgement {
    for Rule { name, terms, .. } in facts.rules()?.filter(|rule| !rule.key.is_session) {
        let kept_us = terms.ttl_us.min(terms.held_ttl_us);
        fails_if(
            kept_us < DAY_US,
            format!("The rule {name} keeps keys for only {}.", span(kept_us)),
        )?;
    }
    Ok("Keys are kept for at least a day.".to_owned())
}

pub(super) fn unknown_outcomes(facts: &Facts<'_>) -> Judgement {
    let rules: Vec<_> = facts.rules()?.filter(|rule| !rule.key.is_session).collect();
    for Rule { name, terms, .. } in &rules {
        fails_if(
            !terms.on_ambiguous.holds(),
            format!("The rule {name} runs a request again that may have paid."),
        )?;
    }
    for Rule { name, terms, .. } in rules {
        unknown_if(
            terms.on_ambiguous == OnAmbiguous::Ask,
            format!(
                "The rule {name} trusts your service's answers, which this command cannot test."
            ),
        )?;
    }
    Ok("Unknown outcomes are held.".to_owned())
}

/// `None` if a rule has not decided about 503. Only the user knows what that status means.
pub(super) fn shedding(facts: &Facts<'_>) -> Option<String> {
    let has_decided = |Rule { terms, statuses, .. }: &Rule| {
        terms.on_ambiguous != OnAmbiguous::Hold
            || statuses.word(503).is_some()
            || statuses.conditions.iter().any(|(_, condition)| condition.statuses.contains(&503))
    };
    facts
        .rules()
        .ok()?
        .all(has_decided)
        .then(|| "Each rule says what happens after a 503.".to_owned())
}

pub(super) fn store_loss(facts: &Facts<'_>) -> Judgement {
    for filter in facts.filters()? {
        for (index, rule) in filter.config().rules.iter().enumerate() {
            let is_unchosen = filter.written()["rules"][index]["on_store_loss"].is_null();
            fails_if(
                is_unchosen,
                format!(
                    "The rule {} does not say what happens after the store has lost keys.",
                    rule.name
                ),
            )?;
        }
    }
    Ok("Each rule says what happens after a loss of keys.".to_owned())
}

pub(super) fn enforced(facts: &Facts<'_>) -> Judgement {
    for rule in facts.rules()? {
        fails_if(rule.mode == RuleMode::Observe, format!("The rule {} only observes.", rule.name))?;
    }
    Ok("Each rule of this configuration enforces.".to_owned())
}
