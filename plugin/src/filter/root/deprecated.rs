//! A server of 0.6.0 ignores the id of a call with reports, so it would count most of a repeated
//! call twice.

use std::mem::take;

use latchkey_core::wire::state_v1::Observations;

/// Takes out of a failed `call` what such a server may get again: results, which have their own id,
/// and refused events, which must not be lost.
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
