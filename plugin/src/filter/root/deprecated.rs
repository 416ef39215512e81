//! Resends background reports to a server of 0.6.0 or earlier.
//!
//! If a call with reports fails, the filter sends it again with the same id, by which a server
//! skips a copy. Such an old server ignores the id, so it would count most of the reports twice.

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
