//! Finds what [`latchkey_core::doubt`] needs to know, and puts its doubts into sentences.
//!
//! This folder only reads. `operations` decides whether an operator may override a doubt.

mod facts;
mod other_keys;

use latchkey_api::keys::doubts::{Doubt, KeyDoubts};
use latchkey_core::doubt::{self, Case, Decision, NamedBy};
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;

pub(crate) use facts::shown;
pub(crate) use other_keys::{Search, other_keys};

use crate::Admin;
use crate::auth::scope::Scope;

/// What speaks against the decision in `case` now.
pub(crate) fn of_case(admin: &Admin, case: &Case<'_>) -> Vec<Doubt> {
    let mut facts = Vec::new();
    for doubt in doubt::doubts(case, admin.driver.moment().now) {
        let fact = shown(&doubt, case.record);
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
    let others = other_keys(admin, scope, &keys, Search::Whole(NamedBy::Label)).await;
    let others = others.into_iter().next().unwrap_or_default();
    let against =
        |decision| of_case(admin, &Case { record, decision, evidence: None, others: &others });
    KeyDoubts {
        release: against(Decision::Release),
        success: against(Decision::Resolve { status: 200 }),
        failure: against(Decision::Resolve { status: 400 }),
    }
}
