//! Encodes and decodes the server's replies to a filter's operations.
//!
//! A *claim* asks for the right to run a request. A *verdict* is what its client gets if it may not
//! run, and a *detour* tells the filter how to change the claim and send it again. Several messages
//! have other names than our types: `Refused` is `NotClaimed`, and `Settled` is `Reported`.

use std::time::Duration;

use super::budgets::{decode_over_budget, encode_over_budget};
use super::checks::{Decoded, fence, micros_in_range, optional_status, status, text};
use super::outcome::{decode_sealed, encode_sealed};
use super::record_parts::{
    decode_candidate, decode_order, decode_terms, encode_candidate, encode_terms,
};
use super::{OperationResult, WireError, state_v1 as wire};
use crate::budget::Budget;
use crate::operation::{Claimed, Detour, Reply, Verdict};
use crate::record::order::OrderDigest;
use crate::time::micros;

/// What a gateway logs for [`Reply::Suspended`].
pub const STOPPED_BY_LOSS: &str = "the store has lost data, so no request runs until an operator \
                                   has looked. See `latchkey store check`";

/// Encodes the server's reply to a filter. A reply that is meant for an operator becomes `Failed`.
#[must_use]
pub fn encode_reply(reply: Reply) -> wire::Result {
    let kind = match reply {
        Reply::Claimed(claimed) => wire::result::Kind::Claimed(encode_claimed(claimed)),
        Reply::NotClaimed(verdict @ (Verdict::RuleChanged | Verdict::Observed { .. })) => {
            stored_differently(verdict, None)
        }
        Reply::ClaimAgain(detour) => encode_detour(detour),
        Reply::NotClaimed(verdict) => wire::result::Kind::Refused(encode_verdict(verdict)),
        Reply::Renewed { lease_left } => {
            wire::result::Kind::Renewed(wire::Renewed { lease_left_us: micros(lease_left) })
        }
        Reply::Reported => wire::result::Kind::Settled(wire::Settled {}),
        Reply::Fenced(verdict) => wire::result::Kind::Fenced(encode_verdict(verdict)),
        Reply::Gone => wire::result::Kind::Gone(wire::Gone {}),
        Reply::Void => wire::result::Kind::Void(wire::Void {}),
        Reply::Suspended => wire::result::Kind::Failed(wire::Failed {
            why: STOPPED_BY_LOSS.to_owned(),
            code: wire::FailureCode::StoreLoss.into(),
        }),
        Reply::Full => wire::result::Kind::Failed(wire::Failed {
            why: "the rule has `stranger_keys_max` stuck events. Decide some of them".to_owned(),
            code: wire::FailureCode::RuleFull.into(),
        }),
        // `Alone` asks the filter to send the operation again in another batch. `unpaid` gives the
        // reason: the claim needs a token from a retry budget.
        Reply::NeedsRetryToken(_) => wire::result::Kind::Alone(wire::Alone { unpaid: true }),
        Reply::Operator(_) => wire::result::Kind::Failed(wire::Failed {
            why: "the state endpoint only accepts operations of filters".to_owned(),
            ..wire::Failed::default()
        }),
    };

    wire::Result { kind: Some(kind), ..wire::Result::default() }
}

fn encode_detour(detour: Detour) -> wire::result::Kind {
    match detour {
        Detour::Order(Some(order)) => stored_differently(Verdict::RuleChanged, Some(order)),
        Detour::Order(None) => wire::result::Kind::WithoutOrder(true),
        Detour::OrderName { index, rule, request } => {
            let index = index as u32;
            wire::result::Kind::OtherOrderName(wire::OtherOrderName { index, rule, request })
        }
        Detour::Name(index) => wire::result::Kind::OtherName(index as u32),
        Detour::InFull => wire::result::Kind::WithDeliveries(true),
        Detour::FirstFraming => wire::result::Kind::FirstFraming(true),
        Detour::Host(host) => wire::result::Kind::OtherHost(host),
    }
}

/// The reply for a key that a gateway with another configuration has stored. `order` is set if the
/// key belongs to that order, which the filter then claims.
fn stored_differently(verdict: Verdict, order: Option<OrderDigest>) -> wire::result::Kind {
    wire::result::Kind::Unreadable(wire::Unreadable {
        why: "a gateway with another configuration has stored the key".to_owned(),
        verdict: Some(encode_verdict(verdict)),
        order: order.map(|order| order.0.to_vec()).unwrap_or_default(),
    })
}

