//! A server of 0.6.0 ignores the id of a call with reports, so it would count most of a repeated
//! call twice.

use std::mem::take;

use latchkey_core::wire::state_v1::Observations;

/// Takes the parts of a failed `call` that are sent again even to such a server. `results` have ids
/// of their own, so they are not counted twice. `refusals` are rejected webhook events, which must
/// not be lost. The other reports stay in `call`, and the caller gives them up.
pub(super) fn take_repeatable(call: &mut Observations) -> Observations {
    Observations {
        namespace: take(&mut call.namespace),
        id: take(&mut call.id),
        node: take(&mut call.node),
        worker: take(&mut call.worker),
        results: take(&mut call.results),
        refusals: take(&mut call.refusals),
        reports_results: true,
        ..Observations::default()
    }
}
