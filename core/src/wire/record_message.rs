//! Converts a record to its protobuf message, and back.
//!
//! An order's record nests the whole records of the keys that tried to pay it earlier, so the conversions
//! are recursive.

use prost::Message;

use super::attempts::{decode_attempts, encode_attempts};
use super::checks::{Decoded, execution, fixed, optional_status};
use super::convert::{
    decode_candidate, decode_sealed, decode_subject, decode_terms, encode_candidate, encode_sealed,
    encode_subject, encode_terms,
};
use super::deprecated::attempts::{OlderFields, correct_older_fates};
use super::deprecated::results::give_older_result_its_kind;
use super::observed::{decode_run, encode_run};
use super::session::{decode_ended, encode_ended};
use super::{WireError, record_v1 as wire};
use crate::key::identity::Identity;
use crate::record::attempts::Attempts;
use crate::record::journal::{Journal, RUNS_MAX};
use crate::record::order::Try;
use crate::record::session::Answered;
use crate::record::{CompletedBy, Fence, History, Hop, Past, Record, State, Subject, Trail};
use crate::time::StoreTime;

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
        journal: record.journal.map(|journal| encode_journal(*journal)),
    }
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
    let is_unfinished = record.of_order.as_ref().is_some_and(|facts| facts.is_unfinished);
    let subject = decode_subject(record.subject)?;
    let mut checked = Record {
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
        state: decode_state(record.state.ok_or(WireError::Missing("state"))?, &subject)?,
        trail: record.trail.map(decode_trail).transpose()?,
        attempts: Attempts::default(),
        kept_until: StoreTime(record.kept_until_us),
        closed: record.closed,
        of_order: record
            .of_order
            .map(|facts| decode_try(facts, &subject))
            .transpose()?
            .map(Box::new),
        // Ignore a corrupt journal of observe-mode requests, because the record is complete without it.
        journal: record.journal.and_then(|journal| decode_journal(journal).ok()).map(Box::new),
        subject,
    };
    if checked.subject.order.is_some() != checked.is_order() {
        return Err(WireError::Missing("of_order"));
    }
    checked.attempts = match &record.attempts {
        Some(stored) => decode_attempts(stored)?,
        None => older.attempts_of(&checked),
    };
    correct_older_fates(&mut checked, is_unfinished);
    Ok(checked)
}

/// The name of the record's gateway. Older versions stored it inside the `InProgress` state.
fn gateway(gateway: String, state: Option<&wire::record::State>) -> String {
    match state {
        Some(wire::record::State::InProgress(state)) if gateway.is_empty() => state.gateway.clone(),
        Some(_) | None => gateway,
    }
}

fn encode_trail(Trail { is_bound, hops, answered, ended }: Trail) -> wire::Trail {
    let hop = |hop: Hop| wire::Hop {
        candidate: Some(encode_candidate(hop.candidate)),
        outcome: Some(encode_sealed(hop.outcome)),
    };
    let earlier = |Answered { candidate, outcome, at }| wire::Answered {
        candidate: Some(encode_candidate(candidate)),
        outcome: Some(encode_sealed(outcome)),
        at_us: at.0,
    };
    wire::Trail {
        is_bound,
        answered: answered.into_iter().map(earlier).collect(),
        ended: ended.into_iter().map(encode_ended).collect(),
        hops: hops.into_iter().map(hop).collect(),
    }
}

fn decode_trail(
    wire::Trail { is_bound, hops, answered, ended }: wire::Trail,
) -> Result<Trail, WireError> {
    let hop = |hop: wire::Hop| {
        let outcome = decode_sealed(hop.outcome.ok_or(WireError::Missing("outcome"))?)?;
        Ok(Hop { candidate: decode_candidate(hop.candidate)?, outcome })
    };
    let earlier = |wire::Answered { candidate, outcome, at_us }| {
        let Hop { candidate, outcome } = hop(wire::Hop { candidate, outcome })?;
        Ok(Answered { candidate, outcome, at: StoreTime(at_us) })
    };
    Ok(Trail {
        is_bound,
        answered: answered.into_iter().map(earlier).collect::<Decoded<_>>()?,
        ended: ended.into_iter().map(decode_ended).collect::<Decoded<_>>()?,
        hops: hops.into_iter().map(hop).collect::<Result<_, WireError>>()?,
    })
}

