//! Converts a record to its protobuf message, and back.
//!
//! An order's record nests the whole records of the keys that tried to pay it earlier, so the
//! conversions are recursive. Each of these is a *try*, and `of_order` has the facts about it.
//!
//! A record's *trail* has the redirects that its client has followed (*hops*), and a session's
//! earlier requests. Its *journal* has the latest requests in observe mode (*runs*), and the record
//! as it was before them (*base*).

use prost::Message;

use super::attempts::{decode_attempts, encode_attempts};
use super::checks::{Decoded, decode_message, execution, optional_fixed, optional_status};
use super::observed::{decode_run, encode_run};
use super::old_records::attempts::{OlderFields, correct_older_fates};
use super::old_records::results::give_older_result_its_kind;
use super::outcome::{decode_sealed, encode_sealed};
use super::record_parts::{
    decode_candidate, decode_subject, decode_terms, encode_candidate, encode_subject, encode_terms,
};
use super::session::{decode_ended, encode_ended};
use super::{WireError, old_records, record_v1 as wire};
use crate::key::identity::Identity;
use crate::record::attempts::Attempts;
use crate::record::journal::{Journal, RUNS_MAX};
use crate::record::order::Try;
use crate::record::session::Answered;
use crate::record::{CompletedBy, Fence, History, Hop, Past, Record, State, Subject, Trail};
use crate::time::StoreTime;

pub(super) fn to_message(record: Record) -> wire::Record {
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
        history: record.history.iter().map(encode_past).collect(),
        state: Some(encode_state(record.state)),
        gateway: record.gateway,
        trail: record.trail.map(encode_trail),
        kept_until_us: record.kept_until.0,
        closed: record.closed,
        attempts,
        of_order: record.of_order.map(|facts| encode_try(*facts)),
        journal: record.journal.map(|journal| encode_journal(*journal)),
        ..wire::Record::default()
    }
}

pub(super) fn from_message(record: wire::Record) -> Result<Record, WireError> {
    if record.fence == 0 {
        return Err(WireError::Missing("fence"));
    }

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
        gateway: old_records::gateway(record.gateway, record.state.as_ref()),
        fence: Fence(record.fence),
        attempt: record.attempt,
        sent: record.sent,
        revision: record.revision,
        created_at: StoreTime(record.created_at_us),
        changed_at: StoreTime(record.changed_at_us),
        history: History::restore(record.history.iter().map(decode_past).collect::<Decoded<_>>()?),
        state: decode_state(record.state.ok_or(WireError::Missing("state"))?, &subject)?,
        trail: record.trail.map(decode_trail).transpose()?,
        // Set below, because an old record's attempts are derived from its other fields.
        attempts: Attempts::default(),
        kept_until: StoreTime(record.kept_until_us),
        closed: record.closed,
        of_order: record
            .of_order
            .map(|facts| decode_try(facts, &subject))
            .transpose()?
            .map(Box::new),
        // Ignore a corrupt journal of observe-mode requests, because the record is complete without
        // it.
        journal: record.journal.and_then(|journal| decode_journal(journal).ok()).map(Box::new),
        subject,
    };
    if checked.subject.is_order() != checked.is_order() {
        return Err(WireError::Missing("of_order"));
    }

    checked.attempts = match &record.attempts {
        Some(stored) => decode_attempts(stored)?,
        None => older.attempts_of(&checked),
    };
    correct_older_fates(&mut checked, is_unfinished);

    Ok(checked)
}

fn encode_past(past: &Past) -> wire::Past {
    wire::Past {
        execution: past.execution.0.to_vec(),
        fence: past.fence.0,
        suspected: past.suspected,
    }
}

fn decode_past(past: &wire::Past) -> Decoded<Past> {
    Ok(Past {
        execution: execution(&past.execution)?,
        fence: Fence(past.fence),
        suspected: past.suspected,
    })
}

fn encode_trail(trail: Trail) -> wire::Trail {
    let Trail { is_bound, hops, answered, ended } = trail;
    wire::Trail {
        is_bound,
        answered: answered.into_iter().map(encode_answered).collect(),
        ended: ended.into_iter().map(encode_ended).collect(),
        hops: hops.into_iter().map(encode_hop).collect(),
    }
}

fn decode_trail(trail: wire::Trail) -> Decoded<Trail> {
    let wire::Trail { is_bound, hops, answered, ended } = trail;
    Ok(Trail {
        is_bound,
        answered: answered.into_iter().map(decode_answered).collect::<Decoded<_>>()?,
        ended: ended.into_iter().map(decode_ended).collect::<Decoded<_>>()?,
        hops: hops.into_iter().map(decode_hop).collect::<Decoded<_>>()?,
    })
}

fn encode_hop(hop: Hop) -> wire::Hop {
    wire::Hop {
        candidate: Some(encode_candidate(hop.candidate)),
        outcome: Some(encode_sealed(hop.outcome)),
    }
}

