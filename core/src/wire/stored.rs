//! Records in the store: a format number and a protobuf message.

use prost::Message;

use super::attempts::{OlderFields, decode_attempts, encode_attempts};
use super::checks::{execution, fixed, optional_status};
use super::convert::{
    decode_candidate, decode_order, decode_sealed, decode_subject, decode_terms, encode_candidate,
    encode_sealed, encode_subject, encode_terms,
};
use super::orders::{decode_try, encode_try};
use super::{WireError, record_v1 as wire};
use crate::key::identity::Identity;
use crate::record::attempts::Attempts;
use crate::record::mark::{Mark, MarkKind, Stored};
use crate::record::{CompletedBy, Fence, History, Hop, Past, Record, State, Trail};
use crate::time::StoreTime;

/// The first byte of a stored record. A server that meets another one changes nothing.
const FORMAT: u8 = 1;

/// The first byte of an order. An older server would drop its tries.
const ORDER_FORMAT: u8 = 2;

/// The first byte of a mark. So older servers run nothing under its name either.
const MARK: u8 = b'm';

/// The mark as bytes.
#[must_use]
pub fn encode_mark(mark: Mark) -> Vec<u8> {
    let until = wire::Mark { until_us: mark.until.0, ..wire::Mark::default() };
    let message = match mark.kind {
        MarkKind::Moved(to) => wire::Mark { moved_to: to.0.to_vec(), ..until },
        MarkKind::Order { digest, identity } => {
            wire::Mark { moved_to: identity.0.to_vec(), order: digest.0.to_vec(), ..until }
        }
        MarkKind::Observed { namespace, fingerprint, status } => {
            wire::Mark { namespace, fingerprint, status: status.map_or(0, u32::from), ..until }
        }
    };
    [vec![MARK], message.encode_to_vec()].concat()
}

/// Reads a record or a mark.
///
/// # Errors
/// If it is corrupt or incomplete.
pub fn decode_stored(bytes: &[u8]) -> Result<Stored, WireError> {
    let [MARK, message @ ..] = bytes else { return decode_record(bytes).map(Stored::Record) };
    let wire::Mark { until_us, moved_to, namespace, fingerprint, status, order } =
        wire::Mark::decode(message).map_err(|error| WireError::Undecodable(error.to_string()))?;
    let kind = if let Some(digest) = decode_order(&order)? {
        MarkKind::Order { digest, identity: Identity(fixed(&moved_to, "moved_to")?) }
    } else if fingerprint.is_empty() {
        MarkKind::Moved(Identity(fixed(&moved_to, "moved_to")?))
    } else {
        MarkKind::Observed { namespace, fingerprint, status: optional_status(status)? }
    };
    Ok(Stored::Mark(Mark { until: StoreTime(until_us), kind }))
}

/// The record as bytes.
#[must_use]
pub fn encode_record(record: Record) -> Vec<u8> {
    let format = if record.is_order() { ORDER_FORMAT } else { FORMAT };
    let message = to_message(record);
    let mut bytes = Vec::with_capacity(1 + message.encoded_len());
    bytes.push(format);
    // A vector grows as needed, so there is always room.
    let _ = message.encode(&mut bytes);
    bytes
}

pub(super) fn to_message(record: Record) -> wire::Record {
    let past = |past: &Past| wire::Past {
        execution: past.execution.0.to_vec(),
        fence: past.fence.0,
        suspected: past.suspected,
    };
    let OlderFields { listening, timed_out_at_us, is_said_done } = OlderFields::of(&record);
    let attempts = encode_attempts(&record);
    wire::Record {
        subject: Some(encode_subject(record.subject)),
        candidate: Some(encode_candidate(record.candidate)),
        terms: Some(encode_terms(record.terms)),
        execution: record.execution.0.to_vec(),
        fence: record.fence.0,
        attempt: record.attempt,
        sent: record.sent,
        revision: record.revision,
        created_at_us: record.created_at.0,
        changed_at_us: record.changed_at.0,
        history: record.history.iter().map(past).collect(),
        state: Some(encode_state(record.state)),
        gateway: record.gateway,
        trail: record.trail.map(encode_trail),
        listening,
        timed_out_at_us,
        kept_until_us: record.kept_until.0,
        closed: record.closed,
        is_said_done,
        attempts,
        of_order: record.of_order.map(|facts| encode_try(*facts)),
    }
}

/// Reads a record.
///
/// # Errors
/// Where it is corrupt or incomplete. A record in progress without a lease is incomplete: it
/// must never look like one whose lease is lost.
pub fn decode_record(bytes: &[u8]) -> Result<Record, WireError> {
    let message = match bytes {
        [FORMAT | ORDER_FORMAT, message @ ..] => message,
        [format, ..] => return Err(WireError::Format(*format)),
        [] => return Err(WireError::Missing("format")),
    };
    let record = wire::Record::decode(message);
    check_record(record.map_err(|error| WireError::Undecodable(error.to_string()))?)
}

