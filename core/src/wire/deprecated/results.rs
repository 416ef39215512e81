//! Versions up to 0.5.0 stored a final result without its kind, such as succeeded or declined.

use crate::record::{CompletedBy, FinalKind, Subject};
use crate::wire::final_kind::decode_kind;
use crate::wire::state_v1 as wire;

/// Sets the kind of such a result in the two cases where its HTTP status alone would mislead.
///
/// An unclear error that an operator has recorded means "declined". An order's refusal is unclear
/// if the service may have done a part of the work first.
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
