//! Packs a record into the model checker's compact form, and unpacks it.

use super::Config;
use super::attempts::{Fences, PackedAttempts, fences};
use super::events::{OPERATOR, candidate, execution_id, on_ambiguous, outcome_by, subject};
use super::time::{PackedFence, RETENTION, from_now, ticks_until};
use super::world::World;
use crate::record::key_standing::Standing;
use crate::record::{CompletedBy, History, Hop, OnAmbiguous, Past, Record, State, Terms, Trail};
use crate::time::StoreTime;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Packed {
    pub(super) request: u8,
    pub(super) hold: bool,
    /// Whether servers ask the service about an unknown outcome: the rule blocks retries after such an outcome, and
    /// the key was not left to an operator.
    pub(super) asks: bool,
    pub(super) execution: u8,
    pub(super) fence: PackedFence,
    /// The attempts that count towards the limit: those sent, minus those that the service answered with "not done".
    pub(super) sent: u8,
    pub(super) may_have_acted: Option<bool>,
    /// The execution that returned the redirect, once the client has followed it.
    pub(super) hop: Option<u8>,
    pub(super) revision: u16,
    /// One bit for each execution that has had a claim on this record.
    pub(super) history: u8,
    /// One bit for each execution that was counted as a suspected duplicate.
    pub(super) suspected: u8,
    pub(super) attempts: PackedAttempts,
    /// Whether the key counts as `Declined`, given all its attempts.
    pub(super) is_declined: bool,
    /// Ticks since the record's last state transition.
    pub(super) age: i8,
    pub(super) state: PackedState,
    /// The record's retention is over, and it was not dropped yet.
    pub(super) expired: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum PackedState {
    InProgress {
        /// The remaining lease, in ticks. Negative once the lease is lost.
        lease_left: i8,
    },
    Completed {
        /// Who completed the key: an execution's number, or [`OPERATOR`].
        by: u8,
        is_success: bool,
    },
    Retryable {
        unknown: bool,
        released: bool,
    },
    Held {
        lost_lease: bool,
    },
}

// === impl Packed ===

impl Packed {
    pub(super) fn pack(record: &Record, config: &Config) -> Self {
        let bits = |suspected: bool| {
            let past = record.history.iter().filter(|past| past.suspected || !suspected);
            past.fold(0, |bits, past| bits | 1 << past.execution.0[0])
        };
        // A stored success is final, unless it is a redirect.
        let is_final = record.has_stored_success() && !config.has_redirects();
        Self {
            request: record.candidate.fingerprint.digest[0],
            hold: record.terms.on_ambiguous.holds(),
            asks: record.terms.on_ambiguous == OnAmbiguous::Ask,
            execution: record.execution.0[0],
            fence: PackedFence::pack(record.fence),
            sent: record.sent.saturating_sub(record.closed) as u8,
            may_have_acted: record.trail.as_ref().map(|trail| trail.is_bound),
            hop: record
                .trail
                .as_ref()
                .and_then(|trail| trail.hops.first())
                .map(|hop| outcome_by(&hop.outcome)),
            revision: record.revision as u16,
            history: bits(false),
            suspected: bits(true),
            attempts: if is_final {
                PackedAttempts::default()
            } else {
                PackedAttempts::pack(record)
            },
            is_declined: Standing::of(record) == Standing::Declined,
            age: -ticks_until(record.changed_at) as i8,
            state: PackedState::pack(&record.state),
            expired: false,
        }
    }

    pub(super) const fn has_stored_success(&self) -> bool {
        matches!(self.state, PackedState::Completed { is_success: true, .. })
    }

    pub(super) fn fences(&self, world: &World) -> Fences {
        fences(self.execution, self.fence, &world.executions)
    }

    pub(super) fn unpack(&self, config: &Config, world: &World) -> Record {
        let fences = self.fences(world);
        let long_ago = from_now(-3 * i32::from(RETENTION));
        let changed_at = if self.expired { long_ago } else { from_now(-i32::from(self.age)) };
        let hop =
            self.hop.map(|by| Hop { candidate: candidate(0), outcome: config.outcome(by, true) });
        Record {
            subject: subject(),
            candidate: candidate(self.request),
            terms: Terms {
                on_ambiguous: on_ambiguous(self.hold, self.asks),
                ..config.terms(self.hold)
            },
            execution: execution_id(self.execution),
            gateway: String::new(),
            fence: self.fence.unpack(),
            attempt: 1,
            sent: u32::from(self.sent),
            revision: u64::from(self.revision),
            created_at: changed_at,
            changed_at,
            history: self.unpack_history(&fences),
            state: self.unpack_state(config, changed_at),
            trail: self.may_have_acted.map(|may_have_acted| Trail {
                answered: Vec::new(),
                ended: Vec::new(),
                is_bound: may_have_acted,
                hops: Vec::from_iter(hop),
            }),
            attempts: self.attempts.unpack(&fences),
            kept_until: StoreTime(0),
            closed: 0,
            of_order: None,
            journal: None,
        }
    }

    fn unpack_history(&self, fences: &Fences) -> History {
        let past = |bit| Past {
            execution: execution_id(bit),
            fence: fences[usize::from(bit)],
            suspected: self.suspected & 1 << bit != 0,
        };
        History::restore((0..8).filter(|bit| self.history & 1 << bit != 0).map(past).collect())
    }

    fn unpack_state(&self, config: &Config, changed_at: StoreTime) -> State {
        match self.state {
            PackedState::InProgress { lease_left } => {
                let until = if self.expired { changed_at } else { from_now(lease_left.into()) };
                State::InProgress { claimed_at: changed_at, lease_until: until }
            }
            PackedState::Completed { by, is_success } => State::Completed {
                outcome: config.outcome(by, is_success),
                by: match by {
                    OPERATOR => CompletedBy::Operator,
                    execution => CompletedBy::Execution(execution_id(execution)),
                },
            },
            PackedState::Retryable { unknown, released } => {
                State::Retryable { last_status: None, not_before: StoreTime(0), unknown, released }
            }
            PackedState::Held { lost_lease } => State::Held { last_status: None, lost_lease },
        }
    }
}

// === impl PackedState ===

impl PackedState {
    fn pack(state: &State) -> Self {
        match state {
            State::InProgress { lease_until, .. } => {
                Self::InProgress { lease_left: ticks_until(*lease_until) as i8 }
            }
            State::Completed { outcome, .. } => {
                Self::Completed { by: outcome_by(outcome), is_success: outcome.is_success() }
            }
            State::Retryable { unknown, released, .. } => {
                Self::Retryable { unknown: *unknown, released: *released }
            }
            State::Held { lost_lease, .. } => Self::Held { lost_lease: *lost_lease },
        }
    }
}
