//! An execution in the model checker: what its gateway knows, and what has really happened.

use super::message::Operation;
use super::question::Effect;
use super::time::PackedFence;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Execution {
    pub(super) phase: Phase,
    /// The fencing token that the execution got with its claim.
    pub(super) fence: PackedFence,
    pub(super) sent: u8,
    pub(super) hold: bool,
    /// For how many more ticks the execution may be forwarded.
    pub(super) lease_left: u8,
    /// The execution has timed out, so it reports the upstream's response as late.
    pub(super) is_late: bool,
    pub(super) facts: Facts,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Phase {
    /// The execution's request has not arrived yet.
    #[default]
    Idle,
    Claiming,
    /// The execution has a claim, and was not forwarded yet.
    Claimed,
    /// The upstream is processing the request.
    Running,
    /// The execution reports its outcome to the store.
    Reporting(End),
    /// The timeout was reported, and the upstream is still processing the request.
    Listening,
    /// The execution has nothing left to report. `None` if its claim was refused.
    Over(Option<End>),
    /// The execution's gateway died.
    Dead,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum End {
    Success,
    /// The service returned a final failure, such as a declined card, and the request had no effect.
    Declined,
    /// The service refused the request without any effect, so a retry may run.
    Refused,
    NeverSent,
    Ambiguous,
    /// The call has timed out, but the gateway keeps waiting for a late response.
    TimedOut,
}

/// What is true of an execution, even if no part of the system knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Facts {
    /// The upstream may have executed the request.
    pub(super) ran: bool,
    /// The execution may have run since the key's record was created, so no different request may use the key, even
    /// after an operator's release.
    pub(super) binds: bool,
    /// The request ran again as the `reexecute` policy allows, before any claim had the `hold` policy, which blocks
    /// retries.
    pub(super) repeated: bool,
    /// The execution reached the store in this tick.
    pub(super) heard: bool,
    /// The execution let a tick pass without contacting the reachable store, so its lease may rightly expire.
    pub(super) silent: bool,
    /// The request may run again without a violation, because an operator has decided its key, or its record is
    /// gone.
    pub(super) excused: bool,
    /// Running without a claim is not a violation for this execution: an operator forced a decision while it ran,
    /// the store lost its record, or an earlier execution's success completed the record.
    pub(super) forced: bool,
    /// An operator has treated the execution as without effect, although it has had one or still could.
    pub(super) misjudged: bool,
    pub(super) effect: Effect,
}

// === impl Execution ===

impl Execution {
    /// Resets the execution's fields that no later step reads, so that equivalent states compare equal.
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
            // Keep the fencing token while the service needs it to answer whether the attempt took effect.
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
    /// The operation that reports this outcome to the store.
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
    /// Whether the execution's gateway still works on it.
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

    /// Whether the execution has claimed, and is not over.
    pub(super) fn has_claimed(self) -> bool {
        match self {
            Self::Idle | Self::Claiming | Self::Over(_) | Self::Dead => false,
            Self::Claimed | Self::Running | Self::Reporting(_) | Self::Listening => true,
        }
    }
}
