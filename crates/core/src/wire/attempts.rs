//! Encodes and decodes a record's list of attempts.
//!
//! An attempt's *fate* is what it has done at the service. An operator or the service can *clear*
//! it: declare that it had no effect. If the service has done so, by answering "not done", the
//! attempt is *closed*. Missing statuses and times are stored as 0.

use super::checks::{Decoded, optional_status};
use super::old_records::attempts::latest_attempt;
use super::record_v1 as wire;
use crate::record::attempts::{Attempt, Attempts, Call, ClearedBy, Fate};
use crate::record::{Fence, Record};
use crate::time::StoreTime;

/// Encodes a record's attempts. `None` for the usual record, whose only attempt is running or has
/// completed it. Such an attempt has no entry in the list, because the record's state describes it.
pub(super) fn encode_attempts(record: &Record) -> Option<wire::Attempts> {
    let attempts = &record.attempts;
    // A record without a list looks like an old record. The decoder then derives a list from
    // the record's past executions (`history`) and its state (`latest_attempt`). So omit the list
    // only if that gives an empty one too.
    let is_usual = *attempts == Attempts::default()
        && record.history.iter().len() == 0
        && latest_attempt(record).is_none();
    if is_usual {
        return None;
    }

    Some(wire::Attempts {
        list: attempts.iter().map(encode_attempt).collect(),
        was_held: attempts.was_held,
        other_keys_accepted_at_us: attempts.other_keys_accepted_at.0,
    })
}

fn encode_attempt(attempt: &Attempt) -> wire::Attempt {
    let fate = match attempt.fate {
        Fate::MayRun => wire::Fate::MayRun,
        Fate::NoEffect => wire::Fate::NoEffect,
        Fate::Declined => wire::Fate::Declined,
        // `is_partial` tells these two apart.
        Fate::Partial | Fate::Unknown => wire::Fate::Unknown,
        Fate::Succeeded => wire::Fate::Succeeded,
    };

    let (call, listens_until_us) = match attempt.call {
        Call::Unreported => (wire::Call::Unreported, 0),
        Call::Open { until } => (wire::Call::Open, until.0),
        Call::HungUp => (wire::Call::HungUp, 0),
        Call::Ended => (wire::Call::Ended, 0),
    };

    wire::Attempt {
        fence: attempt.fence.0,
        number: attempt.number,
        fate: fate.into(),
        status: attempt.status.map_or(0, u32::from),
        call: call.into(),
        listens_until_us,
        at_us: attempt.at.0,
        is_cleared_by_operator: attempt.cleared_by == Some(ClearedBy::Operator),
        is_closed: attempt.is_closed(),
        is_partial: attempt.fate == Fate::Partial,
        // The status with which the service has confirmed the attempt as done.
        said_done: attempt.said_done.map_or(0, u32::from),
        contradicts_result: attempt.contradicts_result,
    }
}

pub(super) fn decode_attempts(stored: &wire::Attempts) -> Decoded<Attempts> {
    let mut attempts = Attempts::default();
    attempts.was_held = stored.was_held;
    attempts.other_keys_accepted_at = StoreTime(stored.other_keys_accepted_at_us);
    for attempt in &stored.list {
        attempts.put(decode_attempt(attempt)?);
    }
    Ok(attempts)
}

fn decode_attempt(attempt: &wire::Attempt) -> Decoded<Attempt> {
    let fate = match attempt.fate() {
        _ if attempt.is_partial => Fate::Partial,
        wire::Fate::MayRun => Fate::MayRun,
        wire::Fate::NoEffect => Fate::NoEffect,
        wire::Fate::Declined => Fate::Declined,
        wire::Fate::Unknown => Fate::Unknown,
        wire::Fate::Succeeded => Fate::Succeeded,
    };

    let call = match attempt.call() {
        wire::Call::Unreported => Call::Unreported,
        wire::Call::Open => Call::Open { until: StoreTime(attempt.listens_until_us) },
        wire::Call::HungUp => Call::HungUp,
        wire::Call::Ended => Call::Ended,
    };

    let cleared_by = if attempt.is_closed {
        Some(ClearedBy::Service)
    } else if attempt.is_cleared_by_operator {
        Some(ClearedBy::Operator)
    } else {
        None
    };

    Ok(Attempt {
        fence: Fence(attempt.fence),
        number: attempt.number,
        fate,
        status: optional_status(attempt.status)?,
        call,
        at: StoreTime(attempt.at_us),
        cleared_by,
        said_done: optional_status(attempt.said_done)?,
        contradicts_result: attempt.contradicts_result,
    })
}
