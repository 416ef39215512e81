//! Encodes and decodes requests that passed in observe mode (not enforced), for gateways' reports
//! and stored records.

use super::checks::{Decoded, micros_in_range};
use super::operations::{decode_claim, decode_fail, encode_claim, encode_fail};
use super::outcome::{decode_sealed, encode_sealed};
use super::{TEXT_BYTES_MAX, WireError, state_v1 as wire};
use crate::record::journal::{CannotTell, ObservedRun};
use crate::time::StoreTime;

const REASONS: [(CannotTell, wire::CannotTell); 8] = [
    (CannotTell::HungUp, wire::CannotTell::HungUp),
    (CannotTell::Timeout, wire::CannotTell::Timeout),
    (CannotTell::UnreadableBody, wire::CannotTell::UnreadableBody),
    (CannotTell::EnvoyRetried, wire::CannotTell::EnvoyRetried),
    (CannotTell::ServiceDecides, wire::CannotTell::ServiceDecides),
    (CannotTell::RuleChanged, wire::CannotTell::RuleChanged),
    (CannotTell::RetryBudget, wire::CannotTell::RetryBudget),
    (CannotTell::ReportLost, wire::CannotTell::ReportLost),
];

impl wire::CannotTell {
    /// The protobuf value for the `reason` why observe mode cannot tell what enforcing would have
    /// done.
    fn of(reason: Option<CannotTell>) -> Self {
        REASONS
            .iter()
            .find(|(known, _)| Some(*known) == reason)
            .map_or(Self::Unspecified, |(_, value)| *value)
    }

    /// Why observe mode cannot tell what enforcing would have done. `None` if it can tell.
    fn reason(self) -> Option<CannotTell> {
        REASONS.iter().find(|(_, value)| *value == self).map(|(reason, _)| *reason)
    }
}

/// Encodes a request that passed in observe mode as a protobuf message.
#[must_use]
pub fn encode_run(run: ObservedRun) -> wire::ObservedRun {
    // Send `is_resent` only if it differs from the default that the decoder derives.
    let is_resent = (run.is_resent != seems_resent(&run)).then_some(run.is_resent);
    let (outcome, fail) = match run.result {
        Ok(outcome) => (Some(encode_sealed(outcome)), None),
        Err(fail) => (None, Some(encode_fail(fail))),
    };

    wire::ObservedRun {
        claim: Some(encode_claim(run.claim)),
        began_at_us: run.began_at.0,
        ended_at_us: run.ended_at.0,
        outcome,
        fail,
        may_mean_running: run.may_mean_running,
        wait_ms: run.wait_ms,
        is_rejected: run.is_rejected,
        is_resent,
        cannot_tell: wire::CannotTell::of(run.cannot_tell).into(),
    }
}

/// Decodes a request that passed in observe mode from its protobuf message.
///
/// # Errors
/// If it is invalid.
pub fn decode_run(run: wire::ObservedRun) -> Decoded<ObservedRun> {
    let decoded = ObservedRun {
        // Set below, because its default depends on the other fields.
        is_resent: false,
        cannot_tell: run.cannot_tell().reason(),
        claim: decode_claim(run.claim.ok_or(WireError::Missing("claim"))?)?,
        began_at: StoreTime(run.began_at_us.min(run.ended_at_us)),
        ended_at: StoreTime(micros_in_range(run.ended_at_us, "ended_at_us")?),
        result: match (run.outcome, run.fail) {
            // A run has either an outcome or a failure. Observe mode keeps no response, so the
            // outcome's text is short.
            (Some(outcome), None) if outcome.text.len() <= TEXT_BYTES_MAX => {
                Ok(decode_sealed(outcome)?)
            }
            (None, Some(fail)) => Err(decode_fail(fail)?),
            _ => return Err(WireError::OutOfRange("outcome")),
        },
        may_mean_running: run.may_mean_running,
        wait_ms: run.wait_ms,
        is_rejected: run.is_rejected,
    };

    let is_resent = run.is_resent.unwrap_or_else(|| seems_resent(&decoded));
    Ok(ObservedRun { is_resent, ..decoded })
}

/// The default of `is_resent`: Envoy has retried the request, and the service has responded.
///
/// A message only has `is_resent` if this default is wrong, as after a retry that has timed out.
fn seems_resent(run: &ObservedRun) -> bool {
    let has_status = match &run.result {
        Ok(_) => true,
        Err(fail) => fail.status.is_some(),
    };
    run.cannot_tell == Some(CannotTell::EnvoyRetried) && has_status
}
