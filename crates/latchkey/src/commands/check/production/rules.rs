//! Judges the checklist items of `latchkey check --production` that need only Envoy's
//! configuration.
//!
//! A rule with `key.is_session` has no keys to keep. It only stops overlapping requests of one
//! session, so the items about retention and unknown outcomes do not apply to it.

use latchkey_core::config::{OnStateFailure, Rule, RuleMode};
use latchkey_core::record::OnAmbiguous;
use latchkey_core::time::DAY;
use latchkey_envoy_files::{Findings, Lint, Severity};

use super::judgement::ItemResult::{Fail, Question, Unknown};
use super::judgement::{Flaw, Judgement, RUN_CHECK, fails_if, unknown_if};
use crate::explanations::checklist::Item;
use crate::text::span;

/// What `latchkey check` has found about `item`. Some findings only say what the check cannot see.
#[expect(clippy::wildcard_enum_match_arm, reason = "other findings count by their severity")]
pub(super) fn flaws(item: Item, findings: &Findings) -> Vec<Flaw> {
    let mut flaws = Vec::new();
    for lint in Lint::ALL.iter().filter(|lint| item_of(**lint) == Some(item)) {
        let Some(found) = findings.all().iter().find(|found| found.lint == *lint) else { continue };
        let (result, question) = match lint {
            Lint::ClientUnproven => (Question, " Is that header always overwritten?"),
            Lint::ClientsAreOne => (Question, " Do you have only one client?"),
            Lint::RoutingHeaderIgnored => (Question, " Do these services share their data?"),
            Lint::ClientFilterChanged => (Question, " Does each caller keep their name?"),
            Lint::ClientSourceChanged | Lint::RealmAdded => {
                (Question, " Does each name mean the same client as before?")
            }
            Lint::OrderNumbersGuessable => (Question, " Are your order numbers random?"),
            Lint::ClientMayBeGateway
            | Lint::RouteMayChange
            | Lint::SessionCookieChanges
            | Lint::ValueUnreadable
            | Lint::ChangeNotJudged => (Unknown, ""),
            _ if lint.severity() == Severity::Note => (Unknown, ""),
            _ => (Fail, ""),
        };
        let what = format!("{}: {}.{question}", lint.id(), found.what);
        flaws.push(result.with_remedy(what, RUN_CHECK));
    }
    flaws
}

/// The item of the checklist that this kind of finding counts against. Each error belongs to some
/// item. A warning does only if it contradicts that item.
#[expect(clippy::wildcard_enum_match_arm, reason = "a new error belongs to `routes`")]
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
        | Lint::RoutingHeaderIgnored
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
        | Lint::ClientFilterChanged
        | Lint::ClientSourceChanged
        | Lint::RealmAdded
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

pub(super) fn retention(Rule { name, terms, key, .. }: &Rule) -> Judgement {
    let kept = terms.ttl.min(terms.held_ttl);
    let what = format!("The rule {name} keeps keys for only {}.", span(kept));
    fails_if(kept < DAY && !key.is_session, what)
}

pub(super) fn unknown_outcomes(Rule { name, terms, key, .. }: &Rule) -> Judgement {
    let what = format!("The rule {name} repeats a request that may already have run.");
    fails_if(!terms.on_ambiguous.holds() && !key.is_session, what)?;
    let what = format!("The rule {name} trusts your service's answers.");
    unknown_if(terms.on_ambiguous == OnAmbiguous::Ask && !key.is_session, what)
}

/// Whether a 503 of the service needs no operator by default: the rule does not hold keys with
/// unknown outcomes, or it says what a 503 means.
pub(super) fn decides_503(Rule { terms, statuses, .. }: &Rule) -> bool {
    terms.on_ambiguous != OnAmbiguous::Hold
        || statuses.word(503).is_some()
        || statuses.conditions.iter().any(|(_, condition)| condition.statuses.contains(&503))
}

pub(super) fn state_failure(Rule { name, on_state_failure, .. }: &Rule) -> Judgement {
    let what = format!("The rule {name} lets requests pass unguarded in an outage.");
    fails_if(*on_state_failure == OnStateFailure::Pass, what)
}

pub(super) fn enforced(Rule { name, mode, .. }: &Rule) -> Judgement {
    fails_if(*mode == RuleMode::Observe, format!("The rule {name} only observes."))
}

#[cfg(test)]
mod tests {
    use latchkey_envoy_files::{Document, Network, check_against};
    use serde_json::{Value, json};

    use super::*;

    fn file(client: &str, previous: &Value) -> Document {
        let rule = json!({
            "name": "payments",
            "match": { "path_prefix": "/pay" },
            "client": { "header": client },
            "execute": { "direct": true },
            "on_ambiguous": "hold",
            "previous": previous,
        });
        let config = json!({
            "namespace": "shop",
            "secrets": [{ "id": "1", "env": "SECRET" }],
            "state": { "cluster": "latchkey" },
            "rules": [rule],
        });
        Document { name: "rules.json".to_owned(), text: config.to_string() }
    }

    #[test]
    fn a_new_source_of_names_is_a_question_and_fails_no_checklist() {
        let old = file("x-user", &json!([]));
        let new = file("x-account", &json!([{ "client": { "header": "x-user" } }]));
        let findings = check_against(Some(&new), None, Some(&old), Network::default()).unwrap();

        let results: Vec<_> =
            flaws(Item::Changes, &findings).iter().map(|flaw| flaw.result).collect();
        assert!(matches!(results[..], [Question]));
    }
}
