//! Versions up to 0.5.0 stored a final result without its kind, such as succeeded or declined.

use crate::record::{CompletedBy, FinalKind, Subject};
use crate::wire::final_kind::decode_kind;
use crate::wire::state_v1 as wire;

/// Classifies a result from a version up to 0.5.0 as declined or unclear, where its HTTP status is
/// not enough: if an operator recorded it, or if the service rejected an order's request after
/// possibly doing part of the work.
pub(crate) fn give_older_result_its_kind(
    sealed: &mut wire::Sealed,
    by: CompletedBy,
    subject: &Subject,
) {
    if sealed.kind != i32::from(wire::FinalKind::Unspecified) {
        return;
    }

    // Every filter that supports orders sets `shows_no_work`, so for an order, `false` means that
    // the service may have done some work.
    let has_sign_of_work = subject.order.is_some() && !sealed.shows_no_work;
    match (decode_kind(sealed), by) {
        (FinalKind::Unclear, CompletedBy::Operator) => sealed.set_kind(wire::FinalKind::Declined),
        (FinalKind::Refused, CompletedBy::Execution(_)) if has_sign_of_work => {
            sealed.set_kind(wire::FinalKind::Unclear)
        }
        _ => {}
    }
}
