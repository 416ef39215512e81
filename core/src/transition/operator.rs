//! Release, Resolve, Forget and Keep: what operators do.

use super::{Env, Safeguard, Step, lease_left_us};
use crate::operation::{OperatorEvent, OperatorReply, Reply, Seen};
use crate::record::{CompletedBy, Record, Sealed, State};
use crate::time::StoreTime;

/// A record can be deleted this long after it last changed. Servers' clocks differ by less, so the
/// key's next fence is above the last one.
pub const REST_US: u64 = 5_000_000;

pub(super) fn apply(record: Option<Record>, seen: Seen, event: &OperatorEvent, env: &Env) -> Step {
    let Some(record) = record else {
        return Step::unchanged(None, Reply::Operator(OperatorReply::NotFound));
    };
    match event {
        OperatorEvent::Release { force } => release(record, seen, *force, env),
        OperatorEvent::Resolve { outcome, force } => resolve(record, seen, outcome, *force, env),
        OperatorEvent::Forget => forget(record, seen, env),
        OperatorEvent::Keep { for_us } => keep(record, seen, *for_us, env),
    }
}

fn release(record: Record, seen: Seen, force: bool, env: &Env) -> Step {
    let fits = fits(&record, seen, env);
    let state = &record.state;
    let (last_status, unknown) = match state {
        State::Completed { .. } => return told(record, OperatorReply::AlreadyCompleted),
        State::Retryable { released: true, .. } => {
            return told(record, OperatorReply::AlreadyReleased);
        }
        _ if !fits => return told(record, OperatorReply::Changed),
        State::InProgress { .. } if !force && lease_left_us(&record, env) > 0 => {
            return told(record, OperatorReply::Live);
        }
        State::InProgress { .. } => (None, true),
        State::Retryable { last_status, unknown, .. } => (*last_status, *unknown),
        State::Held { last_status, .. } => (*last_status, true),
    };
    let mut record = record;
    record.sent = 0;
    let not_before = StoreTime(0);
    record.enter(State::Retryable { last_status, not_before, unknown, released: true }, env);
    Step::changed(Some(record), Reply::Operator(OperatorReply::Released))
}

fn resolve(record: Record, seen: Seen, outcome: &Sealed, force: bool, env: &Env) -> Step {
    let fits = fits(&record, seen, env);
    match &record.state {
        State::Completed { .. } => return told(record, OperatorReply::AlreadyCompleted),
        _ if !fits => return told(record, OperatorReply::Changed),
        State::InProgress { .. } if !force && lease_left_us(&record, env) > 0 => {
            return told(record, OperatorReply::Live);
        }
        State::InProgress { .. } | State::Retryable { .. } | State::Held { .. } => {}
    }
    let mut record = record;
    let outcome = outcome.clone();
    record.enter(State::Completed { outcome, by: CompletedBy::Operator }, env);
    Step::changed(Some(record), Reply::Operator(OperatorReply::Resolved))
}

fn forget(record: Record, seen: Seen, env: &Env) -> Step {
    if !fits(&record, seen, env) {
        return told(record, OperatorReply::Changed);
    }
    let rests = env.now.since(record.changed_at) >= REST_US || !env.holds(Safeguard::DeletedAtRest);
    match &record.state {
        State::Completed { .. } | State::Retryable { .. } if !rests => {
            told(record, OperatorReply::TooSoon)
        }
        State::Completed { .. } | State::Retryable { .. } => {
            Step::changed(None, Reply::Operator(OperatorReply::Forgotten))
        }
        State::InProgress { .. } | State::Held { .. } => told(record, OperatorReply::Refused),
    }
}

/// The revision stays, so that a proposal or a preview of the key's decision remains valid.
fn keep(mut record: Record, seen: Seen, for_us: u64, env: &Env) -> Step {
    if !record.unresolved() {
        return told(record, OperatorReply::AlreadyCompleted);
    }
    if !fits(&record, seen, env) {
        return told(record, OperatorReply::Changed);
    }
    let until = env.now.plus(for_us);
    if until <= record.kept_until {
        return told(record, OperatorReply::Kept);
    }
    record.kept_until = until;
    Step::changed(Some(record), Reply::Operator(OperatorReply::Kept))
}

/// Whether the record is still what the operator saw.
fn fits(record: &Record, seen: Seen, env: &Env) -> bool {
    let revision = record.revision == seen.revision || !env.holds(Safeguard::RevisionCompared);
    record.fence == seen.fence && revision
}

fn told(record: Record, reply: OperatorReply) -> Step {
    Step::unchanged(Some(record), Reply::Operator(reply))
}
