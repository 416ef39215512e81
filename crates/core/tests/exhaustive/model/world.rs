//! One state of the system in the model checker, small enough to keep millions in memory.

use super::Config;
use super::execution::{Execution, Phase};
use super::message::{Message, Stage};
use super::packed::Packed;
use super::question::Questions;
use super::time::PackedFence;
use super::view::{Acting, View};

/// The most executions that a scenario of the model checker can have.
pub(super) const EXECUTIONS: usize = 3;
/// How many messages of one execution can be under way.
pub(super) const SLOTS: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct World {
    pub(super) record: Option<Packed>,
    /// The record before the last delete, if the store may reuse version numbers.
    pub(super) deleted: Option<Packed>,
    /// Suspected duplicates that were counted for this record.
    pub(super) counted: u8,
    pub(super) executions: [Execution; EXECUTIONS],
    pub(super) messages: [[Option<Message>; SLOTS]; EXECUTIONS],
    /// The record as the operator last saw it.
    pub(super) view: Option<View>,
    /// The operator's write that is in flight.
    pub(super) acting: Option<Acting>,
    pub(super) questions: Questions,
    /// The store is unreachable.
    pub(super) down: Option<Outage>,
    /// How many ticks ago the store's last outage ended.
    pub(super) resumed: u8,
    /// One bit for each gateway that died.
    pub(super) dead: u8,
    pub(super) left: Left,
    pub(super) past: Past,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Outage {
    /// The store's outage ends before any server notices it.
    Short,
    Noticed,
}

/// How many more faults of each kind the model checker may inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Left {
    pub(super) copies: u8,
    pub(super) outages: u8,
    pub(super) timeouts: u8,
    pub(super) deaths: u8,
    pub(super) acts: u8,
    pub(super) retentions: u8,
    pub(super) losses: u8,
}

/// Facts about earlier steps that the model checker needs to recognise violations. No part of the system knows
/// them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Past {
    /// One bit for each outcome of this record that a client got.
    pub(super) returned: u8,
    /// How many executions reached the upstream since the record was last released.
    pub(super) sent: u8,
    /// The highest fencing token that the upstream has seen.
    pub(super) top_forwarded: PackedFence,
    /// The highest fencing token that a claim got.
    pub(super) top_claimed: PackedFence,
    /// Whether any claim on this record had the `hold` policy, which blocks retries after an unknown outcome.
    pub(super) hold_asked: bool,
    /// Whether the key has passed to the request that follows a redirect.
    pub(super) followed: bool,
    /// Whether the key stayed blocked (`Held`) although the execution that owns it renewed its lease.
    pub(super) owner_ignored: bool,
    /// Whether a success has reached this record, and no operator has overruled it since.
    pub(super) success_known: bool,
}

// === impl World ===

impl World {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            record: None,
            deleted: None,
            counted: 0,
            executions: [Execution::default(); EXECUTIONS],
            messages: [[None; SLOTS]; EXECUTIONS],
            view: None,
            acting: None,
            questions: Questions::default(),
            down: None,
            resumed: config.long_ago(),
            dead: 0,
            left: Left {
                copies: config.copies,
                outages: config.outages,
                timeouts: config.timeouts,
                deaths: config.deaths,
                acts: config.acts,
                retentions: config.retentions,
                losses: config.losses,
            },
            past: Past::default(),
        }
    }

    /// Whether the store is up, no message or write is in flight, and no gateway has anything left to do.
    pub(super) fn is_quiet(&self) -> bool {
        self.down.is_none()
            && self.acting.is_none()
            && self.messages.iter().flatten().all(Option::is_none)
            && self.executions.iter().all(|execution| !execution.phase.is_live())
    }

    pub(super) fn messages_mut(&mut self) -> impl Iterator<Item = &mut Message> {
        self.messages.iter_mut().flatten().flatten()
    }

    /// Drops all writes that are on their way to the store. Their servers retry.
    pub(super) fn writes_fail(&mut self) {
        for message in self.messages_mut() {
            if let Stage::Writing(_) = message.stage {
                message.stage = Stage::Sent;
            }
        }
    }

    /// Resets what the model checker tracks about the record's history, once the record is gone or replaced.
    pub(super) fn new_life(&mut self) {
        let Past { top_forwarded, top_claimed, .. } = self.past;
        self.past = Past { top_forwarded, top_claimed, ..Past::default() };
        self.counted = 0;
        for execution in &mut self.executions {
            if execution.phase != Phase::Idle {
                execution.facts.excused = true;
                execution.facts.ran = false;
                execution.facts.binds = false;
            }
        }
    }
}