fn encode_state(state: State) -> wire::record::State {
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

fn decode_state(state: wire::record::State, subject: &Subject) -> Result<State, WireError> {
    Ok(match state {
        wire::record::State::InProgress(it) if it.lease_until_us == 0 => {
            return Err(WireError::Missing("lease_until_us"));
        }
        wire::record::State::InProgress(it) => State::InProgress {
            claimed_at: StoreTime(it.claimed_at_us),
            lease_until: StoreTime(it.lease_until_us),
        },
        wire::record::State::Completed(it) => {
            let by = if it.by.is_empty() {
                CompletedBy::Operator
            } else {
                CompletedBy::Execution(execution(&it.by)?)
            };
            let mut outcome = it.outcome.ok_or(WireError::Missing("outcome"))?;
            give_older_result_its_kind(&mut outcome, by, subject);
            State::Completed { outcome: decode_sealed(outcome)?, by }
        }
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

fn encode_try(facts: Try) -> wire::Try {
    let Try { key, own_state, is_reopened, earlier, dropped_declines } = facts;
    let own_state = own_state.and_then(|state| match encode_state(state) {
        wire::record::State::InProgress(it) => Some(wire::r#try::OwnState::InProgress(it)),
        wire::record::State::Completed(it) => Some(wire::r#try::OwnState::Completed(it)),
        wire::record::State::Retryable(it) => Some(wire::r#try::OwnState::Retryable(it)),
        // `Held` (blocked by an unknown outcome) is stored only in the order's `state`, never in the `own_state` of one
        // of its keys.
        wire::record::State::Held(_) => None,
    });
    wire::Try {
        key: key.map(|key| key.0.to_vec()).unwrap_or_default(),
        own_state,
        is_unfinished: false,
        is_reopened,
        earlier: earlier.into_iter().map(|tried| to_message(tried).encode_to_vec()).collect(),
        dropped_declines,
    }
}

fn decode_try(facts: wire::Try, subject: &Subject) -> Decoded<Try> {
    let own_state = facts.own_state.map(|state| match state {
        wire::r#try::OwnState::InProgress(it) => wire::record::State::InProgress(it),
        wire::r#try::OwnState::Completed(it) => wire::record::State::Completed(it),
        wire::r#try::OwnState::Retryable(it) => wire::record::State::Retryable(it),
    });
    Ok(Try {
        key: if facts.key.is_empty() { None } else { Some(Identity(fixed(&facts.key, "key")?)) },
        own_state: own_state.map(|state| decode_state(state, subject)).transpose()?,
        is_reopened: facts.is_reopened,
        earlier: facts.earlier.iter().map(|bytes| decode_earlier(bytes)).collect::<Decoded<_>>()?,
        dropped_declines: facts.dropped_declines,
    })
}

fn decode_earlier(bytes: &[u8]) -> Decoded<Record> {
    let message = inner_record(bytes)?;
    if message.of_order.as_ref().is_none_or(|facts| !facts.earlier.is_empty()) {
        return Err(WireError::OutOfRange("earlier"));
    }
    check_record(message)
}

/// Decodes a record that is nested in another. Its journal of observe-mode requests is dropped, to bound the nesting.
fn inner_record(bytes: &[u8]) -> Decoded<wire::Record> {
    let message =
        wire::Record::decode(bytes).map_err(|error| WireError::Undecodable(error.to_string()))?;
    Ok(wire::Record { journal: None, ..message })
}

fn encode_journal(Journal { base, runs }: Journal) -> wire::Journal {
    wire::Journal {
        base: base.map(|base| to_message(base).encode_to_vec()).unwrap_or_default(),
        runs: runs.into_iter().map(encode_run).collect(),
    }
}

fn decode_journal(wire::Journal { base, runs }: wire::Journal) -> Decoded<Journal> {
    Ok(Journal {
        base: if base.is_empty() { None } else { Some(check_record(inner_record(&base)?)?) },
        runs: runs.into_iter().take(RUNS_MAX).map(decode_run).collect::<Decoded<_>>()?,
    })
}