pub(super) fn check_record(record: wire::Record) -> Result<Record, WireError> {
    if record.fence == 0 {
        return Err(WireError::Missing("fence"));
    }
    let past = |past: wire::Past| {
        Ok(Past {
            execution: execution(&past.execution)?,
            fence: Fence(past.fence),
            suspected: past.suspected,
        })
    };
    let older = OlderFields {
        listening: record.listening,
        timed_out_at_us: record.timed_out_at_us,
        is_said_done: record.is_said_done,
    };
    let mut checked = Record {
        subject: decode_subject(record.subject)?,
        candidate: decode_candidate(record.candidate)?,
        terms: decode_terms(record.terms)?,
        execution: execution(&record.execution)?,
        gateway: gateway(record.gateway, record.state.as_ref()),
        fence: Fence(record.fence),
        attempt: record.attempt,
        sent: record.sent,
        revision: record.revision,
        created_at: StoreTime(record.created_at_us),
        changed_at: StoreTime(record.changed_at_us),
        history: History::restore(
            record.history.into_iter().map(past).collect::<Result<_, WireError>>()?,
        ),
        state: decode_state(record.state.ok_or(WireError::Missing("state"))?)?,
        trail: record.trail.map(decode_trail).transpose()?,
        attempts: Attempts::default(),
        kept_until: StoreTime(record.kept_until_us),
        closed: record.closed,
        of_order: record.of_order.map(decode_try).transpose()?.map(Box::new),
    };
    if checked.subject.order.is_some() != checked.is_order() {
        return Err(WireError::Missing("of_order"));
    }
    checked.attempts = match &record.attempts {
        Some(stored) => decode_attempts(stored)?,
        None => older.attempts_of(&checked),
    };
    Ok(checked)
}

/// Records of older versions have the gateway in their state.
fn gateway(gateway: String, state: Option<&wire::record::State>) -> String {
    match state {
        Some(wire::record::State::InProgress(state)) if gateway.is_empty() => state.gateway.clone(),
        Some(_) | None => gateway,
    }
}

fn encode_trail(Trail { may_have_acted, hops }: Trail) -> wire::Trail {
    let hop = |hop: Hop| wire::Hop {
        candidate: Some(encode_candidate(hop.candidate)),
        outcome: Some(encode_sealed(hop.outcome)),
    };
    wire::Trail { may_have_acted, hops: hops.into_iter().map(hop).collect() }
}

fn decode_trail(wire::Trail { may_have_acted, hops }: wire::Trail) -> Result<Trail, WireError> {
    let hop = |hop: wire::Hop| {
        let outcome = decode_sealed(hop.outcome.ok_or(WireError::Missing("outcome"))?)?;
        Ok(Hop { candidate: decode_candidate(hop.candidate)?, outcome })
    };
    Ok(Trail { may_have_acted, hops: hops.into_iter().map(hop).collect::<Result<_, WireError>>()? })
}

pub(super) fn encode_state(state: State) -> wire::record::State {
    match state {
        State::InProgress { claimed_at, lease_until } => {
            wire::record::State::InProgress(wire::InProgress {
                claimed_at_us: claimed_at.0,
                lease_until_us: lease_until.0,
                gateway: String::new(),
            })
        }
        State::Completed { outcome, by } => wire::record::State::Completed(wire::Completed {
            outcome: Some(encode_sealed(outcome)),
            by: match by {
                CompletedBy::Execution(execution) => execution.0.to_vec(),
                CompletedBy::Operator => Vec::new(),
            },
        }),
        State::Retryable { last_status, not_before, unknown, released } => {
            wire::record::State::Retryable(wire::Retryable {
                last_status: last_status.map_or(0, u32::from),
                not_before_us: not_before.0,
                unknown,
                released,
            })
        }
        State::Held { last_status, lost_lease } => wire::record::State::Held(wire::Held {
            last_status: last_status.map_or(0, u32::from),
            lost_lease,
        }),
    }
}

pub(super) fn decode_state(state: wire::record::State) -> Result<State, WireError> {
    Ok(match state {
        wire::record::State::InProgress(it) if it.lease_until_us == 0 => {
            return Err(WireError::Missing("lease_until_us"));
        }
        wire::record::State::InProgress(it) => State::InProgress {
            claimed_at: StoreTime(it.claimed_at_us),
            lease_until: StoreTime(it.lease_until_us),
        },
        wire::record::State::Completed(it) => State::Completed {
            outcome: decode_sealed(it.outcome.ok_or(WireError::Missing("outcome"))?)?,
            by: if it.by.is_empty() {
                CompletedBy::Operator
            } else {
                CompletedBy::Execution(execution(&it.by)?)
            },
        },
        wire::record::State::Retryable(it) => State::Retryable {
            last_status: optional_status(it.last_status)?,
            not_before: StoreTime(it.not_before_us),
            unknown: it.unknown,
            released: it.released,
        },
        wire::record::State::Held(it) => {
            State::Held { last_status: optional_status(it.last_status)?, lost_lease: it.lost_lease }
        }
    })
}
