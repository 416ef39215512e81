//! Decodes a gateway's reports: requests in observe mode, webhook events, requests that waited, and result counts.

use std::collections::BTreeMap;

use axum::body::Bytes;
use latchkey_core::record::journal::ObservedRun;
use latchkey_core::wire::state_v1::{
    self as wire, Observation, ObservationsReply, ObservedOrder, Waited,
};
use latchkey_core::wire::{Message, TEXT_BYTES_MAX, decode_run};

use super::batch::decode_one;
use super::error::CallError;
use crate::reports::observations::Reported;
use crate::statistics::{Note, RequestResult, ResultCount};

/// The most reported requests or webhook events in one call from a filter: more than a filter sends.
const REPORTS_MAX: usize = 4096;

/// The most counters of request results in one call from a filter: more than a filter sends.
const RESULT_COUNTS_MAX: usize = 32_768;

/// The longest encoded claim and result of a request in observe mode, in bytes: more than a filter sends.
const RUN_BYTES_MAX: usize = 128 << 10;

/// A gateway's reports, still encoded so that they can be counted first. Decoding grows an empty report a hundredfold.
#[derive(Clone, PartialEq, prost::Message)]
struct Envelope {
    #[prost(string, tag = "1")]
    namespace: String,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    observations: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    refusals: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "4")]
    waited: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "5")]
    differing_events: Vec<Bytes>,
    #[prost(btree_map = "string, uint64", tag = "6")]
    lost: BTreeMap<String, u64>,
    #[prost(bytes = "bytes", repeated, tag = "7")]
    results: Vec<Bytes>,
    #[prost(bool, tag = "8")]
    reports_results: bool,
}

/// A `ResultReport` whose counts are still encoded, so that their number can be checked first.
#[derive(Clone, PartialEq, prost::Message)]
struct ResultEnvelope {
    #[prost(bytes = "vec", tag = "1")]
    id: Vec<u8>,
    #[prost(uint64, tag = "2")]
    ago_us: u64,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    counts: Vec<Bytes>,
}

/// A gateway's counts of the results that its clients got, such as replays and errors.
pub(super) struct Results {
    pub(super) id: Vec<u8>,
    pub(super) ago_us: u64,
    pub(super) counts: Vec<ResultCount>,
}

/// The parts of a gateway's report that only update statistics.
pub(super) struct Counted {
    pub(super) waited: Vec<Note>,
    pub(super) differing_events: Vec<Observation>,
    /// How often clients got each result, such as a replay. `None` from a filter up to 0.5.0, which does not say.
    pub(super) results: Option<Vec<Results>>,
}

pub(super) fn decode(body: Bytes) -> Result<(Reported, Counted), CallError> {
    let Envelope {
        namespace,
        observations,
        refusals,
        waited,
        differing_events,
        lost,
        results,
        reports_results,
    } = Envelope::decode(body).map_err(invalid)?;
    if namespace.len() > TEXT_BYTES_MAX {
        return Err(invalid("the namespace is too long"));
    }
    let counted = Counted {
        waited: waits(waited, &namespace)?,
        differing_events: reports(differing_events)?,
        results: reports_results.then(|| result_reports(results)).transpose()?,
    };
    let (observations, refusals) = (reports(observations)?, reports(refusals)?);
    if lost.len() > REPORTS_MAX || lost.keys().any(|rule| rule.len() > TEXT_BYTES_MAX) {
        return Err(CallError::TooMany);
    }
    let observations = observations.into_iter().map(with_run);
    let observations = observations.collect::<Result<_, _>>()?;
    Ok((Reported { namespace, observations, refusals, lost }, counted))
}

fn with_run(mut observation: Observation) -> Result<(Observation, Option<ObservedRun>), CallError> {
    let encoded = std::mem::take(&mut observation.run);
    if encoded.is_empty() {
        return Ok((observation, None));
    }
    if encoded.len() > RUN_BYTES_MAX {
        return Err(invalid("an observed request is too long"));
    }
    let mut run =
        decode_run(Message::decode(encoded.as_slice()).map_err(invalid)?).map_err(invalid)?;
    run.claim.apply_masks();
    Ok((observation, Some(run)))
}

/// Decodes the results of requests that waited at the gateway. Skips those outside `namespace`, for which the caller is
/// authorised.
fn waits(encoded: Vec<Bytes>, namespace: &str) -> Result<Vec<Note>, CallError> {
    if encoded.len() > REPORTS_MAX {
        return Err(CallError::TooMany);
    }
    let mut notes = Vec::new();
    for bytes in encoded {
        let waited = Waited::decode(bytes).map_err(invalid)?;
        let result = waited.result_of_any_version();
        let claim = decode_one(waited.claim.into()).0.map_err(invalid)?;
        let note = Note::after_waiting(&claim, result, waited.status.try_into().map_err(invalid)?);
        notes.extend(
            note.filter(|it| {
                it.seen_by_client().is_some_and(|(who, _)| who.namespace == namespace)
            }),
        );
    }
    Ok(notes)
}

fn result_reports(encoded: Vec<Bytes>) -> Result<Vec<Results>, CallError> {
    if encoded.len() > REPORTS_MAX {
        return Err(CallError::TooMany);
    }
    let (mut reports, mut room) = (Vec::new(), RESULT_COUNTS_MAX);
    for bytes in encoded {
        let ResultEnvelope { id, ago_us, counts } =
            ResultEnvelope::decode(bytes).map_err(invalid)?;
        room = room.checked_sub(counts.len()).ok_or(CallError::TooMany)?;
        let counts = counts.into_iter().map(result_count).collect::<Result<_, _>>()?;
        reports.push(Results { id, ago_us, counts });
    }
    Ok(reports)
}

fn result_count(bytes: Bytes) -> Result<ResultCount, CallError> {
    let wire::ResultCount { rule, client, result, requests } =
        Message::decode(bytes).map_err(invalid)?;
    if rule.len().max(client.len()) > TEXT_BYTES_MAX {
        return Err(invalid("a text is too long"));
    }
    // No worker handles more requests between two reports, and larger numbers could overflow the sums.
    let requests = requests.min(u32::MAX.into());
    Ok(ResultCount { rule, client, result: RequestResult::named(&result), requests })
}

/// The reply to a gateway's report. It tells the filter that this server supports `once_per` orders in observe mode.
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

/// Checks the field lengths of a reported order. An order that is stored without a fingerprint could not be read again.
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
