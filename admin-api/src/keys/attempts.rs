//! Describes a key's attempts (its requests to the upstream) for the timeline that operators see.
//!
//! A *fence* identifies an attempt. It is the time of the attempt's claim in µs, or a little later,
//! so it also dates the attempt. An *execution* is a gateway's work on one attempt, and holds a
//! *lease* that it must renew. A `Happening` has a `detail`, and may have a fuller `sentence` for
//! people.

use latchkey_api::keys::{Happening, What};
use latchkey_core::hex;
use latchkey_core::label::Standing;
use latchkey_core::record::attempts::{Attempt, Call, ClearedBy, Fate};
use latchkey_core::record::{CompletedBy, ExecutionId, Fence, OnAmbiguous, Record, State};
use latchkey_core::time::StoreTime;

/// The entries of the timeline that the record itself shows: earlier attempts, the latest one, and
/// late results that contradict the key's result.
pub(super) fn happenings(record: &Record, now: StoreTime) -> Vec<Happening> {
    let mut all = Vec::new();
    for past in record.history.iter().filter(|past| past.execution != record.execution) {
        let at = StoreTime(past.fence.0);
        let claimed =
            happening(at, What::Claimed, past.execution, past.fence, "An earlier attempt.");
        let sentence =
            record.attempts.get(past.fence).map(|attempt| describe_attempt(record, attempt, now));
        all.push(Happening { sentence, ..claimed });

        if past.suspected {
            let detail = "It may have run at the same time as another attempt.";
            all.push(happening(at, What::Suspected, past.execution, past.fence, detail));
        }
    }

    all.extend(of_latest_attempt(record, now));

    for attempt in record.attempts.iter().filter(|attempt| attempt.contradicts_result) {
        let detail = format!(
            "{} That contradicts what was the key's result, so its client may have heard the wrong \
             one.",
            describe_attempt(record, attempt, now)
        );
        let entry =
            happening(attempt.at, What::Contradicted, record.execution, attempt.fence, &detail);
        all.push(Happening { execution: None, ..entry });
    }

    all
}

/// The claim of the latest attempt, and its end or else the last renewal of its lease.
fn of_latest_attempt(record: &Record, now: StoreTime) -> Vec<Happening> {
    let entry =
        |at, what, detail: &str| happening(at, what, record.execution, record.fence, detail);
    let attempt = format!("Attempt {}.", record.attempt);

    let (what, detail) = match &record.state {
        State::InProgress { claimed_at, lease_until } => {
            let mut all = vec![entry(
                *claimed_at,
                What::Claimed,
                &format!("{attempt} Run by {}.", record.gateway),
            )];
            // The record has only the lease's end. The last renewal was one lease before that.
            let renewed = lease_until.minus(record.terms.lease);
            if renewed > *claimed_at {
                all.push(entry(renewed, What::Renewed, "The lease was renewed."));
            }
            return all;
        }
        State::Completed { outcome, by } => {
            let by = source_of_result(record, *by);
            (What::Completed, format!("Status {}, {by}.", outcome.status))
        }
        State::Retryable { last_status, released: true, .. } => {
            (What::Retryable, format!("{} Released by an operator.", status_text(*last_status)))
        }
        // A closed attempt is one about which the service has answered "not done".
        State::Retryable { .. } if record.is_closed() => {
            (What::Retryable, "The service confirmed that the request did not run.".to_owned())
        }
        State::Retryable { last_status, .. } => (What::Retryable, status_text(*last_status)),
        State::Held { .. } if !record.may_have_acted() => {
            (What::Held, "Its retry did not run, because its label has another key.".to_owned())
        }
        State::Held { last_status, lost_lease } => {
            let why = if *lost_lease { "Its lease was lost." } else { "Its outcome is unknown." };
            (What::Held, format!("{} {why}", status_text(*last_status)))
        }
    };

    let sentence =
        record.attempts.get(record.fence).map(|attempt| describe_attempt(record, attempt, now));
    let claimed =
        Happening { sentence, ..entry(StoreTime(record.fence.0), What::Claimed, &attempt) };

    // The key has a final result, but one of its attempts is still unknown.
    let is_unsure = !record.unresolved() && Standing::of(record) == Standing::Unknown;
    let sentence = if is_unsure {
        Some(format!("{detail} An attempt may have succeeded all the same."))
    } else if record.is_pending() {
        Some(format!("{detail} It is pending, and may still fail."))
    } else {
        None
    };
    vec![claimed, Happening { sentence, ..entry(record.changed_at, what, &detail) }]
}

/// Where the key's result comes from, as the end of a sentence.
fn source_of_result(record: &Record, by: CompletedBy) -> &'static str {
    match by {
        CompletedBy::Execution(ExecutionId::OBSERVED) => "from the service, in observe mode",
        CompletedBy::Execution(_) => "from the service",
        CompletedBy::Operator if record.is_said_done() => "after the service had answered \"done\"",
        CompletedBy::Operator if record.terms.on_ambiguous == OnAmbiguous::Ask => {
            "by the service's answer or by an operator"
        }
        CompletedBy::Operator => "by an operator",
    }
}

fn happening(
    at: StoreTime,
    what: What,
    execution: ExecutionId,
    fence: Fence,
    detail: &str,
) -> Happening {
    Happening {
        at_us: at,
        what: what.into(),
        execution: Some(hex::encode(&execution.0)),
        fence: Some(fence.0),
        actor: None,
        detail: detail.to_owned(),
        sentence: None,
    }
}

/// For example `Attempt 2. Status 503. The service has closed it without an effect.`
fn describe_attempt(record: &Record, attempt: &Attempt, now: StoreTime) -> String {
    let name = match attempt.number {
        // 0 means that the attempt's number is not known.
        0 => "An earlier attempt.".to_owned(),
        number => format!("Attempt {number}."),
    };
    let response = match attempt.call {
        Call::Unreported => "No report from its gateway.".to_owned(),
        Call::Open { .. } | Call::HungUp => "Timed out.".to_owned(),
        Call::Ended => status_text(attempt.status),
    };
    let fate = match (attempt.fate, attempt.cleared_by) {
        (Fate::Succeeded, _) if record.is_pending() => "It is pending.",
        (Fate::Succeeded, _) if attempt.said_done.is_some() => {
            "The service has answered that it is done."
        }
        (Fate::Succeeded, _) => "It succeeded.",
        (_, Some(ClearedBy::Service)) => "The service has closed it without an effect.",
        (Fate::NoEffect, _) => "It had no effect.",
        (Fate::Declined, _) => "It was refused.",
        (Fate::MayRun, _) if attempt.may_run_until() > Some(now) => "It may still be running.",
        (Fate::MayRun | Fate::Partial | Fate::Unknown, Some(ClearedBy::Operator)) => {
            "An operator has said that it had no effect."
        }
        (Fate::Partial, None) => "It may have done a part of the work.",
        (Fate::MayRun | Fate::Unknown, None) => "Its outcome is unknown.",
    };
    format!("{name} {response} {fate}")
}

fn status_text(status: Option<u16>) -> String {
    status.map_or_else(|| "No full response.".to_owned(), |status| format!("Status {status}."))
}
