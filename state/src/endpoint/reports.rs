//! Decodes a gateway's reports of observed requests and refused events.

use axum::body::Bytes;
use latchkey_core::wire::state_v1::{Observation, ObservationsReply, ObservedOrder};
use latchkey_core::wire::{Message, TEXT_BYTES_MAX};

use super::error::CallError;
use crate::reports::observations::Reported;

/// The most reports in a call: more than a filter sends.
const REPORTS_MAX: usize = 4096;

/// The message with its parts still in bytes: an empty one of two bytes would grow a hundredfold.
#[derive(Clone, PartialEq, prost::Message)]
struct Envelope {
    #[prost(string, tag = "1")]
    namespace: String,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    observations: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    refusals: Vec<Bytes>,
}

pub(super) fn decode(body: Bytes) -> Result<Reported, CallError> {
    let Envelope { namespace, observations, refusals } = Envelope::decode(body).map_err(invalid)?;
    Ok(Reported { namespace, observations: reports(observations)?, refusals: reports(refusals)? })
}

/// The reply, by which a filter knows that this server has not ignored its orders.
pub(super) fn reply() -> Vec<u8> {
    ObservationsReply { knows_orders: true }.encode_to_vec()
}

fn reports(encoded: Vec<Bytes>) -> Result<Vec<Observation>, CallError> {
    if encoded.len() > REPORTS_MAX {
        return Err(CallError::TooMany);
    }
    let reports = encoded.into_iter().map(Observation::decode);
    let reports = reports.collect::<Result<Vec<_>, _>>().map_err(invalid)?;
    if !reports.iter().all(is_short) {
        return Err(CallError::Undecodable("a text is too long".to_owned()));
    }
    if !reports.iter().filter_map(|report| report.order.as_ref()).all(is_valid_order) {
        return Err(CallError::Undecodable("an order is invalid".to_owned()));
    }
    Ok(reports)
}

fn invalid(error: impl std::fmt::Display) -> CallError {
    CallError::Undecodable(error.to_string())
}

/// A mark without a fingerprint could not be read again.
fn is_valid_order(order: &ObservedOrder) -> bool {
    order.identity.len() == 32
        && order.fingerprint.len() == 32
        && order.label.len() <= TEXT_BYTES_MAX
}

fn is_short(it: &Observation) -> bool {
    let texts = [&it.rule, &it.client, &it.request, &it.request_id, &it.rejected, &it.event_id];
    let digests = [&it.name, &it.fingerprint];
    texts.iter().all(|text| text.len() <= TEXT_BYTES_MAX)
        && digests.iter().all(|digest| digest.len() <= 32)
}
