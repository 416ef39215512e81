//! Decodes a gateway's reports: requests in observe mode, webhook events, requests that waited, and
//! result counts.
//!
//! This runs in the server. A filter sends its reports apart from its operations on keys, and may
//! repeat them. So a [`Call`] has an id, by which all servers together count it once. The type
//! `Observation` describes both a request in observe mode and a webhook event.

use std::collections::BTreeMap;

use axum::body::Bytes;
use latchkey_core::record::journal::ObservedRun;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1::{self as wire, Observation, ObservationsReply, Waited};
use latchkey_core::wire::{Message, TEXT_BYTES_MAX, decode_run};

use super::batch::decode_one;
use super::error::CallError;
use crate::reports::observations::Reported;
use crate::statistics::{MissKind, Note, Report, RequestResult, ResultCount, Statistic, seconds};

/// The length of a digest, such as a key's identity or a request's fingerprint.
const DIGEST_BYTES: usize = 32;

/// The most reported requests or webhook events in one call from a filter: more than a filter
/// sends.
const REPORTS_MAX: usize = 4096;

/// The most counters of request results in one call from a filter: more than a filter sends.
const RESULT_COUNTS_MAX: usize = 32_768;

/// The longest encoded claim and result of a request in observe mode, in bytes: more than a filter
/// sends.
const RUN_BYTES_MAX: usize = 128 << 10;

/// A gateway's reports, still encoded so that they can be counted first. Decoding grows an empty
/// report a hundredfold.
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
    #[prost(message, optional, tag = "7")]
    results: Option<ResultEnvelope>,
    #[prost(bytes = "vec", tag = "9")]
    id: Vec<u8>,
    #[prost(string, tag = "10")]
    node: String,
    #[prost(bytes = "vec", tag = "11")]
    worker: Vec<u8>,
}

/// A `ResultReport` whose counts are still encoded, so that their number can be checked first.
#[derive(Clone, PartialEq, prost::Message)]
struct ResultEnvelope {
    #[prost(uint64, tag = "2")]
    ago_us: u64,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    counts: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "4")]
    misses: Vec<Bytes>,
}

/// The reports that are counted together, and once.
#[derive(Default)]
pub(super) struct Call {
    /// The same in each resend.
    pub(super) id: Vec<u8>,
    /// The call's encoded size, which counts against the memory for waiting calls.
    pub(super) bytes: usize,
    pub(super) arrived_at: StoreTime,
    pub(super) sender: Option<Sender>,
    /// The requests in observe mode, and the refused webhook events.
    pub(super) reported: Reported,
    /// What the requests got that waited at the gateway for their key's outcome.
    pub(super) waited: Vec<Note>,
    /// The webhook events that were delivered again with another body.
    pub(super) differing_events: Vec<Observation>,
    pub(super) results: Option<Report>,
}

/// The Envoy worker that has sent a call.
pub(super) struct Sender {
    /// The gateway's name.
    pub(super) node: String,
    /// The first four bytes of the worker's id.
    pub(super) worker: u32,
}

impl Sender {
    /// `None` if the filter has sent no `worker_id`, or one that is too short.
    fn new(node: String, worker_id: &[u8]) -> Option<Self> {
        let first_bytes = worker_id.first_chunk()?;
        Some(Self { node, worker: u32::from_be_bytes(*first_bytes) })
    }
}

impl Call {
    /// Whether it has more than counts, so that its gateway must keep it until the store has it.
    pub(super) fn needs_store(&self) -> bool {
        !self.reported.observations.is_empty() || !self.reported.refusals.is_empty()
    }

    /// Whether the call has nothing to count or store.
    pub(super) fn is_empty(&self) -> bool {
        !self.needs_store()
            && self.results.is_none()
            && self.reported.lost.is_empty()
            && self.waited.is_empty()
            && self.differing_events.is_empty()
    }
}

/// Decodes a gateway's reports.
pub(super) fn decode(body: Bytes, now: StoreTime) -> Result<Call, CallError> {
    let bytes = body.len();
    let Envelope {
        namespace,
        observations,
        refusals,
        waited,
        differing_events,
        lost,
        results,
        id,
        node,
        worker,
    } = Envelope::decode(body).map_err(invalid)?;
    if namespace.len().max(node.len()) > TEXT_BYTES_MAX {
        return Err(invalid("the namespace or the gateway's name is too long"));
    }
    if id.is_empty() {
        return Err(invalid("the call has no id"));
    }

    let waited = decode_waits(waited, &namespace)?;
    let differing_events = decode_observations(differing_events)?;
    let results = results.map(|results| decode_results(results, &namespace, now)).transpose()?;

    let observations = decode_observations(observations)?;
    let refusals = decode_observations(refusals)?;
    if lost.len() > REPORTS_MAX || lost.keys().any(|rule| rule.len() > TEXT_BYTES_MAX) {
        return Err(CallError::TooMany);
    }
    let observations = observations.into_iter().map(with_run).collect::<Result<_, _>>()?;

    let sender = Sender::new(node, &worker);
    let reported = Reported { namespace, observations, refusals, lost };
    Ok(Call { id, bytes, arrived_at: now, sender, reported, waited, differing_events, results })
}