fn decode_hop(hop: wire::Hop) -> Decoded<Hop> {
    let outcome = decode_sealed(hop.outcome.ok_or(WireError::Missing("outcome"))?)?;
    let candidate = decode_candidate(hop.candidate)?;
    Ok(Hop { candidate, outcome })
}

fn encode_answered(answered: Answered) -> wire::Answered {
    let Answered { candidate, outcome, at } = answered;
    wire::Answered {
        candidate: Some(encode_candidate(candidate)),
        outcome: Some(encode_sealed(outcome)),
        at_us: at.0,
    }
}

fn decode_answered(answered: wire::Answered) -> Decoded<Answered> {
    let wire::Answered { candidate, outcome, at_us } = answered;
    // These two fields are checked like those of a hop.
    let Hop { candidate, outcome } = decode_hop(wire::Hop { candidate, outcome })?;
    Ok(Answered { candidate, outcome, at: StoreTime(at_us) })
}

fn encode_state(state: State) -> wire::record::State {
    match state {
        State::InProgress { claimed_at, lease_until } => {
            wire::record::State::InProgress(wire::InProgress {
                claimed_at_us: claimed_at.0,
                lease_until_us: lease_until.0,
                ..wire::InProgress::default()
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
        wire::record::State::InProgress(running) => {
            if running.lease_until_us == 0 {
                return Err(WireError::Missing("lease_until_us"));
            }
            State::InProgress {
                claimed_at: StoreTime(running.claimed_at_us),
                lease_until: StoreTime(running.lease_until_us),
            }
        }
        wire::record::State::Completed(completed) => {
            let by = if completed.by.is_empty() {
                CompletedBy::Operator
            } else {
                CompletedBy::Execution(execution(&completed.by)?)
            };

            let mut outcome = completed.outcome.ok_or(WireError::Missing("outcome"))?;
            give_older_result_its_kind(&mut outcome, by, subject);
            State::Completed { outcome: decode_sealed(outcome)?, by }
        }
        wire::record::State::Retryable(retryable) => State::Retryable {
            last_status: optional_status(retryable.last_status)?,
            not_before: StoreTime(retryable.not_before_us),
            unknown: retryable.unknown,
            released: retryable.released,
        },
        wire::record::State::Held(held) => State::Held {
            last_status: optional_status(held.last_status)?,
            lost_lease: held.lost_lease,
        },
    })
}

fn encode_try(facts: Try) -> wire::Try {
    let Try { key, own_state, is_reopened, earlier, dropped_declines } = facts;
    let own_state = own_state.and_then(|state| match encode_state(state) {
        wire::record::State::InProgress(state) => Some(wire::r#try::OwnState::InProgress(state)),
        wire::record::State::Completed(state) => Some(wire::r#try::OwnState::Completed(state)),
        wire::record::State::Retryable(state) => Some(wire::r#try::OwnState::Retryable(state)),
        // `Held` (blocked by an unknown outcome) is stored only in the order's `state`, never in
        // the `own_state` of one of its keys.
        wire::record::State::Held(_) => None,
    });

    wire::Try {
        key: key.map(|key| key.0.to_vec()).unwrap_or_default(),
        own_state,
        is_reopened,
        earlier: earlier.into_iter().map(|tried| to_message(tried).encode_to_vec()).collect(),
        dropped_declines,
        ..wire::Try::default()
    }
}

fn decode_try(facts: wire::Try, subject: &Subject) -> Decoded<Try> {
    let own_state = facts.own_state.map(|state| match state {
        wire::r#try::OwnState::InProgress(state) => wire::record::State::InProgress(state),
        wire::r#try::OwnState::Completed(state) => wire::record::State::Completed(state),
        wire::r#try::OwnState::Retryable(state) => wire::record::State::Retryable(state),
    });

    Ok(Try {
        key: optional_fixed(&facts.key, "key")?.map(Identity),
        own_state: own_state.map(|state| decode_state(state, subject)).transpose()?,
        is_reopened: facts.is_reopened,
        earlier: facts.earlier.iter().map(|bytes| decode_earlier(bytes)).collect::<Decoded<_>>()?,
        dropped_declines: facts.dropped_declines,
    })
}

fn decode_earlier(bytes: &[u8]) -> Decoded<Record> {
    let message = inner_record(bytes)?;

    // A nested record is a try of the order, and has no nested tries of its own.
    let is_flat_try = message.of_order.as_ref().is_some_and(|facts| facts.earlier.is_empty());
    if !is_flat_try {
        return Err(WireError::OutOfRange("earlier"));
    }

    from_message(message)
}

/// Decodes a record that is nested in another. Its journal of observe-mode requests is dropped, to
/// bound the nesting.
fn inner_record(bytes: &[u8]) -> Decoded<wire::Record> {
    let message = decode_message(bytes)?;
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
        base: if base.is_empty() { None } else { Some(from_message(inner_record(&base)?)?) },
        runs: runs.into_iter().take(RUNS_MAX).map(decode_run).collect::<Decoded<_>>()?,
    })
}
