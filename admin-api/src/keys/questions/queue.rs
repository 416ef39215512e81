//! The server's rate-limited queue of questions ("did this key's request take effect?") for one
//! address, which is the URL of an upstream service.
//!
//! Each address has its own limits, so a slow service holds up no other. An address that keeps
//! failing gets only *probes*: the same questions at a low rate, until it answers one.

use std::cmp::Reverse;
use std::collections::VecDeque;

use latchkey_api::questions::Answer;
use latchkey_core::key::identity::Identity;
use latchkey_core::time::{SECOND, StoreTime};

use crate::questions::history::Due;

/// How many questions are under way at once.
const RUNNING_MAX: usize = 32;

/// After this many questions in a row without an answer, the address gets only probes.
const FAILURES_MAX: u32 = 5;

/// How many probes are sent each second, and how many are under way at once.
const PROBES_MAX: usize = 2;

/// A key that is due for a question.
#[derive(Clone, Copy, Debug)]
pub(super) struct WaitingKey {
    pub(super) identity: Identity,
    pub(super) due: Due,
    /// When its questions began, if it is overdue: no answer has decided it for 30 minutes.
    pub(super) overdue_since: Option<StoreTime>,
}

/// Which key is asked about first: the lowest.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// An operator or a client waits. The key that has been due longest comes first.
    Awaited(StoreTime),
    /// The youngest comes first, because its client is the most likely to come back.
    Overdue(Reverse<StoreTime>),
}

impl WaitingKey {
    fn rank(&self) -> Rank {
        match self.overdue_since {
            // A key is due since 0 if an operator has asked again. It then comes first, even if it
            // is overdue.
            Some(since) if self.due.since.0 > 0 => Rank::Overdue(Reverse(since)),
            Some(_) | None => Rank::Awaited(self.due.since),
        }
    }
}

pub(super) struct Queue {
    /// The most questions in any second.
    rate: usize,
    /// By their ranks.
    waiting: VecDeque<WaitingKey>,
    /// When the questions of the last second ended. A question reaches the service at some time
    /// between its start and its end, so it counts against the rate from its start until a second
    /// after its end.
    ended: VecDeque<StoreTime>,
    running: usize,
    failures_in_a_row: u32,
}

impl Queue {
    pub(super) fn new(rate: u32) -> Self {
        Self {
            rate: usize::try_from(rate).unwrap_or(usize::MAX),
            waiting: VecDeque::new(),
            ended: VecDeque::new(),
            running: 0,
            failures_in_a_row: 0,
        }
    }

    pub(super) fn replace(&mut self, mut keys: Vec<WaitingKey>) {
        keys.sort_by_key(WaitingKey::rank);
        self.waiting = keys.into();
    }

    pub(super) fn has_waiting_keys(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// The next key, if the limits allow a question at `now`. Call [`Self::end`] after that
    /// question.
    pub(super) fn start(&mut self, now: StoreTime) -> Option<Identity> {
        // The distance counts in both directions, because the store's clock can jump back.
        self.ended.retain(|at| at.distance(now) < SECOND);

        let is_failing = self.failures_in_a_row >= FAILURES_MAX;
        let (rate, running_max) = if is_failing {
            (self.rate.min(PROBES_MAX), PROBES_MAX)
        } else {
            (self.rate, RUNNING_MAX)
        };
        if self.running + self.ended.len() >= rate || self.running >= running_max {
            return None;
        }

        // The service may fail only for some keys. So a probe takes the key with the fewest
        // questions, and a new key does not wait behind a thousand that always fail.
        let index = if is_failing {
            let (least_asked, _) =
                self.waiting.iter().enumerate().min_by_key(|(_, key)| key.due.count)?;
            least_asked
        } else {
            0
        };
        let key = self.waiting.remove(index)?;
        self.running += 1;
        Some(key.identity)
    }

    /// Counts the end of a question. `answer` is `None` if the question says nothing about the
    /// service's health, for example because another server had already sent it.
    pub(super) fn end(&mut self, answer: Option<Answer>, now: StoreTime) {
        self.ended.push_back(now);
        self.running = self.running.saturating_sub(1);
        match answer {
            Some(Answer::NoAnswer) => {
                self.failures_in_a_row = self.failures_in_a_row.saturating_add(1)
            }
            Some(
                Answer::Done
                | Answer::NotDone
                | Answer::StillWorking
                | Answer::NotFound
                | Answer::Unclear,
            ) => self.failures_in_a_row = 0,
            None => {}
        }
    }
}
