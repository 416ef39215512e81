//! Warns operators of doubts: facts that speak against a decision about a key, such as a request
//! that may still run. This file loads the inputs for [`latchkey_core::doubt`], and turns its
//! results into warnings.
//!
//! This folder only reads. `operations` decides whether an operator may override a doubt.

mod facts;
mod other_keys;

use latchkey_api::keys::doubts::{Doubt, KeyDoubts};
use latchkey_core::doubt::{self, Case, Decision, MatchBy};
use latchkey_core::key::identity::Identity;
use latchkey_core::record::FinalKind;
use latchkey_core::record::Record;

pub(crate) use facts::shown;
pub(crate) use other_keys::{Search, other_keys};

use crate::Admin;
use crate::auth::scope::Scope;

/// What speaks against the decision in `case` now.
pub(crate) fn of_case(admin: &Admin, case: &Case<'_>) -> Vec<Doubt> {
    as_facts(&doubt::doubts(case, admin.driver.moment().now), case.record)
}

/// The doubts that remain if the decision is the upstream service's own answer to "did this request
/// take effect?".
pub(crate) fn after_answer(admin: &Admin, case: &Case<'_>) -> Vec<Doubt> {
    as_facts(&doubt::doubts_after_answer(case, admin.driver.moment().now), case.record)
}

/// The doubt, if any, against deleting a key that replays a stored error, so that its retry runs.
/// It comes from other keys with the same label, such as an order number, which may have paid.
pub(crate) async fn against_rerun(
    admin: &Admin,
    scope: &Scope,
    identity: Identity,
    record: &Record,
) -> Vec<Doubt> {
    let keys = [(identity, record)];
    let others = other_keys(admin, scope, &keys, Search::BeforeRerun).await;
    let others = others.into_iter().next().unwrap_or_default();
    as_facts(doubt::against_rerun(record, &others).as_slice(), record)
}

/// Puts `doubts` into sentences for operators, without repeats.
fn as_facts(doubts: &[doubt::Doubt], record: &Record) -> Vec<Doubt> {
    let mut facts = Vec::new();
    for doubt in doubts {
        let fact = shown(doubt, record);
        if !facts.contains(&fact) {
            facts.push(fact);
        }
    }
    facts
}

/// What speaks against each decision that a person can make about the key.
pub(crate) async fn of_key(
    admin: &Admin,
    scope: &Scope,
    identity: Identity,
    record: &Record,
) -> KeyDoubts {
    let keys = [(identity, record)];
    let others = other_keys(admin, scope, &keys, Search::Whole(MatchBy::Label)).await;
    let others = others.into_iter().next().unwrap_or_default();
    let against =
        |decision| of_case(admin, &Case { record, decision, evidence: None, others: &others });
    KeyDoubts {
        release: against(Decision::Release),
        success: against(Decision::Resolve(FinalKind::Succeeded)),
        failure: against(Decision::Resolve(FinalKind::Declined)),
    }
}
