//! What the filter can decide about a request whose headers have arrived.

use latchkey_core::http::problem::Problem;

use super::Plan;
use super::choice::Undecided;

/// What to do with a request whose headers are here.
#[derive(Debug)]
pub enum Decision {
    /// Pass the request unchanged: it has no rule, or nothing that a rule can guard.
    Pass,
    /// Pass the request: its method is unsafe, but no rule matches.
    Unmatched,
    /// Pass the request: it has no key, and its rule requires none.
    Unkeyed,
    /// Pass the request unguarded although it has a key, and mark its response as `bypassed`.
    Bypass,
    /// Reject the request with this error.
    Reject(Problem),
    /// Decide again when the request's body has arrived.
    ReadBody(Box<Undecided>),
    /// Buffer the body, then claim the request's idempotency key.
    Guard(Box<Plan>),
    /// Let the request pass unchanged, and report what the rule would have done.
    Observe(Box<Plan>),
    /// Let the request pass unchanged, and report that the rule would have rejected it.
    ObserveRefused(Problem),
}
