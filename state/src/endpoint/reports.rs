//! Decodes a gateway's reports of observed requests.

use axum::body::Bytes;
use latchkey_core::wire::state_v1::Observation;
use latchkey_core::wire::{Message, TEXT_BYTES_MAX};

use super::refusal::Refusal;
use crate::observations::Reported;

/// The most reports in a call: more than a filter sends.
const REPORTS_MAX: usize = 4096;

/// The message with its parts still in bytes: an empty one of two bytes would grow a hundredfold.
#[derive(Clone, PartialEq, prost::Message)]
struct Envelope {
    #[prost(string, tag = "1")]
    namespace: String,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    observations: Vec<Bytes>,
}

pub(super) fn decode(body: Bytes) -> Result<Reported, Refusal> {
    let invalid = |error: prost::DecodeError| Refusal::Undecodable(error.to_string());
    let Envelope { namespace, observations } = Envelope::decode(body).map_err(invalid)?;
    if observations.len() > REPORTS_MAX {
        return Err(Refusal::TooMany);
    }
    let observations = observations.into_iter().map(Observation::decode);
    let observations = observations.collect::<Result<Vec<_>, _>>().map_err(invalid)?;
    if !observations.iter().all(is_short) {
        return Err(Refusal::Undecodable("a text is too long".to_owned()));
    }
    Ok(Reported { namespace, observations })
}

fn is_short(it: &Observation) -> bool {
    let texts = [&it.rule, &it.client, &it.request, &it.request_id, &it.rejected];
    let digests = [&it.name, &it.fingerprint];
    texts.iter().all(|text| text.len() <= TEXT_BYTES_MAX)
        && digests.iter().all(|digest| digest.len() <= 32)
}