/// Decodes the server's result for one operation.
///
/// # Errors
/// If it is invalid. The operation's result is unknown then.
pub fn decode_result(result: wire::Result) -> Decoded<OperationResult> {
    let reply = match result.kind.ok_or(WireError::Missing("result"))? {
        wire::result::Kind::Claimed(claimed) => Reply::Claimed(decode_claimed(claimed)?),
        wire::result::Kind::WithDeliveries(_) => Reply::ClaimAgain(Detour::InFull),
        wire::result::Kind::FirstFraming(_) => Reply::ClaimAgain(Detour::FirstFraming),
        wire::result::Kind::OtherName(index) => Reply::ClaimAgain(Detour::Name(index as usize)),
        wire::result::Kind::OtherHost(host) => Reply::ClaimAgain(Detour::Host(text(host, "host")?)),
        wire::result::Kind::WithoutOrder(_) => Reply::ClaimAgain(Detour::Order(None)),
        wire::result::Kind::OtherOrderName(wire::OtherOrderName { index, rule, request }) => {
            Reply::ClaimAgain(Detour::OrderName { index: index as usize, rule, request })
        }
        wire::result::Kind::Refused(verdict) => Reply::NotClaimed(decode_verdict(verdict)?),
        wire::result::Kind::Renewed(renewed) => Reply::Renewed {
            lease_left: Duration::from_micros(micros_in_range(
                renewed.lease_left_us,
                "lease_left_us",
            )?),
        },
        wire::result::Kind::Settled(_) => Reply::Reported,
        wire::result::Kind::Fenced(verdict) => Reply::Fenced(decode_verdict(verdict)?),
        wire::result::Kind::Gone(_) => Reply::Gone,
        wire::result::Kind::Void(_) => Reply::Void,
        wire::result::Kind::Unreadable(unreadable) => return decode_unreadable(unreadable),
        wire::result::Kind::Alone(wire::Alone { unpaid: true }) => {
            // Only the server needs the budgets, so they are not sent.
            Reply::NeedsRetryToken(Budget::default())
        }
        wire::result::Kind::Alone(_) => return Ok(OperationResult::Alone),
        wire::result::Kind::Failed(failed) => match failed.code() {
            wire::FailureCode::RuleFull => Reply::Full,
            wire::FailureCode::StoreLoss => Reply::Suspended,
            wire::FailureCode::ServerTooOld | wire::FailureCode::Unspecified => {
                return Ok(OperationResult::Failed(failed.why));
            }
        },
    };

    Ok(OperationResult::Reply(reply))
}

/// `Unreadable` has the key's order, or a verdict, or else says that the record is damaged.
fn decode_unreadable(unreadable: wire::Unreadable) -> Decoded<OperationResult> {
    if let Some(order) = decode_order(&unreadable.order)? {
        return Ok(OperationResult::Reply(Reply::ClaimAgain(Detour::Order(Some(order)))));
    }
    match unreadable.verdict.map(decode_verdict) {
        Some(Ok(verdict)) => Ok(OperationResult::Reply(Reply::NotClaimed(verdict))),
        Some(Err(_)) | None => Ok(OperationResult::Unreadable(unreadable.why)),
    }
}

fn encode_claimed(claimed: Claimed) -> wire::Claimed {
    wire::Claimed {
        fence: claimed.fence.0,
        attempt: claimed.attempt,
        sent: claimed.sent,
        lease_left_us: micros(claimed.lease_left),
        candidate: Some(encode_candidate(claimed.candidate)),
        terms: Some(encode_terms(claimed.terms)),
        // A first attempt has no earlier one, so the field is left out.
        earlier_may_have_succeeded: (claimed.attempt > 1)
            .then_some(claimed.earlier_may_have_succeeded),
        earlier_may_have_acted: claimed.earlier_may_have_acted,
        may_meet_open_call: claimed.may_meet_open_call,
    }
}

fn decode_claimed(claimed: wire::Claimed) -> Decoded<Claimed> {
    Ok(Claimed {
        fence: fence(claimed.fence)?.ok_or(WireError::Missing("fence"))?,
        attempt: claimed.attempt,
        sent: claimed.sent,
        earlier_may_have_succeeded: claimed.earlier_may_have_succeeded(),
        earlier_may_have_acted: claimed.earlier_may_have_acted,
        may_meet_open_call: claimed.may_meet_open_call,
        // Only the server uses this flag, for its statistics, so it is not sent.
        repeated: false,
        lease_left: Duration::from_micros(micros_in_range(claimed.lease_left_us, "lease_left_us")?),
        candidate: decode_candidate(claimed.candidate)?,
        terms: decode_terms(claimed.terms)?,
    })
}

