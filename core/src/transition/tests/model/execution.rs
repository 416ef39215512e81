//! An execution, as its gateway sees it, and what is true of it.

use super::message::Operation;
use super::question::Effect;
use super::time::PackedFence;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Execution {
    pub(super) phase: Phase,
    /// From its claim.
    pub(super) fence: PackedFence,
    pub(super) sent: u8,
    pub(super) hold: bool,
    /// For how many more ticks it may be forwarded.
    pub(super) lease_left: u8,
    /// It has timed out, so its end is a late answer.
    pub(super) is_late: bool,
    pub(super) facts: Facts,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Phase {
    /// Its request has not arrived yet.
    #[default]
    Idle,
    Claiming,
    /// It has a claim, and was not forwarded yet.
    Claimed,
    /// The upstream has it.
    Running,
    /// It reports its end to the store.
    Reporting(End),
    /// It has reported its timeout, and the upstream still has it.
    Listening,
    /// It has nothing left to report. `None` if it was refused.
    Over(Option<End>),
    /// Its gateway died.
    Dead,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum End {
    Success,
    /// A final response, without an effect.
    Declined,
    /// No effect, and a retry may run.
    Refused,
    NeverSent,
    Ambiguous,
    /// Not the last end: the gateway goes on listening.
    TimedOut,
}

/// What is true of an execution, even if no part of the system knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Facts {
    /// The upstream may have done it.
    pub(super) ran: bool,
    /// It may have run under the present record, so no other request may. A release does not change that.
    pub(super) binds: bool,
    /// It was executed again under `reexecute`, so `hold` comes too late for it.
    pub(super) repeated: bool,
    /// It reached the store in this tick.
    pub(super) heard: bool,
    /// It could have reached the store in some tick, and did not.
    pub(super) silent: bool,
    /// An operator decided about its record, or the record is gone: it may be executed again.
    pub(super) excused: bool,
    /// An operator forced that while it ran, the store lost its record, or an earlier execution's
    /// success completed the record: it may run without a claim.
    pub(super) forced: bool,
    /// An operator has treated it as without effect, although it has had one or still could.
    pub(super) misjudged: bool,
    pub(super) effect: Effect,
}

// === impl Execution ===

impl Execution {
    /// Drops what cannot matter any more.
    pub(super) fn simplify(&mut self, has_messages: bool, asks: bool) {
        let may_be_late = match self.phase {
            Phase::Running | Phase::Reporting(End::Success) => true,
            Phase::Reporting(
                End::Declined | End::Refused | End::NeverSent | End::Ambiguous | End::TimedOut,
            )
            | Phase::Listening
            | Phase::Idle
            | Phase::Claiming
            | Phase::Claimed
            | Phase::Over(_)
            | Phase::Dead => false,
        };
        if !may_be_late {
            self.facts.heard = false;
            self.facts.silent = false;
        }
        if self.phase != Phase::Claimed {
            self.lease_left = 0;
        }
        if !self.phase.is_live() && !has_messages {
            // The service still compares the fence with those of questions.
            if !asks || self.facts.effect == Effect::None {
                self.fence = PackedFence::NONE;
            }
            self.facts.misjudged &= self.facts.effect != Effect::None;
            self.sent = 0;
            self.hold = false;
            self.is_late = false;
            self.facts.forced = false;
        }
    }
}

// === impl End ===

impl End {
    /// What reports it to the store.
    pub(super) fn operation(self) -> Operation {
        match self {
            Self::Success => Operation::Complete,
            Self::Declined => Operation::Decline,
            Self::Refused => Operation::FailRetryable,
            Self::NeverSent => Operation::FailNeverSent,
            Self::Ambiguous => Operation::FailAmbiguous,
            Self::TimedOut => Operation::FailTimedOut,
        }
    }
}

// === impl Phase ===

impl Phase {
    /// Whether its gateway still works on it.
    pub(super) fn is_live(self) -> bool {
        match self {
            Self::Idle | Self::Over(_) | Self::Dead => false,
            Self::Claiming
            | Self::Claimed
            | Self::Running
            | Self::Reporting(_)
            | Self::Listening => true,
        }
    }

    /// Whether it has claimed, and is not over.
    pub(super) fn has_claimed(self) -> bool {
        match self {
            Self::Idle | Self::Claiming | Self::Over(_) | Self::Dead => false,
            Self::Claimed | Self::Running | Self::Reporting(_) | Self::Listening => true,
        }
    }
}
