//! Blocks (holds) an order until an operator decides, although its current key needs no decision
//! itself.
//!
//! Under `once_per`, several keys can try to pay one order. The *current* key is the one whose
//! record stands for the order.
//!
//! Key A gets a final 409, which is neither a success nor a decline. A's retries get that 409, so
//! nothing about A is open. But nobody knows whether the order is paid, and no other key may run.
//! So the order is held, which lets operators and the service decide it like any held key. A's
//! record keeps its *own state* next to that, and A's own retries still find that state.
//!
//! The same goes for a key that only waits for its own next request, as under `reexecute` or after
//! a redirect. That request usually comes at once. So such an order is held only after it has
//! turned another key away, and so is an order from observe mode.

use std::time::Duration;

use crate::record::attempts::{Attempt, Call, Fate};
use crate::record::key_standing::{KeyStanding, Standing};
use crate::record::{FinalKind, Record, State};
use crate::transition::{Env, Step, lease_left};

/// Whether the request of the key in `tried` has taken effect, as its client learns it. Ignores
/// that the order is held for an operator, if that blocks only the order's other keys.
pub(super) fn own_standing(tried: &Record) -> KeyStanding {
    let own = tried.own_state();
    if *own == tried.state {
        return KeyStanding::of(tried);
    }
    KeyStanding::of(&Record { state: own.clone(), ..tried.clone() })
}

/// Runs `decide` on one key's record as if its order were not held for an operator. The order stays
/// held unless the key's state changes, or the key now surely has not paid.
pub(super) fn as_own_key_sees_it(
    tried: Option<Record>,
    decide: impl FnOnce(Option<Record>) -> Step,
) -> Step {
    let Some(mut tried) = tried else { return decide(None) };
    let Some(own) = tried.order_fields().own_state.take() else { return decide(Some(tried)) };

    let held = std::mem::replace(&mut tried.state, own.clone());
    let mut step = decide(Some(tried));

    if let Some(tried) = &mut step.record
        && tried.state == own
        && !tried.frees_order()
    {
        tried.state = held;
        tried.order_fields().own_state = Some(own);
    }
    step
}

/// Whether the key's final response does not say if the order is paid, and is no redirect that a
/// client would follow.
pub(super) fn has_unclear_result(tried: &Record) -> bool {
    let State::Completed { outcome, .. } = &tried.state else { return false };
    let is_redirect = matches!(outcome.kind, FinalKind::Redirected | FinalKind::Moved);
    !is_redirect && !tried.is_observed() && tried.try_standing() == Standing::Unknown
}

/// Whether the order must be held for an operator when the key in `holder` blocks another key.
/// False if `holder` is still running, or already waits for an operator.
pub(super) fn needs_person_for_other_keys(holder: &Record, env: &Env) -> bool {
    match holder.state {
        State::Held { .. } => false,
        State::InProgress { .. } => lease_left(holder, env) == Duration::ZERO,
        State::Retryable { .. } => holder.open_call_until(env.now).is_none(),
        State::Completed { .. } => true,
    }
}

/// Blocks the order until an operator or the service decides it. `tried` is the record of its
/// current key.
pub(super) fn hold(tried: &mut Record, env: &Env) {
    let own = tried.state.clone();
    let last_status = tried.last_status();
    if let State::Completed { outcome, .. } = &own
        && Fate::of_result(outcome.kind) == Fate::Unknown
    {
        // `State::Held` is about to overwrite the stored result, so record the unknown outcome in
        // `attempts`.
        let attempt = tried.attempt_with(tried.fence, env);
        tried.attempts.put(Attempt {
            fate: Fate::Unknown,
            call: Call::Ended,
            status: last_status,
            ..attempt
        });
    }

    let lost_lease = matches!(own, State::InProgress { .. });
    tried.enter(State::Held { last_status, lost_lease }, env);

    // Save the key's state, so that its own retries still see it while the order is blocked. The
    // exception is a lease that expired under the policy `hold` or `ask`, which blocks those
    // retries too.
    if !(lost_lease && tried.holds_on_ambiguous()) {
        tried.order_fields().own_state = Some(own);
    }
}
