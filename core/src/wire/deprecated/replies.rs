//! Replies that old filters do not know: `RuleChanged` and `Observed` up to 0.2.0, and a key's
//! order up to 0.4.0.
//!
//! A filter takes an unknown reply for a failed call, and a rule that fails open would then run the
//! request again. But every filter rejects a request whose record is `Unreadable`. So these replies
//! travel inside that message, where newer filters find them.

use crate::record::order::OrderDigest;
use crate::wire::state_v1 as wire;

/// Wraps `verdict` in `Unreadable`. `order` is set if the key belongs to that order, which a newer
/// filter then claims.
pub(crate) fn refusal_for_any_filter(
    verdict: wire::Verdict,
    order: Option<OrderDigest>,
) -> wire::result::Kind {
    let why = match order {
        Some(_) => "a gateway with `once_per` has stored the key",
        None => "a gateway with another configuration has stored the key",
    };
    wire::result::Kind::Unreadable(wire::Unreadable {
        why: why.to_owned(),
        verdict: Some(verdict),
        order: order.map(|order| order.0.to_vec()).unwrap_or_default(),
    })
}
