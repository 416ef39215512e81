//! Encodes and decodes a final result's kind, such as succeeded or declined.

use super::old_records::results::kind_by_status;
use super::state_v1 as wire;
use crate::record::FinalKind;

pub(super) const fn encode_kind(kind: FinalKind) -> wire::FinalKind {
    match kind {
        FinalKind::Succeeded => wire::FinalKind::Succeeded,
        FinalKind::Pending => wire::FinalKind::Pending,
        FinalKind::Declined => wire::FinalKind::Declined,
        FinalKind::Refused => wire::FinalKind::Refused,
        FinalKind::Moved => wire::FinalKind::Moved,
        FinalKind::Redirected => wire::FinalKind::Redirected,
        FinalKind::Unclear => wire::FinalKind::Unclear,
    }
}

pub(super) fn decode_kind(sealed: &wire::Sealed) -> FinalKind {
    match wire::FinalKind::try_from(sealed.kind) {
        Ok(wire::FinalKind::Unspecified) => kind_by_status(sealed),
        Ok(wire::FinalKind::Succeeded) => FinalKind::Succeeded,
        Ok(wire::FinalKind::Pending) => FinalKind::Pending,
        Ok(wire::FinalKind::Declined) => FinalKind::Declined,
        Ok(wire::FinalKind::Refused) => FinalKind::Refused,
        Ok(wire::FinalKind::Moved) => FinalKind::Moved,
        Ok(wire::FinalKind::Redirected) => FinalKind::Redirected,
        // `Err` is a kind that only a later version knows.
        Ok(wire::FinalKind::Unclear) | Err(_) => FinalKind::Unclear,
    }
}
