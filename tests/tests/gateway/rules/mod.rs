//! Which rule guards a request, what its settings do, and how a gateway gets new rules.

mod conditions;
mod lifecycle;
mod matching;
mod observe;
pub(crate) mod profiles;
mod rule_terms;
