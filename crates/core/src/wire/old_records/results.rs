//! Versions up to 0.5.0 stored a final result without its kind, such as succeeded or declined.

use crate::http::classify::Word;
use crate::record::{CompletedBy, FinalKind, Subject};
use crate::wire::state_v1 as wire;

/// The kind of such a result, by its status and by whether the service has called it declined.
pub(crate) fn kind_by_status(sealed: &wire::Sealed) -> FinalKind {
    let status = u16::try_from(sealed.status).unwrap_or(u16::MAX);
    FinalKind::of(status, sealed.is_said_declined.then_some(Word::Declined))
}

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

    // Every filter that supported orders has set `shows_no_work`, so for an order, `false` means that
    // the service may have done some work.
    let has_sign_of_work = subject.is_order() && !sealed.shows_no_work;
    match (kind_by_status(sealed), by) {
        (FinalKind::Unclear, CompletedBy::Operator) => sealed.set_kind(wire::FinalKind::Declined),
        (FinalKind::Refused, CompletedBy::Execution(_)) if has_sign_of_work => {
            sealed.set_kind(wire::FinalKind::Unclear)
        }
        _ => {}
    }
}
