//! Drops the planned changes that have doubts: facts that speak against them. A payment provider's
//! export never overrides a doubt.

use latchkey_settlements::Plan;

use crate::Admin;
use crate::auth::scope::Scope;
use crate::keys::doubts::{Search, of_case, other_keys};

/// For how many keys the store is searched at once. Claims get their turn in between.
const KEYS_AT_ONCE: usize = 500;

/// Takes each change with a doubt out of `plan`.
///
/// Some doubts come from other keys with the same label or value, which the line could mean too.
/// They count only in the namespaces of `scope`.
pub(super) async fn drop_doubted_changes(admin: &Admin, scope: &Scope, plan: &mut Plan) {
    let search = Search::Whole(plan.named_by());
    for chunk in plan.candidates().chunks(KEYS_AT_ONCE) {
        let all_others = other_keys(admin, scope, &plan.records(chunk), search).await;
        for (candidate, others) in chunk.iter().zip(&all_others) {
            plan.drop_if_doubted(*candidate, others, |case| of_case(admin, case));
        }
    }
}