fn encode_verdict(verdict: Verdict) -> wire::Verdict {
    let status = |status: Option<u16>| status.map_or(0, u32::from);
    let kind = match verdict {
        Verdict::InProgress { age, lease_left } => {
            wire::verdict::Kind::InProgress(wire::InProgress {
                age_us: micros(age),
                lease_left_us: micros(lease_left),
            })
        }
        Verdict::Completed(outcome) => wire::verdict::Kind::Completed(encode_sealed(outcome)),
        Verdict::RetryLater { after } => {
            wire::verdict::Kind::RetryLater(wire::RetryLater { after_us: micros(after) })
        }
        Verdict::Exhausted { last_status } => {
            wire::verdict::Kind::Exhausted(wire::Exhausted { last_status: status(last_status) })
        }
        Verdict::Held { last_status } => wire::verdict::Kind::Held(wire::Held {
            last_status: status(last_status),
            is_asking: false,
            has_open_call: false,
        }),
        Verdict::Asking { last_status, has_open_call } => wire::verdict::Kind::Held(wire::Held {
            last_status: status(last_status),
            is_asking: true,
            has_open_call,
        }),
        Verdict::Mismatch(parts) => wire::verdict::Kind::Mismatch(wire::Mismatch { parts }),
        Verdict::RuleChanged => wire::verdict::Kind::RuleChanged(true),
        Verdict::Observed { status } => wire::verdict::Kind::Observed(status.into()),
        Verdict::OrderCompleted { status } => wire::verdict::Kind::OrderCompleted(status.into()),
        Verdict::MayHavePaid => wire::verdict::Kind::MayHavePaid(true),
        Verdict::Spent => wire::verdict::Kind::Spent(wire::Spent {}),
        Verdict::OverBudget { scope, denied, window_s } => {
            wire::verdict::Kind::OverBudget(encode_over_budget(scope, denied, window_s))
        }
    };

    wire::Verdict { kind: Some(kind) }
}

fn decode_verdict(verdict: wire::Verdict) -> Decoded<Verdict> {
    Ok(match verdict.kind.ok_or(WireError::Missing("verdict"))? {
        wire::verdict::Kind::InProgress(wire::InProgress { age_us, lease_left_us }) => {
            Verdict::InProgress {
                age: Duration::from_micros(age_us),
                lease_left: Duration::from_micros(lease_left_us),
            }
        }
        wire::verdict::Kind::Completed(outcome) => Verdict::Completed(decode_sealed(outcome)?),
        wire::verdict::Kind::RetryLater(wire::RetryLater { after_us }) => {
            Verdict::RetryLater { after: Duration::from_micros(after_us) }
        }
        wire::verdict::Kind::Exhausted(wire::Exhausted { last_status }) => {
            Verdict::Exhausted { last_status: optional_status(last_status)? }
        }
        wire::verdict::Kind::Held(wire::Held { last_status, is_asking: true, has_open_call }) => {
            Verdict::Asking { last_status: optional_status(last_status)?, has_open_call }
        }
        wire::verdict::Kind::Held(wire::Held { last_status, is_asking: false, .. }) => {
            Verdict::Held { last_status: optional_status(last_status)? }
        }
        wire::verdict::Kind::Mismatch(mismatch) => Verdict::Mismatch(mismatch.parts),
        wire::verdict::Kind::RuleChanged(_) => Verdict::RuleChanged,
        wire::verdict::Kind::Observed(code) => Verdict::Observed { status: status(code)? },
        wire::verdict::Kind::OrderCompleted(code) => {
            Verdict::OrderCompleted { status: status(code)? }
        }
        wire::verdict::Kind::MayHavePaid(_) => Verdict::MayHavePaid,
        wire::verdict::Kind::Spent(_) => Verdict::Spent,
        wire::verdict::Kind::OverBudget(over_budget) => decode_over_budget(over_budget)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_rule_and_a_loss_are_recognised_by_their_codes_and_not_by_their_texts() {
        let read = |failed| {
            let kind = Some(wire::result::Kind::Failed(failed));
            decode_result(wire::Result { kind, ..wire::Result::default() }).unwrap()
        };
        for reply in [Reply::Full, Reply::Suspended] {
            let Some(wire::result::Kind::Failed(sent)) = encode_reply(reply.clone()).kind else {
                panic!("no failure")
            };
            let reworded = wire::Failed { why: "reworded".to_owned(), ..sent.clone() };
            assert_eq!(read(reworded), OperationResult::Reply(reply));

            let why = sent.why.clone();
            assert_eq!(read(wire::Failed { code: 99, ..sent }), OperationResult::Failed(why));
        }
    }
}
