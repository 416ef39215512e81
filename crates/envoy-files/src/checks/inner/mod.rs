//! `latchkey check`: checks rules for which the filter sends requests upstream through an Envoy
//! internal listener (`inner`). That listener has its own filters and routes, and does not see the
//! client's connection.

pub(super) mod by_hand;
mod listener;
mod routes;

use super::{Case, Findings};

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    routes::check(case, found);
    listener::check(case, found);
}
