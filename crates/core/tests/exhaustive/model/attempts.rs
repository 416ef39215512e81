//! Packs a record's attempts for the model checker, without fencing tokens and times, and unpacks them.
//!
//! The transitions only compare attempts' tokens for equality, so an attempt is identified by its execution.
//! Unpacked times are always long ago. Two waits are then over: a gateway's wait for a late response, which may
//! still come, and the five minutes in which the service may still work. These waits only forbid steps, so the
//! search misses no behaviour.

use super::execution::Execution;
use super::time::PackedFence;
use super::world::EXECUTIONS;
use crate::record::attempts::{Attempt, Attempts, Call, ClearedBy, Fate};
use crate::record::{Fence, Record};
use crate::time::StoreTime;

const LONG_AGO: StoreTime = StoreTime(0);

/// The first dummy fencing token, for attempts whose token is unknown. Real tokens are timestamps, and no claim
/// gets one this high within the clock's first tick.
const UNUSED_FENCES: u64 = 100;

/// The record's list of attempts in the model checker's compact form, with one optional attempt per execution.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct PackedAttempts([Option<PackedAttempt>; EXECUTIONS]);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct PackedAttempt {
    fate: Fate,
    status: Option<u16>,
    call: PackedCall,
    cleared_by: Option<ClearedBy>,
    is_said_done: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum PackedCall {
    Unreported,
    Open,
    Ended,
}

/// The fencing token that stands for each execution's attempt in an unpacked record.
pub(super) type Fences = [Fence; EXECUTIONS];

/// The fencing token of each execution's attempt. An earlier attempt has the fencing token that its execution
/// reports, or an unused placeholder if the execution knows none.
pub(super) fn fences(
    owner: u8,
    fence: PackedFence,
    executions: &[Execution; EXECUTIONS],
) -> Fences {
    std::array::from_fn(|number| match executions[number].fence {
        _ if number == usize::from(owner) => fence.unpack(),
        own if own == PackedFence::NONE || own == fence => Fence(UNUSED_FENCES + number as u64),
        own => own.unpack(),
    })
}

// === impl PackedAttempts ===

impl PackedAttempts {
    pub(super) fn pack(record: &Record) -> Self {
        let mut packed = Self::default();
        for attempt in record.attempts.iter() {
            let is_latest = attempt.fence == record.fence;
            let execution = if is_latest {
                Some(record.execution)
            } else {
                let past = record.history.iter().find(|past| past.fence == attempt.fence);
                past.map(|past| past.execution).filter(|earlier| *earlier != record.execution)
            };
            let Some(execution) = execution else { continue };
            let call = match attempt.call {
                // Treat an earlier attempt that may still run as if its gateway had not reported yet: a further report
                // can only repeat that the attempt may still run, or say how it has ended.
                _ if !is_latest && attempt.fate == Fate::MayRun => PackedCall::Unreported,
                Call::Unreported => PackedCall::Unreported,
                Call::Open { .. } => PackedCall::Open,
                Call::HungUp | Call::Ended => PackedCall::Ended,
            };
            packed.0[usize::from(execution.0[0])] = Some(PackedAttempt {
                fate: attempt.fate,
                status: attempt.status,
                call,
                cleared_by: attempt.cleared_by,
                is_said_done: attempt.said_done.is_some(),
            });
        }
        packed
    }

    pub(super) fn unpack(&self, fences: &Fences) -> Attempts {
        let mut attempts = Attempts::default();
        for (packed, fence) in self.0.iter().zip(fences) {
            let Some(packed) = packed else { continue };
            attempts.put(Attempt {
                fate: packed.fate,
                status: packed.status,
                call: match packed.call {
                    PackedCall::Unreported => Call::Unreported,
                    PackedCall::Open => Call::Open { until: LONG_AGO },
                    PackedCall::Ended => Call::Ended,
                },
                cleared_by: packed.cleared_by,
                said_done: packed.is_said_done.then_some(200),
                ..Attempt::unreported(*fence, 0, LONG_AGO)
            });
        }
        attempts
    }

    pub(super) fn is_said_done(&self) -> bool {
        self.0.iter().flatten().any(|attempt| attempt.is_said_done)
    }

    /// `execution` sends no more reports, so keep its attempt only if it affects whether the key counts as paid. An
    /// attempt with an unknown outcome matters only if the service can decline.
    pub(super) fn end_reports(&mut self, execution: usize, has_declines: bool) {
        let Some(attempt) = self.0[execution] else { return };
        let counts = attempt.cleared_by.is_none()
            && (attempt.fate == Fate::Succeeded || has_declines && attempt.fate.may_be_success());
        self.0[execution] = (counts || attempt.is_said_done).then_some(PackedAttempt {
            status: None,
            call: PackedCall::Ended,
            ..attempt
        });
    }
}
