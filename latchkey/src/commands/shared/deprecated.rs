//! Reads the errors of servers up to 0.5.0, which send no subcode.

use latchkey_api::problem::{NO_SUCH_PAGE, UNUSABLE_TOKEN};

/// The subcode that today's server sends with this `detail`.
pub(super) fn subcode_of(detail: &str) -> Option<&'static str> {
    if detail == "No such page." {
        return Some(NO_SUCH_PAGE);
    }
    detail.contains("`latchkey token ").then_some(UNUSABLE_TOKEN)
}