/// Takes the encoded *run* out of `observation`: the claim and the result that an enforcing gateway
/// would have sent. `None` if the filter has sent none.
fn with_run(mut observation: Observation) -> Result<(Observation, Option<ObservedRun>), CallError> {
    let encoded = std::mem::take(&mut observation.run);
    if encoded.is_empty() {
        return Ok((observation, None));
    }
    if encoded.len() > RUN_BYTES_MAX {
        return Err(invalid("an observed request is too long"));
    }

    let message = Message::decode(encoded.as_slice()).map_err(invalid)?;
    let mut run = decode_run(message).map_err(invalid)?;
    // Replace credentials with their digests, so that they are never stored.
    run.claim.apply_masks();
    Ok((observation, Some(run)))
}

/// Decodes the results of requests that waited at the gateway. Skips those outside `namespace`,
/// because only the caller's right to that namespace is checked.
fn decode_waits(encoded: Vec<Bytes>, namespace: &str) -> Result<Vec<Note>, CallError> {
    if encoded.len() > REPORTS_MAX {
        return Err(CallError::TooMany);
    }

    let mut notes = Vec::new();
    for bytes in encoded {
        let waited = Waited::decode(bytes).map_err(invalid)?;
        let result = waited.result();
        let (claim, _) = decode_one(waited.claim.into());
        let claim = claim.map_err(invalid)?;
        let status = waited.status.try_into().map_err(invalid)?;

        if let Some(note) = Note::after_waiting(&claim, result, status)
            && note.seen_by_client().is_some_and(|(who, _)| who.namespace == namespace)
        {
            notes.push(note);
        }
    }
    Ok(notes)
}

fn decode_results(
    results: ResultEnvelope,
    namespace: &str,
    now: StoreTime,
) -> Result<Report, CallError> {
    let ResultEnvelope { ago_us, counts, misses } = results;
    if counts.len() + misses.len() > RESULT_COUNTS_MAX {
        return Err(CallError::TooMany);
    }

    Ok(Report {
        namespace: namespace.to_owned(),
        at_s: seconds(StoreTime(now.0.saturating_sub(ago_us))),
        counts: counts.into_iter().map(decode_result_count).collect::<Result<_, _>>()?,
        misses: misses.into_iter().map(decode_miss_count).collect::<Result<_, _>>()?,
    })
}

fn decode_result_count(bytes: Bytes) -> Result<ResultCount, CallError> {
    let wire::ResultCount { rule, client, result, requests, headline, is_fixed_client, conflicts } =
        Message::decode(bytes).map_err(invalid)?;
    let requests = checked_count(requests, &[&rule, &client])?;
    let result = RequestResult::named(&result);

    Ok(ResultCount {
        rule,
        client,
        is_fixed_client,
        result,
        headline: Statistic::of_headline(result, &headline),
        requests,
        conflicts: conflicts.unwrap_or_default().min(requests),
    })
}

/// Decodes a count of *misses*, which are requests that no rule guarded, with their kind and their
/// method and path.
fn decode_miss_count(bytes: Bytes) -> Result<((MissKind, String), u64), CallError> {
    let count = wire::MissCount::decode(bytes).map_err(invalid)?;
    let wire::MissCount { rule, reason, request, needed_methods, needed_key_headers, .. } = count;

    let texts: [&str; 5] = [&rule, &reason, &request, &needed_methods, &needed_key_headers];
    let requests = checked_count(count.requests, &texts)?;
    let kind =
        MissKind { rule, reason, may_pay: count.may_pay, needed_methods, needed_key_headers };
    Ok(((kind, request), requests))
}

/// Returns `requests`, capped. Fails if one of the `names` that it is counted under is too long.
fn checked_count(requests: u64, names: &[&str]) -> Result<u64, CallError> {
    if names.iter().any(|name| name.len() > TEXT_BYTES_MAX) {
        return Err(invalid("a text is too long"));
    }
    // No worker handles more requests between two reports, and larger numbers could overflow the
    // sums.
    Ok(requests.min(u32::MAX.into()))
}

/// The reply to a gateway's report.
pub(super) fn reply() -> Vec<u8> {
    ObservationsReply { counts_once: true }.encode_to_vec()
}

fn decode_observations(encoded: Vec<Bytes>) -> Result<Vec<Observation>, CallError> {
    if encoded.len() > REPORTS_MAX {
        return Err(CallError::TooMany);
    }

    let reports = encoded.into_iter().map(Observation::decode);
    let reports = reports.collect::<Result<Vec<_>, _>>().map_err(invalid)?;

    if !reports.iter().all(has_valid_lengths) {
        return Err(invalid("a text is too long"));
    }
    Ok(reports)
}

fn invalid(error: impl std::fmt::Display) -> CallError {
    CallError::Undecodable(error.to_string())
}

fn has_valid_lengths(report: &Observation) -> bool {
    let texts = [
        &report.rule,
        &report.client,
        &report.request,
        &report.request_id,
        &report.rejected,
        &report.event_id,
    ];
    let digests = [&report.name, &report.fingerprint];
    texts.iter().all(|text| text.len() <= TEXT_BYTES_MAX)
        && digests.iter().all(|digest| digest.len() <= DIGEST_BYTES)
}
